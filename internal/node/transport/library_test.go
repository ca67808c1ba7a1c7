package transport

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/test/support/peers"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// These tests check the behaviors of hashicorp/raft on which the safety of the log depends.

func TestLibraryHasTheReviewedVersion(t *testing.T) {
	module, err := os.ReadFile("../../../go.mod")
	require.NoError(t, err)
	assert.Equal(t, "hashicorp/raft v1.7.3", regexp.MustCompile(`hashicorp/raft v\S+`).FindString(string(module)),
		"follow the steps for an upgrade in doc.go, and then change the version here")
}

// Otherwise a write could be acknowledged although only the leader has it.
func TestLibraryCountsOnlyTheEntriesThatWereSent(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		ca := peers.NewCA(t)
		leader, follower := newWirePeer(t, ca, "n1"), newWirePeer(t, ca, "n2")
		leadingAlone(t, leader)
		alone := leader.raft.LastIndex() + 1 // the entry that adds the voter may be committed without it
		follower.storing = func() {
			time.Sleep(50 * time.Millisecond)
			stored, err := follower.logs.LastIndex()
			assert.NoError(t, err)
			assert.LessOrEqual(t, leader.raft.CommitIndex(), max(stored, alone), "the leader's commit index")
		}
		follower.start()
		require.NoError(t, leader.raft.AddVoter(follower.server().ID, follower.addr, 0, 0).Error())

		var want []string
		for i := range 6 {
			want = append(want, fmt.Sprintf("%0*d", firstCallBytes, i))
			leader.raft.Apply([]byte(want[i]), 0)
		}
		wantLines(t, want, follower)
	})
}

// Heartbeats, confirmations of reads and commit notices are all requests without entries.
func TestLibraryMatchesEmptyRequestsAgainstTheLog(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		ca := peers.NewCA(t)
		leader, follower := newWirePeer(t, ca, "n1"), newWirePeer(t, ca, "n2")
		follower.start()
		calls := leader.transportAlone().NetworkTransport
		accepts := func(request *raft.AppendEntriesRequest) bool {
			var response raft.AppendEntriesResponse
			require.NoError(t, calls.AppendEntries(follower.server().ID, follower.addr, request, &response))
			synctest.Wait() // Raft handles its copy of a heartbeat
			return response.Success
		}
		entries := heartbeatOf(leader, 7)
		entries.Entries = []*raft.Log{{Index: 1, Term: 7}, {Index: 2, Term: 7}, {Index: 3, Term: 7}}
		require.True(t, accepts(entries))

		for _, tt := range []struct {
			name                         string
			term, prev, prevTerm, commit uint64
			accepted                     bool
			committed                    uint64
		}{
			{"a heartbeat", 7, 0, 0, 0, true, 0},
			{"a heartbeat of an earlier term", 6, 0, 0, 0, false, 0},
			{"a notice of an earlier term", 6, 2, 7, 2, false, 0},
			{"a notice of another entry", 7, 2, 6, 2, false, 0},
			{"a notice of a missing entry", 7, 4, 7, 4, false, 0},
			{"a notice that later entries have overtaken", 7, 2, 7, 1, true, 1},
		} {
			request := heartbeatOf(leader, tt.term)
			request.PrevLogEntry, request.PrevLogTerm, request.LeaderCommitIndex = tt.prev, tt.prevTerm, tt.commit
			assert.Equal(t, tt.accepted, accepts(request), "whether %s is accepted", tt.name)
			assert.Equal(t, tt.committed, follower.raft.CommitIndex(), "the commit index after %s", tt.name)
			follower.wantLog(1, 3)
		}
	})
}

// Vote requests are repeated, and raftlog.NewStableStore relies on the order of a vote's two writes.
func TestLibraryGrantsOneVotePerTerm(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		ca := peers.NewCA(t)
		voter, first, second := newWirePeer(t, ca, "n1"), newWirePeer(t, ca, "n2"), newWirePeer(t, ca, "n3")
		voter.start()
		calls := first.transportAlone()
		grants := func(candidate *wirePeer, term uint64) bool {
			request := &raft.RequestVoteRequest{RPCHeader: heartbeatOf(candidate, 0).RPCHeader, Term: term}
			var response raft.RequestVoteResponse
			require.NoError(t, calls.RequestVote(voter.server().ID, voter.addr, request, &response))
			return response.Granted
		}

		require.True(t, grants(first, 7))
		assert.Equal(t, uint64(7), voter.raft.CurrentTerm(), "the transport would still confirm the previous leader")
		voter.stop()
		voter.start()
		assert.False(t, grants(second, 7), "another candidate")
		assert.True(t, grants(first, 7), "a repeated request")
	})
}

func TestLibraryDiscardsAPartialSnapshot(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		ca := peers.NewCA(t)
		calls, follower := newWirePeer(t, ca, "n1").transportAlone(), newWirePeer(t, ca, "n2")
		follower.start()
		request := &raft.InstallSnapshotRequest{RPCHeader: calls.self, SnapshotVersion: 1, Term: 7, LastLogIndex: 40, LastLogTerm: 7,
			Size: 1 << 20, Configuration: raft.EncodeConfiguration(raft.Configuration{})}
		require.Error(t, calls.InstallSnapshot(follower.server().ID, follower.addr, request, new(raft.InstallSnapshotResponse), strings.NewReader("the beginning")))

		synctest.Wait()
		snapshots, err := follower.snaps.List()
		require.NoError(t, err)
		assert.Empty(t, snapshots)
		assert.Empty(t, follower.fsm.all())
	})
}

// offer is a leader that sends requests to a real follower.
type offer struct {
	t        *testing.T
	leader   *wirePeer
	calls    *Transport
	follower *wirePeer
}

func newOffer(t *testing.T) offer {
	ca := peers.NewCA(t)
	leader, follower := newWirePeer(t, ca, "n1"), newWirePeer(t, ca, "n2")
	follower.start()
	return offer{t, leader, leader.transportAlone(), follower}
}

// snapshot sends a snapshot that ends with an entry of term 5, and reports whether it was accepted.
func (o offer) snapshot(term, index uint64) bool {
	const state = "from the snapshot"
	request := &raft.InstallSnapshotRequest{RPCHeader: o.calls.self, SnapshotVersion: 1, Term: term, LastLogIndex: index, LastLogTerm: 5,
		Size: int64(len(state)), Configuration: raft.EncodeConfiguration(raft.Configuration{})}
	var response raft.InstallSnapshotResponse
	err := o.calls.NetworkTransport.InstallSnapshot(o.follower.server().ID, o.follower.addr, request, &response, strings.NewReader(state))
	return err == nil && response.Success
}

// entries sends entries that all have entryTerm, and reports whether they were accepted.
func (o offer) entries(term, first, last, entryTerm uint64) bool {
	request := heartbeatOf(o.leader, term)
	if first > 1 {
		request.PrevLogEntry, request.PrevLogTerm = first-1, entryTerm
	}
	for index := first; index <= last; index++ {
		request.Entries = append(request.Entries, &raft.Log{Index: index, Term: entryTerm})
	}
	var response raft.AppendEntriesResponse
	err := o.calls.NetworkTransport.AppendEntries(o.follower.server().ID, o.follower.addr, request, &response)
	return err == nil && response.Success
}

// A leader must be able to go forward through the entries that the follower's snapshot has replaced.
func TestLibraryChecksTheTermOfReplacedEntries(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		o := newOffer(t)
		require.True(t, o.snapshot(7, 40))

		assert.False(t, o.snapshot(6, 20), "an older snapshot from a deposed leader")
		assert.False(t, o.entries(6, 1, 10, 5), "entries from a deposed leader")
		assert.False(t, o.entries(7, 21, 30, 6), "entries of a later term than the snapshot's")
		assert.False(t, o.entries(7, 31, 42, 4), "entries that disagree with the end of the snapshot")

		assert.True(t, o.snapshot(7, 20), "an older snapshot")
		assert.True(t, o.entries(7, 1, 10, 5), "the first entries")
		assert.True(t, o.entries(7, 21, 40, 5), "entries up to the end of the snapshot")
		o.follower.wantLog(0, 0)
		assert.True(t, o.entries(7, 31, 42, 5), "entries that continue after the snapshot")
		o.follower.wantLog(41, 42)
		assert.EqualValues(t, 40, o.follower.raft.AppliedIndex())
		assert.Zero(t, o.follower.restarts.Load(), "restarts")
	})
}

func TestLibraryKeepsASnapshotThatItFailsToLoad(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		o := newOffer(t)
		o.follower.fsm.failsOnce.Store(true)
		require.False(t, o.snapshot(7, 20))
		require.True(t, o.snapshot(7, 20), "the same snapshot again")
		require.True(t, o.entries(7, 1, 10, 5))
		require.Zero(t, o.follower.restarts.Load(), "restarts after the second attempt has succeeded")

		o.follower.fsm.failsOnce.Store(true)
		require.False(t, o.snapshot(7, 40))
		for range 2 {
			assert.False(t, o.entries(7, 21, 30, 5), "entries after the snapshot that Raft knows")
		}
		assert.EqualValues(t, 1, o.follower.restarts.Load(), "restarts")

		o.follower.stop()
		o.follower.start()
		assert.EqualValues(t, 40, o.follower.raft.AppliedIndex(), "the applied index after the restart")
	})
}

func TestLibraryRejectsASnapshotOfAnotherProtocolWithoutAResponse(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		o := newOffer(t)
		o.calls.self.ProtocolVersion++
		assert.False(t, o.snapshot(7, 20))
		o.calls.self.ProtocolVersion--
		assert.True(t, o.snapshot(7, 20), "the follower still works")
	})
}
