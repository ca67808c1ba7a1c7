package transport

import (
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/test/support/peers"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// heartbeatOf returns a heartbeat from leader in the given term.
func heartbeatOf(leader *wirePeer, term uint64) *raft.AppendEntriesRequest {
	header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(leader.server().ID), Addr: []byte(leader.addr)}
	return &raft.AppendEntriesRequest{RPCHeader: header, Term: term}
}

// leadingAlone starts a cluster of one voter.
func leadingAlone(t *testing.T, p *wirePeer) {
	t.Helper()
	p.start()
	if err := p.raft.BootstrapCluster(raft.Configuration{Servers: []raft.Server{p.server()}}).Error(); err != nil {
		t.Fatal(err)
	}
	leaderOf(t, p)
}

// A write that reaches a leader just after its successor's first heartbeat must not be
// stored in the successor's term: Raft assumes that entries with the same index and
// term are identical.
func TestDeposedLeaderStoresNothingInTheNewTerm(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		ca := peers.NewCA(t)
		leader, next := newWirePeer(t, ca, "n1"), newWirePeer(t, ca, "n2")
		leadingAlone(t, leader)
		calls := next.newTransport(hclog.NewNullLogger())
		defer calls.Close()

		taken := map[uint64]bool{}
		for range 3 {
			leaderOf(t, leader)
			term := leader.raft.CurrentTerm() + 1
			taken[term] = true

			var answer raft.AppendEntriesResponse
			require.NoError(t, calls.AppendEntries(leader.server().ID, leader.addr, heartbeatOf(next, term), &answer))
			require.True(t, answer.Success, "Success in term %d", term)
			require.Equal(t, term, answer.Term, "Term")
			leader.raft.Apply([]byte("late"), time.Second).Error() // may fail
		}

		first, last, err := leader.logs.Bounds()
		if err != nil {
			t.Fatal(err)
		}
		for i := first; i <= last; i++ {
			var entry raft.Log
			if err := leader.logs.GetLog(i, &entry); err != nil {
				t.Fatal(err)
			}
			if taken[entry.Term] {
				t.Errorf("entry %d (%s %q) has term %d, in which another node leads", i, entry.Type, entry.Data, entry.Term)
			}
		}
	})
}

// A leader keeps its lease while its followers' disks are slow, because routine
// heartbeats are answered even while the main loop waits for the disk.
func TestRoutineHeartbeatDoesNotWaitForTheDisk(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		ca := peers.NewCA(t)
		leader, follower := newWirePeer(t, ca, "n1"), newWirePeer(t, ca, "n2")
		storing, disk := make(chan struct{}, 1), make(chan struct{})
		follower.storing = func() { storing <- struct{}{}; <-disk }
		follower.start()
		calls := leader.newTransport(hclog.NewNullLogger())
		defer calls.Close()

		// send makes the call in the background.
		send := func(request *raft.AppendEntriesRequest) chan error {
			answered := make(chan error, 1)
			go func() {
				answered <- calls.AppendEntries(follower.server().ID, follower.addr, request, new(raft.AppendEntriesResponse))
			}()
			return answered
		}

		if err := <-send(heartbeatOf(leader, 7)); err != nil {
			t.Fatal(err)
		}
		entry := heartbeatOf(leader, 7)
		entry.Entries = []*raft.Log{{Index: 1, Term: 7, Type: raft.LogNoop}}
		stored := send(entry)
		<-storing

		before := follower.raft.LastContact()
		if err := <-send(heartbeatOf(leader, 7)); err != nil {
			t.Errorf("while an entry is stored: %v", err)
		}
		if !follower.trans.LastContact().After(before) {
			t.Error("the follower has not heard from its leader")
		}

		// Neither does a ping wait, even behind other requests.
		for range 3 {
			empty := heartbeatOf(leader, 7)
			empty.PrevLogEntry, empty.PrevLogTerm = 1, 7
			send(empty)
			if err := calls.ping(follower.server()); err != nil {
				t.Errorf("ping while an entry is stored: %v", err)
			}
		}

		close(disk)
		if err := <-stored; err != nil {
			t.Errorf("the entry: %v", err)
		}
	})
}
