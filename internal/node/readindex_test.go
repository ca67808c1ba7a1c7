package node

import (
	"errors"
	"testing"
	"time"
	"uuid"

	"github.com/cpctl/cpctl/internal/node/leadership"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// A read that began before the other voter was removed returns, and so do later reads.
func TestReadIndexIsNotBlockedByARemoval(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := trioIn(t, "")
		c.timeout = 4 * time.Second // the leader's lease lasts four seconds without the other voter
		c.found("n1", "n2")
		leader, gone := c.leader(), c.others()[0]
		read := make(chan error, 1)
		c.mu.Lock()
		c.step = func(n *Node, at string) error {
			switch at {
			case "decided":
				c.network().Cut(leader.Name(), gone.Name())
				c.network().Cut(gone.Name(), leader.Name())
				before := n.confirmations.Next(n.confirmIndex)
				go func() { read <- before.Wait() }()
				c.until("that read is under way", func() error {
					if n.confirmations.Waiting() {
						return errors.New("it waits for the one before")
					}
					return nil
				})
			case "revoked":
				c.network().Heal()
			}
			return nil
		}
		c.mu.Unlock()
		if _, err := c.removal(cluster.RemoveRequest{Name: gone.Name(), RequestID: uuid.New().String()}); err != nil {
			t.Fatal(err)
		}
		if _, err := leader.ReadIndex(c.soon()); err != nil {
			t.Errorf("a read after it: %v", err)
		}
		select {
		case err := <-read:
			if err != leadership.ErrMembersChanged && err != nil {
				t.Errorf("the read before it: %v", err)
			}
		case <-time.After(patience):
			t.Error("the read before it has no answer")
		}
	})
}

// A partitioned leader considers itself leader until its lease expires, but must serve
// no reads, because the others may have elected a new one.
func TestReadIndexFailsOnAPartitionedLeader(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := trioIn(t, "")
		c.timeout = 4 * time.Second // the leader's lease lasts four seconds
		c.found("n1", "n2", "n3")
		leader := c.leader()
		for _, n := range c.others() {
			c.network().Cut(leader.Name(), n.Name())
			c.network().Cut(n.Name(), leader.Name())
		}
		if index, err := leader.ReadIndex(c.soon()); err == nil {
			t.Errorf("it answers alone, for index %d", index)
		}
		c.network().Heal()
		c.leader()
	})
}
