package applier

import (
	"testing"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// This golden log sets, changes and removes the fields and values that level 6 added.
func TestGoldenLogOfLevel6FeaturesReplays(t *testing.T) {
	wantGolden(t, "level6-features", func() (entries [][]byte) {
		w := newWorld(t)
		apply := func(accepted bool, ms ...mutation.Mutation) {
			c := w.command(ms...)
			entries = append(entries, mutation.EncodeEntry([][]byte{mutation.AppendCommand(nil, c)}))
			if refusal := w.apply(c).Refusal; (refusal == nil) != accepted {
				t.Fatalf("%s: got %v", ms[0].Kind, refusal)
			}
		}
		withRevocations := func(list ...store.SessionRevocation) mutation.Mutation {
			m := w.updateTenant("acme", `{}`)
			tenant, err := store.Stored[store.Tenant](&store.Doc{Bytes: m.Payload})
			w.fatal(err)
			tenant.SetSessionRevocations(list)
			m.Payload = store.Encode(tenant)
			return m
		}

		apply(true, w.system(mutation.SysFound, mutation.Found{ClusterID: cluster, Generation: 1, Level: 1}))
		apply(true, w.system(mutation.SysLevel, mutation.Raise{Level: 6}))
		apply(true, w.createTenant("acme", `{"logo_uri": "https://acme.example/logo.png", "support_uri": "mailto:help@acme.example",
			"login": {"upstream": "corp", "allow": [{"groups": "eng"}], "restrict": [
				{"client": "web", "allow": []}, {"scope": "email", "allow": [{"groups": "sre"}]}, {"resource": "ledger", "allow": []}]}}`)...)
		apply(true, w.updateTenant("acme", `{"login": {"restrict": null}, "logo_uri": null, "support_uri": null}`))
		revocation := store.SessionRevocation{ID: "r1", Claims: map[string]string{"sub": "u1"}, RevokedAt: w.now}
		apply(true, withRevocations(revocation))
		apply(false, withRevocations())
		apply(true, withRevocations(store.SessionRevocation{ID: "r2", RevokedAt: w.now}))
		apply(true, w.createClient("acme", "app", `{"token_endpoint_auth_method": "none", "redirect_uris": ["com.example.app:/cb"],
			"allowed_cors_origins": ["capacitor://localhost"]}`))
		apply(true, w.createTenant("local", `{"issuer": "http://id.localhost:8080"}`)...)
		apply(true, mutation.Mutation{Kind: mutation.TenantDelete, Tenant: "acme"})
		return entries
	})
}
