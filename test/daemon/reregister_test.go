package daemon

import (
	"fmt"
	"testing"

	"github.com/cpctl/cpctl/test/live"
)

func TestRegistrationFollowsTheTenantAndTheOperator(t *testing.T) {
	t.Parallel()
	c, n := start(t, publicFlags...)
	v := openTenant(t, c, n)
	post := func(body string) answer { return v.ask(request{method: "POST", path: "/register", body: body}) }
	update := func(id string, flags ...string) {
		c.Must(n.Server(), append([]string{"client", "update", id, "-t", "acme"}, flags...)...)
	}
	allow := func(scopes string) {
		c.Must(n.Server(), "tenant", "update", "acme", "--set", "registration_scopes="+scopes)
	}
	stored := func(id, field string) string {
		return fmt.Sprint(live.Decode[map[string]any](t, c.Must(n.Server(), "client", "get", id, "-t", "acme", "-o", "json"))[field])
	}
	ids := map[string]string{}
	register := func(name, want string) string {
		t.Helper()
		a := post(`{"client_name": "` + name + `", "redirect_uris": ["http://localhost:6274/cb"], "token_endpoint_auth_method": "none"}`)
		id, _ := a.body["client_id"].(string)
		if a.status != 201 || a.body["scope"] != want || (ids[name] != "" && ids[name] != id) {
			t.Fatalf("%s: want the client %q with the scopes %q, got %d\n%s", name, ids[name], want, a.status, a.text)
		}
		ids[name] = id
		return id
	}

	// 1. A repeated registration gains and loses scopes, unless an operator has changed the client.
	if got := stored(register("untouched", "email openid"), "allowed_cors_origins"); got != "[http://localhost:6274]" {
		t.Errorf("the origins of a loopback page are %s", got)
	}
	update(register("labeled", "email openid"), "--set", "labels.checked=yes")
	update(register("chosen", "email openid"), "--add", "scopes=phone")
	update(register("adopted", "email openid"), "--set", "first_party=true")
	allow(`["openid","profile"]`)
	for range 2 { // losing a scope does not erase the operator's change
		register("untouched", "openid profile")
		register("labeled", "openid")
		register("chosen", "email openid phone")
		register("adopted", "email openid")
	}
	if got := stored(ids["untouched"], "scopes"); got != "[openid profile]" {
		t.Errorf("the stored scopes are %s", got)
	}

	// 2. New clients must be able to log in, and must not start system handlers.
	for body, code := range map[string]string{
		`{"redirect_uris": ["https://a.example/cb"], "scope": "email"}`:                                       "invalid_client_metadata",
		`{"redirect_uris": ["https://a.example/cb"], "scope": "email", "token_endpoint_auth_method": "none"}`: "invalid_client_metadata",
		`{"redirect_uris": ["ms-msdt:/id"], "token_endpoint_auth_method": "none"}`:                            "invalid_redirect_uri",
	} {
		if a := post(body); a.status != 400 || a.body["error"] != code {
			t.Errorf("%s: %d\n%s", body, a.status, a.text)
		}
	}

	// 3. The origins of a confidential client follow its redirect URIs until an operator sets them.
	made := post(`{"redirect_uris": ["https://a.example/cb"]}`)
	id, token := made.body["client_id"].(string), made.body["registration_access_token"].(string)
	move := func(uri, want string) {
		t.Helper()
		body := fmt.Sprintf(`{"client_id": %q, "redirect_uris": [%q], "dpop_bound_access_tokens": true}`, id, uri)
		a := v.ask(request{method: "PUT", path: "/register/" + id, token: token, body: body})
		if got := stored(id, "allowed_cors_origins"); a.status != 200 || got != want {
			t.Errorf("after moving to %s, the origins are %s, want %s: %d\n%s", uri, got, want, a.status, a.text)
		}
	}
	update(id, "--set", "dpop_bound_access_tokens=true") // the client may send back a value that the server does not offer
	move("https://b.example/cb", "[https://b.example]")
	update(id, "--set", "allowed_cors_origins=[]")
	move("https://c.example/cb", "[]")
}

// Below level 4, nothing records which fields an operator has changed.
func TestRegistrationKeepsAnOperatorsScopesAtLevelThree(t *testing.T) {
	t.Parallel()
	c, n := start(t, append([]string{"--max-level", "3"}, publicFlags...)...)
	v := openTenant(t, c, n)
	again := request{method: "POST", path: "/register", body: `{"redirect_uris": ["https://a.example/cb"], "token_endpoint_auth_method": "none"}`}
	id := v.ask(again).body["client_id"].(string)
	c.Must(n.Server(), "client", "update", id, "-t", "acme", "--set", `scopes=["openid","phone"]`)
	if a := v.ask(again); a.status != 201 || a.body["scope"] != "openid phone" {
		t.Errorf("%d\n%s", a.status, a.text)
	}
}
