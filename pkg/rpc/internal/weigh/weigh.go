// Package weigh finds the members whose state differs from the majority's.
package weigh

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/cpctl/cpctl/pkg/cluster"
)

// StateFault is the Path of a [cluster.Fault] that concerns the in-memory state rather than a file.
const StateFault = "(state)"

// Descriptions for a member whose state has diverged.
const (
	differs  = "state differs from the majority's at index %d (digest %.12s, majority %.12s)"
	disputed = "members have different states at index %d (this member's digest is %.12s), and no state is shared by a majority of the voters"
)

// Undecided is the hint if no majority of the voters has the same state.
const Undecided = "this cannot be repaired automatically. If a voter is down, start it: it may break the tie. Otherwise save an archive from a node with the correct state\n" +
	"(cpctl snapshot save FILE --server ADDRESS), remove the nodes whose state differs, and join them again with empty data directories"

// Digests compares the members' digests at an index and adds a fault to each entry of nodes that
// differs from the majority. The digest of a member that did not respond is "".
func Digests(index uint64, members []cluster.Member, nodes []cluster.NodeCheck, digests []string) {
	voters, votes := 0, map[string]int{}
	for i, m := range members {
		if m.Voter {
			voters++
			if digests[i] != "" {
				votes[digests[i]]++
			}
		}
	}

	majority, seen := "", map[string]bool{}
	for i := range members {
		if digests[i] != "" {
			nodes[i].Index, nodes[i].StateDigest = index, digests[i]
			seen[digests[i]] = true
		}
		if 2*votes[digests[i]] > voters {
			majority = digests[i]
		}
	}

	for i := range nodes {
		if n := &nodes[i]; digests[i] != "" && digests[i] != majority && len(seen) > 1 {
			addStateFault(n, majority)
		}
	}
}

// addStateFault adds a fault to a member whose state has diverged, unless the member has already
// reported one. majority is the majority's digest, or "" if there is none.
func addStateFault(n *cluster.NodeCheck, majority string) {
	if slices.ContainsFunc(n.Faults, func(f cluster.Fault) bool { return f.Path == StateFault && !f.Repaired }) {
		return
	}

	n.Drift = &cluster.Drift{Index: n.Index, Digest: n.StateDigest, Right: majority}
	problem := fmt.Sprintf(differs, n.Index, n.StateDigest, majority)
	if majority == "" {
		problem = fmt.Sprintf(disputed, n.Index, n.StateDigest)
		n.Hint = cmp.Or(n.Hint, Undecided)
	}
	n.Faults = append(n.Faults, cluster.Fault{Path: StateFault, Problem: problem})
}
