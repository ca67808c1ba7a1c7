package transport

import (
	"sync/atomic"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/cpctl/cpctl/test/support/peers"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// A node with a full disk still accepts heartbeats, but rejects every call that would
// write to its log.
func TestNodeWithAFullDiskAcceptsOnlyHeartbeats(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		ca := peers.NewCA(t)
		leader, full := newWirePeer(t, ca, "n1"), newWirePeer(t, ca, "n2")
		var hasRoom atomic.Bool
		full.hasRoom = func([]*raft.Log) bool { return hasRoom.Load() }
		full.canVote = hasRoom.Load
		full.start()
		calls := leader.newTransport(hclog.NewNullLogger())
		defer calls.Close()

		id, at := full.server().ID, full.addr
		beat := heartbeatOf(leader, 7)
		if err := calls.AppendEntries(id, at, beat, new(raft.AppendEntriesResponse)); err != nil {
			t.Fatalf("a heartbeat: %v", err)
		}

		entry := heartbeatOf(leader, 7)
		entry.Entries = []*raft.Log{{Index: 1, Term: 7, Type: raft.LogNoop}}
		for what, call := range map[string]func() error{
			"an entry": func() error { return calls.AppendEntries(id, at, entry, new(raft.AppendEntriesResponse)) },
			"a vote": func() error {
				return calls.RequestVote(id, at, &raft.RequestVoteRequest{RPCHeader: beat.RPCHeader, Term: 8}, new(raft.RequestVoteResponse))
			},
			"TimeoutNow": func() error {
				return calls.TimeoutNow(id, at, &raft.TimeoutNowRequest{RPCHeader: beat.RPCHeader}, new(raft.TimeoutNowResponse))
			},
		} {
			if err := call(); !isNoRoom(err) {
				t.Errorf("%s: %v, want %v", what, err, errNoRoom)
			}
		}
		if last, term := full.raft.LastIndex(), full.raft.CurrentTerm(); last != 0 || term != 7 {
			t.Errorf("it has entry %d and term %d", last, term)
		}
		if err := full.trans.RequestPreVote(leader.server().ID, leader.addr, nil, nil); !isNoRoom(err) {
			t.Errorf("it asks for votes: %v", err)
		}

		hasRoom.Store(true)
		if err := calls.AppendEntries(id, at, entry, new(raft.AppendEntriesResponse)); err != nil || full.raft.LastIndex() != 1 {
			t.Errorf("with room again it has entry %d: %v", full.raft.LastIndex(), err)
		}
	})
}

// A candidate whose disk fills up after its pre-vote may be needed to elect another voter.
func TestFullCandidateDeniesNoRival(t *testing.T) {
	t.Parallel()
	ca := peers.NewCA(t)
	rival, candidate := newWirePeer(t, ca, "n1"), newWirePeer(t, ca, "n2")
	var hasRoom atomic.Bool
	candidate.hasRoom = func([]*raft.Log) bool { return hasRoom.Load() }
	candidate.start()
	calls := rival.newTransport(hclog.NewNullLogger())
	defer calls.Close()
	e := &candidate.trans.elections
	e.acceptPreVote(e.campaignFor(preVote("n2-id", 1), 3))

	for _, full := range []bool{false, true} {
		hasRoom.Store(!full)
		var response raft.RequestPreVoteResponse
		err := calls.RequestPreVote(candidate.server().ID, candidate.addr, &raft.RequestPreVoteRequest{RPCHeader: calls.self, Term: 1}, &response)
		if err != nil || response.Granted != full {
			t.Errorf("full = %t: granted = %t, %v; want %t", full, response.Granted, err, full)
		}
	}
}
