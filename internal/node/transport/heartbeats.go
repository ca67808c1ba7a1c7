package transport

import (
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// A follower must respond to heartbeats while its main loop waits for the disk, so Raft gives the
// transport a handler that runs outside the main loop. That handler can also make a leader step
// down and raise its term while the main loop is about to append an entry as leader. The entry
// then gets the next leader's term, although that leader has a different entry at the same index.
// Raft treats entries with the same index and term as identical, so the nodes diverge.
//
// Raft's handler is therefore never called. The transport itself responds to heartbeats that
// change no state and passes all others to the main loop.

// IsHeartbeat reports whether a request is a heartbeat, using the same test as Raft.
func IsHeartbeat(a *raft.AppendEntriesRequest) bool {
	return a.PrevLogEntry == 0 && a.PrevLogTerm == 0 && len(a.Entries) == 0 && a.LeaderCommitIndex == 0
}

// SetHeartbeatHandler is called by Raft with its own handler, which is not used.
func (t *Transport) SetHeartbeatHandler(raftHandler func(raft.RPC)) {
	t.NetworkTransport.SetHeartbeatHandler(t.handleHeartbeat)
}

// Consumer returns the channel from which Raft's main loop receives RPCs.
func (t *Transport) Consumer() <-chan raft.RPC { return t.mainLoop }

// forwardCalls forwards all RPCs except heartbeats to deliverCalls until the transport closes. It
// keeps receiving while the main loop is busy, so that pings do not wait for the disk.
func (t *Transport) forwardCalls() {
	var queue []raft.RPC // at most one RPC per connection
	for {
		var accepted chan<- raft.RPC
		var next raft.RPC
		if len(queue) > 0 {
			accepted, next = t.accepted, queue[0]
		}

		select {
		case accepted <- next:
			queue = slices.Delete(queue, 0, 1)
		case call := <-t.NetworkTransport.Consumer():
			if t.respondToPing(call) || t.rejectIfFull(call) {
				continue
			}
			switch request := call.Command.(type) {
			case *raft.RequestPreVoteRequest:
				// A full node starts no new campaign, so its last one would deny rivals forever.
				if t.hasRoom(nil) && t.elections.denyRival(request) {
					call.Respond(&raft.RequestPreVoteResponse{RPCHeader: t.self, Term: request.Term}, nil)
					continue
				}
			case *raft.RequestVoteRequest:
				t.noteVoteRequest(request.Term)
			}
			queue = append(queue, t.watchSnapshot(call))
		case <-t.alive.Done():
			return
		}
	}
}

func (t *Transport) pass(call raft.RPC) {
	select {
	case t.mainLoop <- call:
	case <-t.alive.Done():
	}
}

// handleHeartbeat responds to a heartbeat that changes no state and forwards any other.
func (t *Transport) handleHeartbeat(call raft.RPC) {
	request, ok := call.Command.(*raft.AppendEntriesRequest)
	r := t.serves.Load()
	if ok && r != nil {
		t.noteSuccessor(r, request)
	}
	if !ok || r == nil || !followsIn(r, request.Term) {
		t.pass(call)
		return
	}

	now := time.Now()
	t.contact.Store(&now)
	call.Respond(&raft.AppendEntriesResponse{RPCHeader: t.self, Term: request.Term, LastLog: r.LastIndex(), Success: true}, nil)

	// Raft records the leader and the time of last contact in its main loop. If another RPC is
	// already queued, leave that to the next heartbeat.
	note := raft.RPC{Command: request, RespChan: make(chan raft.RPCResponse, 1)}
	select {
	case t.mainLoop <- note:
	default:
	}
}

// followsIn reports whether r was a follower in term at some point during the call. Terms only
// increase, so reading the same term twice proves that it did not change in between.
func followsIn(r *raft.Raft, term uint64) bool {
	before := r.CurrentTerm()
	follows := r.State() == raft.Follower
	after := r.CurrentTerm()
	return follows && before == term && after == term
}
