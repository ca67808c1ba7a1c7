package leadership

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/cpctl/cpctl/internal/node/clusterinfo"
	"github.com/cpctl/cpctl/internal/node/diskspace"
	"github.com/cpctl/cpctl/pkg/cluster"
)

// successor is another voter that might lead after this node.
type successor struct {
	cluster.Member
	applied     uint64
	answers     bool
	clockOffset time.Duration // how far the voter's clock is ahead of the cluster time
	unfit       string        // why it should not lead; "" if it may
}

// MaxMissing is how many entries the next leader may be behind. Writes are blocked until it has
// caught up.
const MaxMissing = 64

// successors returns the other voters, best first: fit ones, then responsive ones, then the rest.
// Each group is sorted by descending applied index.
func (h *Handover) successors() []successor {
	began := time.Now()
	commit := h.Raft.CommitIndex() // read before the poll, so that later entries do not count as lag
	h.Peers.AskAll()

	var all []successor
	for _, m := range h.Node.Members() {
		if !m.Voter || m.ID == h.Node.ID() {
			continue
		}
		p, known := h.Peers.LastHeard(m.ID)
		s := successor{Member: m, applied: p.Applied, answers: known && p.Seen.After(began), clockOffset: h.Peers.ClockOffset(m.ID)}
		s.unfit = h.unfit(m, p, s.answers, commit)
		all = append(all, s)
	}

	slices.SortStableFunc(all, func(a, b successor) int {
		return cmp.Or(cmp.Compare(a.rank(), b.rank()), cmp.Compare(b.applied, a.applied))
	})
	return all
}

// rank returns the voter's priority as the next leader. Voters with rank 0 are tried first.
func (s successor) rank() int {
	switch {
	case s.unfit == "":
		return 0
	case s.answers:
		return 1
	}
	return 2
}

// unfit returns the reason why a voter should not lead, or "". It is worded to follow the voter's name.
func (h *Handover) unfit(m cluster.Member, p cluster.Progress, answers bool, commit uint64) string {
	img := h.Node.Image()
	keys := clusterinfo.ClusterKeys(img)
	leaving := clusterinfo.Leaving(img)
	skew := (time.Duration(p.SkewMS) * time.Millisecond).Round(time.Second)
	unwilling := h.unwilling(m)

	switch {
	case !answers && p.Seen.IsZero():
		return "is not responding"
	case !answers:
		return fmt.Sprintf("is not responding; it was last seen %s ago", time.Since(p.Seen).Round(time.Second))
	case leaving.Of(m.ID) != nil:
		return "is being removed"
	case p.Drifted:
		return "has a state that differs from the majority's"
	case p.Degraded:
		return "is degraded: its files cannot be written (" + p.Reason + ")"
	case p.Short:
		return fmt.Sprintf("has too little disk space left for its log (%s free at %s)", diskspace.Mebibytes(p.LogFree), p.LogDir)
	case len(keys) > 0 && !p.HasKey(keys[0]):
		return "does not have the active cluster key"
	case p.Standing != "":
		return "is degraded (" + p.Standing + ")"
	case p.SkewMS > 0:
		return fmt.Sprintf("has a clock skew of +%s; the limit is %s", skew, h.MaxSkew)
	case p.SkewMS < 0:
		return fmt.Sprintf("has a clock skew of %s; the limit is %s", skew, h.MaxSkew)
	case unwilling != "":
		return unwilling
	case p.Applied+MaxMissing < commit:
		return fmt.Sprintf("is too far behind: it has applied log entry %d of %d, and may lag by at most %d entries", p.Applied, commit, MaxMissing)
	}

	return ""
}
