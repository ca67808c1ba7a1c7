//go:build integration

package owners

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/rpc"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/mistakes"
	"github.com/cpctl/cpctl/test/support/issuer"
	"github.com/cpctl/cpctl/test/support/long"
	"github.com/cpctl/cpctl/test/support/trustlogin"
)

var seeds = flag.Int("seeds", 24, "number of worlds, each with its own seed and nodes")

// steps is the number of random steps in each world. With many more, the twin's reader would reach the limit
// for denied requests.
const steps = 80

// exercised returns what the worlds together must have done at least once.
func exercised() []string {
	names := []string{
		"read passes in " + string(foreign), "diff passes in " + string(foreign), "diff passes in " + string(own),
		"diff is denied in " + string(foreign), "apply passes in " + string(free), "apply passes in " + string(below),
		"apply is denied in " + string(ownerless), "apply is denied in " + string(own), "apply is denied in " + string(free),
		"tenant.create is denied in " + string(free), "tenant.create passes in " + string(own), "undo is denied in " + string(free),
		"issuer passes in " + string(own), "issuer is denied in " + string(own), "issuer is denied in " + string(free),
		"the platform is denied", "a team prunes a tenant", "a secret is valid",
		"a former team is denied", "a new team passes", "the plan job warns", "the plan job is silent",
		"a restore stops for a former team", "a restore passes",
	}
	for _, kind := range []string{
		"apply", "undo", "check", "identify", "tenant.update", "tenant.delete", "client.create", "client.update",
		"client.delete", "client.secret.rotate", "scope.create", "key.rotate", "session.revoke",
	} {
		names = append(names, kind+" passes in "+string(own), kind+" is denied in "+string(foreign))
	}
	return names
}

func TestMain(m *testing.M) {
	long.TempInMemory()
	long.CollectLessOften()
	m.Run()
}

// A world has a node for the teams, and its twin.
type world struct {
	*testing.T
	node, twin *node

	logins           map[team]*rpc.Client // at node
	planJob          *rpc.Client          // a reader at node
	operator, reader *rpc.Client          // at twin

	now        content
	archived   tenants           // as of the nodes' archives, or nil
	handedFrom map[string]string // the former owner of each tenant that the admin has handed over

	random     *rand.Rand
	counts     map[string]int
	transcript []string
}

func newWorld(t *testing.T, signer *issuer.Issuer, seed int) *world {
	w := &world{
		T:          t,
		node:       newNode(t, signer),
		twin:       newNode(t, signer),
		logins:     map[team]*rpc.Client{},
		handedFrom: map[string]string{},
		random:     rand.New(rand.NewPCG(uint64(seed), 0)),
		counts:     map[string]int{},
	}
	for i, team := range teams {
		if usesToken := seed>>i&1 == 1; usesToken { // eight seeds in a row have every combination
			w.logins[team] = w.node.loginWithToken(team)
			w.transcript = append(w.transcript, team.name+" logs in with a token")
		} else {
			w.logins[team] = w.node.login(trustlogin.Team(team.name, team.owner))
		}
	}
	w.planJob = w.node.login(mutation.Trust{Name: "staff", Role: "reader", Issuer: staffIssuer})
	w.operator = w.twin.login(mutation.Trust{Name: "operator", Role: "operator"})
	w.reader = w.twin.login(mutation.Trust{Name: "reader", Role: "reader"})
	w.now = w.node.observe()

	t.Cleanup(func() {
		if t.Failed() {
			t.Log("the steps:\n" + strings.Join(w.transcript, "\n"))
		}
	})
	return w
}

// A request is one call, which can be sent to either node.
type request struct {
	intent
	kind, text string
	send       func(*rpc.Client) (result string, err error)
}

// try sends a team's request, and compares its outcome with that of the role which the rule gives the team.
func (w *world) try(t team, r request) outcome {
	role, standIn := "a reader", w.reader
	if w.now.owners.operates(t, r.intent) {
		role, standIn = "an operator", w.operator
	}
	result, err := r.send(w.logins[t])
	got := outcomeOf(result, err)
	w.transcript = append(w.transcript, fmt.Sprintf("%s, with %v: %s %s => %s %v", t.name, w.now.owners, r.kind, r.text, result, err))
	require.Equal(w, outcomeOf(r.send(standIn)), got, "want the outcome for %s", role)
	require.NotContains(w, []store.Code{store.CodeInternal, store.CodeUnavailable}, got.code, "such an error proves nothing")

	w.count(t, r, got)
	w.compare()
	return got
}

// administer sends a request of the admin to both nodes.
func (w *world) administer(r request) outcome {
	result, err := r.send(w.node.admin)
	w.transcript = append(w.transcript, fmt.Sprintf("the admin: %s %s => %s %v", r.kind, r.text, result, err))
	got := outcomeOf(result, err)
	require.Equal(w, outcomeOf(r.send(w.twin.admin)), got, "want the outcome at the twin")
	w.compare()
	return got
}

func (w *world) compare() {
	w.now = w.node.observe()
	require.Equal(w, w.twin.observe(), w.now, "want the content of the twin")
}

// count records which check a request has exercised. It needs the state from before the request.
func (w *world) count(t team, r request, got outcome) {
	verb, counts := map[store.Code]string{"": "passes", store.CodeDenied: "is denied"}[got.code]
	if !counts || len(r.slugs) > 1 {
		return
	}
	if len(r.slugs) == 0 {
		w.counts[r.kind+" "+verb]++
		return
	}

	slug := r.slugs[0]
	at := w.now.owners.placeOf(slug, t)
	w.counts[fmt.Sprintf("%s %s in %s", r.kind, verb, at)]++
	if former, handed := w.handedFrom[slug]; handed && r.kind != "read" && r.kind != "diff" {
		switch {
		case at == foreign && t.owns(former):
			w.counts["a former team "+verb]++
		case at == own && !t.owns(former):
			w.counts["a new team "+verb]++
		}
	}
}

func TestTeamIsAnOperatorOnlyInItsOwnTenants(t *testing.T) {
	var (
		mu       sync.Mutex // guards counts and finished
		counts   = map[string]int{}
		finished int
	)
	signer := issuer.New(t)
	hasFailed := t.Failed
	for seed := 1; seed <= *seeds; seed++ {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			if os.Getenv(mistakes.Variable) != "" && hasFailed() {
				t.Skip("another seed has caught the planted bug")
			}
			w := newWorld(t, signer, seed)
			for range steps {
				w.play()
			}

			mu.Lock()
			defer mu.Unlock()
			finished++
			for name, n := range w.counts {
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
		for _, name := range exercised() {
			assert.Positive(t, counts[name], "no seed has exercised %q; change the weights, or add seeds", name)
		}
	})
}
