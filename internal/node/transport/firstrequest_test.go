package transport

import (
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/peers"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// A term's first request is empty. If it is rejected, Raft's next request still ends at the same
// entry, but has the current commit index.
func TestRejectedFirstRequestCommitsNoEntryOfADeposedLeader(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		ca := peers.NewCA(t)
		leader, follower := newWirePeer(t, ca, "n1"), newWirePeer(t, ca, "n2")
		members := raft.Configuration{Servers: []raft.Server{leader.server(), follower.server()}}
		members.Servers[1].Suffrage = raft.Nonvoter
		for _, p := range []*wirePeer{leader, follower} {
			require.NoError(t, p.logs.StoreLogs([]*raft.Log{
				{Index: 1, Term: 1, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(members)},
				{Index: 2, Term: 2, Data: []byte("shared")},
			}))
			require.NoError(t, p.logs.SetUint64([]byte("CurrentTerm"), 2))
		}
		require.NoError(t, follower.logs.StoreLog(&raft.Log{Index: 3, Term: 2, Data: []byte("never committed")}))
		leader.storing = func() { time.Sleep(time.Millisecond) } // the first request is built meanwhile
		leader.start()
		leaderOf(t, leader)
		require.NoError(t, leader.raft.Apply([]byte("committed"), time.Second).Error())

		// The follower rejects the first request, as Raft does if it cannot write the new term.
		failing := follower.newTransport(follower.config().Logger)
		failing.NetworkTransport.SetHeartbeatHandler(func(call raft.RPC) { call.Respond(nil, syscall.EIO) })
		first := <-failing.Consumer()
		first.Respond(&raft.AppendEntriesResponse{Term: 2, LastLog: 3}, nil)
		time.Sleep(time.Millisecond)
		require.NoError(t, failing.Close())
		require.Empty(t, first.Command.(*raft.AppendEntriesRequest).Entries)

		follower.start()
		poll.Until(t, peers.Patience, "the follower catches up", func() bool { return slices.Contains(follower.fsm.all(), "committed") })
		require.Equal(t, []string{"shared", "committed"}, follower.fsm.all())
	})
}
