package transport

import (
	"errors"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/cpctl/cpctl/pkg/node/internal/raftsnap"
)

// After each rejection, a leader goes back in its log, and it never goes forward again. It can thus arrive
// at entries that the follower has replaced with a snapshot. The follower's Raft cannot compare those, so it
// rejects them forever, or appends them to its empty log if they begin at index 1. The leader's own snapshot
// does not help if it is older than the follower's.
//
// A snapshot has only committed entries, and the leader of the follower's term has the same ones. The follower
// therefore accepts them without storing them again, until the leader has arrived at the end of the snapshot.
// This commits nothing, because those entries are committed already. Raft still checks the leader's term.

// errRestarting rejects entries while Raft is being restarted.
var errRestarting = errors.New("this node is loading a snapshot")

// deliverCalls passes the accepted RPCs to the main loop until the transport closes. It waits for the end of
// each installation, so that it prepares a request for the snapshot that Raft then has.
func (t *Transport) deliverCalls() {
	restart := sync.OnceFunc(t.config.Restart)
	unloaded := false
	for {
		var call raft.RPC
		select {
		case call = <-t.accepted:
		case <-t.alive.Done():
			return
		}

		switch request := call.Command.(type) {
		case *raft.InstallSnapshotRequest:
			unloaded = !t.install(call) && t.hasUnloadedSnapshot()
		case *raft.AppendEntriesRequest:
			// Raft would ask for the entries before a snapshot that it does not know, and the log cannot take those.
			// The restart waits until now, because the leader usually just sends that snapshot again.
			if unloaded || t.hasForgottenSnapshot() {
				restart()
				call.Respond(nil, errRestarting)
				continue
			}
			t.skipReplaced(request)
			t.pass(call)
		default:
			t.pass(call)
		}
	}
}

// install passes a snapshot to the main loop, and reports whether Raft has installed it. If the node is ahead
// of the snapshot, the leader is told that it was installed, so that it continues with the next entry.
func (t *Transport) install(call raft.RPC) (installed bool) {
	leader, responses := call.RespChan, make(chan raft.RPCResponse, 1)
	call.RespChan = responses
	t.pass(call)

	select {
	case r := <-responses:
		response := r.Response.(*raft.InstallSnapshotResponse)
		installed = response.Success
		if errors.Is(r.Error, raftsnap.ErrOutdated) { // Raft has accepted the term by then
			response.Success, r.Error = true, nil
		}
		leader <- r
	case <-t.alive.Done():
	}
	return installed
}

// hasUnloadedSnapshot reports whether Raft may have stored a snapshot and then failed to load it.
func (t *Transport) hasUnloadedSnapshot() bool {
	r := t.serves.Load()
	newest, err := t.config.NewestSnapshot()
	return r == nil || err != nil || newest.Index > r.AppliedIndex()
}

// hasForgottenSnapshot reports whether Raft has gone back from an installed snapshot to an older one of its
// own, which it finished just afterward.
func (t *Transport) hasForgottenSnapshot() bool {
	r := t.serves.Load()
	return r != nil && r.AppliedIndex() > r.LastIndex()
}

// skipReplaced removes the entries that the newest snapshot has replaced from a request, if the log lacks the
// entry before them. After an error of the stores, it leaves the request to Raft.
func (t *Transport) skipReplaced(request *raft.AppendEntriesRequest) {
	r := t.serves.Load()
	continuesLog := r != nil && request.PrevLogEntry >= r.LastIndex()
	if continuesLog || IsHeartbeat(request) {
		return
	}
	first, err := t.config.FirstIndex()
	if canCompare := first > 0 && first <= max(request.PrevLogEntry, 1); err != nil || canCompare {
		return
	}
	snapshot, err := t.config.NewestSnapshot()
	if err != nil || snapshot.Index <= request.PrevLogEntry {
		return
	}

	count := min(snapshot.Index-request.PrevLogEntry, uint64(len(request.Entries)))
	lastIndex, lastTerm := request.PrevLogEntry, request.PrevLogTerm
	if count > 0 {
		lastIndex, lastTerm = request.Entries[count-1].Index, request.Entries[count-1].Term
	}
	switch {
	case lastTerm > snapshot.Term:
		// These are other entries. The leader has lost committed ones, as when disks were reverted.
	case lastIndex == snapshot.Index:
		request.PrevLogEntry, request.PrevLogTerm, request.Entries = lastIndex, lastTerm, request.Entries[count:]
	default: // only a heartbeat is left
		request.PrevLogEntry, request.PrevLogTerm, request.Entries, request.LeaderCommitIndex = 0, 0, nil, 0
	}
}
