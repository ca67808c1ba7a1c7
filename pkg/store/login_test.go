package store

import (
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

const (
	someLogin    = `"upstream": "corp", "allow": [{"groups": "eng"}]`
	someWorkload = `"jwks_uri": "https://ci.example/jwks", "workload": {"issuer": "https://ci.example", "subject": "job"`
)

func compactJSON(v any) string { return string(AppendCompact(nil, Encode(v))) }

func TestLoginSettingsRejectInvalidInput(t *testing.T) {
	for login, want := range map[string]string{
		``:                                               "login.upstream: is required",
		`"upstream": "corp"`:                             "login.allow: needs at least one rule",
		`"upstream": "corp", "allow": []`:                "login.allow: needs at least one rule",
		`"upstream": "a|b"`:                              "login.upstream: must be 1 to 64 lowercase",
		someLogin + `, "denny": []`:                      `login.denny: unknown field (did you mean "deny"?)`,
		someLogin + `, "max_session": 0`:                 "must be between 1s and 2160h",
		someLogin + `, "max_session": "91d"`:             "must be between 1s and 2160h",
		someLogin + `, "deny": [{}]`:                     "login.deny[0]: must name at least one claim",
		someLogin + `, "deny": {"a": "b"}`:               "login.deny: must be a list",
		someLogin + `, "deny": [{"": "a"}]`:              `the claim name "" must be 1 to 512`,
		someLogin + `, "deny": [{"a": ""}]`:              `the value of "a" must be 1 to 512`,
		someLogin + `, "deny": [{"a\n": "b"}]`:           "must be a single line",
		someLogin + `, "deny": [{"a": true}]`:            "login.deny[0].a: must be a string; put it in quotes",
		someLogin + `, "deny": [{"a": ["b"]}]`:           "not a list",
		someLogin + `, "deny": [{"a": {}}]`:              "join the names with a dot",
		someLogin + `, "deny": [{"a": "b", "c": null}]`:  "login.deny[0].c: must have a value",
		someLogin + `, "deny": [{"a": "b"}, {"a": "b"}]`: "login.deny[1]: is listed more than once",

		someLogin + `, "restrict": [{"scope": "a"}]`:                                           "login.restrict[0].allow: is required",
		someLogin + `, "restrict": [{"scope": "a", "allow": null}]`:                            "login.restrict[0].allow: must not be null",
		someLogin + `, "restrict": [{"scope": "a", "allow": [{}]}]`:                            "must name at least one claim",
		someLogin + `, "restrict": [{"allow": []}]`:                                            "exactly one of",
		someLogin + `, "restrict": [{"scope": "a", "client": "b", "allow": []}]`:               "exactly one of",
		someLogin + `, "restrict": [{"tool": "a", "allow": []}]`:                               "login.restrict[0].tool: unknown field",
		someLogin + `, "restrict": [{"client": "argo*", "allow": []}]`:                         "login.restrict[0].client:",
		someLogin + `, "restrict": [{"scope": "a", "allow": []}, {"scope": "a", "allow": []}]`: "restricted more than once",
	} {
		_, err := CompleteTenant(nil, []byte(`{"slug": "acme", "login": {`+login+`}}`))
		wantFieldError(t, login, err, want)
	}
}

func wantFieldError(t *testing.T, input string, err error, want string) {
	t.Helper()
	if typed, ok := err.(*Error); ok {
		for _, f := range typed.Fields {
			if strings.Contains(f.Path+": "+f.Message, want) {
				return
			}
		}
	}
	t.Errorf("%s: got %v, want %q", input, err, want)
}

func TestLoginSettingsAreMergedAndRemoved(t *testing.T) {
	const stored = `{"upstream":"corp","allow":[{"groups":"eng"}]`
	tenant := sampleTenant()
	for _, step := range []struct{ patch, want string }{
		{`{"deny": null}`, `null`},
		{`{` + someLogin + `}`, stored + `,"max_session":"12h"}`},
		{`{"deny": [{"a": "b"}], "max_session": "1h"}`, stored + `,"deny":[{"a":"b"}],"max_session":"1h"}`},
		{`{"deny": [], "max_session": null}`, stored + `,"max_session":"12h"}`},
		{`{"upstream": null, "allow": null}`, `null`},
		{`{` + someLogin + `}`, stored + `,"max_session":"12h"}`},
		{`null`, `null`},
	} {
		var err error
		if tenant, err = CompleteTenant(tenant, []byte(`{"login": `+step.patch+`}`)); err != nil {
			t.Fatalf("%s: %v", step.patch, err)
		}
		if got := compactJSON(tenant.Login); got != step.want {
			t.Errorf("%s: got %s, want %s", step.patch, got, step.want)
		}
		if level, _ := LevelOf(tenant); (level == 5) != (tenant.Login != nil) {
			t.Errorf("%s: got level %d", step.patch, level)
		}
		if _, err := DecodeDoc(TenantPath("acme"), Encode(tenant)); err != nil {
			t.Errorf("%s: %v", step.patch, err)
		}
	}
}

// A 0.5.0 provider must not find the upstream of a login that it would enforce only in part.
func TestLoginHidesItsUpstreamWhileItRequiresFeatures(t *testing.T) {
	tenant := sampleTenant()
	for _, step := range []struct {
		patch    string
		revoke   bool
		requires string
	}{
		{patch: `{"login": {` + someLogin + `}}`},
		{patch: `{"login": {"restrict": [{"client": "web", "allow": []}]}}`, requires: "restrict"},
		{patch: `{"login": {"upstream": "other", "requires": null, "guarded_upstream": "x"}}`, requires: "restrict"},
		{patch: `{"login": {"restrict": null}}`},
		{revoke: true, requires: "session_revocations"},
		{patch: `{"login": null, "session_revocations": null}`},
		{patch: `{"login": {` + someLogin + `}}`, requires: "session_revocations"},
	} {
		var err error
		if tenant, err = CompleteTenant(tenant, []byte(step.patch)); err != nil {
			t.Fatalf("%s: %v", step.patch, err)
		}
		if step.revoke {
			tenant.SetSessionRevocations([]SessionRevocation{{ID: "r1", RevokedAt: 1}})
		}
		stored := Encode(tenant)
		if _, err := DecodeDoc(TenantPath("acme"), stored); err != nil {
			t.Fatalf("%s: %v", step.patch, err)
		}
		if tenant.Login == nil {
			continue
		}

		guarded := step.requires != ""
		level, _ := LevelOf(tenant)
		assert.Equal(t, step.requires, strings.Join(tenant.Login.Requires, " "), step.patch)
		if guarded {
			assert.NotContains(t, string(stored), `"upstream"`, step.patch)
			assert.Equal(t, uint32(6), level, "%s: level", step.patch)
		} else {
			assert.Contains(t, string(stored), `"upstream"`, step.patch)
			assert.NotEqual(t, uint32(6), level, "%s: level", step.patch)
		}
		shown, _ := View(stored)
		if !strings.Contains(string(shown), `"upstream"`) || strings.Contains(string(shown), "guarded") {
			t.Errorf("%s: the output is %s", step.patch, shown)
		}
		for _, input := range [][]byte{shown, stored} {
			if again, err := CompleteTenant(tenant, input); err != nil || string(Encode(again)) != string(stored) {
				t.Errorf("%s: applying %s changes the tenant: %v", step.patch, input, err)
			}
		}
	}

	_, err := CompleteTenant(tenant, []byte(`{"login": {"upstream": null, "max_session": "1h"}}`))
	wantFieldError(t, "no upstream", err, "login.upstream: is required")
}

func TestSupportURIMayBeAnEmailAddress(t *testing.T) {
	for uri, valid := range map[string]bool{
		"https://help.acme.example/#login": true, "mailto:help@acme.example?subject=Login": true,
		"help@acme.example": false, "mailto:": false, "http://help.acme.example": false, "javascript:alert('@')": false,
	} {
		if _, err := CompleteTenant(nil, []byte(`{"slug": "acme", "support_uri": "`+uri+`"}`)); (err == nil) != valid {
			t.Errorf("%s: got %v", uri, err)
		}
	}
}

func TestWorkloadRejectsInvalidInput(t *testing.T) {
	const github = `"jwks_uri": "https://ci.example/jwks", "workload": {"issuer": "https://token.actions.githubusercontent.com", "subject": "job"`
	for client, want := range map[string]string{
		`"workload": {}`:                                                       "workload.issuer: is required",
		`"workload": {"issuer": "github"}`:                                     "workload.subject: is required",
		`"workload": {"issuer": "http://ci.example"}`:                          "workload.issuer: must use https",
		`"workload": {"issuer": "https://ci.example", "subject": "job"}`:       "requires jwks or jwks_uri",
		someWorkload + `}, "token_endpoint_auth_method": "client_secret_post"`: "must be private_key_jwt",
		someWorkload + `}, "registered": true`:                                 "cannot be set on a self-registered client",
		someWorkload + `, "reuseable": true}`:                                  `did you mean "reusable"`,
		someWorkload + `, "claims": {"ref": null}}`:                            "workload.claims.ref: must have a value",
		github + `, "claims": {"repository": "acme/shop"}}`:                    "requires the claim repository_id or repository_owner_id",
		github + `, "claims": {"repository_id": "acme/shop"}}`:                 "must be a number",
		github + `, "claims": {"repository_id": 123}}`:                         "put it in quotes",
	} {
		_, err := CompleteClient(nil, "acme", "job", []byte("{"+client+"}"))
		wantFieldError(t, client, err, want)
	}
}

func TestPatchMergesAndManifestReplacesAWorkload(t *testing.T) {
	c, err := CompleteClient(nil, "acme", "job", []byte("{"+someWorkload+`, "claims": {"a": "1"}, "reusable": true}}`))
	if err != nil {
		t.Fatal(err)
	}
	if c.TokenEndpointAuthMethod != AuthPrivateKeyJWT || compactJSON(c.GrantTypes) != `["client_credentials"]` {
		t.Errorf("got the defaults %s and %v", c.TokenEndpointAuthMethod, c.GrantTypes)
	}
	if level, field := LevelOf(c); level != 5 || field != "workload" {
		t.Errorf("got level %d for %q", level, field)
	}

	patch, err := Amend(Encode(c), nil, []Element{{"workload.claims.kubernetes.io/namespace", json.RawMessage(`"shop"`)}}, nil, nil)
	if err == nil {
		c, err = CompleteClient(c, "acme", "job", patch)
	}
	if err != nil {
		t.Fatal(err)
	}
	const identity = `{"issuer":"https://ci.example","subject":"job",`
	if got := compactJSON(c.Workload); got != identity+`"claims":{"a":"1","kubernetes.io/namespace":"shop"},"reusable":true}` {
		t.Errorf("after the patch: %s", got)
	}

	manifest, _, err := ManifestPatch(Encode(c), []byte("{"+someWorkload+`, "claims": {"b": "2"}}}`), nil)
	if err == nil {
		c, err = manifest.Client(c, "acme", "job")
	}
	if err != nil {
		t.Fatal(err)
	}
	if got := compactJSON(c.Workload); got != identity+`"claims":{"b":"2"}}` {
		t.Errorf("after the manifest: %s", got)
	}
}

func TestFieldOfLoginAtTheTopLevelNamesItsPlace(t *testing.T) {
	for _, name := range []string{"restrict", "deny"} {
		_, err := CompleteTenant(nil, []byte(`{"slug": "acme", "`+name+`": []}`))
		if typed, ok := errors.AsType[*Error](err); !ok || typed.Fields[0].Message != "unknown field; indent it under login" {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func TestSetSessionRevocationsReportsWhetherTheyFit(t *testing.T) {
	all := SessionRevocation{ID: "all"}
	one := []SessionRevocation{{ID: "one", Claims: map[string]string{"sub": "ana"}}}
	for _, tt := range []struct {
		name    string
		padding int
		list    []SessionRevocation
		want    bool
	}{
		{"longest list", 0, slices.Repeat(one, MaxSessionRevocations), true},
		{"too many", 0, slices.Repeat(one, MaxSessionRevocations+1), false},
		{"none in a full tenant", MaxDocument, nil, true},
		{"everyone in a full tenant", MaxDocument, []SessionRevocation{all}, true},
		{"one user in a full tenant", MaxDocument, one, false},
		{"both in a full tenant", MaxDocument, []SessionRevocation{all, one[0]}, false},
	} {
		tenant := &Tenant{DisplayName: strings.Repeat("x", tt.padding)}
		if got := tenant.SetSessionRevocations(tt.list); got != tt.want {
			t.Errorf("%s: SetSessionRevocations = %t, want %t", tt.name, got, tt.want)
		}
	}
}

// An earlier provider would ignore the feature if it could find the upstream.
func TestStoredLoginMustDeclareItsFeatures(t *testing.T) {
	const patch = `{"login": {"upstream": "corp", "allow": [{"groups": "eng"}], "subject_prefix": ""}}`
	for _, tt := range []struct {
		name string
		edit func(*Login)
		want string
	}{
		{"valid", func(*Login) {}, ""},
		{"visible upstream", func(l *Login) { l.Upstream = "corp" }, "login.requires: does not match"},
		{"undeclared feature", func(l *Login) { l.Requires = nil }, "login.requires: does not match"},
	} {
		tenant, err := CompleteTenant(sampleTenant(), []byte(patch))
		if err != nil {
			t.Fatal(err)
		}
		tt.edit(tenant.Login)
		_, err = DecodeDoc(TenantPath("acme"), Encode(tenant))
		wantFault(t, tt.name, err, tt.want)
	}
}
