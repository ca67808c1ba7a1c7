package status

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/cpctl/cpctl/pkg/cluster"
)

// stateFault is the Path of a [cluster.Fault] that concerns the in-memory state rather than a file.
const stateFault = "(state)"

// Descriptions for a member whose state has diverged.
const (
	divergedText   = "state differs from the majority's at index %d (digest %.12s, majority %.12s)"
	noMajorityText = "members have different states at index %d (this member's digest is %.12s), and no state is shared by a majority of the voters"
)

// noMajorityHint is the hint if no majority of the voters has the same state.
const noMajorityHint = "this cannot be repaired automatically. If a voter is down, start it: it may break the tie. Otherwise save an archive from a node with the correct state\n" +
	"(cpctl snapshot save FILE --server ADDRESS), then remove each node whose state differs, move the contents of its data directory aside, and join it again"

// compareDigests compares the members' digests at an index and adds a fault to each entry of nodes that
// differs from the majority. The digest of a member that did not respond is "".
func compareDigests(index uint64, members []cluster.Member, nodes []cluster.NodeCheck, digests []string) {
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
		outsideMajority := digests[i] != "" && digests[i] != majority
		if outsideMajority && len(seen) > 1 {
			addStateFault(&nodes[i], majority)
		}
	}
}

// addStateFault adds a fault to a member whose state has diverged, unless the member has already
// reported one. majority is the majority's digest, or "" if there is none.
func addStateFault(n *cluster.NodeCheck, majority string) {
	if slices.ContainsFunc(n.Faults, func(f cluster.Fault) bool { return f.Path == stateFault && !f.Repaired }) {
		return
	}

	n.Drift = &cluster.Drift{Index: n.Index, Digest: n.StateDigest, Right: majority}
	problem := fmt.Sprintf(divergedText, n.Index, n.StateDigest, majority)
	if majority == "" {
		problem = fmt.Sprintf(noMajorityText, n.Index, n.StateDigest)
		n.Hint = cmp.Or(n.Hint, noMajorityHint)
	}
	n.Faults = append(n.Faults, cluster.Fault{Path: stateFault, Problem: problem})
}
