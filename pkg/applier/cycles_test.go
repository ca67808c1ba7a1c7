package applier

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/growth"
)

// scopeGraph returns a change that creates the scopes s0 to s(n-1) with the given dependencies.
func (w *world) scopeGraph(n int, dependencies func(i int) []int) mutation.Mutation {
	var scopes []mutation.Mutation
	for i := range n {
		names := []string{}
		for _, d := range dependencies(i) {
			names = append(names, fmt.Sprint("s", d))
		}
		patch, err := json.Marshal(map[string]any{"depends_on": names})
		w.fatal(err)
		scopes = append(scopes, w.createScope("acme", fmt.Sprint("s", i), string(patch)))
	}
	return w.changing(scopes)
}

func TestChangeReportsScopesInDependencyCycles(t *testing.T) {
	const n = 10
	w := atLevel2(t)
	random := rand.New(rand.NewPCG(1, 2))
	for range 100 {
		var reaches [n][n]bool
		graph := make([][]int, n)
		for i := range n {
			others := slices.DeleteFunc(random.Perm(n), func(d int) bool { return d == i })
			graph[i] = others[:random.IntN(3)]
			for _, d := range graph[i] {
				reaches[i][d] = true
			}
		}
		for via := range n {
			for from := range n {
				for to := range n {
					reaches[from][to] = reaches[from][to] || reaches[from][via] && reaches[via][to]
				}
			}
		}

		c := w.command(w.scopeGraph(n, func(i int) []int { return graph[i] }))
		change, err := c.Mutations[0].System()
		w.fatal(err)
		reported := map[string]bool{}
		if refusal := CheckDocuments(w.image(), c, change.(*mutation.Change).Docs); refusal != nil {
			for _, f := range refusal.Fields {
				reported[f.Object] = strings.HasPrefix(f.Message, "creates a dependency cycle: s")
			}
		}
		for i := range n {
			if got := reported[fmt.Sprint("scope/acme/s", i)]; got != reaches[i][i] {
				t.Fatalf("dependencies %v: s%d is reported: %v", graph, i, got)
			}
		}
	}
}

func TestScopeCycleCheckTakesLinearTime(t *testing.T) {
	for name, c := range map[string]struct {
		dependency func(i, n int) int // a negative result means no dependency
		rejected   bool
	}{
		"one chain":            {func(i, _ int) int { return i - 1 }, false},
		"one cycle":            {func(i, n int) int { return (i + 1) % n }, true},
		"missing dependencies": {func(i, n int) int { return i + n }, true},
	} {
		t.Run(name, func(t *testing.T) {
			growth.WantLinear(t, 200, func(n int) func() {
				w := atLevel2(t)
				command := w.command(w.scopeGraph(n, func(i int) []int {
					if d := c.dependency(i, n); d >= 0 {
						return []int{d}
					}
					return nil
				}))
				return func() {
					refusal := w.apply(command).Refusal
					if (refusal != nil) != c.rejected {
						t.Fatalf("rejection: %v", refusal)
					}
					if c.rejected {
						assert.Equal(t, store.CodeInvalid, refusal.Code)
						assert.Contains(t, refusal.Message, fmt.Sprintf("has %d errors", n))
					}
				}
			})
		})
	}
}
