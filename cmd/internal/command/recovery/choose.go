package recovery

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/pkg/node"
	"github.com/cpctl/cpctl/pkg/store"
)

// choose returns the best directory or the one of the named node.
func choose(o *node.Outlook, name string) (*node.Survivor, error) {
	best := o.Best
	if name != "" {
		best = nil
		if o.Best != nil && o.Best.Begun != 0 && o.Best.Name != name {
			return nil, store.Errorf(store.CodeRefused, "a recovery from node %q was begun: finish that one", o.Best.Name).WithHint("%s", nextCommands(o)[0])
		}

		for _, s := range o.All {
			if s.Name != name && s.NodeID != name {
				continue
			}
			if best != nil {
				return nil, cli.Usagef("two of the directories are of node %q: %s and %s", name, best.Dir, s.Dir).WithHint("give --dir for one of them only")
			}
			best = s
		}

		if best == nil {
			return nil, store.Errorf(store.CodeInvalid, "none of the directories is of node %q", name)
		}
	}

	switch {
	case best != nil && best.Gone != "", best == nil && allRemoved(o.All):
		s := cmp.Or(best, o.All[0])
		return nil, store.Errorf(store.CodeRefused, "the cluster cannot continue from node %q (%s): %s", s.Name, s.Dir, s.Gone).
			WithHint("its data are outdated; look for the directories of other members\nnothing was changed")
	case best == nil, !best.Whole() && best.Begun == 0:
		what := "all of these directories are damaged"
		if best != nil {
			what = fmt.Sprintf("the directory of node %q is damaged: %s", best.Name, strings.Join(faultsOf(best), "; "))
		}
		if s := missingKey(o.All); s != nil && (best == nil || best == s) {
			return nil, store.Errorf(store.CodeIntegrity, "the cluster key does not open the directory of node %q: %s", s.Name, s.Sealed).WithHint("%s\nnothing was changed", keyHint(s))
		}
		return nil, store.Errorf(store.CodeIntegrity, "%s", what).WithHint("see: cpctl recover plan%s\nnothing was changed", dirFlags(o.All))
	case best.Begun != 0 || name != "":
	case o.Majority:
		here := "the only voter is here"
		if o.Voters > 1 {
			here = fmt.Sprintf("a majority of the %d voters is here", o.Voters)
		}
		return nil, store.Errorf(store.CodeRefused, "nothing has to be recovered: %s", here).
			WithHint("start these nodes, and the cluster continues with every acknowledged change:\n%s\nto recover anyway, choose a node: --node %s", "  "+strings.Join(nextCommands(o), "\n  "), best.Name)
	case o.Costs():
		return nil, store.Errorf(store.CodeRefused, "changes that were acknowledged would be lost: another directory has shown more, and is damaged").
			WithHint("see: cpctl recover plan%s\nto continue without them, choose a node: --node %s", dirFlags(o.All), best.Name)
	case len(o.Differ) > 0:
		return nil, store.Errorf(store.CodeRefused, "%s", differText(o.Differ[0])).
			WithHint("one of them is wrong. See: cpctl recover plan%s\nchoose a node: --node NAME", dirFlags(o.All))
	}

	return best, nil
}

// allRemoved reports whether all directories belong to nodes that are no longer
// members.
func allRemoved(all []*node.Survivor) bool {
	return !slices.ContainsFunc(all, func(s *node.Survivor) bool { return s.Gone == "" })
}
