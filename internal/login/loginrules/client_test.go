package loginrules

import (
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cpctl/cpctl/pkg/reader"
)

// wantError checks that err contains the reason, or is nil if the reason is empty.
func wantError(t *testing.T, name string, err error, reason string) {
	t.Helper()
	if reason == "" {
		if err != nil {
			t.Errorf("%s: got %v, want no error", name, err)
		}
	} else if err == nil || !strings.Contains(err.Error(), reason) {
		t.Errorf("%s: got %v, want an error with %q", name, err, reason)
	}
}

// wantList compares a list with space-separated items.
func wantList(t *testing.T, name string, got []string, want string) {
	t.Helper()
	if !slices.Equal(got, strings.Fields(want)) {
		t.Errorf("%s: got %q, want %q", name, got, strings.Fields(want))
	}
}

func TestCheckService(t *testing.T) {
	created := time.Unix(1000, 0)
	ref := SecretRef(&reader.Secret{ID: "s1", CreatedAt: created})
	expired := reader.EndedSecret{ID: "s1", EndedAt: created.Add(time.Hour)}
	revoked := func(id string, after time.Duration) reader.EndedSecret {
		return reader.EndedSecret{ID: id, EndedAt: created.Add(after), EndedBy: "operator/ana"}
	}
	ended := func(list ...reader.EndedSecret) func(*reader.Client) {
		return func(c *reader.Client) { c.Secrets, c.EndedSecrets = nil, list }
	}
	for _, tt := range []struct {
		name, ref string
		change    func(*reader.Client)
		reason    string
	}{
		{"valid", ref, func(*reader.Client) {}, ""},
		{"grant type removed", ref, func(c *reader.Client) { c.GrantTypes = nil }, "client_credentials"},
		{"secret renamed by a restore", ref, func(c *reader.Client) { c.Secrets[0].ID = "s2" }, ""},
		{"ID reused", ref, func(c *reader.Client) { c.Secrets[0].CreatedAt = created.Add(time.Hour) }, "revoked"},
		{"token without a secret", "", ended(), ""},
		{"secret unknown", ref, ended(), "revoked"},
		{"secret revoked", ref, ended(revoked("s1", time.Hour)), "revoked"},
		{"secret expired", ref, ended(expired), ""},
		{"secret expired and revoked", ref, ended(expired, revoked("s1", 0)), "revoked"},
		{"another secret revoked", ref, ended(expired, revoked("s2", time.Hour)), ""},
		{"earlier secret with the ID revoked", ref, ended(expired, revoked("s1", -time.Hour)), ""},
	} {
		c := &reader.Client{GrantTypes: []string{"client_credentials"}, Secrets: []reader.Secret{{ID: "s1", CreatedAt: created}}}
		tt.change(c)
		wantError(t, tt.name, CheckService(c, tt.ref), tt.reason)
	}
}

func TestCheckUpstream(t *testing.T) {
	for providers, reason := range map[string]string{"": "", "partner corp": "", "partner": `do not include "corp"`} {
		c := &reader.Client{IdentityProviders: strings.Fields(providers)}
		wantError(t, "identity_providers "+providers, CheckUpstream(c, "corp"), reason)
	}
}

func TestUnsupportedFields(t *testing.T) {
	c := &reader.Client{IdentityProviders: []string{"corp"}, SubjectType: "pairwise"}
	wantList(t, "UnsupportedFields", UnsupportedFields(c), "subject_type")
}

func TestTrustsHost(t *testing.T) {
	for hosts, want := range map[string]bool{"": false, "*": true, "app.acme.example": true, "acme.example": false} {
		if got := TrustsHost(&reader.Tenant{ClientMetadataHosts: strings.Fields(hosts)}, "App.acme.example"); got != want {
			t.Errorf("TrustsHost(%q) = %t, want %t", hosts, got, want)
		}
	}
}

func TestLogsInPeople(t *testing.T) {
	for grantType, want := range map[string]bool{
		"authorization_code":                           true,
		"urn:ietf:params:oauth:grant-type:device_code": true,
		"refresh_token":                                false,
	} {
		if got := LogsInPeople([]string{"client_credentials", grantType}); got != want {
			t.Errorf("LogsInPeople(%s) = %t, want %t", grantType, got, want)
		}
	}
}

func TestImpliesResource(t *testing.T) {
	one, two := []string{"wiki"}, []string{"wiki", "ledger"}
	for _, tt := range []struct {
		name    string
		client  reader.Client
		allowed []string
		want    bool
	}{
		{"one resource", reader.Client{Registered: true}, one, true},
		{"two resources", reader.Client{Registered: true}, two, false},
		{"operator's client", reader.Client{}, one, false},
		{"client with an audience", reader.Client{Registered: true, Audience: one}, one, false},
	} {
		if got := ImpliesResource(&tt.client, tt.allowed); got != tt.want {
			t.Errorf("ImpliesResource(%s) = %t, want %t", tt.name, got, tt.want)
		}
	}
}

func TestResourcesOfTheTenantAreOnlyForSelfRegisteredClients(t *testing.T) {
	tenant, c := &reader.Tenant{Resources: []reader.Resource{{URI: "ledger"}}}, &reader.Client{Audience: []string{"wiki"}}
	wantList(t, "operator's client", Resources(tenant, c), "wiki")
	c.Registered = true
	wantList(t, "self-registered client", Resources(tenant, c), "wiki ledger")
}

func TestSameAudience(t *testing.T) {
	for _, tt := range []struct {
		a, b string
		want bool
	}{
		{"https://a.example/mcp", "HTTPS://A.example/mcp/", true},
		{"https://a.example/", "https://A.example", true},
		{"https://a.example/mcp", "https://a.example/MCP", false},
		{"https://a.example/mcp", "https://a.example/x/../mcp", false},
		{"https://a.example?v=a", "https://a.example?v=A", false},
		{"ledger", "ledger", true},
		{"ledger", "Ledger", false},
	} {
		if got := SameAudience(tt.a, tt.b); got != tt.want {
			t.Errorf("SameAudience(%q, %q) = %t, want %t", tt.a, tt.b, got, tt.want)
		}
	}
}

func TestServiceClaimsHaveNoVerifiedAddressAndNoRoles(t *testing.T) {
	fixed := `{"email": "ana@acme.example", "email_verified": true, "resource_access.api.roles": ["admin"]}`
	got := ServiceClaims(Settings{ServiceClaimsSetting: []byte(fixed)})
	if want := map[string]any{"email": "ana@acme.example", "email_verified": false}; !reflect.DeepEqual(got, want) {
		t.Errorf("ServiceClaims() = %v, want %v", got, want)
	}
}
