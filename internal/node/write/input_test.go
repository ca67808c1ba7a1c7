package write

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

func TestValidationReportsAllErrorsAtOnce(t *testing.T) {
	c := newWorld(t)
	c.must(tenantNamed("acme"))
	_, err := c.write(&mutation.Request{Op: mutation.OpClientCreate, Tenant: "acme", Name: "bad", Patch: json.RawMessage(
		`{"redirect_uris":["relative"],"scopes":["opnid","email"],"access_token_ttl":"48h","id_token_ttl":"2h","bogus":1}`)})
	var e *store.Error
	if !errors.As(err, &e) || e.Code != store.CodeInvalid {
		t.Fatalf("got %v, want invalid", err)
	}
	for _, want := range []string{"bogus", "redirect_uris[0]", "access_token_ttl", "id_token_ttl", `scopes[0]: scope "opnid" does not exist in tenant "acme"; did you mean "openid"?`} {
		if !strings.Contains(e.Error(), want) {
			t.Errorf("%q is not among the errors:\n%v", want, e)
		}
	}
}

func TestIfNotExistsLeavesAnExistingObjectUnchanged(t *testing.T) {
	c := newWorld(t)
	c.must(tenantNamed("acme"))
	c.must(clientNamed("acme", "web"))
	before := c.leader.Image().StateDigest()
	for _, req := range []*mutation.Request{
		{Op: mutation.OpTenantCreate, Name: "acme", Patch: json.RawMessage(`{"issuer":"http://bad"}`)},
		{Op: mutation.OpClientCreate, Tenant: "acme", Name: "web"}, // lacks a required redirect URI
		{Op: mutation.OpScopeCreate, Tenant: "acme", Name: "openid", Patch: json.RawMessage(`{"claims":["iss"]}`)},
	} {
		req.IfNotExists = true
		answer := c.must(req)
		assert.Equal(t, mutation.Unchanged, answer.Outcome, "%s", req.Op)
		if req.Patch != nil {
			assert.NotEmpty(t, answer.Note, "the note of %s", req.Op)
		}
	}
	for _, patch := range []string{`{"settings":{"a":1,"a":2}}`, `[]`, `{`} { // malformed input is rejected even if the object exists
		req := &mutation.Request{Op: mutation.OpClientCreate, Tenant: "acme", Name: "web", IfNotExists: true, Patch: json.RawMessage(patch)}
		if a, err := c.write(req); !errors.Is(err, store.ErrInvalid) {
			t.Errorf("patch %s: got %+v, %v, want ErrInvalid", patch, a, err)
		}
	}
	if after := c.leader.Image().StateDigest(); after != before {
		t.Error("something changed")
	}
}

func TestRevisionFieldActsAsAPrecondition(t *testing.T) {
	c := newWorld(t)
	c.must(tenantNamed("acme"))
	c.must(&mutation.Request{Op: mutation.OpTenantUpdate, Name: "acme", Patch: json.RawMessage(`{"display_name":"One"}`)})
	for name, req := range map[string]*mutation.Request{
		"in the document": {Patch: json.RawMessage(`{"revision":1,"display_name":"Two"}`)},
		"by --set":        {Patch: json.RawMessage(`{"display_name":"Two"}`), Set: []store.Element{{Path: "revision", Value: json.RawMessage("1")}}},
	} {
		req.Op, req.Name = mutation.OpTenantUpdate, "acme"
		if _, err := c.write(req); !errors.Is(err, store.ErrConflict) {
			t.Errorf("%s: %v, want a conflict", name, err)
		}
	}
}

func TestRevokedKeyKeepsItsKIDTimesAndReason(t *testing.T) {
	c := newWorld(t)
	c.must(tenantNamed("acme"))
	c.must(&mutation.Request{Op: mutation.OpKeyRotate, Tenant: "acme", Alg: "EdDSA"})
	kid := keysOf(t, c)[0].KID
	c.must(&mutation.Request{Op: mutation.OpKeyRevoke, Tenant: "acme", KID: kid, Reason: "laptop stolen"})
	keys := keysOf(t, c)
	require.Len(t, keys, 3)
	require.Equal(t, store.KeyActive, keys[0].State, "the next key must be activated")
	require.Equal(t, store.KeyNext, keys[1].State, "a new next key must be generated")
	k := keys[2]
	assert.Equal(t, kid, k.KID)
	assert.Equal(t, store.KeyRevoked, k.State)
	assert.NotZero(t, k.RevokedAt, "RevokedAt")
	assert.Equal(t, "laptop stolen", k.RevokeReason)
	assert.NotZero(t, k.ActivatedAt, "ActivatedAt")
	assert.Nil(t, k.PrivateKey, "PrivateKey")
	assert.Zero(t, k.VerifyUntil, "VerifyUntil")
	assert.Equal(t, "null", string(k.PublicJWK))
	if jwks := c.leader.Image().Get(store.JWKSPath("acme")); strings.Contains(string(jwks.Bytes), kid) {
		t.Error("a revoked key is published")
	}
}

func keysOf(t *testing.T, c *world) []store.Key {
	t.Helper()
	ks, err := store.Stored[store.Keyset](c.leader.Image().Get(store.KeysetPath("acme")))
	if err != nil {
		t.Fatal(err)
	}
	return ks.Keys
}

func TestWriteRejectsEncryptedValuesInInput(t *testing.T) {
	c := newWorld(t)
	c.must(tenantNamed("acme"))
	const sealed = `{"sealed":{"enc":"A256GCM","key_id":"0123456789abcdef","nonce":"AAAAAAAAAAAAAAAA","ciphertext":"AAAAAAAAAAAAAAAAAAAAAAAA"}}`
	escaped := strings.Replace(sealed, "sealed", `\u0073ealed`, 1)
	before := c.leader.Image().StateDigest()
	for name, req := range map[string]*mutation.Request{
		"plain":   {Patch: json.RawMessage(`{"settings":{"smtp_password":` + sealed + `}}`)},
		"escaped": {Patch: json.RawMessage(`{"settings":{"smtp_password":` + escaped + `}}`)},
		"beside a number that no float64 can hold": {Patch: json.RawMessage(`{"settings":{"big":1e999,"smtp_password":` + sealed + `}}`)},
		"hidden by a later duplicate key":          {Patch: json.RawMessage(`{"settings":{"smtp_password":` + sealed + `,"smtp_password":1}}`)},
		"in one field":                             {Set: []store.Element{{Path: "settings.smtp_password", Value: json.RawMessage(sealed)}}},
		"in one field, beside such a number":       {Set: []store.Element{{Path: "settings.x", Value: json.RawMessage(`{"big":-1e999,"y":` + sealed + `}`)}}},
	} {
		req.Op, req.Name = mutation.OpTenantUpdate, "acme"
		if _, err := c.write(req); !errors.Is(err, store.ErrInvalid) {
			t.Errorf("%s: %v, want invalid", name, err)
		}
	}
	if after := c.leader.Image().StateDigest(); after != before {
		t.Error("the state changed")
	}
}

func TestLegacyScopeWithADotsOnlyNameCanBeChanged(t *testing.T) {
	c := newWorld(t)
	c.must(tenantNamed("acme"))

	// Earlier versions accepted this scope name, and the applier still does.
	scope, err := store.CompleteScope(nil, "acme", "..", []byte("{}"))
	if err != nil {
		t.Fatal(err)
	}
	scope.UID = "4e1b6a52-5a39-4d34-9c5e-0b8b2d1f0a11"
	scope.Meta = c.leader.Image().Get(store.TenantPath("acme")).Head.(*store.Tenant).Meta
	scope.CreateRevision, scope.Revision = 0, 0
	c.leader.Put(mutation.Mutation{Kind: mutation.ScopeCreate, Tenant: "acme", Name: "..", Payload: store.Encode(scope)})

	c.must(&mutation.Request{ID: "update", Op: mutation.OpScopeUpdate, Tenant: "acme", Name: "..", Patch: []byte(`{"description": "Dots"}`)})
	c.must(&mutation.Request{ID: "delete", Op: mutation.OpScopeDelete, Tenant: "acme", Name: ".."})
}

func TestDryRunOfASecretRotationNeedsDiskSpace(t *testing.T) {
	c := newWorld(t)
	c.must(&mutation.Request{Op: mutation.OpTenantCreate, Name: "acme"})
	c.must(&mutation.Request{Op: mutation.OpClientCreate, Tenant: "acme", Name: "job", Patch: json.RawMessage(`{"grant_types": ["client_credentials"]}`)})
	c.HasRoom = func() error { return store.Errorf(store.CodeUnavailable, "the disk is full") }

	_, err := c.write(&mutation.Request{Op: mutation.OpClientSecretRotate, Tenant: "acme", Name: "job", DryRun: true})
	assert.ErrorIs(t, err, store.ErrUnavailable)
	c.must(&mutation.Request{Op: mutation.OpClientDelete, Tenant: "acme", Name: "job", DryRun: true})
}
