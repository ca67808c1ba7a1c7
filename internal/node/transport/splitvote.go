package transport

import (
	"bytes"
	"cmp"
	"slices"
	"sync"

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
// Among five voters, the rival may have a majority without the candidate, so it also yields if it has
// seen the requests of a majority before its own campaign.
//
// Neither rule can affect safety, because a pre-vote only decides whether to start an election.

// campaign is one attempt to become the leader: a pre-vote, and an election if the pre-vote passes.
type campaign struct {
	// request identifies the campaign, because Raft passes the same pointer for every voter.
	request *raft.RequestPreVoteRequest

	attempt   int  // number of consecutive campaigns for this term, including this one
	missing   int  // pre-votes that are still needed for a majority
	outranked bool // the campaign yields to a rival
}

// elections tracks this node's campaigns, and the inputs of its timeouts.
type elections struct {
	// mu guards the fields below and those of all campaigns. It also serializes changes to Raft's timeouts.
	mu      sync.Mutex
	current *campaign // nil under a leader
	yielded uint64    // latest term in which this node yielded to a rival

	// rivals holds the latest pre-vote request of each other node since the last leader, oldest first.
	rivals []*raft.RequestPreVoteRequest

	configured timeouts // see electiontimeout.go
	timing     timing
}

// campaignFor returns the campaign of an outgoing pre-vote request, and starts it if it is new.
func (e *elections) campaignFor(request *raft.RequestPreVoteRequest, voters int) *campaign {
	e.mu.Lock()
	defer e.mu.Unlock()
	previous := e.current
	if previous != nil && previous.request == request {
		return previous
	}

	e.current = &campaign{request: request, attempt: 1, missing: voters / 2}
	e.current.outranked = e.yielded != request.Term && e.rivalPassedLocked(request.Term, voters)
	if previous != nil && previous.request.Term == request.Term {
		e.current.attempt += previous.attempt
	}
	return e.current
}

// rivalPassedLocked reports whether the latest rival has passed its pre-vote for term.
func (e *elections) rivalPassedLocked(term uint64, voters int) bool {
	last := len(e.rivals) - 1
	return last >= 0 && e.rivals[last].Term == term && passes(e.rivals[last], e.rivals[:last], voters)
}

// passes reports whether a pre-vote request gets a majority from the senders of earlier requests. They
// have no leader, so they grant it unless their logs are newer.
func passes(request *raft.RequestPreVoteRequest, earlier []*raft.RequestPreVoteRequest, voters int) bool {
	granted := 1
	for _, other := range earlier {
		if compareLogs(other, request) <= 0 {
			granted++
		}
	}
	return granted > voters/2
}

// isUnopposed reports whether c still needs pre-votes, and can ask for them again without splitting
// the vote: no rival outranks it, has passed its own pre-vote, or has begun an election.
func (e *elections) isUnopposed(c *campaign, voters int) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	isOpen := e.current == c && c.missing > 0
	if !isOpen || e.timing.waiting {
		return false
	}

	earlier := []*raft.RequestPreVoteRequest{c.request}
	for _, rival := range e.rivals {
		isAhead := outranks(rival, c.request) || passes(rival, earlier, voters)
		if isAhead && rival.Term == c.request.Term {
			return false
		}
		earlier = append(earlier, rival)
	}
	return true
}

// outranks reports whether a has a newer log than b, or an equal log and a higher ID.
func outranks(a, b *raft.RequestPreVoteRequest) bool {
	return cmp.Or(compareLogs(a, b), bytes.Compare(a.ID, b.ID)) > 0
}

// compareLogs returns a negative number if a's log is older than b's, and a positive one if it is newer.
func compareLogs(a, b *raft.RequestPreVoteRequest) int {
	return cmp.Or(cmp.Compare(a.LastLogTerm, b.LastLogTerm), cmp.Compare(a.LastLogIndex, b.LastLogIndex))
}

// acceptPreVote records a granted pre-vote, and reports whether Raft should count it.
func (e *elections) acceptPreVote(c *campaign) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	if c.outranked && c.missing > 0 {
		e.yielded = c.request.Term
		return false
	}
	c.missing--
	return true
}

// denyRival handles an incoming pre-vote request, and reports whether to deny it. A node yields only
// once per term, because the other candidate may be unable to win.
func (e *elections) denyRival(other *raft.RequestPreVoteRequest) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	sameNode := func(earlier *raft.RequestPreVoteRequest) bool { return bytes.Equal(earlier.ID, other.ID) }
	e.rivals = append(slices.DeleteFunc(e.rivals, sameNode), other)

	c := e.current
	if c == nil || c.request.Term != other.Term {
		return false
	}
	if c.missing <= 0 {
		return true
	}

	if outranks(other, c.request) && e.yielded != other.Term {
		c.outranked = true
	}
	return false
}
