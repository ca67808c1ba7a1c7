package mixture

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/support/histories"
)

// tally counts what was done, for the report.
type tally struct {
	faults     map[string]int
	operations map[histories.Kind]map[histories.Said]int
	modes      map[histories.Mode]int
	verdicts   map[histories.Verdict]int // one per document
	replayed   int
	open       int           // unanswered writes that have not taken effect
	longest    time.Duration // longest time under load without an acknowledged write
	longestAt  time.Duration // start of that time
	term       uint64        // Raft term at the start
	violations int
	directory  string // for the files of a failure
}

func newTally() tally {
	return tally{faults: map[string]int{}, operations: map[histories.Kind]map[histories.Said]int{}, modes: map[histories.Mode]int{},
		verdicts: map[histories.Verdict]int{}}
}

// add counts the operations of a part, which was under load from begun to loaded.
func (y *tally) add(ops []*histories.Op, begun, loaded time.Duration) {
	acknowledged := []time.Duration{begun, loaded}
	for _, o := range ops {
		if y.operations[o.Kind] == nil {
			y.operations[o.Kind] = map[histories.Said]int{}
		}
		y.operations[o.Kind][o.Said]++
		if o.Kind == histories.Read {
			y.modes[o.Mode]++
		}
		if o.Replayed {
			y.replayed++
		}
		if o.Kind != histories.Read && o.Said == histories.Done && o.Return > begun && o.Return < loaded {
			acknowledged = append(acknowledged, o.Return)
		}
	}
	slices.Sort(acknowledged)
	for i, at := range acknowledged[1:] {
		if gap := at - acknowledged[i]; gap > y.longest {
			y.longest, y.longestAt = gap, acknowledged[i]
		}
	}
}

// Report logs a summary of the run.
func (m *Mixture) Report() {
	m.t.Helper()
	y := &m.tally
	var b strings.Builder
	fmt.Fprintf(&b, "seed %d, %s, %d faults in %d parts, %d violations", m.opts.Seed, m.now().Round(time.Second), m.counted, m.number, y.violations)
	fmt.Fprintf(&b, "\nfaults: %s", counted(y.faults))
	for _, kind := range slices.Sorted(maps.Keys(y.operations)) {
		fmt.Fprintf(&b, "\n%s: %s", kind, counted(y.operations[kind]))
	}
	fmt.Fprintf(&b, "\nreads: %d linearizable, %d with a minimum index, %d stale", y.modes[histories.Newest], y.modes[histories.MinIndex], y.modes[histories.Stale])
	fmt.Fprintf(&b, "\n%d answers were replayed; %d unanswered writes did not take effect", y.replayed, y.open)
	fmt.Fprintf(&b, "\ndocuments: %s", counted(y.verdicts))
	during := ""
	for _, h := range m.schedule {
		if h.began < y.longestAt+y.longest && h.over > y.longestAt {
			during += "; " + h.fault + " " + h.what
		}
	}
	fmt.Fprintf(&b, "\nlongest without an acknowledged write: %s, at %.1fs%s", y.longest.Round(time.Millisecond), y.longestAt.Seconds(), during)
	fmt.Fprintf(&b, "\nelections: %d terms, %d times a node led, %d snapshots were installed", m.view().Status().Term-y.term, m.Logged(electedMessage), m.Logged("Installed remote snapshot"))
	fmt.Fprintf(&b, "\nto repeat: %s", m.opts.Command(m.counted))
	m.t.Log(b.String())
}

// Logged counts the occurrences of words in the logs of all nodes.
func (m *Mixture) Logged(words string) (n int) {
	for _, node := range m.Nodes {
		n += m.loggedBy(node, words)
	}
	return n
}

// loggedBy counts the occurrences of text in the log of one node.
func (m *Mixture) loggedBy(node *live.Node, text string) int {
	log, err := os.ReadFile(node.Log)
	if err != nil {
		m.t.Error(err)
	}
	return strings.Count(string(log), text)
}

// counted formats counts in descending order.
func counted[K comparable](counts map[K]int) string {
	keys := slices.Collect(maps.Keys(counts))
	slices.SortFunc(keys, func(a, b K) int {
		return cmp.Or(cmp.Compare(counts[b], counts[a]), cmp.Compare(fmt.Sprint(a), fmt.Sprint(b)))
	})
	var parts []string
	for _, k := range keys {
		parts = append(parts, fmt.Sprintf("%v %d", k, counts[k]))
	}
	return strings.Join(parts, ", ")
}

// failureDir returns the directory in which to save the files of a failure.
func (m *Mixture) failureDir() string {
	if m.tally.directory == "" {
		if m.tally.directory = os.Getenv(live.LogsKept); m.tally.directory == "" {
			dir, err := os.MkdirTemp("", "cpctl-kept-")
			if err != nil {
				dir = os.TempDir()
			}
			m.tally.directory = dir
		}
	}
	return m.tally.directory
}

// reportFailure logs the faults of a failed run and the command that repeats
// it, and saves the history of the last part.
func (m *Mixture) reportFailure() {
	if m.current == nil {
		return
	}
	m.current.end()
	if !m.t.Failed() {
		return
	}
	var b strings.Builder
	for _, h := range m.schedule {
		fmt.Fprintln(&b, h)
	}
	ops := m.current.ops
	if ops == nil {
		ops = m.ledger.Ops()
	}
	file := filepath.Join(m.failureDir(), fmt.Sprintf("history-%d-part-%d.jsonl", m.opts.Seed, m.number))
	if err := histories.Write(file, ops); err != nil {
		file = err.Error()
	}
	m.t.Logf("seed %d failed in part %d, after %s; its operations are in %s. What happened:\n%sto repeat: %s",
		m.opts.Seed, m.number, m.now().Round(time.Millisecond), file, b.String(), m.opts.Command(m.counted))
}
