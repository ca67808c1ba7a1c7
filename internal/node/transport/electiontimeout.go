package transport

import (
	"time"

	"github.com/hashicorp/raft"

	"github.com/cpctl/cpctl/internal/base/loop"
)

// A candidate and then each voter write the term and the vote, which takes up to twelve consecutive
// syncs. The candidate ignores votes that arrive after its election timeout, so on slow disks, nobody
// would ever win. Raft's timeouts therefore follow from what this node has measured:
//
//	election timeout  = 13 × sync + the slowest vote since the last leader
//	heartbeat timeout =  6 × sync, but only after another node has asked for a vote
//
// Neither is shorter than configured. The slowest vote matters if a voter's disk is slower than this
// node's. The heartbeat timeout matters with five voters: a candidate asks some of them before it writes
// its own vote, and those would otherwise start the next election while the rest are still writing.
//
// A pre-vote writes nothing, and the measurements may be outdated. While Raft waits for an extended
// timeout, the transport therefore repeats a failed pre-vote request at the configured rate.

const (
	// ElectionSyncs is the largest number of consecutive syncs in an election.
	ElectionSyncs = 2 * voteSyncs

	// voteSyncs is the number of syncs with which one node writes a term and a vote.
	voteSyncs = 6

	// maxTimeout limits the formula. A slower vote would fail anyway.
	maxTimeout = CallTimeout

	// maxAttempts is the number of failed pre-votes in a row after which the measured syncs are
	// dropped. A node without a majority writes nothing, so it would never notice a faster disk.
	maxAttempts = 3
)

// timing holds the inputs of the formula.
type timing struct {
	syncs       [2]time.Duration // the latest two; the shorter one counts, so an outlier has no effect
	slowestVote time.Duration
	waiting     bool // another node's election is in progress
}

// timeouts holds Raft's heartbeat and election timeouts.
type timeouts struct{ heartbeat, election time.Duration }

// extend applies the formula to the configured timeouts.
func (m timing) extend(d timeouts) timeouts {
	sync := min(m.syncs[0], m.syncs[1])
	d.election = max(d.election, min((ElectionSyncs+1)*sync+m.slowestVote, maxTimeout))
	if m.waiting {
		d.heartbeat = max(d.heartbeat, min(voteSyncs*sync, maxTimeout))
	}
	return d
}

// hasSlowDisk reports whether the measured syncs extend the election timeout.
func (e *elections) hasSlowDisk() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return timing{syncs: e.timing.syncs}.extend(e.configured) != e.configured
}

// NoteSync tells the transport how long the latest sync of the log took.
func (t *Transport) NoteSync(took time.Duration) {
	t.adjustTimeouts(func(e *elections) { e.timing.syncs = [2]time.Duration{e.timing.syncs[1], took} })
}

// noteVote records how long a voter took to grant its vote. If that was too late, the next campaign
// has already begun, so Raft is woken to restart its timer.
func (t *Transport) noteVote(took time.Duration) {
	t.adjustTimeouts(func(e *elections) {
		e.timing.slowestVote = max(e.timing.slowestVote, took)
		e.timing.waiting = false // a leader must send its heartbeats at the configured rate
	})
	if t.serves.Load() == nil {
		return
	}
	if err := t.LookForLeader(); err != nil {
		t.config.Log.Warn("failed to restart Raft's election timer", "error", err)
	}
}

// noteVoteRequest records that another node's election has begun, if its term is new.
func (t *Transport) noteVoteRequest(term uint64) {
	if r := t.serves.Load(); r != nil && term > r.CurrentTerm() {
		t.adjustTimeouts(func(e *elections) { e.timing.waiting = true })
	}
}

// noteCampaign records that this node runs for leader itself.
func (t *Transport) noteCampaign(c *campaign) {
	t.adjustTimeouts(func(e *elections) {
		e.timing.waiting = false
		if c.attempt > maxAttempts {
			e.timing.syncs = [2]time.Duration{}
		}
	})
}

// waitToRepeat waits for the configured election timeout, and reports whether to repeat a failed
// pre-vote request of c. If the timeout is not extended, it returns false at once, because Raft is
// about to begin another campaign.
func (t *Transport) waitToRepeat(c *campaign) bool {
	e := &t.elections
	e.mu.Lock()
	configured, extended := e.configured.election, e.timing.extend(e.configured).election
	e.mu.Unlock()
	if configured == 0 || extended == configured { // it is 0 until Serve is called
		return false
	}

	if !loop.Sleep(t.alive, configured) {
		return false
	}
	return t.serves.Load().State() == raft.Candidate && e.isUnopposed(c, len(t.voters()))
}

// noteLeader forgets the last election.
func (t *Transport) noteLeader() {
	t.adjustTimeouts(func(e *elections) {
		e.current, e.rivals = nil, nil
		e.timing = timing{syncs: e.timing.syncs}
	})
}

// adjustTimeouts calls change with the lock held, and passes the resulting timeouts to Raft. A
// candidate uses them from its next pre-vote on.
func (t *Transport) adjustTimeouts(change func(*elections)) {
	e := &t.elections
	e.mu.Lock()
	defer e.mu.Unlock()
	change(e)

	r := t.serves.Load()
	if r == nil {
		return
	}
	config, want := r.ReloadableConfig(), e.timing.extend(e.configured)
	if want == (timeouts{config.HeartbeatTimeout, config.ElectionTimeout}) {
		return
	}
	config.HeartbeatTimeout, config.ElectionTimeout = want.heartbeat, want.election
	if err := r.ReloadConfig(config); err != nil {
		t.config.Log.Warn("failed to change Raft's timeouts", "error", err)
	}
}
