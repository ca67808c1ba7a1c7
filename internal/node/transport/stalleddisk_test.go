package transport

import (
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/peers"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// StandBack suppresses a leader's heartbeats. They resume after the given time if no
// other node was elected.
func TestPausedHeartbeatsResumeWithoutANewLeader(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		ca := peers.NewCA(t)
		leader, follower := newWirePeer(t, ca, "n1"), newWirePeer(t, ca, "n2")
		follower.start()
		calls := leader.newTransport(hclog.NewNullLogger())
		defer calls.Close()
		beat := func() error {
			return calls.AppendEntries(follower.server().ID, follower.addr, heartbeatOf(leader, 7), new(raft.AppendEntriesResponse))
		}

		calls.StandBack(time.Hour)
		if err := beat(); !errors.Is(err, errStandsBack) {
			t.Errorf("a heartbeat while it stands back: %v", err)
		}
		calls.StandBack(time.Millisecond)
		poll.Until(t, peers.Patience, "heartbeats", func() bool { return beat() == nil })
	})
}

// The transport learns of the new leader even while Raft is blocked on its disk.
func TestNewLeaderIsKnownWhileRaftIsBlocked(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		ca := peers.NewCA(t)
		leader, next := newWirePeer(t, ca, "n1"), newWirePeer(t, ca, "n2")
		var hangs atomic.Bool
		storing, disk := make(chan struct{}, 8), make(chan struct{})
		leader.storing = func() {
			if hangs.Load() {
				storing <- struct{}{}
				<-disk
			}
		}
		leadingAlone(t, leader)
		calls := next.newTransport(hclog.NewNullLogger())
		defer calls.Close()

		hangs.Store(true)
		waits := leader.raft.Apply([]byte("waits"), time.Second)
		<-storing
		term := leader.raft.CurrentTerm() + 1
		answered := make(chan error, 1)
		go func() {
			answered <- calls.AppendEntries(leader.server().ID, leader.addr, heartbeatOf(next, term), new(raft.AppendEntriesResponse))
		}()
		poll.Until(t, peers.Patience, "the next leader", func() bool {
			_, id, elected := leader.trans.Successor()
			return elected && id == next.server().ID
		})

		close(disk)
		if err := <-answered; err != nil {
			t.Error(err)
		}
		waits.Error() // either outcome is fine
		if _, id, elected := leader.trans.Successor(); elected {
			t.Errorf("%s is still said to lead though raft knows the term", id)
		}
	})
}
