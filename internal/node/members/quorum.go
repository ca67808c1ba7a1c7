package members

import (
	"fmt"
	"strings"
	"time"

	"github.com/cpctl/cpctl/internal/node/diskspace"
	"github.com/cpctl/cpctl/pkg/cluster"
)

// quorum describes the voters that would remain after a removal.
type quorum struct {
	without   string // name of the member to remove
	answers   bool   // whether the member to remove responds
	voters    int    // number of voters before the removal
	answering []string
	full      []string // remaining voters that respond but have no disk space for changes
	silent    []string

	helps   bool // the member to remove responds, and its disk is neither full nor hung
	storing int  // number of voters in the full list that can still store the removal itself
	lagging int  // number of voters in the answering list that lag
}

// left returns the number of remaining voters.
func (q *quorum) left() int { return len(q.answering) + len(q.full) + len(q.silent) }

// needed returns the size of a majority of the remaining voters.
func (q *quorum) needed() int { return q.left()/2 + 1 }

// holds reports whether the remaining voters would have a quorum. Voters with full disks normally
// do not count. They do count if the member to remove is itself unresponsive, hung or full, because
// the removal then makes nothing worse.
func (q *quorum) holds() bool {
	able := len(q.answering)
	if !q.helps {
		able += q.storing
	}
	return able >= q.needed()
}

// working returns the number of remaining voters that respond, keep up and have disk space.
func (q *quorum) working() int { return len(q.answering) - q.lagging }

// canLose returns how many more voters may fail without losing the quorum.
func (q *quorum) canLose() int { return max(q.working()-q.needed(), 0) }

// String describes the quorum, for example: there are 3 voters; without node "n3" there would be 2,
// of which 1 responds (n1) and 1 does not (n2), and 2 are needed for a quorum.
func (q *quorum) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "there %s; without node %q there would be %d", countOf(q.voters, "is 1 voter", "are %d voters"), q.without, q.left())

	fmt.Fprintf(&b, ", of which %s", countOf(len(q.answering), "1 responds", "%d respond"))
	if len(q.answering) > 0 {
		fmt.Fprintf(&b, " (%s)", strings.Join(q.answering, ", "))
	}
	if len(q.full) > 0 {
		fmt.Fprintf(&b, ", %s too little disk space (%s)", countOf(len(q.full), "1 has", "%d have"), strings.Join(q.full, ", "))
	}
	if len(q.silent) > 0 {
		fmt.Fprintf(&b, " and %s (%s)", countOf(len(q.silent), "1 does not", "%d do not"), strings.Join(q.silent, ", "))
	}

	fmt.Fprintf(&b, ", and %s needed for a quorum", countOf(q.needed(), "1 is", "%d are"))
	return b.String()
}

// countOf returns one if n is 1, and otherwise formats n with many.
func countOf(n int, one, many string) string {
	if n == 1 {
		return one
	}
	return fmt.Sprintf(many, n)
}

// quorumWithout counts the voters that would remain after removing the member gone. If that is the
// zero Member, it counts all voters. It polls all members, because a new leader has no status yet
// and a recent status may be outdated.
func (m *Members) quorumWithout(all []cluster.Member, gone cluster.Member) *quorum {
	answered := m.pollResponsive(all, gone)

	last, _ := m.Peers.LastHeard(gone.ID)
	q := &quorum{without: nameOf(gone), answers: answered[gone.ID], helps: answered[gone.ID] && !last.Short && !last.Hung}
	for _, member := range all {
		if !member.Voter {
			continue
		}

		q.voters++
		p, _ := m.Peers.LastHeard(member.ID)
		switch {
		case member.ID == gone.ID:
		case !answered[member.ID]:
			q.silent = append(q.silent, nameOf(member))
		case p.Short:
			q.full = append(q.full, nameOf(member))
			if (diskspace.Disk{Free: p.LogFree, Total: p.LogTotal}).Left(diskspace.Members) > 0 {
				q.storing++
			}
		default:
			q.answering = append(q.answering, nameOf(member))
			if p.Lagging {
				q.lagging++
			}
		}
	}

	return q
}

// pollResponsive polls the members and returns the IDs of those that respond. It retries for a voter
// that was seen recently, which may only be slow.
func (m *Members) pollResponsive(all []cluster.Member, gone cluster.Member) map[string]bool {
	const rounds = 3
	answered := map[string]bool{m.Node.ID(): true}
	for range rounds {
		began := time.Now()
		m.Peers.AskAll()

		slow := false
		for _, member := range all {
			p, known := m.Peers.LastHeard(member.ID)
			if known && !p.Seen.Before(began) {
				answered[member.ID] = true
			}
			if !answered[member.ID] && known && IsFresh(p) && member.Voter && member.ID != gone.ID {
				slow = true
			}
		}

		if !slow {
			break
		}
	}

	return answered
}

// IsFresh reports whether a member's status is recent enough to rely on.
func IsFresh(p cluster.Progress) bool { return time.Since(p.Seen) < LostAfter }
