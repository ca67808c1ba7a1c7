package transport

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/peers"
	"github.com/cpctl/cpctl/test/support/simnet"
)

func preVote(id string, term uint64) *raft.RequestPreVoteRequest {
	return &raft.RequestPreVoteRequest{RPCHeader: raft.RPCHeader{ID: []byte(id)}, Term: term}
}

// candidate is one of five voters.
type candidate struct {
	elections
	timeout time.Duration // Raft's election timeout
}

func newCandidate(configured time.Duration) *candidate {
	c := &candidate{timeout: configured}
	c.configured = configured
	c.setTimeout = func(d time.Duration) { c.timeout = d }
	return c
}

// askPreVotes runs a pre-vote for the next term, which the given number of other voters grant.
func (c *candidate) askPreVotes(granted int) *campaign {
	campaign := c.campaignFor(preVote("b", c.lastTerm+1), 5)
	for range granted {
		c.acceptPreVote(campaign)
	}
	return campaign
}

// run runs an election without a winner, and returns its timeout.
func (c *candidate) run() time.Duration {
	c.noteElection(c.askPreVotes(2).request.Term)
	time.Sleep(c.timeout)
	return c.timeout
}

func TestBackoffGrowsUpToItsLimit(t *testing.T) {
	const s = time.Second
	synctest.Test(t, func(t *testing.T) {
		for _, want := range [][]time.Duration{
			{s / 2, 3 * s / 2, 4 * s, 4 * s},
			{2 * s, 4 * s, 4 * s, 4 * s},
			{5 * s, 5 * s, 5 * s, 5 * s},
		} {
			c := newCandidate(want[0])
			if got := []time.Duration{c.run(), c.run(), c.run(), c.run()}; !slices.Equal(got, want) {
				t.Errorf("timeouts = %v, want %v", got, want)
			}
		}
	})
}

func TestBackoffEnds(t *testing.T) {
	loseVotes := func(n int) func(*candidate) {
		return func(c *candidate) {
			for range n {
				c.noteLostVote(c.lastTerm)
			}
		}
	}
	failPreVotes := func(n int) func(*candidate) {
		return func(c *candidate) {
			for range n {
				c.askPreVotes(1)
				time.Sleep(c.timeout)
			}
		}
	}
	for _, tt := range []struct {
		name      string
		event     func(*candidate)
		now, next time.Duration // the timeout after the event, and that of the next election
	}{
		{"a leader", (*candidate).noteLeader, DefaultTimeout, DefaultTimeout},
		{"no majority", failPreVotes(10), DefaultTimeout, DefaultTimeout},
		{"busy voters", failPreVotes(3), DefaultTimeout, maxBackoff},
		{"a lost election", loseVotes(3), DefaultTimeout, maxBackoff},
		{"an open election", loseVotes(2), maxBackoff, maxBackoff},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := newCandidate(DefaultTimeout)
			for range 3 {
				c.run()
			}
			tt.event(c)
			now := c.timeout
			if next := c.run(); now != tt.now || next != tt.next {
				t.Errorf("%s: the timeout is %s and then %s, want %s and %s", tt.name, now, next, tt.now, tt.next)
			}
		})
	}
}

func TestBackoffWaitsForARivalOncePerTerm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCandidate(DefaultTimeout)
		wantSkipped := func(want bool, when string) {
			t.Helper()
			if got := c.askPreVotes(0).skipped; got != want {
				t.Errorf("%s: skipped = %t, want %t", when, got, want)
			}
		}
		c.askPreVotes(0)
		c.denyRival(preVote("c", 1))
		c.noteElection(1)
		wantSkipped(false, "after the first election")

		c.denyRival(preVote("c", 2))
		wantSkipped(true, "after a rival's pre-vote")
		time.Sleep(3 * DefaultTimeout)
		c.denyRival(preVote("c", 2))
		wantSkipped(false, "after a rival's repeated pre-vote")

		c.noteElection(2)
		wantSkipped(true, "during the second election")
		c.noteLeader()
		wantSkipped(false, "after a leader")
	})
}

// ReloadConfig alone would leave the candidate waiting for its old timeout.
func TestBackoffRestartsRaftsTimer(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		all := foundThree(t, 0)
		leaderOf(t, all...)
		for _, p := range all[1:] {
			p.stop()
			p.mux.Close()
		}
		p := all[0]
		poll.Until(t, peers.Patience, "a candidate", func() bool { return p.raft.State() == raft.Candidate })
		campaignAfter := func(d time.Duration) *campaign {
			time.Sleep(d)
			p.trans.elections.mu.Lock()
			defer p.trans.elections.mu.Unlock()
			return p.trans.elections.current
		}

		p.trans.setElectionTimeout(time.Hour)
		waiting := campaignAfter(time.Millisecond)
		if campaignAfter(time.Minute) != waiting {
			t.Error("the longer timeout does not apply to the current campaign")
		}
		p.trans.setElectionTimeout(time.Second)
		if campaignAfter(3*time.Second) == waiting {
			t.Error("the shorter timeout does not apply to the current campaign")
		}
	})
}
