//go:build integration

package sequence

import (
	"flag"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/mistakes"
	"github.com/cpctl/cpctl/test/support/long"
)

var (
	duration  = flag.Duration("duration", 0, "search for this long, with random seeds")
	program   = flag.String("program", "", "test the cpctl binary at this absolute path instead of the working tree")
	onlyRules = flag.String("rules", "", "check only these rules, separated by commas")
	shrinkFor = flag.Duration("shrink", 2*time.Minute, "time limit for shrinking a failure")
)

// These constants set the number of steps that each test runs.
const (
	shortSteps   = 40
	longSteps    = 600
	mistakeSteps = 5000 // an upper bound: the search stops when it finds the planted bug
)

func TestMain(m *testing.M) {
	if !live.AsCpctl() {
		long.TempInMemory()
		flag.Parse()
		setDefault("test.parallel", strconv.Itoa(int(mixed)+1))
		// Set rapid's limit on sequences so high that it is never reached. The search function decides
		// when to stop.
		setDefault("rapid.checks", strconv.Itoa(mistakeSteps+100*int(duration.Seconds())))
		setDefault("rapid.steps", "40")
		setDefault("rapid.nofailfile", "true")
		if *duration == 0 {
			setDefault("rapid.seed", "1")
		}
	}
	live.Main(m)
}

// setDefault sets a flag unless the command line has it.
func setDefault(name, value string) {
	given := false
	flag.Visit(func(f *flag.Flag) { given = given || f.Name == name })
	if given {
		return
	}
	if err := flag.Set(name, value); err != nil {
		panic(err)
	}
}

func TestSecretSequences(t *testing.T)       { search(t, secrets) }
func TestKeySequences(t *testing.T)          { search(t, keys) }
func TestUndoSequences(t *testing.T)         { search(t, undo) }
func TestAccessSequences(t *testing.T)       { search(t, access) }
func TestRegistrationSequences(t *testing.T) { search(t, registration) }
func TestMirrorSequences(t *testing.T)       { search(t, mirrors) }
func TestLoginSequences(t *testing.T)        { search(t, logins) }
func TestMixedSequences(t *testing.T)        { search(t, mixed) }

// A topic is a group of related test steps, such as those about secrets or keys.
type topic int

const (
	secrets topic = iota
	keys
	undo
	access
	registration
	mirrors
	logins
	mixed // includes the steps of all other topics
)

// weights holds how often each group of steps (topic) draws a step, relative to the others.
type weights [mixed]int

// A step is one kind of action. run reports whether it succeeded.
type step struct {
	name    string
	weights weights
	run     func(*world) bool
}

// urn returns the steps to draw from. Each is repeated according to its weight.
func (tp topic) urn() (urn []*step) {
	all := slices.Concat(objectSteps, secretSteps, keySteps, applySteps, httpSteps, restoreSteps, historySteps, accessSteps, registrationSteps, mirrorSteps, trustSteps, loginSteps)
	for i := range all {
		weight := slices.Max(all[i].weights[:])
		if tp != mixed {
			weight = all[i].weights[tp]
		}
		urn = append(urn, slices.Repeat([]*step{&all[i]}, weight)...)
	}
	return urn
}

// A move is a step with all its random choices. It does not depend on the state, so it
// can be replayed after other moves have been removed.
type move struct {
	step    *step
	tenant  int // index into tenantNames
	client  int // index into clientNames, or selfRegistered
	node    int
	choices int // source of the step's random choices; see pick
}

// drawMove draws a move. Most moves go to the same tenant and client, so that they interact.
func drawMove(t *rapid.T, tp topic, urn []*step) move {
	clients := []int{0, 0, 0, 0, 0, 0, 1}
	switch tp {
	case registration:
		clients = []int{selfRegistered}
	case mixed:
		clients = append(clients, selfRegistered, selfRegistered)
	}
	return move{
		step:    urn[uniform(t, len(urn))],
		tenant:  uniform(t, 7) / 6,
		client:  clients[uniform(t, len(clients))],
		node:    uniform(t, clusterSize),
		choices: uniform(t, 1<<20),
	}
}

// uniform draws a number below n. rapid's integers favor small values, which would
// override the weights.
func uniform(t *rapid.T, n int) int {
	value := 0
	for _, bit := range rapid.SliceOfN(rapid.Bool(), 20, 20).Draw(t, "bits") {
		value *= 2
		if bit {
			value++
		}
	}
	return value % n
}

// stepBudget returns how many steps a test runs without -duration, and whether that is
// enough for every kind of step to succeed.
func stepBudget() (steps int, thorough bool) {
	mistake, underMistakes := os.LookupEnv(mistakes.Variable)
	switch {
	case mistake != "":
		return mistakeSteps, false
	case os.Getenv(long.Variable) != "" && !underMistakes:
		return longSteps, true
	}
	return shortSteps, false
}

// search runs random sequences of the given group of steps, until one violates a rule or the
// step limit is reached.
func search(t *testing.T, tp topic) {
	if tp != mixed && *duration == 0 {
		long.Test(t) // in a short run, TestMixedSequences covers the steps of all groups
	}
	t.Parallel()
	for name := range strings.SplitSeq(*onlyRules, ",") {
		if name != "" && !slices.Contains(rules, rule(name)) {
			t.Fatalf("unknown rule %q; the rules are %v", name, rules)
		}
	}

	var report string
	t.Cleanup(func() { // runs last, so that the report follows the logs of the nodes
		if report != "" {
			t.Error(report)
		}
	})

	var (
		c                = newCluster(t)
		urn              = tp.urn()
		budget, thorough = stepBudget()
		deadline         = time.Now().Add(*duration)
		steps            int
		succeeded        = map[string]int{}
		failed           *world
	)
	finished := func() bool {
		if *duration > 0 {
			return failed != nil || time.Now().After(deadline)
		}
		return failed != nil || steps >= budget
	}

	defer func() { // rapid.Check does not return after a failure
		if failed != nil {
			report = fmt.Sprintf("after %d steps, %s", steps, shrink(c, failed).report())
		}
	}()
	rapid.Check(t, func(rt *rapid.T) {
		if !finished() {
			w := c.newWorld()
			defer w.close()
			rt.Repeat(map[string]func(*rapid.T){"step": func(rt *rapid.T) {
				m := drawMove(rt, tp, urn)
				slowStepDue := steps >= shortSteps+longSteps*succeeded[slowStep]
				if finished() || m.step.name == slowStep && !slowStepDue {
					return
				}
				steps++
				if w.play(m) {
					succeeded[m.step.name]++
				}
				if w.violation != nil {
					failed = w
				}
			}})
			if w.finish(); w.violation != nil {
				failed = w
			}
		}
		// After the first violation, fail immediately to bypass rapid's shrinker, which would need
		// thousands of replays. The shrink function needs only dozens.
		if failed != nil {
			rt.Fatalf("rule %s is violated", failed.violation.rule)
		}
	})

	t.Logf("%d steps; succeeded: %v", steps, succeeded)
	if *duration > 0 {
		thorough = steps >= longSteps
	}
	if thorough && tp != mixed && *program == "" {
		for _, s := range slices.Compact(urn) {
			if succeeded[s.name] == 0 {
				t.Errorf("step %q never succeeded", s.name)
			}
		}
	}
}

// shrink returns the shortest sequence that it can find with a violation of the same rule.
func shrink(c *cluster, failed *world) *world {
	if os.Getenv(mistakes.Variable) != "" {
		return failed
	}
	deadline := time.Now().Add(*shrinkFor)
	failed = removeMoves(failed, deadline, c.replay)
	if c.replay(failed.moves).violates(failed.violation.rule) {
		return failed
	}

	// The violation may need a cluster that has not raised its feature level yet.
	return removeMoves(failed, deadline, func(moves []move) *world {
		c.restart()
		return c.replay(moves)
	})
}

// removeMoves removes the moves that a violation does not need, first in large chunks and then
// one by one.
func removeMoves(failed *world, deadline time.Time, replay func([]move) *world) *world {
	for size := max(len(failed.moves)/2, 1); size > 0; {
		length := len(failed.moves)
		for i := 0; i < len(failed.moves)-1 && time.Now().Before(deadline); {
			end := min(i+size, len(failed.moves)-1) // keep the last move, which causes the violation
			if w := replay(slices.Concat(failed.moves[:i], failed.moves[end:])); w.violates(failed.violation.rule) {
				failed = w
			} else {
				i = end
			}
		}
		if size > 1 || len(failed.moves) == length {
			size /= 2
		}
	}
	return failed
}

func (w *world) violates(r rule) bool { return w.violation != nil && w.violation.rule == r }

// replay runs moves from an empty state, up to the first violation.
func (c *cluster) replay(moves []move) *world {
	w := c.newWorld()
	defer w.close()
	for _, m := range moves {
		if w.play(m); w.violation != nil {
			break
		}
	}
	w.finish()
	return w
}

// report describes the violation that ended a sequence.
func (w *world) report() string {
	return fmt.Sprintf("rule %s is violated: %s\nTo reproduce it, paste this into bash:\n\n%s",
		w.violation.rule, w.violation.message, w.script())
}
