package mixture

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/cpctl/cpctl/test/live"
)

// faults lists the kinds of faults. Each is drawn in proportion to its weight.
var faults = []*fault{
	{"kill", 3, 0, 3 * time.Second, killLeader},
	{"kill", 2, 0, 3 * time.Second, killFollower},
	{"kill all", 2, 0, time.Second, killAll},
	{"pause", 4, 100 * time.Millisecond, 10 * time.Second, pauseLeader},
	{"pause", 1, 100 * time.Millisecond, 5 * time.Second, pauseFollower},
	{"rolling", 1, 0, 0, rollingRestart},
	{"clock", 2, 0, time.Second, setClock},
	{"isolate", 3, 500 * time.Millisecond, 6 * time.Second, isolateLeader},
	{"halves", 3, 500 * time.Millisecond, 6 * time.Second, halves},
	{"one way", 3, 500 * time.Millisecond, 6 * time.Second, oneWay},
	{"ring", 2, 500 * time.Millisecond, 6 * time.Second, ring},
	{"flapping", 2, time.Second, 6 * time.Second, flapping},
	{"slow", 2, time.Second, 6 * time.Second, slowLinks},
	{"stalling", 2, time.Second, 6 * time.Second, stalling},
	{"restore", 3, 0, 2 * time.Second, restoreUnderLoad},
	{"behind", 1, 0, 20 * time.Second, leaveBehind},
	{"join", 1, 0, 0, join},
	{"leave", 1, 0, 0, leave},
}

// leads returns a node that claims to be the leader, preferably one that is
// ready, or nil.
func (m *Mixture) leads() (leader *live.Node) {
	for _, n := range m.up() {
		conn := m.conn(n)
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		h, err := conn.Health(ctx, false)
		cancel()
		conn.Close()
		if err != nil || h.Leader != n.Name {
			continue
		}
		if leader = n; h.Ready {
			return n
		}
	}
	return leader
}

// follower returns a random running node other than the leader, or nil.
func (m *Mixture) follower(rng *rand.Rand) *live.Node {
	leader := m.leads()
	others := slices.DeleteFunc(m.up(), func(n *live.Node) bool { return n == leader })
	if len(others) == 0 {
		return nil
	}
	return others[rng.IntN(len(others))]
}

func (m *Mixture) kill(n *live.Node) {
	n.Off()
	m.away[n] = true
}

// start restarts a killed node, unless another fault has already restarted it.
func (m *Mixture) start(n *live.Node) {
	if m.away[n] && !m.gone[n] {
		delete(m.away, n)
		n.Start()
	}
}

func (m *Mixture) killed(n *live.Node) (string, func()) {
	if n == nil {
		return "", nil
	}
	m.kill(n)
	return "-9 of " + n.Name, func() { m.start(n) }
}

func killLeader(m *Mixture, _ plan) (string, func()) {
	n := m.leads()
	what, end := m.killed(n)
	return suffixed(what, ", the leader"), end
}

func killFollower(m *Mixture, p plan) (string, func()) { return m.killed(m.follower(p.pick)) }

func killAll(m *Mixture, _ plan) (string, func()) {
	victims := m.up()
	for _, n := range victims {
		m.kill(n)
	}
	if len(victims) == 0 {
		return "", nil
	}
	return "-9 of " + names(victims), func() {
		for _, n := range victims {
			m.start(n)
		}
	}
}

func (m *Mixture) pause(n *live.Node) (string, func()) {
	if n == nil {
		return "", nil
	}
	n.Pause()
	return n.Name, func() {
		if n.Paused() {
			n.Resume()
		}
	}
}

func pauseLeader(m *Mixture, _ plan) (string, func()) {
	what, end := m.pause(m.leads())
	return suffixed(what, ", the leader"), end
}

func pauseFollower(m *Mixture, p plan) (string, func()) { return m.pause(m.follower(p.pick)) }

func suffixed(what, more string) string {
	if what == "" {
		return ""
	}
	return what + more
}

// rollingRestart restarts the nodes one by one, and waits for each to become
// ready.
func rollingRestart(m *Mixture, p plan) (string, func()) {
	nodes := m.staying()
	p.pick.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
	for _, n := range nodes {
		n.Stop()
		n.Start()
		conn := m.conn(n)
		ctx, cancel := context.WithTimeout(context.Background(), 15*time.Second)
		_, _ = conn.Health(ctx, true) // other faults may keep it from becoming ready
		cancel()
		conn.Close()
	}
	return suffixed(names(nodes), ", one after the other"), nil
}

// setClock restarts a node with a clock offset of up to two minutes. Clocks
// must differ by less than five minutes, because certificates are backdated by
// only that much.
func setClock(m *Mixture, p plan) (string, func()) {
	n := m.leads()
	if p.pick.IntN(2) == 0 {
		n = m.follower(p.pick)
	}
	what, back := m.killed(n)
	if what == "" {
		return "", nil
	}
	n.Clock = time.Duration(p.pick.IntN(25)-12) * 10 * time.Second
	return fmt.Sprintf("of %s is %s off", n.Name, n.Clock), back
}
