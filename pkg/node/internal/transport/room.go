package transport

import (
	"errors"

	"github.com/hashicorp/raft"

	"github.com/cpctl/cpctl/internal/errtext"
)

// A log that fails on a full disk ends its process. So a node refuses entries before its disk
// is full, and does so here, where raft has not changed anything yet. It answers heartbeats
// and calls no election. The leader repeats the call, and the node takes the entries when there
// is space.
//
// Such a node still votes, and takes the entries with which a leader begins and removes nodes, as
// long as there is a little room for them: if a majority is full, the cluster needs a leader that
// can remove a full node. It does not lead.

// errNoRoom is what the caller is told. It arrives as text.
var errNoRoom = errors.New(errtext.LogFull)

// isNoRoom reports whether a node has refused entries for want of disk space.
func isNoRoom(err error) bool { return err != nil && errtext.IsLogFull(err.Error()) }

// hasRoom reports whether the log may take entries.
func (t *Transport) hasRoom(entries []*raft.Log) bool {
	return t.config.HasRoom == nil || t.config.HasRoom(entries)
}

// refuse answers a call for which the log has no room, and reports whether it did.
func (t *Transport) refuse(call raft.RPC) bool {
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
