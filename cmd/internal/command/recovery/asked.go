package recovery

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/pkg/node"
	"github.com/cpctl/cpctl/pkg/store"
)

func dial(ctx context.Context, address string) (net.Conn, error) {
	var d net.Dialer
	return d.DialContext(ctx, "tcp", address)
}

// isRunning reports whether the node of a directory answers. The directory is then a
// copy.
func isRunning(o *node.Outlook, s *node.Survivor) bool {
	return slices.ContainsFunc(o.Answers, func(a node.Answer) bool { return a.NodeID == s.NodeID })
}

// answersText says which nodes are running and what that means.
func answersText(o *node.Outlook) string {
	var who []string
	for _, a := range o.Answers {
		who = append(who, a.Name+" at "+a.Address)
	}

	text := strings.Join(who, ", ") + map[bool]string{true: " answers: ", false: " answer: "}[len(who) == 1]
	switch later := o.Later(); {
	case later != nil:
		return text + fmt.Sprintf("the cluster was recovered as generation %d without these directories", later.Generation)
	case o.Lives():
		return text + "the cluster is not lost"
	}

	return text + "who runs is not lost"
}

// checkNoneRunning refuses a recovery while a node of the cluster is running. That node
// would stop for good when it meets the next generation, even if it belongs to a
// healthy majority.
func checkNoneRunning(o *node.Outlook, s *node.Survivor) error {
	if len(o.Answers) == 0 {
		return nil
	}

	one := len(o.Answers) == 1
	stop := map[bool]string{true: "stop that node first if it must be left behind", false: "stop those nodes first if they must be left behind"}[one]
	hint := stop + ",\nor start this one as it is: " + startCommand(s)
	switch {
	case o.Later() != nil:
		hint = "do not start a node on " + s.Dir + " again: empty it and join"
	case isRunning(o, s):
		hint = s.Dir + " is a copy: its node runs elsewhere. To recover, stop all that answer first"
	}

	return store.Errorf(store.CodeRefused, "%s", answersText(o)).WithHint("%s\nnothing was changed", hint)
}

// differText describes two directories of which one must be wrong.
func differText(d [2]*node.Survivor) string {
	a, b := d[0], d[1]
	return fmt.Sprintf("%s (%s) and %s (%s) end at the same entry (term %d, index %d), and their states differ: %.12s and %.12s",
		a.Name, a.Dir, b.Name, b.Dir, a.LastTerm, a.LastIndex, a.Image.StateDigest(), b.Image.StateDigest())
}
