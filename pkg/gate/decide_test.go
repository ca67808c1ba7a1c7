//go:build linux

package gate

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cpctl/cpctl/internal/base/claims"
	"github.com/cpctl/cpctl/internal/login/loginrules"
	"github.com/cpctl/cpctl/pkg/reader"
	"github.com/cpctl/cpctl/pkg/store"
)

// wantError checks that err contains the reason, or is nil if the reason is empty.
func wantError(t testing.TB, err error, reason string) {
	t.Helper()
	if reason == "" {
		if err != nil {
			t.Errorf("got %v, want no error", err)
		}
	} else if err == nil || !strings.Contains(err.Error(), reason) {
		t.Errorf("got %v, want an error with %q", err, reason)
	}
}

// wantInvalid checks that a token is refused with 401 for the reason, or admitted if the reason is empty.
func (w *world) wantInvalid(g *Gate, token, reason string) {
	w.t.Helper()
	_, err := g.Check(token)
	wantError(w.t, err, reason)
	if reason != "" {
		w.want(g, token, "401")
	}
}

// addSecret gives a client a secret, and returns the value with which tokens refer to it.
func addSecret(c *store.Client) string {
	created := time.Unix(1000, 0)
	c.Secrets = []store.Secret{{ID: "s1", State: store.SecretActive, CreatedAt: store.TimeOf(created)}}
	return loginrules.SecretRef(&reader.Secret{ID: "s1", CreatedAt: created})
}

func (w *world) deny(group string) { w.tenant.Login.Deny = []map[string]string{{"groups": group}} }

func restrict(r store.Restriction) func(*world) {
	return func(w *world) { w.tenant.Login.Restrict = []store.Restriction{r} }
}

func TestCheckFollowsTheFiles(t *testing.T) {
	t.Parallel()
	revoke := func(sub string) func(*world) {
		return func(w *world) {
			w.tenant.SetSessionRevocations([]store.SessionRevocation{{ID: "r1", Claims: map[string]string{"sub": sub}}})
		}
	}
	for _, tt := range []struct {
		name            string
		change          func(*world)
		person, service string // the reason for each token's refusal
	}{
		{"tenant renamed", func(w *world) { w.tenant.DisplayName = "Acme" }, "", ""},
		{"tenant suspended", func(w *world) { w.tenant.State = "suspended" }, "suspended", "suspended"},
		{"issuer changed", func(w *world) { w.tenant.Issuer += "/new" }, "its issuer", "its issuer"},
		{"key revoked", func(w *world) { w.load(store.JWKSPath("acme"), new(store.JWKS)) }, "current keys", "current keys"},
		{"client disabled", func(w *world) { w.app.Enabled = false }, "disabled", "disabled"},
		{"client recreated", func(w *world) { w.app.UID = "new" }, "created again", "created again"},
		{"audience removed", func(w *world) { w.app.Audience = nil }, "this resource", "this resource"},
		{"scope removed", func(w *world) { w.app.Scopes = nil }, "scope read", "scope read"},
		{"grant type removed", func(w *world) { w.app.GrantTypes = nil }, "", "client_credentials"},
		{"secret revoked", func(w *world) { w.app.Secrets = nil }, "", "secret"},
		{"login removed", func(w *world) { w.tenant.Login = nil }, "no longer has a login", ""},
		{"upstream changed", func(w *world) { w.tenant.Login.Upstream = "other" }, "upstream", ""},
		{"upstream not accepted", func(w *world) { w.app.IdentityProviders = []string{"other"} }, "identity_providers", ""},
		{"person no longer allowed", func(w *world) { w.tenant.Login.Allow = nil }, "login.allow", ""},
		{"person denied", func(w *world) { w.deny("eng") }, "login.deny", ""},
		{"others denied", func(w *world) { w.deny("sales") }, "", ""},
		{"sessions revoked", revoke("ana"), "revocation r1", ""},
		{"sessions of others revoked", revoke("ben"), "", ""},
		{"client restricted", restrict(store.Restriction{Client: "app"}), "login.restrict for client", ""},
		{"resource restricted", restrict(store.Restriction{Resource: ledger}), "login.restrict for resource", ""},
		{"scope restricted", restrict(store.Restriction{Scope: "read"}), "login.restrict for scope", ""},
	} {
		t.Run(tt.name, func(t *testing.T) {
			w := newWorld(t)
			g, person := w.gate(Options{}), w.token("ana", "read", "eng")
			w.moreClaims = map[string]any{"cpctl": loginrules.Stamp{ClientUID: w.app.UID, Secret: addSecret(&w.app)}}
			w.publish()
			service := w.token("app", "read")
			w.want(g, person, "read")
			w.want(g, service, "read")

			tt.change(w)
			w.publish()
			w.wantInvalid(g, person, tt.person)
			w.wantInvalid(g, service, tt.service)
		})
	}
}

func TestCheckValidatesTheClaims(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		g, now := w.gate(Options{}), time.Now()
		for _, tt := range []struct {
			name, claim string
			value       any
			reason      string
		}{
			{"second audience", "aud", []string{"wiki", ledger}, ""},
			{"another audience", "aud", []string{"wiki"}, "its audience"},
			{"provider's clock ahead", "nbf", now.Add(clockSkew).Unix(), ""},
			{"too early", "nbf", now.Add(clockSkew).Unix() + 1, "not valid yet"},
			{"no expiry", "exp", nil, "expired"},
			{"large", "groups", strings.Repeat("x", maxTokenSize/2), ""},
			{"too large", "groups", strings.Repeat("x", maxTokenSize), "more than"},
			{"deleted client", "client_id", "former", "has been deleted"},
			{"deleted client whose ID is no URL", "client_id", "1:former", "has been deleted"},
		} {
			t.Log(tt.name)
			w.moreClaims = map[string]any{tt.claim: tt.value}
			w.wantInvalid(g, w.token("ana", "read", "eng"), tt.reason)
		}
	})
}

func TestCheckFollowsTheTenantForAMetadataDocument(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name   string
		change func(*world)
		reason string
	}{
		{"unchanged", func(*world) {}, ""},
		{"host removed", func(w *world) { w.tenant.ClientMetadataHosts = nil }, "client_metadata_hosts"},
		{"scope removed", func(w *world) { w.tenant.RegistrationScopes = nil }, "scope read"},
		{"resource removed", func(w *world) { w.tenant.Resources = nil }, "this resource"},
		{"client restricted", restrict(store.Restriction{Client: "https://agent.test/client.json"}), "login.restrict"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			w := newWorld(t)
			w.tenant.ClientMetadataHosts = []string{"agent.test"}
			w.tenant.RegistrationScopes = []string{"read"}
			w.tenant.Resources = []store.Resource{{URI: ledger}}
			w.moreClaims = map[string]any{"client_id": "https://Agent.test/client.json"}
			tt.change(w)
			w.publish()
			w.wantInvalid(w.gate(Options{}), w.token("ana", "read", "eng"), tt.reason)
		})
	}
}

// The client app has exchanged a token of the client web. Ana was in the group temps only at the first step.
func TestCheckDecidesEveryStepOfAnExchange(t *testing.T) {
	t.Parallel()
	type chain struct {
		*world
		web   store.Client
		first loginrules.Step
	}
	const shop, atWeb = "https://shop.acme.test", " (at the earlier client web)"
	for _, tt := range []struct {
		name   string
		change func(*chain)
		reason string
	}{
		{"unchanged", func(*chain) {}, ""},
		{"opaque original", func(c *chain) { c.first.KeyID = "" }, ""},
		{"original's key revoked", func(c *chain) { c.first.KeyID = "k0" }, "current keys" + atWeb},
		{"first client disabled", func(c *chain) { c.web.Enabled = false }, "disabled" + atWeb},
		{"first audience removed", func(c *chain) { c.web.Audience = nil }, "this resource" + atWeb},
		{"first scope removed", func(c *chain) { c.web.Scopes = nil }, "scope read" + atWeb},
		{"earlier group denied", func(c *chain) { c.deny("temps") }, "login.deny matches" + atWeb},
		{"grant type removed", func(c *chain) { c.app.GrantTypes = nil }, "token exchange"},
		{"secret revoked", func(c *chain) { c.app.Secrets = nil }, "secret"},
		{"resource reassigned", func(c *chain) { c.tenant.Resources[0].IntrospectionClient = "other" }, "introspection_client"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			c := &chain{world: newWorld(t)}
			tenant, err := c.files().Tenant("acme")
			c.must(err)
			facts := func(groups ...any) []byte {
				var s loginrules.Stamp
				s.SetPerson(tenant, "original", loginrules.User{Claims: claims.Set{"groups": groups}}, loginrules.Request{})
				return s.Facts
			}
			c.web = c.app
			c.web.ClientID, c.web.UID, c.web.Audience = "web", "web-uid", []string{shop}
			c.app.GrantTypes = []string{loginrules.GrantExchange}
			c.tenant.Resources = []store.Resource{{URI: shop, IntrospectionClient: "app"}}
			c.first = loginrules.Step{
				Client: "web", ClientUID: "web-uid", TokenID: "original", KeyID: "k1",
				Audience: []string{shop}, Facts: facts("eng", "temps"),
			}
			stamp := loginrules.Stamp{ClientUID: c.app.UID, Secret: addSecret(&c.app), Facts: facts("eng")}

			tt.change(c)
			c.load(store.ClientPath("acme", "web"), &c.web)
			c.publish()
			c.moreClaims = map[string]any{"cpctl": stamp, "cpctl_chain": []loginrules.Step{c.first, {Client: "app"}}}
			c.wantInvalid(c.gate(Options{}), c.token("ana", "read"), tt.reason)
		})
	}
}

// A 401 would make clients discard tokens that are valid.
func TestCheckCannotDecideWithADamagedFile(t *testing.T) {
	t.Parallel()
	for name, path := range map[string]string{
		"keys":   store.JWKSPath("acme"),
		"tenant": store.TenantPath("acme"),
		"client": store.ClientPath("acme", "app"),
		"scope":  store.ScopePath("acme", "read"), // it might depend on the restricted one
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			restrict(store.Restriction{Scope: "write"})(w)
			w.publish()
			token := w.token("ana", "read", "eng")
			w.want(w.gate(Options{}), token, "read")

			w.publisher.Close() // so that nothing repairs the file
			file := filepath.Join(w.dir, "data", path)
			w.must(os.Remove(file))
			w.must(os.WriteFile(file, []byte("{"), 0o600))
			w.want(w.gate(Options{}), token, "503")
		})
	}
}

func TestCheckCannotDecideALoginOfALaterVersion(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.tenant.Login.Requires = []string{"hours"}
	w.publish()
	g := w.gate(Options{})
	w.want(g, w.token("ana", "read", "eng"), "503")
	w.want(g, w.token("app", "read"), "read")
}
