package applier

import (
	"testing"

	"github.com/cpctl/cpctl/pkg/mutation"
)

// This golden log sets, changes and removes the fields that level 7 added.
func TestGoldenLogOfLevel7FeaturesReplays(t *testing.T) {
	wantGolden(t, "level7-features", func() (entries [][]byte) {
		w := newWorld(t)
		apply := func(accepted bool, ms ...mutation.Mutation) {
			c := w.command(ms...)
			entries = append(entries, mutation.EncodeEntry([][]byte{mutation.AppendCommand(nil, c)}))
			if refusal := w.apply(c).Refusal; (refusal == nil) != accepted {
				t.Fatalf("%s: got %v", ms[0].Kind, refusal)
			}
		}

		apply(true, w.system(mutation.SysFound, mutation.Found{ClusterID: cluster, Generation: 1, Level: 1}))
		apply(true, w.system(mutation.SysLevel, mutation.Raise{Level: 7}))
		apply(true, w.createTenant("acme",
			`{"gated": true, "login": {"upstream": "corp", "allow": [{"groups": "eng"}], "subject_prefix": ""}}`)...)
		apply(true, w.updateTenant("acme", `{"login": {"subject_prefix": "user:"}}`))
		apply(true, w.updateTenant("acme", `{"gated": false, "login": {"subject_prefix": null}}`))
		apply(true, w.createClient("acme", "shop",
			`{"token_endpoint_auth_method": "none", "redirect_uris": ["http://shop.localhost:3000/cb"]}`))
		return entries
	})
}

func TestGoldenLogOfGatesReplays(t *testing.T) {
	wantGolden(t, "level7-gates", func() (entries [][]byte) {
		w := newWorld(t)
		apply := func(accepted bool, ms ...mutation.Mutation) {
			c := w.command(ms...)
			entries = append(entries, mutation.EncodeEntry([][]byte{mutation.AppendCommand(nil, c)}))
			if refusal := w.apply(c).Refusal; (refusal == nil) != accepted {
				t.Fatalf("%s: got %v", ms[0].Kind, refusal)
			}
		}

		apply(true, w.system(mutation.SysFound, mutation.Found{ClusterID: cluster, Generation: 1, Level: 1}))
		apply(true, w.system(mutation.SysLevel, mutation.Raise{Level: 7}))
		apply(true, w.createTenant("acme", `{"gated": true}`)...)
		token := mutation.MirrorToken{ID: "g1", Hash: "ab", Name: "ledger", Tenants: []string{"acme"}, Gate: true}
		apply(true, w.system(mutation.SysTokenMirror, token))
		apply(true, w.system(mutation.SysTokenMirror, token))
		token.Gate = false
		apply(false, w.system(mutation.SysTokenMirror, token))
		apply(false, w.system(mutation.SysTokenMirror, mutation.MirrorToken{
			ID:          "g2",
			Hash:        "ab",
			Name:        "ledger",
			AllTenants:  true,
			SigningKeys: true,
			Gate:        true,
		}))
		apply(true, w.system(mutation.SysTrust, mutation.Trust{
			ID:     "0a",
			Name:   "pods",
			Issuer: "https://k8s.example",
			Role:   "gate",
			Mirror: &mutation.TrustedMirrors{AllTenants: true},
		}))
		apply(true, w.system(mutation.SysTokenRevoke, mutation.TokenRevoke{ID: "g1"}))
		return entries
	})
}
