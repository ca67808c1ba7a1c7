package mirrors

import (
	"cmp"
	"encoding/json"
	"slices"

	"github.com/cpctl/cpctl/pkg/applier"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
)

// EverHadMirrors reports whether a token for mirrors or gates was ever created.
func EverHadMirrors(img *store.Image) bool {
	for range img.Scan(applier.MirrorsPrefix) {
		return true
	}
	return false
}

// EverHadGates reports whether a token for gates was ever created.
func EverHadGates(img *store.Image) bool {
	for doc := range img.Scan(applier.MirrorsPrefix) {
		var token struct{ Gate bool }
		if json.Unmarshal(doc.Bytes, &token) == nil && token.Gate {
			return true
		}
	}
	return false
}

// AddTo adds the counts of mirrors and gates to the status of the cluster and of each member that responded.
func (all *Survey) AddTo(st *cluster.Status, withGates bool) {
	var unknown []string
	for _, member := range all.unreachable {
		unknown = append(unknown, member.Name)
	}
	summarize := func(node string) (mirrors, gates *cluster.MirrorSummary) {
		mirrors, gates = new(cluster.MirrorSummary), new(cluster.MirrorSummary)
		if node == "" {
			mirrors.Unknown, gates.Unknown = unknown, unknown
		}
		for i := range all.Mirrors {
			switch m := &all.Mirrors[i]; {
			case node != "" && m.Node != node:
				continue
			case m.Gate:
				m.countIn(gates)
			default:
				m.countIn(mirrors)
			}
		}
		if !withGates {
			gates = nil
		}
		return mirrors, gates
	}

	st.Mirrors, st.Gates = summarize("")
	for i := range st.Nodes {
		n := &st.Nodes[i]
		if name := cmp.Or(n.Name, n.ID); !slices.Contains(unknown, name) {
			n.Mirrors, n.Gates = summarize(name)
		}
	}
}

func (m *Report) countIn(summary *cluster.MirrorSummary) {
	if !m.connected() {
		summary.Disconnected++
		if m.Reason == cluster.MirrorAhead {
			summary.Ahead++
		}
		return
	}
	summary.Connected++
	summary.MaxLagMS = max(summary.MaxLagMS, m.LagMS)
	if m.State == cluster.MirrorLagging {
		summary.Lagging++
	}
}
