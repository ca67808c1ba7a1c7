package node

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"
	"uuid"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// change makes a change, retrying transient errors except for lack of disk space.
func (c *trio) change() error {
	for {
		err := changeAt(c.leader())
		retryable := errors.Is(err, store.ErrUnavailable) || errors.Is(err, store.ErrUnknown)
		if !retryable || strings.Contains(err.Error(), "disk space") {
			return err
		}
	}
}

// removes waits until the leader has removed a member.
func (c *trio) removes(n *Node) {
	c.t.Helper()
	c.until("removal of "+n.Name(), func() error {
		_, err := c.leader().MemberSet.Remove(c.t.Context(), cluster.RemoveRequest{Name: n.Name()}, access.Local("0"))
		if errors.Is(err, store.ErrNotFound) { // an earlier attempt with an unknown outcome succeeded
			return nil
		}
		return err
	})
}

// changeAt sends one change to a node.
func changeAt(n *Node) error {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	req := tenantNamed("t-" + uuid.New().String()[:8])
	req.ID = uuid.New().String()
	_, err := n.Writer.Write(ctx, req, access.Local("0"))
	return err
}

// noted waits until the leader knows of the given number of voters with full disks.
func (c *trio) noted(full int) {
	c.t.Helper()
	c.until(fmt.Sprintf("note of %d full disks", full), func() error {
		leader := c.leader()
		short := 0
		for _, n := range c.running() {
			if p, _ := leader.latestProgress(n.ID()); p.Short {
				short++
			}
		}
		if short != full {
			return fmt.Errorf("%d are known", short)
		}
		return nil
	})
}

// A voter without disk space is treated as lost: it accepts no entries, and the others
// continue.
func TestVoterWithAFullDiskDoesNotBlockWrites(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1", "n2", "n3")
		c.must(tenantNamed("acme"))
		c.agree()
		full := c.others()[0]
		c.free.Store(full.Name(), roomForRemovals)
		c.noted(1)

		before := full.raft().LastIndex()
		for range 3 {
			if err := c.change(); err != nil {
				t.Fatalf("a change while %s is full: %v", full.Name(), err)
			}
		}
		if now := full.raft().LastIndex(); now != before {
			t.Errorf("the log of %s ended with entry %d, and ends with %d", full.Name(), before, now)
		}
		late, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		assert.ErrorContains(t, full.WaitApplied(late, before+1), "too little disk space is left for its log",
			"%s must report why it has not applied a change", full.Name())
		c.until("refusal to remove the other follower", func() error {
			for _, n := range c.others() {
				if n == full {
					continue
				}
				_, err := c.leader().MemberSet.Remove(t.Context(), cluster.RemoveRequest{Name: n.Name()}, access.Local("0"))
				want := "1 has too little disk space (" + full.Name() + ")"
				if !errors.Is(err, store.ErrRefused) || !strings.Contains(err.Error(), want) {
					return fmt.Errorf("%s: %v", n.Name(), err)
				}
			}
			return nil
		})

		c.free.Clear()
		c.agree()

		c.free.Store(full.Name(), roomForNothing)
		c.removes(full)
		if err := c.change(); err != nil {
			t.Errorf("a change after that: %v", err)
		}
	})
}

// If a majority has no disk space, the cluster rejects changes, but members can still
// be removed.
func TestMajorityWithFullDisksCanOnlyRemoveNodes(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1", "n2", "n3")
		full := c.others()
		for _, n := range full {
			c.free.Store(n.Name(), roomForRemovals)
		}
		c.noted(2)

		// Retry, because the error names only one node until the leader has polled both.
		c.until("refusal that names both", func() error {
			err := c.change()
			want := fmt.Sprintf("nodes %q and %q have too little disk space", full[0].Name(), full[1].Name())
			if !errors.Is(err, store.ErrUnavailable) || !strings.Contains(err.Error(), want) {
				return fmt.Errorf("a change: %v", err)
			}
			return nil
		})
		for _, n := range full {
			c.removes(n)
		}
		c.until("change without the full ones", c.change)
	})
}

// Voters with full disks elect the one that has space, even if they are the majority.
func TestMajorityWithFullDisksCanElectALeader(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1", "n2", "n3")
		c.must(tenantNamed("acme"))
		c.agree()
		healthy := c.leader().Name()
		full := c.others()
		for _, n := range full {
			c.free.Store(n.Name(), roomForRemovals)
		}
		c.noted(2)

		c.restarted(healthy)
		if name := c.leader().Name(); name != healthy {
			t.Errorf("%s leads, want %s", name, healthy)
		}
		for _, n := range full {
			c.removes(n)
		}
		c.until("change without the full ones", c.change)
	})
}

// A leader whose disk fills up accepts changes until another voter takes over.
func TestLeaderWithAFullDiskHandsOver(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1", "n2", "n3")
		full := c.leader()
		c.free.Store(full.Name(), roomForRelief)
		c.until("change", c.change) // retry, because the leader may not know the others' free disk space yet
		c.until("another leader", func() error {
			if err := c.change(); errors.Is(err, store.ErrUnavailable) && strings.Contains(err.Error(), "disk space") {
				t.Errorf("a change meanwhile: %v", err)
			}
			if c.leader() == full {
				return errors.New("it leads")
			}
			return nil
		})
		_, err := c.transfer(cluster.TransferRequest{Name: full.Name()})
		assert.ErrorIs(t, err, store.ErrRefused, "transferring leadership to the full node")
		assert.ErrorContains(t, err, "too little disk space", "transferring leadership to the full node")
	})
}

// The leader's own files must not take the space in which a deletion or a revocation still fits.
func TestNearlyFullLeaderDeletesButSavesNoArchiveOrSnapshot(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1")
		n := c.leader()
		c.until("create", func() error {
			_, err := c.write(&mutation.Request{Op: mutation.OpTenantCreate, Name: "old"})
			return err
		})
		c.free.Store(n.Name(), roomForRelief-1<<20)
		time.Sleep(time.Second) // the last measurement expires

		answer, err := c.write(&mutation.Request{Op: mutation.OpTenantDelete, Name: "old"})
		require.NoError(t, err)
		assert.Contains(t, answer.NotSaved, "disk space")
		assert.ErrorContains(t, n.takeSnapshot(), "disk space")
	})
}
