package write

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// The error's hint lists the commands that would make the client valid. After they are
// run, the client is accepted.
func TestHintForAnInvalidClientFixesTheError(t *testing.T) {
	c := newWorld(t)
	strict := tenantNamed("acme")
	strict.Patch = json.RawMessage(`{"oauth_policy": {"grant_types_allowed": ["authorization_code"], "token_endpoint_auth_methods_allowed": ["client_secret_basic"], "require_pkce": true}}`)
	c.must(strict)
	const patch = `{"redirect_uris": ["https://a.example/cb"], "scopes": ["openid", "orders:read", "a*"], "require_pkce": false,
		"token_endpoint_auth_method": "client_secret_post", "id_token_ttl": "36h",
		"grant_types": ["authorization_code", "urn:ietf:params:oauth:grant-type:device_code"]}`
	create := func() error {
		_, err := c.write(&mutation.Request{Op: mutation.OpClientCreate, Tenant: "acme", Name: "web", Patch: json.RawMessage(patch)})
		return err
	}

	var refusal *store.Error
	if err := create(); !errors.As(err, &refusal) {
		t.Fatalf("%v, want a refusal", err)
	}
	const want = `to create the missing scopes: cpctl scope create 'a*' orders:read -t acme
to allow this in the tenant's policy: cpctl tenant update acme --add oauth_policy.grant_types_allowed=urn:ietf:params:oauth:grant-type:device_code --add oauth_policy.token_endpoint_auth_methods_allowed=client_secret_post --set oauth_policy.require_pkce=false --set token_policy.id_token_ttl=36h --set key_policy.verification_ttl=36h15m`
	if refusal.Hint != want {
		t.Fatalf("the hint is\n%s\nwant\n%s", refusal.Hint, want)
	}

	for _, name := range []string{"a*", "orders:read"} {
		c.must(&mutation.Request{Op: mutation.OpScopeCreate, Tenant: "acme", Name: name})
	}
	c.must(tenantUpdate(t, refusal.Hint))
	if err := create(); err != nil {
		t.Errorf("after what the hint says: %v", err)
	}

	// "cpctl scope create" rejects a name with a comma, so the hint must not suggest
	// it.
	_, err := c.write(&mutation.Request{Op: mutation.OpClientUpdate, Tenant: "acme", Name: "web", Patch: json.RawMessage(`{"scopes": ["openid,email"]}`)})
	if !errors.As(err, &refusal) || strings.Contains(refusal.Hint, "scope create") {
		t.Errorf("%v, with the hint %q", err, refusal.Hint)
	}
}

// tenantUpdate converts the "cpctl tenant update" command in a hint to a request.
func tenantUpdate(t *testing.T, hint string) *mutation.Request {
	t.Helper()
	_, flags, found := strings.Cut(hint, "cpctl tenant update acme ")
	if !found {
		t.Fatalf("no update in %q", hint)
	}

	req := &mutation.Request{Op: mutation.OpTenantUpdate, Name: "acme"}
	words := strings.Fields(flags)
	for i := 0; i+1 < len(words); i += 2 {
		path, value, _ := strings.Cut(words[i+1], "=")
		e := store.Element{Path: path, Value: json.RawMessage(value)}
		if !json.Valid(e.Value) {
			e.Value, _ = json.Marshal(value)
		}
		if words[i] == "--add" {
			req.Add = append(req.Add, e)
		} else {
			req.Set = append(req.Set, e)
		}
	}
	return req
}

func TestIfNotExistsTreatsEquivalentValuesAsEqual(t *testing.T) {
	c := newWorld(t)
	c.must(tenantNamed("acme"))
	for _, tt := range []struct {
		op                       mutation.Op
		name, patch, same, other string
	}{
		{mutation.OpTenantCreate, "globex", `{"token_policy": {"refresh_token_ttl": "30d"}, "contacts": ["a", "b"]}`, `{"contacts": ["b", "a"]}`, `{"token_policy": {"refresh_token_ttl": "31d"}}`},
		{mutation.OpClientCreate, "web", `{"redirect_uris": ["https://a.example/cb"], "scopes": ["profile", "openid"], "refresh_token_ttl": 86400, "grant_types": ["refresh_token", "authorization_code"]}`,
			`{"grant_types": ["authorization_code", "refresh_token"], "scopes": ["openid", "profile"]}`, `{"scopes": ["email"]}`},
		{mutation.OpScopeCreate, "orders", `{"claims": ["tier", "team"], "description": null}`, `{"claims": ["team", "tier"]}`, `{"claims": ["tier", "rank"]}`},
	} {
		request := func(patch string) *mutation.Request {
			req := &mutation.Request{Op: tt.op, Tenant: "acme", Name: tt.name, IfNotExists: true, Patch: json.RawMessage(patch)}
			if tt.op == mutation.OpTenantCreate {
				req.Tenant = ""
			}
			return req
		}
		c.must(request(tt.patch))
		for _, patch := range []string{tt.patch, tt.same} {
			if a := c.must(request(patch)); a.Outcome != mutation.Unchanged || a.Note != "" {
				t.Errorf("%s again with %s: %s, %q", tt.name, patch, a.Outcome, a.Note)
			}
		}
		if a := c.must(request(tt.other)); a.Outcome != mutation.Unchanged || !strings.Contains(a.Note, "already exists with different values") {
			t.Errorf("%s with other values: %s, %q", tt.name, a.Outcome, a.Note)
		}
	}
}

func TestIgnoredSecretsInADocumentAreReported(t *testing.T) {
	c := newWorld(t)
	c.must(tenantNamed("acme"))
	request := func(op mutation.Op, id string) *mutation.Request {
		return &mutation.Request{Op: op, Tenant: "acme", Name: "web",
			Patch: json.RawMessage(`{"redirect_uris": ["https://a.example/cb"], "secrets": [{"id": "` + id + `", "state": "active"}]}`)}
	}

	if a := c.must(request(mutation.OpClientCreate, "s1")); !strings.Contains(a.Note, "were ignored") {
		t.Errorf("created: %q", a.Note)
	}
	if a := c.must(request(mutation.OpClientUpdate, "s1")); a.Note != "" {
		t.Errorf("its own secrets: %q", a.Note)
	}
	if a := c.must(request(mutation.OpClientUpdate, "s2")); !strings.Contains(a.Note, "were ignored") {
		t.Errorf("others: %q", a.Note)
	}
}
