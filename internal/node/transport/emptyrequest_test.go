package transport

import (
	"testing"

	"github.com/hashicorp/raft"
)

func TestEmptyRequestIsExtendedOnlyByTheLeadersNextEntries(t *testing.T) {
	for _, tt := range []struct {
		name     string
		prevTerm uint64
		entries  []*raft.Log
		want     bool
	}{
		{"the next entries", 3, []*raft.Log{{Index: 8, Term: 3}, {Index: 9, Term: 3}}, true},
		{"no entries", 3, nil, false},
		{"a gap", 3, []*raft.Log{{Index: 9, Term: 3}}, false},
		{"an entry of the next leader", 3, []*raft.Log{{Index: 8, Term: 3}, {Index: 9, Term: 4}}, false},
		{"after another leader's entry", 2, []*raft.Log{{Index: 8, Term: 3}}, false},
	} {
		request := &raft.AppendEntriesRequest{Term: 3, PrevLogEntry: 7, PrevLogTerm: tt.prevTerm}
		if got := extends(request, tt.entries); got != tt.want {
			t.Errorf("%s: extends = %t, want %t", tt.name, got, tt.want)
		}
	}
}
