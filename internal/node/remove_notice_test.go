package node

import (
	"context"
	"fmt"
	"log/slog"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/internal/node/members"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// errDismissal is the error with which a member rejects a removed node.
var errDismissal = fmt.Errorf("%w: %w", members.ErrRemoved,
	store.Errorf(store.CodeDenied, "certificate 0a was revoked: removed by unix/0"))

// stopAndRestartErrors returns the error with which a node stopped, and the error from starting it
// again.
func (c *trio) stopAndRestartErrors(name string) (stopped, again error) {
	c.t.Helper()
	c.mu.Lock()
	stops := c.stops[name]
	c.mu.Unlock()
	if len(stops) != 1 {
		return nil, nil
	}
	c.close(name)
	n, err := Open(context.Background(), Config{
		Dir:    c.dirs[name],
		Name:   name,
		Listen: "127.0.0.1:0",
		Log:    slog.New(slog.DiscardHandler),
	})
	if err == nil {
		err = n.Close()
	}
	return stops[0], err
}

// If two members report that a node was removed, it stops permanently.
func TestRemovalReportedByTwoMembersIsFinal(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1", "n2", "n3")
		n, others := c.others()[0], c.leader().Members()
		for i, m := range append(others, others...) {
			if m.ID == n.ID() {
				continue
			}
			n.Membership.HandleRefusal(m, errDismissal)
			n.Membership.HandleRefusal(m, errDismissal) // a repeat from the same member does not count
			c.mu.Lock()
			stops := len(c.stops[n.Name()])
			c.mu.Unlock()
			if first := i == 0 || i == 1 && others[0].ID == n.ID(); first && stops > 0 {
				t.Fatal("the node stopped after a report from only one member")
			}
		}
		stopped, again := c.stopAndRestartErrors(n.Name())
		assert.ErrorIs(t, stopped, members.ErrRemoved, "the error that stops the node")
		assert.ErrorIs(t, again, members.ErrRemoved, "the error of the next start")
	})
}

// A two-node cluster has no second member to confirm the removal.
func TestRemovalReportedByTheOnlyPeerIsFinal(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1", "n2")
		n, says := c.others()[0], c.leader()
		n.Membership.HandleRefusal(cluster.Member{ID: says.ID()}, errDismissal)
		stopped, again := c.stopAndRestartErrors(n.Name())
		assert.ErrorIs(t, stopped, members.ErrRemoved, "the error that stops the node")
		assert.ErrorIs(t, again, members.ErrRemoved, "the error of the next start")
	})
}
