//go:build integration

package team

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/internal/node/coretest"
	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/mistakes"
	"github.com/cpctl/cpctl/test/support/long"
)

var seeds = flag.Int("seeds", 16, "number of teams, each with its own seed and cluster")

// steps is the number of random steps of each team.
const steps = 100

// exercised lists what the teams together must have done at least once.
var exercised = []string{
	"apply passes", "restore passes", "undo passes",

	"apply stops at a deleted tenant", "apply stops at a deleted client", "apply stops at a deleted scope",
	"apply stops at a scope", "apply stops at a redirect URI", "apply stops at a client key", "apply stops at a secret",
	"apply stops at a disabled client", "apply stops at a suspension", "apply stops at a deny rule",
	"apply stops at a restriction", "apply stops at a narrowed restriction", "apply stops at a rule that goes with its login",
	"apply stops at a renamed client", "apply stops at a renamed scope", "apply stops at new subjects",
	"apply stops at an omitted field", "apply stops at a revoked secret",
	"apply stops at a forgotten directory", "only the prune's own check notices a forgotten directory",

	"Git lifts a disabled client", "Git lifts a suspension", "Git lifts a deny rule",
	"Git lifts a restriction", "Git lifts a narrowed restriction", "Git deletes a target that was restricted by hand",

	"restore stops at a newer disabled client", "restore stops at a newer suspension", "restore stops at a newer deny rule",
	"restore stops at a newer restriction", "restore stops at a newer narrowed restriction",
	"restore stops at a rule that goes with its login", "restore stops at a replaced secret", "restore stops at a replaced client key",
	"restore stops at a client without its restriction", "restore stops at a scope without its restriction",
	"undo stops at a client without its restriction", "undo stops at a scope without its restriction",

	"a refusal changes nothing", "a refusal lists its findings", "a refusal names no bystander", "a refusal names every finding",
	"a refusal prints the flags", "--accept covers only its object", "the advice works",

	"the cluster matches the manifests", "only changes by hand outlast the manifests", "a change by hand passes",
	"a restore brings back what was asked for", "a restore is reverted", "a rebuild has the archive's state",
	"a restore removes a client that was disabled by hand",
	"an undo brings back what was asked for", "an undo brings back a secret",
	"a revoked secret stays revoked", "a rotation without an overlap leaves one secret",
}

func TestMain(m *testing.M) {
	if !live.AsCpctl() {
		long.TempInMemory()
		long.CollectLessOften()
	}
	live.Main(m)
}

// A team works on one cluster.
type team struct {
	*testing.T
	cluster *live.Cluster
	node    *live.Node
	now     *state
	model   *model
	standIn *coretest.Leader // see [archivedLeader]

	git           facts
	commits       []facts         // earlier versions of git
	blocked       map[string]bool // the owners whose last apply was refused
	previewClosed bool

	archives    []*archive
	revisions   []revision
	everByHand  facts
	chosen      map[string]string // secrets by name
	secretNames map[string]string // by hash

	random     *rand.Rand
	recent     []fact
	step       int
	counts     map[string]int
	transcript []string
}

func newTeam(t *testing.T, seed int) *team {
	c := live.Found(t, 1)
	team := &team{
		T:           t,
		cluster:     c,
		node:        c.Nodes[0],
		model:       newModel(),
		standIn:     coretest.NewLeader(t),
		blocked:     map[string]bool{},
		chosen:      map[string]string{},
		secretNames: map[string]string{},
		random:      rand.New(rand.NewPCG(uint64(seed), 0)),
		counts:      map[string]int{},
	}
	team.now = team.observe()
	team.commit(team.newObject("tenant/acme"), nil)
	team.keep(team.now, team.model.clone())
	return team
}

func TestTeamsFollowTheRuleForAccess(t *testing.T) {
	var (
		mu       sync.Mutex // guards counts and finished
		counts   = map[string]int{}
		finished int
	)
	hasFailed := t.Failed
	for seed := 1; seed <= *seeds; seed++ {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			if os.Getenv(mistakes.Variable) != "" && hasFailed() {
				t.Skip("another seed has caught the planted bug")
			}
			team := newTeam(t, seed)
			for team.step = 1; team.step <= steps; team.step++ {
				team.play()
			}

			mu.Lock()
			defer mu.Unlock()
			finished++
			for name, n := range team.counts {
				counts[name] += n
			}
		})
	}

	t.Cleanup(func() {
		if finished < *seeds { // a seed has failed, or -run has skipped it
			return
		}
		for _, name := range slices.Sorted(maps.Keys(counts)) {
			t.Logf("%6d  %s", counts[name], name)
		}
		for _, name := range exercised {
			assert.Positive(t, counts[name], "no team has exercised %q; change the weights, or add seeds", name)
		}
	})
}
