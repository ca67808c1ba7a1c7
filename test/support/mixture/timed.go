package mixture

import (
	"context"
	"fmt"
	"time"

	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/support/histories"
)

// timedFaults interrupt an operation that takes only a few round trips. They need the
// precise timing of a simulated network.
var timedFaults = append([]*fault{
	{"interrupted restore", 4, 500 * time.Millisecond, 3 * time.Second, interruptRestore},
}, earlyFaults...)

// earlyFaults are the timed faults that need a healthy cluster, and so begin early in a part.
var earlyFaults = []*fault{
	{"interrupted transfer", 6, 500 * time.Millisecond, 4 * time.Second, interruptTransfer},
	{"two leaders", 3, 200 * time.Millisecond, time.Second, overlapLeaders},
	{"deposed", 4, 2 * time.Second, 5 * time.Second, deposeWithBacklog},
}

// waitBetween waits for a random time in the given range.
func (m *Mixture) waitBetween(p plan, least, most time.Duration) {
	m.wait(m.now() + least + time.Duration(p.pick.Int64N(int64(most-least))))
}

// Isolate cuts all links of a node.
func (m *Mixture) Isolate(n *live.Node) (end func()) {
	return m.addLinkFault(&linkFault{cut: func(from, to *live.Node) bool { return from == n || to == n }})
}

// startTransfer requests a leadership transfer in the background.
func (m *Mixture) startTransfer(from, to *live.Node) {
	m.current.busy.Go(func() {
		conn := m.conn(from)
		defer conn.Close()
		ctx, cancel := context.WithTimeout(context.Background(), 3*time.Second)
		defer cancel()
		_, _ = conn.Transfer(ctx, cluster.TransferRequest{From: from.Name, Name: to.Name}) // any outcome is valid
	})
}

// electedMessage is what a node logs when it becomes the leader.
const electedMessage = "this node is the leader"

// overlapLeaders transfers leadership while everything that reaches the old leader is delayed.
// For a moment both nodes believe that they lead. A client uses that moment to write through
// the new leader and read from the old one.
func overlapLeaders(m *Mixture, p plan) (string, func()) {
	from, to := m.leads(), m.follower(p.pick)
	if from == nil || to == nil {
		return "", nil
	}
	end := m.addLinkFault(&linkFault{slow: func(_, receiver *live.Node) (time.Duration, int) {
		if receiver == from {
			return 80 * time.Millisecond, 0
		}
		return 0, 0
	}})

	// A request for the leader's name would itself be delayed, so watch the log.
	if m.Logged(electedMessage) == 0 {
		m.t.Fatalf("no node has logged %q; has the message changed?", electedMessage)
	}
	before := m.loggedBy(to, electedMessage)
	m.startTransfer(from, to)
	for deadline := m.now() + time.Second; m.now() < deadline && m.loggedBy(to, electedMessage) == before; {
		m.wait(m.now() + 10*time.Millisecond)
	}
	c := newCaller(m.current, fmt.Sprintf("prober at %.3fs", m.now().Seconds()), 1<<21|p.pick.Uint64N(1<<16))
	m.current.busy.Go(func() { c.writeAndReadBack(to, from) })
	return fmt.Sprintf("%s and %s", from.Name, to.Name), end
}

// interruptTransfer starts a leadership transfer, and isolates the old or the new leader in
// the middle of it. The transfer may get stuck, or both nodes may believe that they lead.
func interruptTransfer(m *Mixture, p plan) (string, func()) {
	from, to := m.leads(), m.follower(p.pick)
	if from == nil || to == nil {
		return "", nil
	}

	// A slow link between the two widens the window in which the request to lead is in flight.
	const delay = 40 * time.Millisecond
	endDelay := m.addLinkFault(&linkFault{slow: func(a, b *live.Node) (time.Duration, int) {
		if a == from && b == to || a == to && b == from {
			return delay, 0
		}
		return 0, 0
	}})
	defer endDelay()

	m.startTransfer(from, to)
	m.waitBetween(p, 4*delay, 7*delay)

	victim := from
	if p.pick.IntN(2) == 0 {
		victim = to
	}
	end := m.Isolate(victim)
	m.waitBetween(p, delay, 2*delay)
	c := newCaller(m.current, fmt.Sprintf("prober at %.3fs", m.now().Seconds()), 1<<18|p.pick.Uint64N(1<<16))
	m.current.busy.Go(func() { c.writeAndReadBack(to, from) })
	return fmt.Sprintf("from %s to %s, isolating %s", from.Name, to.Name, victim.Name), end
}

// interruptRestore starts a restore, and kills or isolates the leader in the middle of it.
func interruptRestore(m *Mixture, p plan) (string, func()) {
	leader := m.leads()
	if leader == nil {
		return "", nil
	}
	c := newCaller(m.current, fmt.Sprintf("restorer at %.3fs", m.now().Seconds()), 1<<19|p.pick.Uint64N(1<<16))
	m.current.busy.Go(func() {
		defer c.close()
		ctx, cancel := context.WithTimeout(context.Background(), restoreTimeout)
		defer cancel()
		c.restore(ctx)
	})

	m.waitBetween(p, 4*m.opts.Latency, 14*m.opts.Latency)
	if p.pick.IntN(2) == 0 {
		return m.killed(leader)
	}
	return "by isolating " + leader.Name, m.Isolate(leader)
}

// deposeWithBacklog isolates the leader and sends it writes that it cannot commit, while the
// other nodes move on. When it returns, its log conflicts with the new leader's, and may
// extend beyond the snapshot that it receives.
func deposeWithBacklog(m *Mixture, p plan) (string, func()) {
	leader := m.leads()
	if leader == nil {
		return "", nil
	}
	end := m.Isolate(leader)

	// With few writes at the new leader, its next snapshot ends within the old leader's backlog.
	if p.pick.IntN(4) > 0 {
		m.current.idleUntil.Store(int64(m.now() + p.lasts))
	}

	writes := 3 + p.pick.IntN(4)
	for i := range writes {
		c := newCaller(m.current, fmt.Sprintf("backlog at %.4fs", m.now().Seconds()), 1<<20|uint64(i))
		m.current.busy.Go(func() {
			defer c.close()
			ctx, cancel := context.WithTimeout(context.Background(), time.Second)
			defer cancel()
			c.through(ctx, c.conn(leader), leader, c.create(fmt.Sprintf("backlog-%d", i)))
		})
		m.wait(m.now() + time.Millisecond) // so that each write gets its own log entry
	}
	return fmt.Sprintf("%s, with %d writes", leader.Name, writes), end
}

// writeAndReadBack writes through one node and immediately reads from another, a few times.
func (c *caller) writeAndReadBack(writeTo, readFrom *live.Node) {
	defer c.close()
	for range 2 {
		w := c.change(c.p.names[0])
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		c.through(ctx, c.conn(writeTo), writeTo, w)
		cancel()
		c.readFrom(readFrom, w.Op.Doc, histories.Newest, time.Second)
	}
}
