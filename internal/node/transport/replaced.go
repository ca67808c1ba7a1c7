package transport

import (
	"errors"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/cpctl/cpctl/internal/node/raftsnap"
)

// After each rejection, a leader goes back in its log, and it never goes forward again. It can thus arrive
// at entries that the follower has replaced with a snapshot. The follower's Raft cannot compare those, so it
// rejects them forever, or appends them to its empty log if they begin at index 1. The leader's own snapshot
// does not help if it is older than the follower's.
//
// A snapshot has only committed entries, and the leader of the follower's term has the same ones. The follower
// therefore accepts them without storing them again, until the leader has arrived at the end of the snapshot.
// This commits nothing, because those entries are committed already. Raft still checks the leader's term.

var (
	errRestarting   = errors.New("this node is loading a snapshot")
	errOtherEntries = errors.New("the entries differ from those in this node's snapshot")
)

// deliverCalls passes the accepted RPCs to the main loop until the transport closes. It waits for the end of
// each installation, so that it prepares a request for the snapshot that Raft then has.
func (t *Transport) deliverCalls() {
	restart := sync.OnceFunc(t.config.Restart)
	mayBeUnloaded := false // an installation has failed, possibly after Raft had stored the snapshot
	for {
		var call raft.RPC
		select {
		case call = <-t.accepted:
		case <-t.alive.Done():
			return
		}

		switch request := call.Command.(type) {
		case *raft.InstallSnapshotRequest:
			mayBeUnloaded = !t.install(call)
		case *raft.AppendEntriesRequest:
			// The restart waits until now, because the leader usually just sends that snapshot again.
			err := t.checkKnownSnapshot(mayBeUnloaded)
			if err == errRestarting {
				restart()
			}
			if err == nil {
				mayBeUnloaded = false
				err = t.skipReplaced(request)
			}
			if err != nil {
				call.Respond(nil, err)
				continue
			}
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
		response, ok := r.Response.(*raft.InstallSnapshotResponse) // there is none for another protocol version
		installed = ok && response.Success
		if ok && errors.Is(r.Error, raftsnap.ErrOutdated) { // Raft has accepted the term by then
			response.Success, r.Error = true, nil
		}
		leader <- r
	case <-t.alive.Done():
	}
	return installed
}

// checkKnownSnapshot returns errRestarting if Raft does not know the newest snapshot. It would then ask for the
// entries before that snapshot, which the log cannot take.
func (t *Transport) checkKnownSnapshot(mayBeUnloaded bool) error {
	r := t.serves.Load()
	switch {
	case r == nil && mayBeUnloaded:
		return errors.New("this node is starting")
	case r == nil:
		return nil
	case r.AppliedIndex() > r.LastIndex(): // Raft has finished an older snapshot of its own just after an installation
		return errRestarting
	case !mayBeUnloaded:
		return nil
	}
	newest, err := t.config.NewestSnapshot()
	if err == nil && newest.Index > r.AppliedIndex() {
		return errRestarting
	}
	return err
}

// skipReplaced removes the entries that the newest snapshot has replaced from a request, if the log lacks the
// entry before them.
func (t *Transport) skipReplaced(request *raft.AppendEntriesRequest) error {
	r := t.serves.Load()
	continuesLog := r != nil && request.PrevLogEntry >= r.LastIndex()
	if continuesLog || IsHeartbeat(request) {
		return nil
	}
	first, err := t.config.FirstIndex()
	if canCompare := first > 0 && first <= max(request.PrevLogEntry, 1); err != nil || canCompare {
		return err
	}
	snapshot, err := t.config.NewestSnapshot()
	if err != nil || snapshot.Index <= request.PrevLogEntry {
		return err
	}

	count := min(snapshot.Index-request.PrevLogEntry, uint64(len(request.Entries)))
	lastIndex, lastTerm := request.PrevLogEntry, request.PrevLogTerm
	if count > 0 {
		lastIndex, lastTerm = request.Entries[count-1].Index, request.Entries[count-1].Term
	}
	reachesEnd := lastIndex == snapshot.Index
	switch {
	case lastTerm > snapshot.Term, reachesEnd && lastTerm != snapshot.Term:
		// The leader is deposed, or has lost committed entries, as when disks were reverted. After an ordinary
		// rejection, it would go back and forth without a pause.
		return errOtherEntries
	case reachesEnd:
		request.PrevLogEntry, request.PrevLogTerm, request.Entries = lastIndex, lastTerm, request.Entries[count:]
	default: // only a heartbeat is left
		request.PrevLogEntry, request.PrevLogTerm, request.Entries, request.LeaderCommitIndex = 0, 0, nil, 0
	}
	return nil
}
