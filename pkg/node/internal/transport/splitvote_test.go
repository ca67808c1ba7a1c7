package transport

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

func TestCandidateYieldsOnceToABetterRival(t *testing.T) {
	request := func(id string, term, lastTerm, lastIndex uint64) *raft.RequestPreVoteRequest {
		return &raft.RequestPreVoteRequest{RPCHeader: raft.RPCHeader{ID: []byte(id)}, Term: term, LastLogTerm: lastTerm, LastLogIndex: lastIndex}
	}
	own := request("b", 5, 3, 10)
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
		var transport Transport
		sent := time.Now()
		transport.noteRival(raft.RPC{Command: tt.rival})
		if transport.yields(own, sent.Add(time.Hour)) {
			t.Errorf("%s: yields although the requests did not cross", tt.name)
		}
		if got := transport.yields(own, sent); got != tt.want {
			t.Errorf("%s: yields = %t, want %t", tt.name, got, tt.want)
		}
		if transport.yields(own, sent) {
			t.Errorf("%s: yields twice in one term", tt.name)
		}
	}
}
