package recovery

import (
	"cmp"
	"slices"
)

// Loss is a range of log entries that a recovery would discard.
type Loss struct {
	Of           *Survivor
	From, To     uint64 // first and last log index of the range
	Acknowledged bool   // these changes were acknowledged
	Never        bool   // these changes were never committed; if Acknowledged is also false, their status is unknown
}

// Choose selects s instead of the best directory and recomputes the losses.
func (o *Outlook) Choose(s *Survivor) {
	if s == o.Best || s.Begun != 0 {
		return
	}
	o.Chosen = s
	o.Lost = nil
	o.Unsure = 0
	o.findLosses()
}

// From returns the directory from which the cluster will be recovered.
func (o *Outlook) From() *Survivor { return cmp.Or(o.Chosen, o.Best) }

// Costs reports whether a recovery would lose acknowledged changes.
func (o *Outlook) Costs() bool {
	return slices.ContainsFunc(o.Lost, func(l Loss) bool { return l.Acknowledged })
}

// findLosses compares every directory with the chosen one.
func (o *Outlook) findLosses() {
	for _, s := range o.All {
		if s.raft != nil {
			o.compare(s)
		}
	}
}

// compare records the entries of s that the chosen directory lacks. It also uses s to advance the
// known commit index of the chosen log.
func (o *Outlook) compare(s *Survivor) {
	from := o.From()
	missing, isMissing := from.firstMissing(s)

	// 1. Entries that the node exposed to readers count as acknowledged.
	shown, term := s.Snapshot, s.raft.snapshot.Term
	if s.Shown > shown {
		shown, term = s.Shown, s.raft.shown.Term
	}
	acknowledged := uint64(0) // the last entry that is lost and was acknowledged
	loseShown := func(first, last uint64) {
		if isMissing {
			first = min(first, missing.index)
		}
		acknowledged = last
		o.Lost = append(o.Lost, Loss{Of: s, From: first, To: last, Acknowledged: true})
	}
	switch {
	case shown > from.LastIndex:
		if s.Image != nil && from.LastIndex > s.Snapshot && s.raft.has(from.LastIndex, from.LastTerm) {
			from.committed = from.LastIndex
		}
		loseShown(from.LastIndex+1, shown)
	case from.raft.has(shown, term):
		from.committed = max(from.committed, shown)
	default: // the chosen log has a different entry at that index
		loseShown(shown, shown)
	}

	// The snapshot of s may have replaced entries that the chosen log still has. It proves that they were
	// committed only if the chosen log has the snapshot's term at their last common index.
	if common := min(s.Snapshot, from.LastIndex); from.raft.has(common, s.raft.snapshot.Term) {
		from.committed = max(from.committed, common)
	}
	o.Unsure = from.unsure(from.committed)

	// 2. Entries that the node had not exposed to readers may or may not have been committed. If the
	// chosen log is more up to date, it contains every committed entry of s, so the entries that it
	// lacks were never committed.
	if !isMissing {
		return
	}

	first := max(missing.index, acknowledged+1)
	if first > s.LastIndex {
		return
	}

	never := !s.endsLater(from)
	if o.Best != s && !s.endsLater(o.Best) && !o.Best.raft.has(missing.index, missing.term) {
		never = true
	}
	o.Lost = append(o.Lost, Loss{Of: s, From: first, To: s.LastIndex, Never: never})
}

// firstMissing returns the first entry in the log of other that is missing from the log of s.
func (s *Survivor) firstMissing(other *Survivor) (first entry, found bool) {
	if s == other || other.Image == nil {
		return first, false
	}

	for _, e := range other.raft.entries {
		if !s.raft.has(e.index, e.term) {
			return e, true
		}
	}

	return first, false
}

// endsLater reports whether the log of s is more up to date than the other log, by term and index.
func (s *Survivor) endsLater(than *Survivor) bool {
	return cmp.Or(cmp.Compare(s.LastTerm, than.LastTerm), cmp.Compare(s.LastIndex, than.LastIndex)) > 0
}

// unsure counts the commands after the given commit index, which may never have been acknowledged.
func (s *Survivor) unsure(committed uint64) (count int) {
	for _, e := range s.raft.entries {
		if e.command && e.index > committed {
			count++
		}
	}
	return count
}
