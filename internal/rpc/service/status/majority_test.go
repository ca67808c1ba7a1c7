package status

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/pkg/cluster"
)

var three = []cluster.Member{{ID: "id-1", Name: "n1", Voter: true}, {ID: "id-2", Name: "n2", Voter: true}, {ID: "id-3", Name: "n3", Voter: true}}

// The digest of a majority of all voters counts as correct. Without a majority, every
// member that responded is flagged.
func TestCheckFlagsDifferingDigests(t *testing.T) {
	t.Parallel()
	five := append(append([]cluster.Member{}, three...), cluster.Member{ID: "id-4", Name: "n4", Voter: true}, cluster.Member{ID: "id-5", Name: "n5"})
	for _, c := range []struct {
		caseName string
		members  []cluster.Member
		digests  string // one letter per member; - means no response
		wrong    string // d: differs from the majority, ?: there is no majority
	}{
		{"all alike", three, "aaa", "..."},
		{"one is another", three, "aba", ".d."},
		{"each is another", three, "abc", "???"},
		{"two of two that answer", three, "ab-", "??."},
		{"alone", three, "a--", "..."},
		{"two alike of three", three, "aa-", "..."},
		{"two of two", three[:2], "ab", "??"},
		{"two and two", five, "aabb-", "????."},
		{"who does not vote does not count", five, "aabba", "?????"},
		{"who does not vote may be wrong", five, "aaabb", "...dd"},
	} {
		nodes, digests := make([]cluster.NodeCheck, len(c.members)), make([]string, len(c.members))
		for i := range nodes {
			if d := c.digests[i : i+1]; d != "-" {
				digests[i] = d
			}
		}
		compareDigests(7, c.members, nodes, digests)
		got := ""
		for i, n := range nodes {
			switch {
			case len(n.Faults) == 0 && n.Drift == nil:
				got += "."
			case n.Drift == nil:
				t.Errorf("%s: node %d has the faults %+v, but no drift", c.caseName, i+1, n.Faults)
			case n.Drift.Index != 7 || n.Drift.Digest != digests[i]:
				t.Errorf("%s: node %d has the drift %+v, want %q at index 7", c.caseName, i+1, n.Drift, digests[i])
			case n.Faults[0].Path != stateFault:
				t.Errorf("%s: node %d has a fault in %q, want %q", c.caseName, i+1, n.Faults[0].Path, stateFault)
			case n.Drift.Right == "" && n.Hint == noMajorityHint:
				got += "?"
			case n.Hint == "":
				got += "d"
			}
		}
		if got != c.wrong {
			t.Errorf("%s: %s, want %s", c.caseName, got, c.wrong)
		}
	}
}

// Drift that a member has already detected is not reported twice.
func TestCheckReportsAKnownDivergenceOnce(t *testing.T) {
	t.Parallel()
	own := cluster.Fault{Path: stateFault, Problem: "found by itself"}
	nodes := []cluster.NodeCheck{{Faults: []cluster.Fault{own}, Drift: &cluster.Drift{Index: 3}}, {}, {}}
	compareDigests(7, three, nodes, []string{"b", "a", "a"})
	assert.Len(t, nodes[0].Faults, 1)
	assert.Equal(t, uint64(3), nodes[0].Drift.Index, "the index of the drift")
}
