package applier

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// The randomly generated golden logs use only the features that all levels
// share. This log uses each mutation kind and field that level 4 added.
func TestGoldenLogOfLevel4FeaturesReplays(t *testing.T) {
	const name = "level4-features"
	wantGolden(t, name, func() [][]byte { return level4Log(t) })

	log := bytes.Join(golden(t, name), nil)
	for _, feature := range []string{
		"sys.token.mirror", "sys.trust", "sys.trust.delete", "sys.login", "sys.login.expire",
		`"resources"`, `"introspection_client"`, `"client_metadata_hosts"`, `"server_metadata"`,
		`"refresh_token_idle_ttl"`,
		`"locked_fields"`, `"reason"`, `"reinstate"`, `"key_import"`, `"backup"`, `"auditor"`, "com.example.app:cb",
	} {
		if !bytes.Contains(log, []byte(feature)) {
			t.Errorf("the golden log does not use %s", feature)
		}
	}
}

// level4Log returns the entries of the golden log of level 4's features, with one command each.
func level4Log(t *testing.T) (entries [][]byte) {
	w := newWorld(t)
	record := func(ms ...mutation.Mutation) Result {
		c := w.command(ms...)
		entries = append(entries, mutation.EncodeEntry([][]byte{mutation.AppendCommand(nil, c)}))
		return w.apply(c)
	}
	accept := func(ms ...mutation.Mutation) {
		t.Helper()
		if refusal := record(ms...).Refusal; refusal != nil {
			t.Fatalf("%s was rejected: %v", ms[0].Kind, refusal)
		}
	}
	reject := func(m mutation.Mutation) {
		t.Helper()
		if record(m).Refusal == nil {
			t.Fatalf("%s was accepted", m.Kind)
		}
	}
	// edit sets fields of a client that a patch cannot set.
	edit := func(m mutation.Mutation, change func(*store.Client)) mutation.Mutation {
		var c store.Client
		w.fatal(json.Unmarshal(m.Payload, &c))
		change(&c)
		m.Payload = store.Encode(&c)
		return m
	}
	hash := strings.Repeat("ab", 32)

	// Raising the level adds tenant_uid to existing certificates and tokens.
	accept(w.system(mutation.SysFound, mutation.Found{ClusterID: cluster, Generation: 1, Level: 1}))
	accept(w.createTenant("acme", `{}`)...)
	accept(w.createTenant("globex", `{}`)...)
	accept(w.system(mutation.SysCert, person("c1", "ana")))
	accept(w.system(mutation.SysToken, bound(oneUse("t1", "reader", "ci"), "acme")))
	accept(w.system(mutation.SysLevel, mutation.Raise{Level: 4}))

	// Use the roles and settings that level 4 added.
	accept(w.system(mutation.SysToken, oneUse("t2", "backup", "nightly")))
	accept(w.system(mutation.SysEnrol, use("t2", "key", "c2", "backup", "nightly")))
	accept(w.system(mutation.SysToken, bound(oneUse("t3", "auditor", "collector"), "acme")))
	settings := mutation.Settings{Set: map[string]json.RawMessage{"key_import": []byte(`"admins"`)}}
	accept(w.system(mutation.SysSettings, settings))

	// Set the tenant and client fields that level 4 added.
	accept(w.updateTenant("acme", `{"resources": [{"uri": "https://mcp.example/", "introspection_client": "api"}],
		"client_metadata_hosts": ["app.example"], "server_metadata": {"claims_supported": []},
		"token_policy": {"refresh_token_idle_ttl": "2h"}, "quotas": {"max_registered_clients": 10}}`))
	accept(w.createClient("acme", "app", `{"application_type": "native", "token_endpoint_auth_method": "none",
		"redirect_uris": ["com.example.app:cb"], "refresh_token_idle_ttl": "1h"}`))
	registered := w.createClient("acme", "registered", `{"redirect_uris": ["https://app.example/cb"]}`)
	accept(edit(registered, func(c *store.Client) {
		c.Registered, c.LockedFields = true, []string{"scopes"}
	}))

	// A revoked secret stays revoked after its client is deleted, until a restore reinstates it.
	const machine = `{"grant_types": ["client_credentials"]}`
	secret := store.Secret{ID: "s1", State: "active", Hint: "...9fQ2", CreatedAt: begin,
		Hash: "sha256$" + strings.Repeat("A", 22) + "$" + strings.Repeat("A", 43)}
	addSecret := func(c *store.Client) { c.Secrets = []store.Secret{secret} }
	accept(edit(w.createClient("acme", "api", machine), addSecret))
	archived := w.tx.Get(store.ClientPath("acme", "api"))
	accept(edit(w.updateClient("acme", "api", `{}`), func(c *store.Client) {
		c.Secrets = []store.Secret{}
		c.EndedSecrets = []store.EndedSecret{{
			ID:      "s1",
			Hash:    secret.Hash,
			EndedAt: w.now,
			EndedBy: actor,
			Reason:  "leaked",
		}}
	}))
	accept(w.delete(mutation.ClientDelete, "acme", "api", 0))
	reject(edit(w.createClient("acme", "api", machine), addSecret))
	for _, reinstate := range []bool{false, true} {
		stage := "keep-revoked"
		if reinstate {
			stage = "reinstate-revoked"
		}
		accept(w.system(mutation.SysStageBegin, mutation.StageBegin{Stage: stage}))
		docs := []mutation.StageDoc{{Path: archived.Path, Bytes: archived.Bytes}}
		accept(w.system(mutation.SysStagePut, mutation.StagePut{Stage: stage, Docs: docs}))
		var commit mutation.StageCommit
		w.fatal(json.Unmarshal(w.commit(stage, archived.Revision).Payload, &commit))
		if commit.Reinstate = reinstate; reinstate {
			accept(w.system(mutation.SysStageCommit, commit))
		} else {
			reject(w.system(mutation.SysStageCommit, commit))
			record(w.system(mutation.SysStageAbort, mutation.StageAbort{Stage: stage}))
		}
	}

	// A revoked key cannot be used by another tenant.
	accept(w.rotate("acme", signingKey(1, store.KeyActive), signingKey(2, store.KeyNext)))
	accept(w.rotate("acme", signingKey(2, store.KeyActive), signingKey(1, store.KeyRevoked)))
	reject(w.rotate("globex", signingKey(1, store.KeyActive)))

	// Exercise mirror tokens.
	accept(w.system(mutation.SysTokenMirror, mirrorToken("m1", "acme")))
	accept(w.system(mutation.SysTokenMirror, mirrorToken("m2")))
	reject(w.system(mutation.SysTokenMirror, mirrorToken("m3", "initech")))
	accept(w.system(mutation.SysTokenRevoke, mutation.TokenRevoke{ID: "m2"}))

	// Exercise trusted JWT issuers and logins through them.
	trust := mutation.Trust{
		ID:              "0a",
		Name:            "staff",
		Issuer:          "https://sso.example",
		Audience:        "cpctl",
		ClientID:        "cpctl",
		Claims:          []mutation.Claim{{Name: "groups", Value: "ops"}},
		Scopes:          []string{"groups"},
		IssuerCA:        "PEM",
		IssuerTokenFile: "/run/token",
		Role:            "operator",
		Tenant:          "acme",
		TTL:             900e9,
		Authority:       hash,
	}
	accept(w.system(mutation.SysTrust, trust))
	trust.ID = "0b"
	reject(w.system(mutation.SysTrust, trust))
	accept(w.system(mutation.SysTrust, mutation.Trust{
		ID:     "0c",
		Name:   "pods",
		Issuer: "https://k8s.example",
		JWKS:   `{"keys":[]}`,
		Role:   "mirror",
		Mirror: &mutation.TrustedMirrors{Tenants: []string{"acme"}, SigningKeys: true},
	}))
	login := mutation.Login{
		Trust:     "0a",
		Hash:      hash,
		PublicKey: "first",
		ExpiresAt: w.now + minute,
		NotAfter:  w.now + hour,
	}
	accept(w.system(mutation.SysLogin, login))
	accept(w.system(mutation.SysLogin, login))
	login.PublicKey = "second"
	reject(w.system(mutation.SysLogin, login))
	w.now += 2 * minute
	accept(w.system(mutation.SysLoginExpire, mutation.LoginExpiry{}))
	accept(w.system(mutation.SysTrustDelete, mutation.TrustDelete{ID: "0c"}))

	// Deleting a tenant revokes its certificates and tokens, and deletes its trusts.
	accept(w.delete(mutation.TenantDelete, "acme", "", 0))
	login.ExpiresAt = w.now + hour
	reject(w.system(mutation.SysLogin, login))
	return entries
}
