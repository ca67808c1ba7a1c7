package transport

import (
	"maps"
	"slices"
	"sync"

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

// commitNotices tracks each follower's log position and commit index on the leader.
type commitNotices struct {
	mu        sync.Mutex
	followers map[raft.ServerID]*follower
}

// follower is the notification state of one follower.
type follower struct {
	address raft.ServerAddress
	notice  raft.AppendEntriesRequest // latest commit notice that was sent, or is being sent, to the follower
	sending bool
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
	c.followers[id].address = at
	c.followers[id].notice = notice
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
	f := c.followers[id]
	if f == nil || f.sending || r.State() != raft.Leader || r.CurrentTerm() != f.notice.Term {
		return notice, "", false
	}

	confirmed := f.notice.PrevLogEntry
	committed := min(r.CommitIndex(), confirmed)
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

// notifyCommit sends the commit index to a follower in the background, unless the follower already
// has it or Raft is about to send it.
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
