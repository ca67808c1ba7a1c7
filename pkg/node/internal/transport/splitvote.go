package transport

import (
	"bytes"
	"cmp"
	"time"

	"github.com/hashicorp/raft"
)

// If the pre-vote requests of two candidates cross, both are granted. Each candidate then votes for
// itself, and nobody wins the term. Random timeouts make that rare on a local network, but between
// regions a request is in transit for about as long as the timeouts differ.
//
// The candidate with the older log, or else the lower ID, therefore ignores the other's pre-vote.
// This cannot affect safety, because a pre-vote only decides whether to start an election.

// rival is a pre-vote request from another candidate.
type rival struct {
	*raft.RequestPreVoteRequest
	received time.Time
}

// noteRival records an incoming call if it is a pre-vote request.
func (t *Transport) noteRival(call raft.RPC) {
	if request, ok := call.Command.(*raft.RequestPreVoteRequest); ok {
		t.rival.Store(&rival{request, time.Now()})
	}
}

// yields reports whether the request of a better candidate has arrived since this node sent its own.
// A node yields only once per term, because the other candidate may be unable to win.
func (t *Transport) yields(own *raft.RequestPreVoteRequest, sent time.Time) bool {
	other := t.rival.Load()
	if other == nil || other.Term != own.Term || other.received.Before(sent) {
		return false
	}
	rank := cmp.Or(cmp.Compare(own.LastLogTerm, other.LastLogTerm), cmp.Compare(own.LastLogIndex, other.LastLogIndex), bytes.Compare(own.ID, other.ID))
	return rank < 0 && t.yielded.Swap(own.Term) != own.Term
}
