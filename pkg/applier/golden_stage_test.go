package applier

import (
	"strings"
	"testing"

	"github.com/cpctl/cpctl/pkg/mutation"
)

// No current leader stages a document above the cluster's level, but a stored log may have such an entry. It was
// rejected then, so a replay must reject it too.
func TestGoldenLogOfAFieldAboveTheLevelReplays(t *testing.T) {
	wantGolden(t, "level6-staged-above", func() (entries [][]byte) {
		w := newWorld(t)
		apply := func(accepted bool, ms ...mutation.Mutation) {
			c := w.command(ms...)
			entries = append(entries, mutation.EncodeEntry([][]byte{mutation.AppendCommand(nil, c)}))
			if refusal := w.apply(c).Refusal; (refusal == nil) != accepted {
				t.Fatalf("%s: got %v", ms[0].Kind, refusal)
			}
		}

		apply(true, w.system(mutation.SysFound, mutation.Found{ClusterID: cluster, Generation: 1, Level: 1}))
		apply(true, w.system(mutation.SysLevel, mutation.Raise{Level: 6}))
		apply(true, w.createTenant("acme", `{}`)...)
		apply(true, w.system(mutation.SysStageBegin, mutation.StageBegin{Stage: "st1"}))

		const revision = `"create_revision"`
		tenant := w.tx.Get(tenantAt("acme"))
		gated := strings.Replace(string(tenant.Bytes), revision, "\"gated\": true,\n  "+revision, 1) // needs level 7
		apply(false, w.system(mutation.SysStagePut, put("st1", mutation.StageDoc{Path: tenant.Path, Bytes: []byte(gated)})))
		return entries
	})
}
