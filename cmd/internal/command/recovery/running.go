package recovery

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/internal/node/recovery"
	"github.com/cpctl/cpctl/pkg/store"
)

func dial(ctx context.Context, address string) (net.Conn, error) {
	var d net.Dialer
	return d.DialContext(ctx, "tcp", address)
}

// isRunning reports whether the node that the data directory s belongs to is still running. In that
// case s cannot be the node's live directory and must be a copy.
func isRunning(o *recovery.Outlook, s *recovery.Survivor) bool {
	return slices.ContainsFunc(o.Answers, func(a recovery.Answer) bool { return a.NodeID == s.NodeID })
}

// answersText lists the nodes that are still running and explains what that means for a recovery.
func answersText(o *recovery.Outlook) string {
	var who []string
	for _, a := range o.Answers {
		who = append(who, a.Name+" at "+a.Address)
	}

	text := strings.Join(who, ", ") + map[bool]string{true: " is running: ", false: " are running: "}[len(who) == 1]
	switch later := o.Later(); {
	case later != nil:
		return text + fmt.Sprintf("the cluster was already recovered without these directories (it is now at generation %d)", later.Generation)
	case o.Lives():
		return text + "the cluster is still available"
	}

	return text + "the cluster cannot be recovered while any of its nodes is running"
}

// checkNoneRunning rejects a recovery while any node of the cluster is running. Such a node would
// stop permanently on contact with the recovered cluster, even if it belongs to a healthy majority.
func checkNoneRunning(o *recovery.Outlook, s *recovery.Survivor) error {
	if len(o.Answers) == 0 {
		return nil
	}

	one := len(o.Answers) == 1
	stop := map[bool]string{true: "stop that node first to recover without it", false: "stop those nodes first to recover without them"}[one]
	hint := stop + ",\nor skip the recovery and start the stopped node: " + startCommand(s)
	switch {
	case o.Later() != nil:
		hint = "do not start the node with the data in " + s.Dir + ": move the contents of its data directory aside, and join it again"
	case isRunning(o, s):
		hint = s.Dir + " is a copy, and its node is running elsewhere; to recover, stop all running nodes first"
	case s.Ahead || o.Forked: // starting the node would not help
		hint = stop
	}

	return store.Errorf(store.CodeRefused, "%s", answersText(o)).WithHint("%s\nnothing was changed", hint)
}

// differText describes two directories that end at the same log entry but have different states.
func differText(d [2]*recovery.Survivor) string {
	a, b := d[0], d[1]
	return fmt.Sprintf("%s (%s) and %s (%s) end at the same log entry (term %d, index %d), but have different state digests: %.12s and %.12s",
		a.Name, a.Dir, b.Name, b.Dir, a.LastTerm, a.LastIndex, a.Image.StateDigest(), b.Image.StateDigest())
}
