package write

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// The leader decides who may register, because the node that received the request may
// not know yet that a token was revoked.
func TestLeaderAuthorizesRegistrations(t *testing.T) {
	c := newWorld(t)
	for slug, patch := range map[string]string{"off": `{}`, "open": `{"registration": "open"}`, "token": `{"registration": "token"}`,
		"closed": `{"registration": "open", "state": "suspended"}`} {
		tenant := tenantNamed(slug)
		tenant.Patch = json.RawMessage(patch)
		c.must(tenant)
	}
	token := mutation.Token{ID: "00112233445566ff", Hash: strings.Repeat("0a", 32), Role: "registrar", Name: "partners", Tenant: "token", ExpiresAt: c.leader.Now().Add(store.Duration(1e12))}
	c.leader.PutRecord(mutation.SysToken, token)

	number := 0
	register := func(tenant, token string) error {
		number++
		req := clientNamed(tenant, "r"+string(rune('a'+number)))
		req.ID, req.Seed = req.Name, make([]byte, 32)
		req.Registration = &mutation.Registration{Token: token}
		_, err := c.Write(t.Context(), req, access.Actor{Role: access.Registrar, Name: "anyone", Tenant: tenant, Source: "192.0.2.1"})
		return err
	}
	for _, tt := range []struct {
		tenant, token string
		allowed       bool
	}{
		{"off", "", false}, {"off", token.ID, false}, {"closed", "", false}, {"open", "", true},
		{"token", "", false}, {"token", "ffffffffffffffff", false}, {"token", token.ID, true}, {"token", token.ID, true},
	} {
		err := register(tt.tenant, tt.token)
		if tt.allowed {
			assert.NoError(t, err, "tenant %s, token %q", tt.tenant, tt.token)
		} else {
			assert.ErrorIs(t, err, store.ErrDenied, "tenant %s, token %q", tt.tenant, tt.token)
		}
	}

	c.leader.PutRecord(mutation.SysTokenRevoke, mutation.TokenRevoke{ID: token.ID})
	if err := register("token", token.ID); !errors.Is(err, store.ErrDenied) {
		t.Errorf("with a revoked token: %v", err)
	}
}

func TestRegisteredClientRequiresItsOwnToken(t *testing.T) {
	c := newWorld(t)
	tenant := tenantNamed("acme")
	tenant.Patch = json.RawMessage(`{"registration": "open"}`)
	c.must(tenant)
	own, other := strings.Repeat("0a", 32), strings.Repeat("0b", 32)
	for name, hash := range map[string]string{"web": own, "shared": ""} {
		req := clientNamed("acme", name)
		req.Registration = &mutation.Registration{Hash: hash}
		c.must(req)
	}
	c.must(clientNamed("acme", "operators"))

	change := func(op mutation.Op, name, hash string) error {
		req := &mutation.Request{Op: op, Tenant: "acme", Name: name, Patch: json.RawMessage(`{"client_name": "New"}`), Registration: &mutation.Registration{Hash: hash}}
		_, err := c.write(req)
		return err
	}
	for _, op := range []mutation.Op{mutation.OpClientUpdate, mutation.OpClientDelete} {
		for _, tt := range []struct{ name, hash string }{{"web", other}, {"web", ""}, {"shared", ""}, {"shared", own}, {"operators", ""}, {"operators", own}} {
			if err := change(op, tt.name, tt.hash); !errors.Is(err, store.ErrDenied) {
				t.Errorf("%s of %s with the hash %.4q: %v, want denied", op, tt.name, tt.hash, err)
			}
		}
		if err := change(op, "web", own); err != nil {
			t.Errorf("%s with its own token: %v", op, err)
		}
	}
	if c.leader.Image().Get(store.ClientPath("acme", "web")) != nil {
		t.Error("the deleted client is still there")
	}
}

// registeredClient creates the tenant acme and its self-registered client web. The returned function
// sends a request with the client's registration access token.
func registeredClient(c *world) func(op mutation.Op, patch string) error {
	hash := strings.Repeat("0a", 32)
	tenant := tenantNamed("acme")
	tenant.Patch = json.RawMessage(`{"registration": "open"}`)
	c.must(tenant)
	client := clientNamed("acme", "web")
	client.Registration = &mutation.Registration{Hash: hash}
	c.must(client)

	return func(op mutation.Op, patch string) error {
		_, err := c.write(&mutation.Request{Op: op, Tenant: "acme", Name: "web", Patch: json.RawMessage(patch), Registration: &mutation.Registration{Hash: hash}})
		return err
	}
}

func updateWeb(patch string) *mutation.Request {
	return &mutation.Request{Op: mutation.OpClientUpdate, Tenant: "acme", Name: "web", Patch: json.RawMessage(patch)}
}

func updateTenant(slug, patch string) *mutation.Request {
	return &mutation.Request{Op: mutation.OpTenantUpdate, Name: slug, Patch: json.RawMessage(patch)}
}

func (c *world) web() *store.Client {
	c.t.Helper()
	client, err := store.Stored[store.Client](c.leader.Image().Get(store.ClientPath("acme", "web")))
	if err != nil {
		c.t.Fatal(err)
	}
	return client
}

func TestOperatorChangesDisableTheRegistrationToken(t *testing.T) {
	for name, tt := range map[string]struct {
		change, revert *mutation.Request
		permanent      bool
	}{
		"disabled":    {updateWeb(`{"enabled": false}`), updateWeb(`{"enabled": true}`), false},
		"suspended":   {updateTenant("acme", `{"state": "suspended"}`), updateTenant("acme", `{"state": "active"}`), false},
		"first party": {updateWeb(`{"first_party": true}`), updateWeb(`{"first_party": false}`), true},
		"rotated": {
			&mutation.Request{Op: mutation.OpClientSecretRotate, Tenant: "acme", Name: "web"},
			&mutation.Request{Op: mutation.OpClientSecretRevoke, Tenant: "acme", Name: "web", SecretID: "s2"}, true,
		},
		"secret removed": {updateWeb(`{"token_endpoint_auth_method": "none"}`), updateWeb(`{"token_endpoint_auth_method": null}`), true},
	} {
		t.Run(name, func(t *testing.T) {
			c := newWorld(t)
			withToken := registeredClient(c)
			if note := c.must(tt.change).Note; strings.Contains(note, "revokes the registration access token") != tt.permanent {
				t.Errorf("the note is %q", note)
			}
			for _, op := range []mutation.Op{mutation.OpClientUpdate, mutation.OpClientDelete} {
				if err := withToken(op, `{"client_name": "New"}`); !errors.Is(err, store.ErrDenied) {
					t.Errorf("%s: %v, want denied", op, err)
				}
			}

			c.must(tt.revert)
			if err := withToken(mutation.OpClientUpdate, `{"client_name": "New"}`); errors.Is(err, store.ErrDenied) != tt.permanent {
				t.Errorf("after the change was reverted: %v", err)
			}
			if web := c.web(); (web.RegistrationTokenHash == "") != tt.permanent || !web.Registered {
				t.Errorf("the client has the hash %q and the mark %t", web.RegistrationTokenHash, web.Registered)
			}
		})
	}
}

func TestRegistrationTokenCannotRemoveARestriction(t *testing.T) {
	const restrict = `{"scopes": [], "dpop_bound_access_tokens": true, "redirect_uris": ["https://checked.example/cb"]}`
	const loosen = `{"scopes": ["openid"], "dpop_bound_access_tokens": null, "redirect_uris": ["https://other.example/cb"], "client_name": "New"}`

	t.Run("fields are locked", func(t *testing.T) {
		c := newWorld(t)
		withToken := registeredClient(c)
		c.must(updateWeb(`{"description": "not a field of a registration"}`))

		c.must(updateWeb(restrict))
		for range 2 {
			if err := withToken(mutation.OpClientUpdate, loosen); err != nil {
				t.Fatal(err)
			}
		}
		web := c.web()
		// The client has the operator's values and the new name.
		assert.Empty(t, web.Scopes)
		assert.True(t, web.DPoPBoundAccessTokens, "DPoPBoundAccessTokens")
		assert.Equal(t, "https://checked.example/cb", web.RedirectURIs[0])
		assert.Equal(t, "New", web.ClientName)
	})

}
