package node

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// If the leader trusted its clock after a jump ahead, the request's
// deduplication record would expire, and a retry would be executed again.
func TestLeaderUsesClusterTimeWhenItsClockJumps(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1", "n2", "n3")
		c.must(tenantNamed("acme"))
		c.awaitClusterTime()
		leader := c.leader()
		rotate := func(age time.Duration) *mutation.Answer {
			return c.must(&mutation.Request{
				ID:     "rotate",
				AgeUS:  age.Microseconds(),
				Op:     mutation.OpKeyRotate,
				Tenant: "acme",
				Alg:    "EdDSA",
			})
		}
		first := rotate(0)
		c.off.Store(leader.Name(), 365*24*time.Hour)
		c.must(clientNamed("acme", "one")) // write before the nodes have compared their clocks
		c.until("another leader", func() error {
			if n := c.leader(); n == leader {
				return errors.New(n.Name() + " leads on")
			}
			return nil
		})
		c.must(clientNamed("acme", "two"))
		if again := rotate(5 * time.Second); !again.Replayed || again.Revision != first.Revision {
			t.Errorf("the retry was executed: revision %d, the first was %d", again.Revision, first.Revision)
		}
		if at, now := c.leader().Image().Counters().Time.Std(), time.Now(); at.After(now.Add(time.Minute)) {
			t.Errorf("the time of the cluster is %s, %s ahead", at, at.Sub(now))
		}
		c.until("the old leader reports its clock skew", func() error {
			if p := leader.Progress(); p.SkewMS < (364 * 24 * time.Hour).Milliseconds() {
				return fmt.Errorf("%d ms", p.SkewMS)
			}
			return nil
		})
		for _, n := range c.running() {
			if off := n.clock.Skew(); n != leader && off != 0 {
				t.Errorf("%s reports a clock skew of %s", n.Name(), off)
			}
		}
	})
}

// awaitClusterTime waits until every node knows the cluster time.
func (c *trio) awaitClusterTime() {
	c.t.Helper()
	c.until("the time of the cluster", func() error {
		for _, n := range c.running() {
			if !n.clock.Known() {
				return errors.New(n.Name() + " does not know it")
			}
		}
		return nil
	})
}

// A leader's wrong clock must not make keys expire early.
func TestLeaderWithASkewedClockExpiresNoKeys(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1", "n2", "n3")
		c.must(tenantNamed("acme"))
		for range 3 {
			c.must(&mutation.Request{Op: mutation.OpKeyRotate, Tenant: "acme", Alg: "EdDSA"})
		}
		c.awaitClusterTime()
		retiring := func() (count int) {
			ks, err := store.Stored[store.Keyset](c.leader().Image().Get(store.KeysetPath("acme")))
			if err != nil {
				t.Fatal(err)
			}
			for _, k := range ks.Keys {
				if k.State == store.KeyRetiring {
					count++
				}
			}
			return count
		}
		before := retiring()
		if before == 0 {
			t.Fatal("no key is retiring")
		}
		leads := c.leader()
		for _, n := range c.running() { // degrade the others, so that the leader does not hand over
			if n != leads {
				c.says.Store(n.Name(), func(p *cluster.Progress) { p.Degraded, p.Reason = true, "io_error" })
			}
		}
		leader := c.leader()
		c.off.Store(leader.Name(), 26*time.Hour)
		c.until("it knows", func() error {
			if leader.clock.Skew() == 0 {
				return errors.New("not yet")
			}
			return nil
		})
		done := make(chan bool)
		// The leader does this four times a second.
		go func() { done <- leader.Writer.RetireKeys(leader.currentTerm.Load().over) }()
		select {
		case <-done:
		case <-time.After(patience):
			t.Fatal("RetireKeys did not return")
		}
		if got := retiring(); got != before {
			t.Errorf("%d keys are retiring, %d were", got, before)
		}
		c.off.Store(leader.Name(), time.Duration(0))
		c.clock.Store(int64(26 * time.Hour)) // now all clocks agree on the later time
		c.until("the end of the retiring keys", func() error {
			if got := retiring(); got != 0 {
				return fmt.Errorf("%d", got)
			}
			return nil
		})
	})
}

// After a restart of the whole cluster, the first leader has no other clock to compare
// with, so it must not expire anything yet.
func TestLeaderExpiresNoKeysBeforeComparingClocks(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1", "n2", "n3")
		c.must(tenantNamed("acme"))
		for range 3 {
			c.must(&mutation.Request{Op: mutation.OpKeyRotate, Tenant: "acme", Alg: "EdDSA"})
		}
		_, at, _ := c.leader().Image().NextExpiry()
		c.until("a key expiry check by a leader without cluster time", func() error {
			leader := c.leader() // on a busy machine, the leader may have changed
			mute := map[string]bool{}
			for _, n := range c.running() {
				mute[n.Name()] = n != leader
			}
			c.mu.Lock()
			c.mute = mute
			c.mu.Unlock()

			leader.clock.Forget()
			lead := leader.currentTerm.Load()
			if leader.clock.Known() || lead == nil {
				return errors.New("it has heard others, or leads no longer")
			}
			c.off.Store(leader.Name(), 26*time.Hour)
			defer c.off.Delete(leader.Name())
			leader.Writer.RetireKeys(lead.over)
			if _, is, ok := leader.Image().NextExpiry(); !ok || is != at {
				t.Errorf("the next key to end is that of %s, %v, it was that of %s", is, ok, at)
			}
			if leader.currentTerm.Load() != lead {
				return errors.New("it leads no longer")
			}
			return nil
		})
	})
}

// The leader hands over once, to a node with an accurate clock, and cannot be chosen
// again.
func TestLeaderWithASkewedClockHandsOver(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1", "n2", "n3")
		c.awaitClusterTime()
		leader := c.leader()
		var other string
		for _, n := range c.running() {
			if n != leader {
				other = n.Name()
				break
			}
		}
		c.off.Store(other, 4*time.Second) // this clock offset is tolerated, but too large for a new leader
		c.off.Store(leader.Name(), -time.Hour)
		c.until("the third leads", func() error {
			if n := c.leader(); n == leader || n.Name() == other {
				return errors.New(n.Name() + " leads")
			}
			return nil
		})
		_, err := c.leader().Handover.Choose(leader.Name())
		assert.ErrorIs(t, err, store.ErrRefused, "choosing the node whose clock is wrong")
		assert.ErrorContains(t, err, "has a clock skew of -1h0m", "choosing the node whose clock is wrong")
	})
}
