package transport

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// A follower learns that an entry is committed from the next AppendEntries request. Without new
// entries, Raft sends that request only after CommitTimeout, which delays callers waiting on the
// follower. A short timeout would make an idle leader send hundreds of empty requests a second.
//
// The transport therefore notifies a follower as soon as an entry is committed, unless Raft has
// more to send. The notice is a request that Raft itself could have sent: it names the last entry
// the follower acknowledged in this term and commits nothing beyond it. If the notice is lost,
// Raft's own request follows after the timeout.
//
// During a series of writes, a notice per entry would double the number of requests, although the
// next entry carries the commit index anyway. Notices are then held for up to noticeDelay, except
// for a follower that may be waiting for one; see [Transport.NotifyCommit].

// noticeDelay is the longest that a notice is held. It is held only if the follower's last two
// batches of entries were less than noticeDelay apart.
const noticeDelay = 10 * time.Millisecond

// commitNotices tracks each follower's log position and commit index on the leader.
type commitNotices struct {
	// released is called when a follower's notice has been held for noticeDelay.
	released func(raft.ServerID)

	mu        sync.Mutex
	followers map[raft.ServerID]*follower
}

// follower is the notification state of one follower.
type follower struct {
	address raft.ServerAddress
	notice  raft.AppendEntriesRequest // latest commit notice that was sent, or is being sent, to the follower
	sending bool

	lastEntries time.Time   // when the follower last accepted entries
	held        bool        // more entries are expected to carry the commit index
	timer       *time.Timer // ends the hold; nil before the first one
	awaited     uint64      // commit index that is sent even during a hold
}

// confirm records a request that a follower accepted.
func (c *commitNotices) confirm(id raft.ServerID, at raft.ServerAddress, request *raft.AppendEntriesRequest) {
	notice := *request
	notice.Entries = nil
	if n := len(request.Entries); n > 0 {
		notice.PrevLogEntry = request.Entries[n-1].Index
		notice.PrevLogTerm = request.Entries[n-1].Term
	}
	notice.LeaderCommitIndex = min(request.LeaderCommitIndex, notice.PrevLogEntry)

	c.mu.Lock()
	defer c.mu.Unlock()
	if c.followers == nil {
		c.followers = map[raft.ServerID]*follower{}
	}
	if c.followers[id] == nil {
		c.followers[id] = new(follower)
	}
	f := c.followers[id]
	f.address = at
	f.notice = notice
	if len(request.Entries) == 0 {
		return
	}

	f.held = time.Since(f.lastEntries) < noticeDelay
	f.lastEntries = time.Now()
	if !f.held {
		return
	}
	if f.timer == nil {
		f.timer = time.AfterFunc(noticeDelay, func() { c.release(id) })
	} else {
		f.timer.Reset(noticeDelay)
	}
}

// release ends the hold on a follower's notice.
func (c *commitNotices) release(id raft.ServerID) {
	c.mu.Lock()
	c.followers[id].held = false
	c.mu.Unlock()
	c.released(id)
}

// await exempts a follower's notices from holds until it has been sent the given commit index.
func (c *commitNotices) await(id raft.ServerID, index uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if f := c.followers[id]; f != nil {
		f.awaited = max(f.awaited, index)
	}
}

// leader is the subset of raft.Raft needed to build a commit notice.
type leader interface {
	State() raft.RaftState
	CurrentTerm() uint64
	LastIndex() uint64
	CommitIndex() uint64
}

// next returns the notice that a follower should get now, if there is one.
func (c *commitNotices) next(id raft.ServerID, r leader) (notice raft.AppendEntriesRequest, at raft.ServerAddress, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	commitIndex := r.CommitIndex() // read before the term, so that it cannot be a later leader's
	f := c.followers[id]
	if f == nil || f.sending || r.State() != raft.Leader || r.CurrentTerm() != f.notice.Term {
		return notice, "", false
	}
	if f.held && f.notice.LeaderCommitIndex >= f.awaited {
		return notice, "", false
	}

	confirmed := f.notice.PrevLogEntry
	committed := min(commitIndex, confirmed)
	if committed <= f.notice.LeaderCommitIndex || r.LastIndex() > confirmed { // Raft is about to send more
		return notice, "", false
	}

	f.notice.LeaderCommitIndex = committed
	f.sending = true
	return f.notice, f.address, true
}

// sent records that a notice has completed or failed.
func (c *commitNotices) sent(id raft.ServerID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.followers[id].sending = false
}

// ids returns the followers that have accepted at least one request.
func (c *commitNotices) ids() []raft.ServerID {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Collect(maps.Keys(c.followers))
}

// NotifyCommit sends the current commit index to a follower as soon as possible, even during a
// series of writes. It does nothing unless this node is the leader.
func (t *Transport) NotifyCommit(id raft.ServerID) {
	if r := t.serves.Load(); r != nil {
		t.commits.await(id, r.CommitIndex())
		t.notifyCommit(id)
	}
}

// notifyCommit sends the commit index to a follower in the background, unless the follower already
// has it, Raft is about to send it, or the notice is held.
func (t *Transport) notifyCommit(id raft.ServerID) {
	r := t.serves.Load()
	if r == nil {
		return
	}
	notice, at, ok := t.commits.next(id, r)
	if !ok {
		return
	}
	go func() {
		// Ignore the response: Raft's own requests detect missing entries.
		_ = t.appendEntries(id, at, &notice, new(raft.AppendEntriesResponse))
		t.commits.sent(id)
		t.notifyCommit(id)
	}()
}

// Machine wraps a state machine so that followers are sent the commit index before each batch is
// applied. Raft applies only committed entries, so a batch signals a new commit index.
func (t *Transport) Machine(machine raft.BatchingFSM) raft.BatchingFSM {
	return notifyingMachine{machine, t}
}

type notifyingMachine struct {
	raft.BatchingFSM
	transport *Transport
}

// ApplyBatch implements raft.BatchingFSM.
func (m notifyingMachine) ApplyBatch(entries []*raft.Log) []any {
	for _, id := range m.transport.commits.ids() {
		m.transport.notifyCommit(id)
	}
	return m.BatchingFSM.ApplyBatch(entries)
}
