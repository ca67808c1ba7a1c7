package transport_test

import (
	"cmp"
	"fmt"
	"hash/crc32"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// position identifies a log entry.
type position struct{ index, term uint64 }

// entry is a log entry with a checksum of its content.
type entry struct {
	position
	sum uint32
}

func entryOf(l *raft.Log) entry { return entry{position{l.Index, l.Term}, crc32.ChecksumIEEE(l.Data)} }

func (e entry) String() string { return fmt.Sprintf("%d of term %d (%08x)", e.index, e.term, e.sum) }

// checker records what all nodes of a swarm do, and checks each step against the earlier ones:
//
//   - A term has one leader, and a node has one vote in it.
//   - Entries with the same index and term have the same content and the same predecessor.
//   - Each request is a piece of the log of its term's leader, and calls only committed entries committed.
//     That holds even if the receiver rejects it, because another node might have accepted it.
//   - All nodes apply the same entries in the same order.
//
// [watchedLog] adds the checks of a single node's log, and [process.read] the check of reads.
type checker struct {
	began time.Time
	ended atomic.Bool // a check has failed, or the run is over

	mu           sync.Mutex
	trace        []string
	failure      string
	decisions    map[string]string   // the leader of each term, and each vote
	candidacies  map[candidacy]bool  // the terms in which each node has requested votes
	entries      map[position]entry  // all that were ever stored
	previousTerm map[position]uint64 // the term of each entry's predecessor
	committed    map[uint64]uint64   // the term of the committed entry, by index
	history      []entry             // the applied entries, in order
	latestTerm   uint64              // of any stored entry
	settledTerm  uint64              // the history was committed in this term or before
}

type candidacy struct {
	address raft.ServerAddress
	term    uint64
}

func newChecker() *checker {
	return &checker{
		began:        time.Now(),
		decisions:    map[string]string{},
		candidacies:  map[candidacy]bool{},
		entries:      map[position]entry{},
		previousTerm: map[position]uint64{},
		committed:    map[uint64]uint64{},
	}
}

// note adds an event to the trace.
func (c *checker) note(format string, args ...any) {
	line := fmt.Sprintf("%8.4f ", time.Since(c.began).Seconds()) + fmt.Sprintf(format, args...)
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.ended.Load() {
		c.trace = append(c.trace, line)
	}
}

// check ends the run unless ok is true. Only the first failure counts.
func (c *checker) check(ok bool, format string, args ...any) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.checkLocked(ok, format, args...)
}

func (c *checker) checkLocked(ok bool, format string, args ...any) {
	if !ok && !c.ended.Swap(true) {
		c.failure = fmt.Sprintf(format, args...)
	}
}

// tracesReported counts the failed runs. A trace has thousands of lines, so a bug that fails many seeds
// gets only a few whole ones.
var tracesReported atomic.Int32

// report returns the failure with the events that led to it, or "" if no check has failed.
func (c *checker) report() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.failure == "" {
		return ""
	}
	trace := c.trace
	if tracesReported.Add(1) > 3 {
		trace = trace[max(len(trace)-30, 0):]
	}
	return fmt.Sprintf("the last %d events:\n%s\nfailure: %s", len(trace), strings.Join(trace, "\n"), c.failure)
}

// decideLocked checks that a decision, such as a vote, is made only one way.
func (c *checker) decideLocked(decision, choice string) {
	first := cmp.Or(c.decisions[decision], choice)
	c.decisions[decision] = first
	c.checkLocked(first == choice, "%s is both %s and %s", decision, first, choice)
}

func (c *checker) leadsLocked(id raft.ServerID, term uint64) {
	c.decideLocked(fmt.Sprint("the leader of term ", term), string(id))
}

// requestsVotes records that a node is a candidate.
func (c *checker) requestsVotes(address raft.ServerAddress, term uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.candidacies[candidacy{address, term}] = true
}

func (c *checker) wasCandidate(address raft.ServerAddress, term uint64) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.candidacies[candidacy{address, term}]
}

// votes checks a vote that was granted.
func (c *checker) votes(voter, candidate raft.ServerID, term uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.decideLocked(fmt.Sprintf("the vote of %s in term %d", voter, term), string(candidate))
}

// stores checks an entry that a node is about to store after one of previousTerm, which is 0 if that
// is not known. It reports whether the node has created the entry, and so must be its term's leader.
func (c *checker) stores(id raft.ServerID, e entry, previousTerm uint64) (created bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	first, known := c.entries[e.position]
	if !known {
		first = e
		c.entries[e.position] = e
		c.latestTerm = max(c.latestTerm, e.term)
		c.leadsLocked(id, e.term)
	}
	c.checkLocked(first == e, "%s stores entry %v, but another node has stored %v", id, e, first)
	c.followsLocked(id, e.position, previousTerm)
	return !known
}

// followsLocked checks that an entry has the same predecessor everywhere.
func (c *checker) followsLocked(id raft.ServerID, at position, previousTerm uint64) {
	if previousTerm == 0 {
		return
	}
	first := cmp.Or(c.previousTerm[at], previousTerm)
	c.previousTerm[at] = first
	c.checkLocked(first == previousTerm, "%s puts entry %d of term %d after one of term %d instead of %d", id, at.index, at.term, previousTerm, first)
}

// receives checks a replication request or a commit notice.
func (c *checker) receives(request *raft.AppendEntriesRequest) {
	c.mu.Lock()
	defer c.mu.Unlock()
	sender := raft.ServerID(request.ID)
	c.leadsLocked(sender, request.Term)

	last := position{request.PrevLogEntry, request.PrevLogTerm}
	for _, l := range request.Entries {
		c.followsLocked(sender, position{l.Index, l.Term}, last.term)
		last = position{l.Index, l.Term}
	}
	c.checkLocked(last.term <= request.Term, "%s sends entry %d of term %d as the leader of term %d", sender, last.index, last.term, request.Term)

	for last.index > request.LeaderCommitIndex {
		last = c.predecessorLocked(last)
	}
	c.commitsLocked(sender, last)
}

// predecessorLocked returns the position before at. Its term is 0 if that is not known.
func (c *checker) predecessorLocked(at position) position {
	return position{at.index - 1, c.previousTerm[at]}
}

// descends reports whether the entry at comes after ancestor in a log.
func (c *checker) descends(at, ancestor position) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	for at.index > ancestor.index {
		at = c.predecessorLocked(at)
	}
	return at == ancestor
}

// commitsLocked checks a node's claim that an entry and all its predecessors are committed.
func (c *checker) commitsLocked(id raft.ServerID, at position) {
	for ; at.term != 0; at = c.predecessorLocked(at) {
		if term, known := c.committed[at.index]; known {
			c.checkLocked(term == at.term, "%s commits entry %d of term %d, but the one of term %d was committed", id, at.index, at.term, term)
			return
		}
		c.committed[at.index] = at.term
	}
}

// applies checks the entry that a node applies after count others.
func (c *checker) applies(id raft.ServerID, e entry, count int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if count == int64(len(c.history)) {
		c.history = append(c.history, e)
		c.settledTerm = c.latestTerm
	}
	c.checkLocked(e == c.history[count], "%s applies entry %v, where %v was applied before", id, e, c.history[count])
	c.commitsLocked(id, e.position)
}

func (c *checker) historyLength() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return int64(len(c.history))
}

// newestApplied returns the latest entry that any node has applied, and a term from which on every
// leader has it.
func (c *checker) newestApplied() (e entry, settledTerm uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.history) > 0 {
		e = c.history[len(c.history)-1]
	}
	return e, c.settledTerm
}
