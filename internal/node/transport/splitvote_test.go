package transport

import (
	"testing"

	"github.com/hashicorp/raft"
)

func preVote(id string, term uint64) *raft.RequestPreVoteRequest {
	return &raft.RequestPreVoteRequest{RPCHeader: raft.RPCHeader{ID: []byte(id)}, Term: term}
}

func TestCandidateYieldsOnceToABetterRival(t *testing.T) {
	request := func(id string, term, lastTerm, lastIndex uint64) *raft.RequestPreVoteRequest {
		return &raft.RequestPreVoteRequest{RPCHeader: raft.RPCHeader{ID: []byte(id)}, Term: term, LastLogTerm: lastTerm, LastLogIndex: lastIndex}
	}
	own := func() *raft.RequestPreVoteRequest { return request("b", 5, 3, 10) }
	for _, tt := range []struct {
		name  string
		rival *raft.RequestPreVoteRequest
		want  bool
	}{
		{"a higher ID", request("c", 5, 3, 10), true},
		{"a lower ID", request("a", 5, 3, 10), false},
		{"a longer log", request("a", 5, 3, 11), true},
		{"a shorter log", request("c", 5, 3, 9), false},
		{"a newer log", request("a", 5, 4, 9), true},
		{"another election", request("c", 4, 3, 10), false},
	} {
		var e elections
		e.denyRival(tt.rival)
		if !e.acceptPreVote(e.campaignFor(own(), 5)) {
			t.Errorf("%s: yields although the requests did not cross", tt.name)
		}

		crossed := own()
		e.campaignFor(crossed, 5)
		e.denyRival(tt.rival)
		e.denyRival(request("a", 5, 1, 1)) // a third, worse candidate changes nothing
		for voter := range 4 {
			if yields := !e.acceptPreVote(e.campaignFor(crossed, 5)); yields != tt.want {
				t.Errorf("%s: yields the pre-vote of voter %d = %t, want %t", tt.name, voter, yields, tt.want)
			}
		}

		next := e.campaignFor(own(), 5)
		e.denyRival(tt.rival)
		if tt.want && !e.acceptPreVote(next) {
			t.Errorf("%s: yields twice in one term", tt.name)
		}
	}
}

// The last of five voters to miss the leader must not split the vote of the others.
func TestCandidateYieldsToARivalWithAMajority(t *testing.T) {
	longerLog := preVote("a", 5)
	longerLog.LastLogIndex++
	for _, tt := range []struct {
		name   string
		rivals []*raft.RequestPreVoteRequest
		want   bool
	}{
		{"a majority", []*raft.RequestPreVoteRequest{preVote("a", 5), preVote("c", 5), preVote("d", 5)}, true},
		{"a repeated request", []*raft.RequestPreVoteRequest{preVote("a", 5), preVote("c", 5), preVote("a", 5)}, false},
		{"another election", []*raft.RequestPreVoteRequest{preVote("a", 4), preVote("c", 4), preVote("d", 4)}, false},
		{"an outdated rival", []*raft.RequestPreVoteRequest{longerLog, preVote("c", 5), preVote("d", 5)}, false},
	} {
		var e elections
		for _, rival := range tt.rivals {
			e.denyRival(rival)
		}
		if yields := !e.acceptPreVote(e.campaignFor(preVote("b", 5), 5)); yields != tt.want {
			t.Errorf("%s: yields = %t, want %t", tt.name, yields, tt.want)
		}
		if !e.acceptPreVote(e.campaignFor(preVote("b", 5), 5)) {
			t.Errorf("%s: yields twice in one term", tt.name)
		}
	}
}

func TestCandidateDeniesRivalsOnlyDuringItsElection(t *testing.T) {
	var e elections
	c := e.campaignFor(preVote("b", 5), 3)
	if e.denyRival(preVote("a", 5)) {
		t.Error("a rival is denied before the pre-vote has passed")
	}
	e.acceptPreVote(c)
	if !e.denyRival(preVote("c", 5)) {
		t.Error("a rival for the same term is not denied")
	}
	if e.denyRival(preVote("c", 6)) {
		t.Error("a rival for the next term is denied")
	}

	// A voter that missed term 5 may be the only one that can win.
	e.campaignFor(preVote("b", 6), 3)
	if e.denyRival(preVote("c", 5)) {
		t.Error("a rival is denied after the election")
	}
}

func TestCandidateRepeatsAPreVoteOnlyIfUnopposed(t *testing.T) {
	request := func(id string, lastIndex uint64) *raft.RequestPreVoteRequest {
		r := preVote(id, 5)
		r.LastLogIndex = lastIndex
		return r
	}
	rivals := func(requests ...*raft.RequestPreVoteRequest) func(*elections) {
		return func(e *elections) {
			for _, r := range requests {
				e.denyRival(r)
			}
		}
	}
	for _, tt := range []struct {
		name  string
		event func(*elections)
		want  bool
	}{
		{"no rival", rivals(), true},
		{"two older logs", rivals(request("a", 9), request("z", 9)), true},
		{"a lower ID", rivals(request("a", 10)), true},
		{"a higher ID", rivals(request("z", 10)), false},
		{"a majority of older logs", rivals(request("a", 9), request("b", 9), request("c", 9)), false},
		{"a majority that includes this node", rivals(request("a", 10), request("b", 10), request("c", 9)), false},
		{"a vote request", func(e *elections) { e.timing.waiting = true }, false},
		{"a later campaign", func(e *elections) { e.campaignFor(request("m", 10), 5) }, false},
		{"enough pre-votes", func(e *elections) { e.current.missing = 0 }, false},
	} {
		var e elections
		own := e.campaignFor(request("m", 10), 5)
		tt.event(&e)
		if got := e.isUnopposed(own, 5); got != tt.want {
			t.Errorf("%s: isUnopposed = %t, want %t", tt.name, got, tt.want)
		}
	}
}
