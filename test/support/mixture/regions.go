package mixture

import (
	"slices"
	"time"

	"github.com/cpctl/cpctl/test/live"
)

// Regions holds the round trips between three nodes: from the first to the second, from the first to
// the third, and from the second to the third.
type Regions [3]time.Duration

// Spread delays the links of a cluster of three nodes until end is called.
func (m *Mixture) Spread(r Regions) (end func()) {
	return m.addLinkFault(&linkFault{slow: func(from, to *live.Node) (time.Duration, int) {
		return r[slices.Index(m.Nodes, from)+slices.Index(m.Nodes, to)-1] / 2, 0
	}})
}

// RunWithLostRegions runs one part in which each of three regions is cut off in turn.
func (m *Mixture) RunWithLostRegions(r Regions) {
	m.t.Helper()
	const outage = 5 * time.Second
	spread := &fault{name: "regions", do: func(m *Mixture, _ plan) (string, func()) { return names(m.Nodes), m.Spread(r) }}
	plans := []plan{{spread, 0, 7 * outage, nil}}
	for i, n := range m.Nodes {
		loss := &fault{name: "lost region", do: func(m *Mixture, _ plan) (string, func()) { return n.Name, m.Isolate(n) }}
		plans = append(plans, plan{loss, time.Duration(2*i+1) * outage, outage, nil})
	}
	m.runPart(plans)
}
