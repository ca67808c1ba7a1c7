package transport_test

import (
	"errors"
	"runtime"
	"runtime/debug"
	"strings"

	"github.com/hashicorp/raft"

	"github.com/cpctl/cpctl/internal/node/raftlog"
)

// watchedLog is the log as Raft sees it, above the cache. It checks that:
//
//   - a new leader has all applied entries,
//   - no node deletes an applied entry, or one that it has received from its current leader,
//   - the cache returns no entry that the log has deleted, and
//   - Raft can read each entry that it has to apply.
type watchedLog struct {
	*raftlog.Cache
	p *process
}

func (l watchedLog) StoreLog(e *raft.Log) error { return l.StoreLogs([]*raft.Log{e}) }

func (l watchedLog) StoreLogs(logs []*raft.Log) error {
	p := l.p
	previousTerm := p.termAt(logs[0].Index - 1)
	for _, e := range logs {
		created := p.s.stores(p.server.ID, entryOf(e), previousTerm)
		previousTerm = e.Term

		beginsTerm := created && e.Type == raft.LogNoop
		if applied, settledTerm := p.s.newestApplied(); beginsTerm && e.Term >= settledTerm {
			p.s.check(!p.lacks(applied), "%s leads in term %d without the applied entry %v", p.name, e.Term, applied)
		}
		if e.Type == raft.LogConfiguration {
			p.s.note("members %s: %d %v", p.name, e.Index, raft.DecodeConfiguration(e.Data))
		}
	}

	last := entryOf(logs[len(logs)-1])
	checkKept := p.watchNeededEntries() // an append may carry out a deletion that was postponed
	err := l.Cache.StoreLogs(logs)
	p.s.note("store %s: %d-%d, term %d: %v", p.name, logs[0].Index, last.index, last.term, err)
	if err == nil {
		checkKept()
		p.lastStored.Store(&last)
	}
	return err
}

func (l watchedLog) DeleteRange(first, last uint64) error {
	p := l.p
	checkKept := p.watchNeededEntries()
	if e := p.lastStored.Load(); e != nil && e.index <= last {
		p.lastStored.Store(nil)
	}
	err := l.Cache.DeleteRange(first, last)
	p.s.note("delete %s: %d-%d: %v", p.name, first, last, err)
	if err != nil {
		return err
	}

	checkKept()
	for index := first; index <= last; index++ {
		isDeleted := func() bool { return errors.Is(p.store.GetLog(index, new(raft.Log)), raft.ErrLogNotFound) }
		isStale := isDeleted() && l.Cache.GetLog(index, new(raft.Log)) == nil && isDeleted()
		p.s.check(!isStale, "%s still reads the deleted entry %d", p.name, index)
	}
	return nil
}

// GetLog ends the goroutine where Raft would panic, like haltingLog in package node.
func (l watchedLog) GetLog(index uint64, e *raft.Log) error {
	p := l.p
	p.mayStall("read")
	err := l.Cache.GetLog(index, e)
	if err == nil {
		return nil
	}
	if p.store.Stopped() || p.alive.Err() != nil {
		runtime.Goexit()
	}
	if isApplying := strings.Contains(string(debug.Stack()), "processLogs"); isApplying {
		p.s.check(false, "%s cannot apply entry %d: %v", p.name, index, err)
		runtime.Goexit()
	}
	return err
}

// watchNeededEntries selects entries that the node has, and that the leader of its term has too. The result
// checks that the node still has them.
func (p *process) watchNeededEntries() (checkKept func()) {
	var needed []entry
	term := p.raft.CurrentTerm()
	if applied, settledTerm := p.s.newestApplied(); term >= settledTerm && !p.lacks(applied) {
		needed = append(needed, applied)
	}
	if last := p.lastStored.Load(); last != nil && last.term == term {
		needed = append(needed, *last)
	}
	return func() {
		for _, e := range needed {
			// A compaction runs beside the main loop, which may have replaced entries for a later leader.
			isLost := p.lacks(e) && p.raft.CurrentTerm() == term
			p.s.check(!isLost, "%s deletes entry %v in term %d", p.name, e, term)
		}
	}
}

// checkStoredState checks what a new process finds on the disk.
func (p *process) checkStoredState() {
	if e := p.lastStored.Load(); e != nil {
		p.s.check(!p.lacks(*e), "%s has lost entry %v in a restart", p.name, *e)
	}

	// Raft repeats the vote of the current term without comparing the logs.
	term, _ := p.store.GetUint64(raftlog.KeyTerm)
	voteTerm, _ := p.store.GetUint64(raftlog.KeyVoteTerm)
	vote, _ := p.store.Get(raftlog.KeyVote)
	if candidate := raft.ServerAddress(vote); voteTerm == term && candidate != "" && candidate != p.server.Address {
		p.s.check(p.s.wasCandidate(candidate, term), "%s has stored a vote for %s in term %d, which was not requested", p.name, candidate, term)
	}
}

// lacks reports whether an entry is missing from the log, although no snapshot includes or supersedes
// it. It returns false if the stores can no longer be read.
func (p *process) lacks(e entry) bool {
	if l, err := p.store.Entry(e.index); err == nil && entryOf(l) == e {
		return false
	}
	snapshot, err := p.store.NewestSnapshot()
	if err != nil || p.store.Stopped() {
		return false
	}
	return snapshot.Index < e.index && p.s.descends(e.position, position{snapshot.Index, snapshot.Term})
}

// termAt returns the term of an entry in the log or at the end of the newest snapshot, or 0.
func (p *process) termAt(index uint64) uint64 {
	if l, err := p.store.Entry(index); err == nil {
		return l.Term
	}
	if snapshot, err := p.store.NewestSnapshot(); err == nil && snapshot.Index == index {
		return snapshot.Term
	}
	return 0
}
