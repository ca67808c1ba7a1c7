package mixture

import (
	"fmt"
	"slices"
	"time"

	"github.com/cpctl/cpctl/test/live"
)

// linkFault is a temporary network fault. Several can overlap: a link is cut as
// long as any of them cuts it.
type linkFault struct {
	cut   func(from, to *live.Node) bool                 // optional
	slow  func(from, to *live.Node) (time.Duration, int) // optional
	every time.Duration                                  // interval between changes; 0 means constant
	next  time.Duration                                  // time of the next change
}

// addLinkFault applies a network fault until end is called.
func (m *Mixture) addLinkFault(t *linkFault) (end func()) {
	m.linkFaults = append(m.linkFaults, t)
	m.relink()
	return func() {
		m.linkFaults = slices.DeleteFunc(m.linkFaults, func(o *linkFault) bool { return o == t })
		m.relink()
	}
}

// relink sets every link to the combined effect of the active faults.
func (m *Mixture) relink() {
	for _, from := range m.Nodes {
		for _, to := range m.Nodes {
			if from == to {
				continue
			}
			cut, delay, rate := false, time.Duration(0), 0
			for _, t := range m.linkFaults {
				cut = cut || t.cut != nil && t.cut(from, to)
				if t.slow == nil {
					continue
				}
				d, r := t.slow(from, to)
				delay = max(delay, d)
				if r > 0 && (rate == 0 || r < rate) {
					rate = r
				}
			}
			if m.Net.Slow(from, to, delay, rate); cut {
				m.Net.Cut(from, to)
			} else {
				m.Net.Mend(from, to)
			}
		}
	}
}

// isolateLeader cuts the leader off from all others.
func isolateLeader(m *Mixture, _ plan) (string, func()) {
	n := m.leads()
	if n == nil {
		return "", nil
	}
	return n.Name + ", the leader", m.Isolate(n)
}

// halves partitions the cluster in two. The leader may end up in the minority.
func halves(m *Mixture, p plan) (string, func()) {
	nodes := m.members()
	p.pick.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
	few := nodes[:len(nodes)/2]
	return names(few) + " and " + names(nodes[len(few):]), m.addLinkFault(&linkFault{cut: func(from, to *live.Node) bool {
		return slices.Contains(few, from) != slices.Contains(few, to)
	}})
}

// oneWay cuts either the outgoing or the incoming links of a node, for one peer
// or for all.
func oneWay(m *Mixture, p plan) (string, func()) {
	nodes := m.members()
	n := nodes[p.pick.IntN(len(nodes))]
	if leader := m.leads(); leader != nil && p.pick.IntN(2) == 0 {
		n = leader
	}
	others := slices.DeleteFunc(slices.Clone(nodes), func(o *live.Node) bool { return o == n })
	if p.pick.IntN(2) == 0 {
		others = others[:1]
	}
	if p.pick.IntN(2) == 0 {
		return n.Name + " is not heard by " + names(others), m.addLinkFault(&linkFault{cut: func(from, to *live.Node) bool {
			return from == n && slices.Contains(others, to)
		}})
	}
	return n.Name + " does not hear " + names(others), m.addLinkFault(&linkFault{cut: func(from, to *live.Node) bool {
		return to == n && slices.Contains(others, from)
	}})
}

// ring lets each node reach only its two neighbors.
func ring(m *Mixture, p plan) (string, func()) {
	nodes := m.members()
	if len(nodes) < 4 {
		return "", nil
	}
	p.pick.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
	return names(nodes), m.addLinkFault(&linkFault{cut: func(from, to *live.Node) bool {
		a, b := slices.Index(nodes, from), slices.Index(nodes, to)
		if a < 0 || b < 0 { // the node joined later
			return false
		}
		apart := (a - b + len(nodes)) % len(nodes)
		return apart != 1 && apart != len(nodes)-1
	}})
}

// pair returns two nodes. The first is the leader, if there is one.
func (m *Mixture) pair(p plan) (a, b *live.Node) {
	nodes := m.members()
	if a = m.leads(); a == nil {
		a = nodes[p.pick.IntN(len(nodes))]
	}
	others := slices.DeleteFunc(nodes, func(o *live.Node) bool { return o == a })
	return a, others[p.pick.IntN(len(others))]
}

// flapping repeatedly cuts and restores the link between two nodes.
func flapping(m *Mixture, p plan) (string, func()) {
	a, b := m.pair(p)
	every := 50*time.Millisecond + time.Duration(p.pick.IntN(450))*time.Millisecond
	began := m.now()
	t := &linkFault{cut: func(from, to *live.Node) bool {
		between := from == a && to == b || from == b && to == a
		return between && (m.now()-began)/every%2 == 0
	}}
	return fmt.Sprintf("between %s and %s, every %s", a.Name, b.Name, every), m.changing(t, every)
}

// slowLinks adds a delay, and sometimes a rate limit, to the links of one node
// or of all nodes.
func slowLinks(m *Mixture, p plan) (string, func()) {
	a, _ := m.pair(p)
	all := p.pick.IntN(3) == 0
	delay := time.Duration(10+p.pick.IntN(290)) * time.Millisecond
	rate := 0
	if p.pick.IntN(2) == 0 {
		rate = 8<<10 + p.pick.IntN(64<<10)
	}
	where := "of " + a.Name
	if all {
		where = "of all"
	}
	return fmt.Sprintf("%s: %s, %d bytes a second", where, delay, rate), m.addLinkFault(&linkFault{slow: func(from, to *live.Node) (time.Duration, int) {
		if all || from == a || to == a {
			return delay, rate
		}
		return 0, 0
	}})
}

// stalling repeatedly holds back a node's traffic and then releases it in a
// burst.
func stalling(m *Mixture, p plan) (string, func()) {
	a, _ := m.pair(p)
	every := 300*time.Millisecond + time.Duration(p.pick.IntN(1200))*time.Millisecond
	began := m.now()
	t := &linkFault{slow: func(from, to *live.Node) (time.Duration, int) {
		if (from == a || to == a) && (m.now()-began)/every%2 == 0 {
			return every, 0
		}
		return 0, 0
	}}
	return fmt.Sprintf("of %s, every %s", a.Name, every), m.changing(t, every)
}

// changing applies a network fault that is reevaluated at an interval.
func (m *Mixture) changing(t *linkFault, every time.Duration) (end func()) {
	t.every = every
	t.next = m.now() + every
	return m.addLinkFault(t)
}

// flap reevaluates the periodic network faults that are due.
func (m *Mixture) flap() {
	for _, t := range m.linkFaults {
		if t.every > 0 && m.now() >= t.next {
			t.next += t.every
			m.relink()
		}
	}
}
