package transport

import (
	"errors"

	"github.com/hashicorp/raft"

	"github.com/cpctl/cpctl/internal/base/errtext"
)

// A failed log write stops the process, so a node rejects entries before its disk is full. It does
// so in the transport, before Raft has changed any state. The node still responds to heartbeats
// and starts no election. The leader retries until there is space.
//
// While a little space remains, the node still votes and accepts entries that start a term or
// remove a member: if a majority is full, the cluster needs a leader that can remove a full node.
// The node does not become leader itself.

// errNoRoom is returned to the sender, which receives only its text.
var errNoRoom = errors.New(errtext.LogFull)

// isNoRoom reports whether a node rejected entries because it is low on disk space.
func isNoRoom(err error) bool { return err != nil && errtext.IsLogFull(err.Error()) }

// hasRoom reports whether the log may take entries.
func (t *Transport) hasRoom(entries []*raft.Log) bool {
	return t.config.HasRoom == nil || t.config.HasRoom(entries)
}

// rejectIfFull rejects an RPC if the log has no space for it, and reports whether it did.
func (t *Transport) rejectIfFull(call raft.RPC) bool {
	hasRoom := true
	switch request := call.Command.(type) {
	case *raft.AppendEntriesRequest:
		hasRoom = len(request.Entries) == 0 || t.hasRoom(request.Entries)
	case *raft.RequestVoteRequest, *raft.RequestPreVoteRequest:
		hasRoom = t.config.HasRoomForVote == nil || t.config.HasRoomForVote()
	case *raft.TimeoutNowRequest:
		hasRoom = t.hasRoom(nil)
	}

	if hasRoom {
		return false
	}
	call.Respond(nil, errNoRoom)
	return true
}
