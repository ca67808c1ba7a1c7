package recovery

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/internal/node/recovery"
	"github.com/cpctl/cpctl/pkg/store"
)

// forkedText describes [node.Outlook.Forked].
const forkedText = "some members lack acknowledged changes, probably because their disks were reverted"

// restartSuffices reports whether starting the nodes would continue the cluster with every acknowledged change.
func restartSuffices(o *recovery.Outlook) bool { return o.Majority && !o.Forked }

// choose returns the directory to recover from: that of the named node, or the best one if name is
// empty. It returns an error if recovering from that directory is impossible, unnecessary or unsafe.
func choose(o *recovery.Outlook, name string) (*recovery.Survivor, error) {
	best := o.Best
	if name != "" {
		best = nil
		if o.Best != nil && o.Best.Begun != 0 && o.Best.Name != name {
			return nil, store.Errorf(store.CodeRefused, "a recovery from node %q is unfinished: finish it first", o.Best.Name).WithHint("%s", nextCommands(o)[0])
		}

		for _, s := range o.All {
			if s.Name != name && s.NodeID != name {
				continue
			}
			if best != nil {
				return nil, cli.Usagef("two directories belong to node %q: %s and %s", name, best.Dir, s.Dir).WithHint("pass only one of them with --dir")
			}
			best = s
		}

		if best == nil {
			return nil, store.Errorf(store.CodeInvalid, "none of the directories belongs to node %q", name)
		}
	}

	switch {
	case best != nil && best.Gone != "", best == nil && allRemoved(o.All):
		s := cmp.Or(best, o.All[0])
		return nil, store.Errorf(store.CodeRefused, "cannot recover from node %q (%s): %s", s.Name, s.Dir, s.Gone).
			WithHint("its data is outdated; use the directories of other members\nnothing was changed")
	case best == nil, !best.Intact() && best.Begun == 0:
		message := "all of these directories are damaged"
		if best != nil {
			message = fmt.Sprintf("the directory of node %q is damaged: %s", best.Name, strings.Join(faultsOf(best), "; "))
		}
		if s := missingKey(o.All); s != nil && (best == nil || best == s) {
			return nil, store.Errorf(store.CodeIntegrity, "the cluster key cannot decrypt the data of node %q: %s", s.Name, s.Sealed).WithHint("%s\nnothing was changed", keyHint(s))
		}
		return nil, store.Errorf(store.CodeIntegrity, "%s", message).WithHint("see: cpctl recover plan%s\nnothing was changed", dirFlags(o.All))
	case best.Begun != 0 || name != "":
		return best, nil // the operator named a node or is resuming a recovery, so skip the checks below
	case o.Forked:
		return nil, store.Errorf(store.CodeRefused, "%s", forkedText).
			WithHint("see what each choice loses: cpctl recover plan%s --node NAME\nthen choose a node that was not reverted: --node NAME", dirFlags(o.All))
	case o.Majority:
		reason := "the only voter's directory is available"
		if o.Voters > 1 {
			reason = fmt.Sprintf("the directories of a majority of the %d voters are available", o.Voters)
		}
		return nil, store.Errorf(store.CodeRefused, "no recovery is needed: %s", reason).
			WithHint("start these nodes, and the cluster continues with every acknowledged change:\n%s\nto recover anyway, choose a node: --node %s", "  "+strings.Join(nextCommands(o), "\n  "), store.ShellWord(best.Name))
	case o.Costs():
		return nil, store.Errorf(store.CodeRefused, "acknowledged changes would be lost: another directory had newer changes, but is damaged").
			WithHint("see: cpctl recover plan%s\nto recover without those changes, choose a node: --node %s", dirFlags(o.All), store.ShellWord(best.Name))
	case len(o.Differ) > 0:
		return nil, store.Errorf(store.CodeRefused, "%s", differText(o.Differ[0])).
			WithHint("one of the two states is wrong; see: cpctl recover plan%s\nchoose a node: --node NAME", dirFlags(o.All))
	}

	return best, nil
}

// allRemoved reports whether all directories belong to nodes that are no longer
// members.
func allRemoved(all []*recovery.Survivor) bool {
	return !slices.ContainsFunc(all, func(s *recovery.Survivor) bool { return s.Gone == "" })
}
