package loginrules

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/internal/base/claims"
	"github.com/cpctl/cpctl/pkg/reader"
)

func parseLogin(t *testing.T, fields string) *reader.Login {
	t.Helper()
	login := &reader.Login{Upstream: "corp"}
	if err := json.Unmarshal([]byte("{"+fields+"}"), login); err != nil {
		t.Fatal(err)
	}
	return login
}

func parseUser(t *testing.T, fields string) User {
	t.Helper()
	set, err := claims.Parse([]byte(`{"sub": "u1", ` + fields + "}"))
	if err != nil {
		t.Fatal(err)
	}
	return User{Claims: set}
}

func TestDecideAppliesAllowAndDeny(t *testing.T) {
	const allow = `"allow": [{"sub": "corp|u1"}], `
	for _, c := range []struct{ login, user, reason string }{
		{`"allow": [{"email": "kim@acme.example"}]`, `"email": "Kim@Acme.example", "email_verified": true`, ""},
		{`"allow": [{"email": "kim@acme.example"}]`, `"email": "\u212aim@acme.example", "email_verified": true`, "no rule of login.allow"},
		{`"allow": [{"email": "kim@acme.example"}]`, `"email": "Kim@acme.example"`, "has not verified it"},
		{`"allow": [{"groups": "/eng"}]`, `"groups": ["/eng/backend"]`, "groups is [/eng/backend]"},
		{`"allow": [{"roles": "admin"}]`, `"roles": {"admin": false}`, "no rule of login.allow"},
		{allow + `"deny": [{"groups": "/temps"}]`, `"groups": ["/temps/design"]`, "rule 1 of login.deny"},
		{allow + `"deny": [{"groups": "/temps"}]`, `"groups": ["/tempsoft"]`, ""},
		{allow + `"deny": [{"groups": "temps"}]`, `"groups": ["/temps/design"]`, "rule 1 of login.deny"},
		{allow + `"deny": [{"groups": "/temps"}]`, `"groups": ["temps"]`, "rule 1 of login.deny"},
		{allow + `"deny": [{"user_groups": "temps"}]`, `"user_groups": ["/temps"]`, "rule 1 of login.deny"},
		{allow + `"deny": [{"groups": "/sales/temps"}]`, `"groups": ["/eng/temps", "temps"]`, ""},
		{allow + `"deny": [{"groups": "temps"}]`, `"groups": ["/sales/temps"]`, "rule 1 of login.deny"},
		{allow + `"deny": [{"groups": "temps"}]`, `"groups": ["/sales/temps/berlin"]`, "rule 1 of login.deny"},
		{allow + `"deny": [{"groups": "temps"}]`, `"groups": "eng", "_overridden": {"groups": ["/sales/temps"]}`, "rule 1 of login.deny"},
		{allow + `"deny": [{"groups": "temps"}]`, `"groups": ["/sales/tempsoft", "/sales/ex-temps"]`, ""},
		{allow + `"deny": [{"groups": "/temps"}]`, `"groups": ["/sales/temps"]`, ""},
		{allow + `"deny": [{"groups": "sales/temps"}]`, `"groups": ["/berlin/sales/temps"]`, ""},
		{allow + `"deny": [{"home": "temps"}]`, `"home": "/sales/temps"`, ""},
		{`"allow": [{"groups": "eng"}]`, `"groups": ["/former/eng"]`, "no rule of login.allow"},
		{allow + `"deny": [{"sub": "/u1"}]`, `"groups": []`, ""},
		{`"allow": [{"groups": "eng"}]`, `"groups": ["/eng"]`, "no rule of login.allow"},
		{`"allow": [{"groups": "/eng"}]`, `"groups": ["eng"]`, "no rule of login.allow"},
		{allow + `"deny": [{"roles": "suspended"}]`, `"roles": {"suspended": {"1001": "acme.example"}}`, "rule 1 of login.deny"},
		{allow + `"deny": [{"roles": "suspended"}]`, `"roles": [{"name": "suspended"}]`, "rule 1 of login.deny"},
		{allow + `"deny": [{"roles": "suspended"}]`, `"roles": {"eng": null}`, ""},
		{allow + `"deny": [{"groups": "temps"}]`, `"groups": "eng", "_overridden": {"groups": ["temps"]}`, "rule 1 of login.deny"},
		{`"allow": [{"groups": "temps"}]`, `"groups": "eng", "_overridden": {"groups": ["temps"]}`, "no rule of login.allow"},
		{allow + `"deny": [{"groups": "temps"}]`, `"_partial": true`, "the ID token lacks it"},
		{allow + `"deny": [{"groups": "temps"}]`, `"_partial": true, "groups": []`, ""},
		{allow + `"deny": [{"groups": "temps"}]`, `"hasgroups": true`, "too large"},
		{allow + `"deny": [{"roles": "temps"}]`, `"hasgroups": true`, ""},
		{allow + `"deny": [{"groups": "temps"}]`, `"hasgroups": false`, ""},
		{allow + `"deny": [{"roles": "temps"}]`, `"_claim_names": {"roles": "src1"}`, "too large"},
		{allow + `"subject_prefix": "p-", "deny": [{"sub": "p-u1"}]`, `"groups": []`, "rule 1 of login.deny"},
		{allow + `"deny": [{"groups": "temps"}]`, `"groups": ["temps/design"]`, ""},
		{`"allow": []`, `"groups": []`, "allows nobody"},
		{`"allow": [{}]`, `"groups": []`, "no rule of login.allow"},
		{`"allow": [{"email": ""}]`, `"email": ""`, "no rule of login.allow"},
		{`"allow": [{"email": "az@acme.example"}]`, `"email": "AZ@acme.example", "email_verified": true`, ""},
		{`"allow": [{"groups": "eng"}]`, `"groups": "ENG"`, "no rule of login.allow"},
		{allow + `"restrict": [{"client": "a", "scope": "b"}]`, `"groups": []`, `requires "restrict[0]"`},
		{allow + `"restrict": [{"client": "a", "resource": "b"}]`, `"groups": []`, `requires "restrict[0]"`},
		{allow + `"restrict": [{"scope": "a", "resource": "b"}]`, `"groups": []`, `requires "restrict[0]"`},
		{allow + `"requires": ["restrict", "hours"]`, `"groups": []`, `requires "hours"`},
		{allow + `"restrict": [{"tool": "x", "allow": []}]`, `"groups": []`, `requires "restrict[0]"`},
	} {
		refusal := Decide(parseLogin(t, c.login), parseUser(t, c.user), Request{}).Refusal
		if c.reason == "" {
			assert.Nil(t, refusal, "%s for %s", c.login, c.user)
		} else if assert.NotNil(t, refusal, "%s for %s", c.login, c.user) {
			assert.Contains(t, refusal.Reason, c.reason, "%s for %s", c.login, c.user)
		}
	}
}

func TestDecideAppliesRestrictions(t *testing.T) {
	const ledger = "https://ledger.example/mcp"
	login := parseLogin(t, `"allow": [{"sub": "u1"}], "restrict": [
		{"client": "argocd", "allow": [{"groups": "sre"}]},
		{"client": "https://app.example/client.json", "allow": []},
		{"scope": "admin", "allow": [{"groups": "sre"}, {"email": "boss@acme.example"}]},
		{"resource": "`+ledger+`", "allow": [{"groups": "sre"}]},
		{"resource": "payroll", "allow": [{"groups": "sre"}]}]`)
	dependencies := map[string][]string{"root": {"sudo"}, "sudo": {"root", "admin"}, "admin": {"read"}}
	scopes := []string{"read", "admin", "root"}
	const sre, sales = `"groups": ["sre"]`, `"groups": ["sales"]`

	for _, c := range []struct {
		user    string
		request Request
		want    string
	}{
		{sre, Request{Client: "argocd", Scopes: scopes, Named: []string{ledger}}, "[read admin root] [" + ledger + "]"},
		{sales, Request{Client: "argocd"}, "client argocd"},
		{sre, Request{Client: "https://APP.example:443/client.json"}, "client https://APP.example:443/client.json"},
		{sales, Request{Client: "wiki", Scopes: scopes}, "[read] []"},
		{sales, Request{Client: "wiki", Scopes: []string{"root"}}, "[] []"},
		{`"email": "boss@acme.example"`, Request{Scopes: scopes}, "[read] []"},
		{sre + `, "_claim_names": {"groups": "src1"}`, Request{Scopes: scopes}, "[read] []"},
		{sales, Request{Named: []string{"wiki", ledger + "/"}}, "resource " + ledger + "/"},
		{sales, Request{Named: []string{"wiki"}, Audience: []string{ledger}}, "[] [wiki]"},
		{sales, Request{Audience: []string{"payroll", "wiki", ledger}}, "[] [wiki]"},
		{sales, Request{Audience: []string{"payroll", ledger}}, "audience payroll"},
		{sales, Request{Client: "payroll"}, "audience payroll"},
	} {
		c.request.DependsOn = func(scope string) []string { return dependencies[scope] }
		d := Decide(login, parseUser(t, c.user), c.request)
		got := fmt.Sprint(d.Scopes, d.Audience)
		if d.Refusal != nil {
			got = fmt.Sprint(d.Refusal.Kind, " ", d.Refusal.Target)
		}
		if got != c.want {
			t.Errorf("%s asks for %+v: got %s, want %s", c.user, c.request, got, c.want)
		}
	}
}

func TestDecideCoversEachNameOfAnApplication(t *testing.T) {
	resources := []reader.Resource{
		{URI: "https://ledger.example/mcp", IntrospectionClient: "ledger"},
		{URI: "https://a.example", IntrospectionClient: "gateway"},
		{URI: "https://b.example", IntrospectionClient: "gateway"},
	}
	audience := []string{"https://LEDGER.example/mcp/", "ledger", "https://a.example", "https://b.example", "gateway", "kube"}
	for target, want := range map[string]string{
		`"resource": "https://ledger.example/mcp"`: "https://LEDGER.example/mcp/ ledger",
		`"resource": "ledger"`:                     "https://LEDGER.example/mcp/ ledger",
		`"client": "ledger"`:                       "https://LEDGER.example/mcp/ ledger",
		`"client": "kube"`:                         "kube",
		`"client": "gateway"`:                      "https://a.example https://b.example gateway",
		`"resource": "https://a.example"`:          "https://a.example gateway", // the other resource stays open under its URL
		`"scope": "kube"`:                          "",
	} {
		login := parseLogin(t, `"allow": [{"sub": "u1"}], "restrict": [{`+target+`, "allow": [{"groups": "sre"}]}]`)
		request := Request{Client: "web", Audience: audience, Resources: resources}
		var dropped []string
		for _, refusal := range Decide(login, parseUser(t, `"groups": "sales"`), request).Dropped {
			dropped = append(dropped, refusal.Target)
		}
		if got := strings.Join(dropped, " "); got != want {
			t.Errorf("%s drops %q, want %q", target, got, want)
		}
		if d := Decide(login, parseUser(t, `"groups": "sre"`), request); !slices.Equal(d.Audience, audience) {
			t.Errorf("%s leaves an allowed user only %q", target, d.Audience)
		}
	}

	// A client that introspects for a restricted resource may also be a website for everyone.
	login := parseLogin(t, `"allow": [{"sub": "u1"}], "restrict": [{"resource": "https://ledger.example/mcp", "allow": []}]`)
	if d := Decide(login, parseUser(t, `"groups": "sales"`), Request{Client: "ledger", Resources: resources}); d.Refusal != nil {
		t.Errorf("the login to the introspection client is refused: %v", d.Refusal)
	}
}

func TestNormalizeResourceJoinsOnlyTheSpellingsOfOneResource(t *testing.T) {
	seen := map[string]bool{}
	for _, spellings := range [][]string{
		{"https://a.example/mcp", "HTTPS://A.example/mcp/", "https://a.example.:443/%6dcp", "https://a.example:/x/..//mcp#y", "https://a.example./mcp?"},
		{"https://a.example", "https://a.example/"},
		{"https://a.example/MCP"}, {"https://a.example:8443/mcp"}, {"http://a.example/mcp"}, {"https://a.example/mcp?v=2"},
		{"urn:acme:ledger", "URN:Acme:ledger"},
		{"ledger"}, {"Ledger"}, {"urn:ledger"},
	} {
		want := NormalizeResource(spellings[0])
		if seen[want] || slices.ContainsFunc(spellings, func(s string) bool { return NormalizeResource(s) != want }) {
			t.Errorf("%q do not have a normal form of their own", spellings)
		}
		seen[want] = true
	}
}

func TestRevokedByEndsOnlyOlderSessions(t *testing.T) {
	ana, bob := parseUser(t, `"email": "Ana@acme.example"`), parseUser(t, `"hasgroups": true`)
	byEmail := Rule{"email": "ana@acme.example"}
	type session struct {
		user    User
		atLogin []string
	}
	sessions := []session{{ana, nil}, {bob, nil}}

	// After each step, both users log in again. The result has an x for each session that has ended.
	for _, step := range []struct {
		revocations []reader.SessionRevocation
		want        string
	}{
		{[]reader.SessionRevocation{{ID: "1", Claims: byEmail}}, "x..."},
		{[]reader.SessionRevocation{{ID: "2", Claims: byEmail}}, "x.x..."},
		{[]reader.SessionRevocation{{ID: "3"}}, "xxxxxx.."},
		{[]reader.SessionRevocation{{ID: "3"}, {ID: "4", Claims: Rule{"groups": "temps"}}}, "xxxxxx.x.."},
	} {
		login := &reader.Login{Revocations: step.revocations}
		sessions = append(sessions, session{ana, MatchingRevocations(login, ana)}, session{bob, MatchingRevocations(login, bob)})
		got := ""
		for _, s := range sessions {
			got += map[bool]string{true: "x", false: "."}[RevokedBy(login, s.user, s.atLogin) != nil]
		}
		if got != step.want {
			t.Errorf("after %v: got %s, want %s", step.revocations, got, step.want)
		}
	}
}

func TestRevokedByMatchesAClaimThatUserinfoMightHaveHad(t *testing.T) {
	login := &reader.Login{Revocations: []reader.SessionRevocation{{ID: "1", Claims: Rule{"email": "ana@acme.example"}}}}
	for fields, want := range map[string]bool{`"_partial": true`: true, `"_partial": true, "email": "bob@acme.example"`: false, `"name": "Ana"`: false} {
		user := parseUser(t, fields)
		if revoked := RevokedBy(login, user, nil) != nil; revoked != want || RevokedBy(login, user, MatchingRevocations(login, user)) != nil {
			t.Errorf("%s: the old session is revoked: %t; a new one must not be", fields, revoked)
		}
	}
}

func TestDecideExplainsItsScopes(t *testing.T) {
	login := parseLogin(t, `"allow": [{"sub": "u1"}], "restrict": [{"scope": "admin", "allow": [{"groups": "sre"}]}]`)
	request := Request{Scopes: []string{"root"}, DependsOn: func(string) []string { return []string{"admin"} }}
	for user, reason := range map[string]string{
		`"groups": "sales"`: "scope root depends on admin, and no rule of login.restrict for scope admin matches",
		`"hasgroups": true`: "too large",
	} {
		dropped := Decide(login, parseUser(t, user), request).Dropped
		if len(dropped) != 1 || dropped[0].Target != "root" {
			t.Fatalf("%s: dropped %v, want the scope root", user, dropped)
		}
		wantError(t, user, dropped[0], reason)
	}

	rules := Decide(login, parseUser(t, `"groups": "sre"`), Request{Scopes: []string{"admin"}}).Rules
	if got, want := fmt.Sprint(rules), "[map[sub:u1] map[groups:sre]]"; got != want {
		t.Errorf("the admitting rules are %s, want %s", got, want)
	}
}

func TestAppliesComparesScopesExactly(t *testing.T) {
	r := reader.Restriction{Scope: "urn:acme:admin"}
	for scope, want := range map[string]bool{"urn:acme:admin": true, "URN:acme:admin": false} {
		if got := Applies(r, KindScope, scope); got != want {
			t.Errorf("Applies(%s) = %t, want %t", scope, got, want)
		}
	}
}

func TestEmailVerified(t *testing.T) {
	for _, tt := range []struct {
		claim       string
		trust, want bool
	}{
		{`true`, false, true},
		{`"True"`, false, true},
		{`null`, false, false},
		{`null`, true, true},
		{`false`, true, false},
	} {
		user := parseUser(t, `"email_verified": `+tt.claim)
		user.TrustEmail = tt.trust
		if got := user.EmailVerified(); got != tt.want {
			t.Errorf("EmailVerified(%s, trust_email=%t) = %t, want %t", tt.claim, tt.trust, got, tt.want)
		}
	}
}

func TestMissingClaim(t *testing.T) {
	for user, want := range map[string]string{`"groups": []`: "", `"roles": []`: "groups"} {
		if got := parseUser(t, user).MissingClaim([]Rule{{"sub": "u2"}, {"groups": "eng"}}); got != want {
			t.Errorf("MissingClaim(%s) = %q, want %q", user, got, want)
		}
	}
}

func TestRevocationMatchesAGroupByItsNameOrItsPath(t *testing.T) {
	for revoked, sent := range map[string]string{"temps": "/temps", "/temps": "temps", "interns": "/sales/interns"} {
		login := &reader.Login{Revocations: []reader.SessionRevocation{{ID: "r1", Claims: Rule{"groups": revoked}}}}
		assert.NotNil(t, RevokedBy(login, parseUser(t, `"groups": ["`+sent+`"]`), nil), "a revocation of %s, for %s", revoked, sent)
		assert.Nil(t, RevokedBy(login, parseUser(t, `"groups": ["`+sent+`oft"]`), nil), "a revocation of %s, for another group", revoked)
	}
}
