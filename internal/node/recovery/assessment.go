package recovery

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/pkg/cluster"
)

// Outlook describes the options for recovering a cluster from its surviving directories.
//
// An acknowledged change is in the logs of a majority. An elected leader has every committed entry,
// and a follower has a prefix of its leader's log. So the most up-to-date surviving log (highest
// last term, then highest index) holds every committed entry that any survivor holds. Its directory
// is the best choice, provided it is intact. The index that a node has exposed to readers is weaker
// evidence, because it lags behind the log.
//
// None of that holds if voters were reverted to older copies of their disks. The logs then fork, each
// branch may have acknowledged changes, and only the operator can choose between them.
type Outlook struct {
	All      []*Survivor
	Best     *Survivor // nil if no directory is intact
	Chosen   *Survivor // the operator's choice instead of Best, or nil
	Why      string    // why Best was selected
	Voters   int       // number of voters in the last known configuration
	Missing  []cluster.Member
	Majority bool // a majority of the voters could start unchanged, so no recovery is needed unless Forked is set
	Forked   bool // some members have continued without acknowledged changes, or would if they were started
	Lost     []Loss
	Unsure   int            // number of kept changes that may never have been acknowledged
	Differ   [][2]*Survivor // pairs of intact directories with the same last entry but different states
	Answers  []Answer       // running nodes found by Ask
}

// ChooseSurvivor selects the best directory to recover from. All directories must belong to the same
// generation of the same cluster.
func ChooseSurvivor(all []*Survivor) (*Outlook, error) {
	if err := checkBegunOnce(all); err != nil {
		return nil, err
	}
	if err := checkOneCluster(all); err != nil {
		return nil, err
	}

	// 1. An interrupted recovery takes precedence.
	o := &Outlook{All: all}
	for _, s := range all {
		if s.Begun != 0 {
			o.Best = s
			o.Why = fmt.Sprintf("a recovery from this directory (to generation %d) was interrupted and must be finished", s.Begun)
			return o, nil
		}
	}

	// 2. Pick the intact directory with the most up-to-date log.
	ranked := slices.SortedStableFunc(slices.Values(all), compareEnds)
	best := slices.IndexFunc(ranked, (*Survivor).Intact)
	if best < 0 {
		return o, nil
	}

	o.Best = ranked[best]

	// 3. Compare the other directories with it.
	o.countVoters()
	o.Differ = differing(ranked)
	o.findLosses()
	o.Forked = o.forked()
	o.Why = o.reason()
	return o, nil
}

// compareEnds sorts the most up-to-date log first, unless a node was ahead of its leader, whose log may
// end later. Ties go to voters, and then to the node that has exposed the higher index to readers.
func compareEnds(a, b *Survivor) int {
	return cmp.Or(
		trueFirst(a.Ahead, b.Ahead),
		cmp.Compare(b.LastTerm, a.LastTerm),
		cmp.Compare(b.LastIndex, a.LastIndex),
		trueFirst(a.Votes(), b.Votes()),
		cmp.Compare(b.Shown, a.Shown),
	)
}

func trueFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	}
	return 1
}

// forked returns the value of [Outlook.Forked].
func (o *Outlook) forked() bool {
	if slices.ContainsFunc(o.All, func(s *Survivor) bool { return s.Ahead }) {
		return true
	}
	// Acknowledged changes that only a damaged directory has prove nothing, unless a majority lacks them.
	if slices.ContainsFunc(o.Lost, func(l Loss) bool { return l.Acknowledged && (o.Majority || l.Of.Intact()) }) {
		return true
	}

	// The logs have not forked yet, but would if a majority that lacks acknowledged entries started first.
	lacking := 0
	for _, m := range o.Best.Members {
		lacks := func(s *Survivor) bool { return s.NodeID == m.ID && s.Intact() && s.LastIndex < o.Best.Shown }
		if m.Voter && slices.ContainsFunc(o.All, lacks) {
			lacking++
		}
	}
	return lacking > o.Voters/2
}

// countVoters finds out which voters are missing, and whether those that could start are a
// majority.
func (o *Outlook) countVoters() {
	here := map[string]bool{}
	starts := map[string]bool{}
	for _, s := range o.All {
		here[s.NodeID] = true
		starts[s.NodeID] = starts[s.NodeID] || s.Starts()
	}

	able := 0
	for _, m := range o.Best.Members {
		if !m.Voter {
			continue
		}

		o.Voters++
		if starts[m.ID] {
			able++
		}
		if !here[m.ID] {
			o.Missing = append(o.Missing, m)
		}
	}

	o.Majority = able > o.Voters/2
}

// reason explains why o.Best was selected.
func (o *Outlook) reason() string {
	best := o.Best
	end := fmt.Sprintf("(term %d, index %d)", best.LastTerm, best.LastIndex)

	// 1. Compare the best directory with the others.
	var damaged []string
	alone := true
	sameEnd := true
	for _, s := range o.All {
		if s == best {
			continue
		}
		if !s.Intact() {
			damaged = append(damaged, cmp.Or(s.Name, s.Dir))
			continue
		}

		alone = false
		if s.LastTerm != best.LastTerm || s.LastIndex != best.LastIndex {
			sameEnd = false
		}
	}

	// 2. Build the explanation.
	if alone && len(damaged) == 0 {
		return "it is the only directory"
	}

	unusable := ""
	if len(damaged) > 0 {
		unusable = "; " + strings.Join(damaged, " and ") + " cannot be used"
	}
	switch {
	case best.Ahead:
		return "it has acknowledged changes that its leader lacked, but may itself have been reverted" + unusable
	case o.Forked && o.Costs():
		return "it has the latest log entry among the intact directories " + end + ", but another one has changes that it lacks" + unusable
	case alone:
		return "it is the only intact directory" + unusable
	case sameEnd && len(o.Differ) > 0:
		return "all intact directories end at the same entry " + end + ", but their states differ, so the state in this directory may be wrong" + unusable
	case sameEnd:
		return "all intact directories end at the same entry " + end + unusable
	case slices.ContainsFunc(o.All, func(s *Survivor) bool { return s.endsLater(best) }):
		return "it has the latest log entry among the intact directories " + end + unusable
	}

	return "it has the latest log entry " + end + ", so it holds every acknowledged change found in any of the directories" + unusable
}
