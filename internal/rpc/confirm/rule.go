package confirm

import (
	"fmt"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
)

// Rule selects the servers that must confirm a change.
type Rule int

const (
	// Reachable requires the reachable nodes, and the connected mirrors and gates.
	Reachable Rule = iota

	// EveryNode also requires the unreachable nodes, unless all the tenants have mirrors.
	EveryNode

	// All also requires the unreachable nodes, and the disconnected mirrors and gates.
	All
)

// MaxListed is the maximum number of unconfirmed mirrors to print. It also applies to nodes.
const MaxListed = 10

// AheadHint explains what to do about a mirror or gate whose reason is [cluster.MirrorAhead].
const AheadHint = `a mirror or gate that is ahead of the cluster gets no changes
if a node's disk was reverted, follow docs/reference/recovery.md#revert-to-a-disk-snapshot
if not, revoke its token (cpctl token revoke ID) or delete its trust, and dismiss it (cpctl cluster dismiss NAME)`

// Check returns an error that names the servers that the rule still waits for, or nil if there are none.
func (r Rule) Check(answer *cluster.WaitAnswer) error {
	nodes, mirrors, gates := &answer.Nodes, &answer.Mirrors, &answer.Gates
	missing := nodes.Pending
	mayReadNodes := r == EveryNode && !answer.AllMirrored
	if r == All || mayReadNodes { // mirrors are unknown only if a node is absent
		missing += nodes.Absent
	}

	switch {
	case missing > 0:
		which := plural(missing, "node")
		if len(nodes.Unconfirmed) > 0 {
			which = fmt.Sprintf("node %q", nodes.Unconfirmed[0].Name)
		}
		hint := "see: cpctl cluster status"
		if r != All && missing > nodes.Pending {
			hint = "for a tenant without mirrors, the wait also needs unreachable nodes, because a server may read their files\n" + hint
		}
		return store.Errorf(store.CodeUnavailable, "the change was applied, but is not yet in the published files of %s", which).
			WithHint("%s", hint)
	case r == All && mirrors.Absent+gates.Absent > 0:
		return absentMirrorsError(mirrors, gates)
	case mirrors.Pending+gates.Pending > 0:
		return store.Errorf(store.CodeUnavailable, "the change was applied, but %s did not confirm it", countMirrors(mirrors.Pending, gates.Pending, "connected ")).
			WithHint("see: cpctl cluster mirrors")
	}
	return nil
}

// countMirrors returns a phrase such as "1 mirror and 2 gates". It omits a count of zero.
func countMirrors(mirrors, gates int, adjective string) string {
	var parts []string
	if mirrors > 0 {
		parts = append(parts, plural(mirrors, adjective+"mirror"))
	}
	if gates > 0 {
		parts = append(parts, plural(gates, adjective+"gate"))
	}
	return strings.Join(parts, " and ")
}

// absentMirrorsError names the first mirrors and gates that fail the rule [All], and says how to dismiss them.
func absentMirrorsError(mirrors, gates *cluster.Tally) error {
	var names []string
	dismissible := ""
	unconfirmed := slices.Concat(mirrors.Unconfirmed, gates.Unconfirmed)
	for _, u := range unconfirmed[:min(len(unconfirmed), MaxListed)] {
		if u.Dismissible {
			dismissible += " " + store.ShellWord(u.Name)
		}
		names = append(names, u.Name)
	}

	missingMirrors, missingGates := mirrors.Pending+mirrors.Absent, gates.Pending+gates.Absent
	count, noun := missingMirrors+missingGates, "mirror"
	if missingMirrors == 0 {
		noun = "gate"
	}
	message := fmt.Sprintf("the change was applied, but %s did not confirm it", countMirrors(missingMirrors, missingGates, ""))
	if len(names) > 0 {
		message += ": " + ListSome(names, count)
	}
	hint := "see: cpctl cluster mirrors"
	switch {
	case mirrors.Ahead+gates.Ahead > 0: // a dismissal alone would hide that it still serves
		hint += "\n" + AheadHint
	case dismissible != "":
		hint += "\nif a " + noun + " and its server are gone for good, an admin can dismiss it:\n  cpctl cluster dismiss" + dismissible
	case len(names) < count:
		hint += "\nan admin can dismiss a " + noun + " that is gone for good: cpctl cluster dismiss --help"
	}
	return store.Errorf(store.CodeUnavailable, "%s", message).WithHint("%s", hint)
}

// ListSome joins the first names of a list that has total entries.
func ListSome(names []string, total int) string {
	names = names[:min(len(names), MaxListed)]
	if total > len(names) {
		return strings.Join(names, ", ") + " and others"
	}
	return strings.Join(names, ", ")
}

func plural(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}
