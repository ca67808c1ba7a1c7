package mixture

import (
	"fmt"
	"slices"
	"time"

	"github.com/cpctl/cpctl/test/live"
)

// RunWithSlowDisks is like [Mixture.Run], but each part begins by delaying the syncs of some or all
// nodes by up to 250 ms. The function slow applies such a delay until end is called.
//
// Run omits this fault, because the timed faults need fast writes to reach their rare paths.
func (m *Mixture) RunWithSlowDisks(faults int, slow func(delay time.Duration, nodes ...*live.Node) (end func())) {
	m.t.Helper()
	slowDisks := &fault{name: "slow disks", do: func(m *Mixture, p plan) (string, func()) {
		nodes := m.members()
		p.pick.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
		nodes = nodes[p.pick.IntN(len(nodes)):]
		delay := time.Duration(1+p.pick.IntN(10)) * 25 * time.Millisecond
		return fmt.Sprintf("of %s: %s per sync", names(nodes), delay), slow(delay, nodes...)
	}}
	for m.counted < faults {
		m.runPart(slices.Insert(m.draw(), 0, plan{slowDisks, 0, 15 * time.Second, m.rng(1 << 30)}))
	}
}
