package mixture

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/cpctl/cpctl/test/live"
)

// plan is a scheduled fault.
type plan struct {
	fault *fault
	at    time.Duration // since the part began
	lasts time.Duration
	pick  *rand.Rand // picks the victim and the parameters
}

// fault is a kind of fault. Its do function injects it, and returns a
// description and a function that ends it. The description is "" if there was
// no suitable node.
type fault struct {
	name        string
	weight      int
	least, most time.Duration // range of its duration
	do          func(m *Mixture, p plan) (what string, end func())
}

// event is a fault that was injected.
type event struct {
	part        int
	fault       string
	what        string
	began, over time.Duration
	end         func()
}

func (h *event) String() string {
	return fmt.Sprintf("part %d  %9.3fs to %9.3fs  %-10s %s", h.part, h.began.Seconds(), h.over.Seconds(), h.fault, h.what)
}

// draw plans the faults of the next part. They depend only on the seed and the
// number of the part.
func (m *Mixture) draw() []plan {
	if m.opts.Latency > 0 {
		return m.drawFrom(slices.Concat(faults, timedFaults), 2)
	}
	return m.drawFrom(faults, 1)
}

// drawFrom is like draw, but plans between least and least+3 of the given faults.
func (m *Mixture) drawFrom(all []*fault, least int) (plans []plan) {
	rng := rand.New(rand.NewPCG(m.opts.Seed, uint64(m.number+1)<<32|1<<31))
	var kinds []*fault
	count := least + rng.IntN(4)
	for _, f := range all {
		for range f.weight {
			kinds = append(kinds, f)
		}
	}
	for range count {
		f := kinds[rng.IntN(len(kinds))]
		window := 5 * time.Second
		if slices.Contains(earlyFaults, f) {
			window = time.Second
		}
		plans = append(plans, plan{f, time.Duration(rng.Int64N(int64(window))),
			f.least + time.Duration(rng.Int64N(int64(f.most-f.least)+1)), rand.New(rand.NewPCG(rng.Uint64(), 0))})
	}
	slices.SortStableFunc(plans, func(a, b plan) int { return cmp.Compare(a.at, b.at) })
	return plans
}

// inject starts and ends the faults on schedule. It returns when all have
// ended, but not before until. A slow step delays the later ones.
func (m *Mixture) inject(plans []plan, until time.Duration) {
	m.t.Helper()
	begun := m.now()
	var ending []*event // sorted by end time
	for len(plans)+len(ending) > 0 {
		if len(ending) > 0 && (len(plans) == 0 || ending[0].over <= begun+plans[0].at) {
			h := ending[0]
			ending = ending[1:]
			m.wait(h.over)
			h.end()
			h.over = m.now()
			continue
		}
		p := plans[0]
		plans = plans[1:]
		m.wait(begun + p.at)
		h := &event{part: m.number, fault: p.fault.name, began: m.now()}
		m.schedule = append(m.schedule, h)
		if h.what, h.end = p.fault.do(m, p); h.what == "" {
			h.what, h.over = "no suitable node", m.now()
			continue
		}
		m.counted++
		m.tally.faults[p.fault.name]++
		if h.over = m.now() + p.lasts; h.end == nil { // the fault has already ended
			h.over = m.now()
			continue
		}
		ending = append(ending, h)
		slices.SortStableFunc(ending, func(a, b *event) int { return cmp.Compare(a.over, b.over) })
	}
	m.wait(until)
}

// wait waits until the given time, and fails the test if a node exits
// unexpectedly.
func (m *Mixture) wait(until time.Duration) {
	m.t.Helper()
	for {
		m.checkExits()
		m.flap()
		left := until - m.now()
		if left <= 0 {
			return
		}
		<-time.After(min(left, 20*time.Millisecond))
	}
}

func (m *Mixture) checkExits() {
	m.t.Helper()
	for _, n := range m.members() {
		if m.exitedForFailedLog(n) {
			n.Start()
		} else if n.Deserted() && !m.leaving[n] {
			m.t.Fatalf("node %s ended by itself with exit %d\n%s", n.Name, n.ExitCode(), n.LogTail())
		}
	}
}

// heal restores all links, restarts the killed nodes, and waits until all
// members are voters.
func (m *Mixture) heal() {
	m.t.Helper()
	if m.linkFaults = nil; m.Net != nil {
		m.Net.Heal()
	}
	m.resolveRemovals()
	for _, n := range m.members() {
		if m.away[n] {
			m.start(n)
		}
	}
	view := m.view()
	view.Await(view.Nodes...)
	view.Voting()
	clear(m.contacts)
}

// members returns the nodes that are not known to have been removed.
func (m *Mixture) members() []*live.Node {
	return slices.DeleteFunc(slices.Clone(m.Nodes), func(n *live.Node) bool { return m.gone[n] })
}

// up returns the members that are running and not paused.
func (m *Mixture) up() []*live.Node {
	return slices.DeleteFunc(m.members(), func(n *live.Node) bool { return m.away[n] || n.Paused() || !n.Running() })
}

// staying is like up, but omits the nodes that are being removed, which may exit at any time.
func (m *Mixture) staying() []*live.Node {
	return slices.DeleteFunc(m.up(), func(n *live.Node) bool { return m.leaving[n] })
}

// view returns the cluster without the removed nodes.
func (m *Mixture) view() *live.Cluster {
	c := m.As(m.t)
	c.Nodes = m.members()
	return c
}

func names(nodes []*live.Node) string {
	var out []string
	for _, n := range nodes {
		out = append(out, n.Name)
	}
	return strings.Join(out, " ")
}
