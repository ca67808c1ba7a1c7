package transport

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// A candidate and then each voter write the term and the vote, which takes up to twelve consecutive
// syncs. On slow disks, the votes arrive after the election timeout, so no candidate ever wins.
//
// Each election without a winner therefore triples the time that the next candidate waits for its
// votes. The longer timeout begins when a majority has granted the pre-vote, and ends with that
// election. Pre-votes write nothing and keep the configured timeout, so a node that reaches no
// majority keeps trying at the usual rate.
//
// The other voters wait too, by sending no pre-vote requests. Otherwise, one of them would run in the
// same term while the candidate is still writing, or in the next term while the votes are still
// being written.

const (
	// maxBackoff limits the election timeout, unless the configured one is longer.
	maxBackoff = 4 * time.Second

	// reloadDelay is the time that Raft's main loop gets to notice a longer timeout.
	reloadDelay = 10 * time.Millisecond
)

// campaign is one attempt to become the leader: a pre-vote, and an election if the pre-vote passes.
type campaign struct {
	// request identifies the campaign, because Raft passes the same pointer for every voter.
	request *raft.RequestPreVoteRequest

	began     time.Time // start of the first campaign for this term
	voters    int       // including this node
	preVotes  int       // pre-votes that other voters granted
	lostVotes int       // vote requests that were denied or failed
	skipped   bool      // no requests are sent, because another election is in progress
	outranked bool      // see splitvote.go
}

// passed reports whether a majority, including this node, has granted the pre-vote.
func (c *campaign) passed() bool { return c.preVotes >= c.voters/2 }

// elections tracks the elections in which this node takes part, and sets Raft's election timeout.
type elections struct {
	configured time.Duration

	// setTimeout sets Raft's election timeout and restarts its timer. It is called with mu held.
	setTimeout func(time.Duration)

	// mu guards the fields below and those of all campaigns. It also serializes changes to Raft's timeouts.
	mu        sync.Mutex
	current   *campaign // nil under a leader
	lastTerm  uint64    // term of the latest election
	undecided int       // number of elections since the last leader
	waitUntil time.Time // this node skips its campaigns until then
	awaited   uint64    // latest term in which a rival's pre-vote started such a wait
	extended  bool      // Raft's timeout is longer than the configured one
	yielded   uint64    // latest term in which this node yielded to a rival
}

// campaignFor returns the campaign of an outgoing pre-vote request, and starts it if it is new.
func (e *elections) campaignFor(request *raft.RequestPreVoteRequest, voters int) *campaign {
	e.mu.Lock()
	defer e.mu.Unlock()
	previous := e.current
	if previous != nil && previous.request == request {
		return previous
	}

	e.restoreTimeoutLocked()
	e.current = &campaign{request: request, began: time.Now(), voters: voters, skipped: time.Now().Before(e.waitUntil)}
	if previous != nil && previous.request.Term == request.Term {
		e.current.began = previous.began
	}
	// Pre-votes also time out while the voters are writing, but not for this long.
	if noMajority := min(time.Since(e.current.began), time.Since(e.waitUntil)) > maxBackoff; noMajority {
		e.undecided = 0
	}
	return e.current
}

// acceptPreVote records a granted pre-vote, and reports whether Raft should count it. The
// deciding pre-vote extends the timeout.
func (e *elections) acceptPreVote(c *campaign) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	if c != e.current || c.passed() {
		return true
	}
	if c.outranked {
		e.yielded = c.request.Term
		return false
	}

	c.preVotes++
	if timeout := e.backoffLocked(); c.passed() && timeout > e.configured {
		e.extended = true
		e.setTimeout(timeout)
	}
	return true
}

// awaitReload delays a pre-vote if the timeout was extended. Raft would otherwise pick at random which
// of the two to handle first, and its old timer could expire while it writes its own vote.
func (e *elections) awaitReload() {
	e.mu.Lock()
	extended := e.extended
	e.mu.Unlock()
	if extended {
		time.Sleep(reloadDelay)
	}
}

// backoffLocked returns the timeout of the next election.
func (e *elections) backoffLocked() time.Duration {
	timeout := e.configured
	for range e.undecided {
		timeout = min(3*timeout, maxBackoff)
	}
	return max(timeout, e.configured)
}

// waitLocked leaves the next election to its candidate, if an earlier one had no winner.
func (e *elections) waitLocked() {
	if e.undecided > 0 {
		e.waitUntil = time.Now().Add(min(e.backoffLocked(), maxBackoff))
	}
}

// noteElection records a vote request that this node sent or received.
func (e *elections) noteElection(term uint64) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if term <= e.lastTerm {
		return
	}
	e.waitLocked()
	e.lastTerm = term
	e.undecided++
}

// noteLostVote records that a voter denied its vote or was unreachable. The longer timeout ends as
// soon as no majority is left.
func (e *elections) noteLostVote(term uint64) {
	e.mu.Lock()
	defer e.mu.Unlock()
	c := e.current
	if c == nil || c.request.Term != term {
		return
	}
	c.lostVotes++
	if c.voters-c.lostVotes <= c.voters/2 {
		e.restoreTimeoutLocked()
	}
}

// noteLeader resets the backoff.
func (e *elections) noteLeader() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.current = nil
	e.waitUntil = time.Time{}
	e.undecided = 0
	e.restoreTimeoutLocked()
}

func (e *elections) restoreTimeoutLocked() {
	if e.extended {
		e.extended = false
		e.setTimeout(e.configured)
	}
}

// setElectionTimeout changes Raft's election timeout, and restarts a candidate's timer with it.
func (t *Transport) setElectionTimeout(timeout time.Duration) {
	r := t.serves.Load()
	config := r.ReloadableConfig()
	config.ElectionTimeout = timeout
	if err := reloadAndWake(r, config); err != nil {
		t.config.Log.Warn("failed to change the election timeout", "error", err)
	}
}
