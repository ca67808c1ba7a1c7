package transport

import (
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/peers"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// A leader is deposed while it builds a request. The request names the leader's own entry as the
// previous one, and carries the next leader's entry after it.
func TestDeposedLeaderSendsNoEntryOfTheNextLeader(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		ca := peers.NewCA(t)
		var all []*wirePeer
		var members raft.Configuration
		var pauseAt atomic.Uint64
		goOn := make(chan struct{})
		for _, name := range []string{"n1", "n2", "n3", "n4"} {
			p := newWirePeer(t, ca, name)
			p.reading = func(index uint64) {
				if pauseAt.CompareAndSwap(index, 0) {
					<-goOn
				}
			}
			all, members.Servers = append(all, p), append(members.Servers, p.server())
		}
		members.Servers[3].Suffrage = raft.Nonvoter
		for _, p := range all {
			p.start()
		}
		require.NoError(t, all[0].raft.BootstrapCluster(members).Error())
		old, follower := leaderOf(t, all...), all[3]
		others := slices.DeleteFunc(slices.Clone(all[:3]), func(p *wirePeer) bool { return p == old })
		require.NoError(t, old.raft.Apply([]byte("first"), time.Second).Error())
		wantLines(t, []string{"first"}, all...)

		setCut := func(p *wirePeer, cut bool) {
			for _, other := range others {
				simnet.Of(t).SetLink(p.host, other.host, cut, simnet.DefaultLatency, 0)
				simnet.Of(t).SetLink(other.host, p.host, cut, simnet.DefaultLatency, 0)
			}
		}
		setCut(old, true)
		setCut(follower, true)
		time.Sleep(20 * time.Millisecond)
		old.raft.Apply([]byte("never committed"), time.Second)
		time.Sleep(20 * time.Millisecond)
		pauseAt.Store(old.raft.LastIndex() + 1)
		old.raft.Apply([]byte("never sent"), time.Second)

		require.NoError(t, leaderOf(t, others...).raft.Apply([]byte("second"), time.Second).Error())
		want := []string{"first", "second"}
		setCut(old, false)
		wantLines(t, want, old)
		close(goOn)
		time.Sleep(time.Second)

		// The next leader would replace both entries. The one after it finds that the second one matches.
		second := leaderOf(t, others...)
		third := others[1-slices.Index(others, second)]
		require.NoError(t, second.raft.LeadershipTransferToServer(third.server().ID, third.addr).Error())
		second.stop()
		simnet.Of(t).SetLink(follower.host, third.host, false, simnet.DefaultLatency, 0)
		simnet.Of(t).SetLink(third.host, follower.host, false, simnet.DefaultLatency, 0)
		poll.Until(t, peers.Patience, "the follower catches up", func() bool { return slices.Contains(follower.fsm.all(), "second") })
		require.Equal(t, want, follower.fsm.all())
	})
}
