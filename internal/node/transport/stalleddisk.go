package transport

import (
	"errors"
	"time"

	"github.com/hashicorp/raft"
)

// Raft's main loop waits for each log write. A leader with a stalled disk can neither commit nor
// transfer leadership, yet its heartbeats, sent by other goroutines, prevent an election. Such a
// leader therefore stops sending for a while.
//
// Its Raft instance learns of the next leader only when the disk recovers. Until then, the
// transport tracks the new leader.

var errStandsBack = errors.New("replication is paused so that another node can be elected")

// successor is a leader whose term is later than the local Raft term.
type successor struct {
	id      raft.ServerID
	address raft.ServerAddress
	term    uint64
}

// StandBack suspends heartbeats and replication for d, so that the other nodes elect a leader.
// Resuming afterward is harmless, because nodes that follow a newer leader ignore this one.
func (t *Transport) StandBack(d time.Duration) {
	until := time.Now().Add(d)
	t.standsBack.Store(&until)
}

// appendEntries sends one request to a follower, without retries.
func (t *Transport) appendEntries(id raft.ServerID, at raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if until := t.standsBack.Load(); until != nil && time.Now().Before(*until) {
		return errStandsBack
	}
	return t.NetworkTransport.AppendEntries(id, at, args, resp)
}

// noteSuccessor records the sender of a heartbeat whose term Raft has not seen yet.
func (t *Transport) noteSuccessor(r *raft.Raft, heartbeat *raft.AppendEntriesRequest) {
	if heartbeat.Term <= r.CurrentTerm() {
		return
	}

	next := &successor{id: raft.ServerID(heartbeat.ID), address: t.DecodePeer(heartbeat.Addr), term: heartbeat.Term}
	if last := t.successor.Swap(next); (last == nil || last.term != next.term) && t.config.Deposed != nil {
		t.config.Deposed()
	}
}

// Successor returns the newest leader if Raft does not know its term yet.
func (t *Transport) Successor() (address raft.ServerAddress, id raft.ServerID, ok bool) {
	next, r := t.successor.Load(), t.serves.Load()
	if next == nil || r == nil || r.CurrentTerm() >= next.term {
		return "", "", false
	}
	return next.address, next.id, true
}
