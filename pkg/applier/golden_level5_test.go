package applier

import (
	"testing"

	"github.com/cpctl/cpctl/pkg/mutation"
)

// This golden log sets, changes and removes each field that level 5 added.
func TestGoldenLogOfLevel5FeaturesReplays(t *testing.T) {
	wantGolden(t, "level5-features", func() (entries [][]byte) {
		w := newWorld(t)
		accept := func(ms ...mutation.Mutation) {
			c := w.command(ms...)
			entries = append(entries, mutation.EncodeEntry([][]byte{mutation.AppendCommand(nil, c)}))
			if refusal := w.apply(c).Refusal; refusal != nil {
				t.Fatalf("%s was rejected: %v", ms[0].Kind, refusal)
			}
		}

		accept(w.system(mutation.SysFound, mutation.Found{ClusterID: cluster, Generation: 1, Level: 1}))
		accept(w.system(mutation.SysLevel, mutation.Raise{Level: 5}))
		accept(w.createTenant("acme", `{"login": {"upstream": "corp", "allow": [{"groups": "eng"}]}}`)...)
		accept(w.updateTenant("acme", `{"login": {"deny": [{"email": "x@acme.example"}], "max_session": "1h"}}`))
		accept(w.updateTenant("acme", `{"login": null}`))
		accept(w.createClient("acme", "job",
			`{"jwks_uri": "https://ci.example/jwks", "workload": {"issuer": "https://ci.example", "subject": "job"}}`))
		accept(w.updateClient("acme", "job", `{"workload": {"claims": {"project_id": "7"}, "reusable": true}}`))
		accept(w.updateClient("acme", "job", `{"workload": null}`))
		return entries
	})
}
