package transport

import (
	"bytes"
	"cmp"

	"github.com/hashicorp/raft"
)

// If the pre-vote requests of two candidates cross, both are granted. Each candidate then votes for
// itself, and nobody wins the term. Random timeouts make that rare on a local network, but between
// regions a request is in transit for about as long as the timeouts differ.
//
// The candidate with the older log, or else the lower ID, therefore ignores the remaining pre-votes
// of its campaign. Ignoring only the rival's would leave it a majority among five voters.
//
// On a slow disk, the vote requests leave long after the pre-vote has passed, and Raft would grant a
// rival's pre-vote for the same term meanwhile. The candidate's transport denies it instead.
//
// Neither rule can affect safety, because a pre-vote only decides whether to start an election.

// denyRival handles an incoming pre-vote request, and reports whether to deny it. A node yields and
// waits only once per term, because the other candidate may be unable to win.
func (e *elections) denyRival(other *raft.RequestPreVoteRequest) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	c := e.current
	if c == nil {
		return false
	}
	own := c.request
	competing := own.Term == other.Term && !c.skipped
	if competing && c.passed() {
		return true
	}

	rank := cmp.Or(cmp.Compare(own.LastLogTerm, other.LastLogTerm), cmp.Compare(own.LastLogIndex, other.LastLogIndex))
	if competing {
		rank = cmp.Or(rank, bytes.Compare(own.ID, other.ID))
	}
	if rank > 0 {
		return false
	}
	if competing && e.yielded != own.Term {
		c.outranked = true
	}
	if other.Term > max(e.awaited, e.lastTerm) {
		e.awaited = other.Term
		e.waitLocked()
	}
	return false
}
