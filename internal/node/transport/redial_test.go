package transport

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/cpctl/cpctl/internal/node/clusterinfo"
	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/peers"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// dialCounter counts a node's outgoing connection attempts.
type dialCounter struct {
	next  func(ctx context.Context, address string) (net.Conn, error)
	tried atomic.Int64
	good  atomic.Bool // whether dials succeed
}

func (d *dialCounter) dial(ctx context.Context, address string) (net.Conn, error) {
	d.tried.Add(1)
	if !d.good.Load() {
		return nil, syscall.ECONNREFUSED
	}
	return d.next(ctx, address)
}

// triesAgain waits for several more connection attempts.
func (d *dialCounter) triesAgain(t *testing.T) {
	t.Helper()
	before := d.tried.Load()
	poll.Until(t, peers.Patience, "further attempts", func() bool { return d.tried.Load() > before+4 })
}

// The call keeps redialing instead of failing, because Raft backs off for up to ten
// seconds after failed calls.
func TestAppendEntriesWaitsForAnOfflineFollower(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		ca := peers.NewCA(t)
		leader, follower := newWirePeer(t, ca, "n1"), newWirePeer(t, ca, "n2")
		dials := dialCounter{next: leader.dialer}
		leader.dialer = dials.dial
		leadingAlone(t, leader)
		if err := leader.raft.AddNonvoter(follower.server().ID, follower.addr, 0, 5*time.Second).Error(); err != nil {
			t.Fatal(err)
		}

		request := heartbeatOf(leader, leader.raft.CurrentTerm())
		request.LeaderCommitIndex = 1 // makes it a regular append, not a heartbeat
		answered := make(chan error, 1)
		var answer raft.AppendEntriesResponse
		go func() {
			answered <- leader.trans.AppendEntries(follower.server().ID, follower.addr, request, &answer)
		}()
		dials.triesAgain(t)
		follower.start()
		dials.good.Store(true)
		if err := <-answered; err != nil || !answer.Success {
			t.Errorf("answer %+v, %v", answer, err)
		}
	})
}

// A call to an offline follower stops redialing once its response is no longer needed.
func TestAppendEntriesGivesUpWhenNoLongerNeeded(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		ca := peers.NewCA(t)
		leader, away, other := newWirePeer(t, ca, "n1"), newWirePeer(t, ca, "n2"), newWirePeer(t, ca, "n3")
		dials := dialCounter{next: leader.dialer}
		leader.dialer = dials.dial
		leadingAlone(t, leader)
		calls := other.newTransport(leader.trans.config.Log)
		defer calls.Close()

		for _, c := range []struct {
			fact string
			end  func() error
		}{
			{"leadership is to be transferred", func() error { leader.trans.BeginTransfer(); return nil }},
			{"the follower has another address", func() error {
				return leader.raft.AddNonvoter(away.server().ID, clusterinfo.JoinAddress("n2-id", "127.0.0.1:1"), 0, 5*time.Second).Error()
			}},
			{"the follower is removed", func() error { return leader.raft.RemoveServer(away.server().ID, 0, 5*time.Second).Error() }},
			{"another node leads", func() error {
				next := heartbeatOf(other, leader.raft.CurrentTerm()+1)
				return calls.AppendEntries(leader.server().ID, leader.addr, next, new(raft.AppendEntriesResponse))
			}},
			{"raft stops", func() error {
				stopped := leader.raft.Shutdown()
				return errors.Join(leader.trans.Close(), stopped.Error())
			}},
		} {
			leaderOf(t, leader)
			if err := leader.raft.AddNonvoter(away.server().ID, away.addr, 0, 5*time.Second).Error(); err != nil {
				t.Fatalf("%s: %v", c.fact, err)
			}
			request := heartbeatOf(leader, leader.raft.CurrentTerm())
			request.LeaderCommitIndex = 1
			answered := make(chan error, 1)
			go func() {
				answered <- leader.trans.AppendEntries(away.server().ID, away.addr, request, new(raft.AppendEntriesResponse))
			}()
			dials.triesAgain(t)
			select {
			case err := <-answered:
				t.Fatalf("it ended before %s: %v", c.fact, err)
			default:
			}

			if err := c.end(); err != nil {
				t.Fatalf("%s: %v", c.fact, err)
			}
			select {
			case err := <-answered:
				if err == nil {
					t.Errorf("%s: the call succeeded without the follower", c.fact)
				}
			case <-time.After(time.Minute):
				t.Fatalf("it goes on although %s", c.fact)
			}
		}
	})
}

// Sending starts only once the follower is reachable, because the snapshot's reader
// cannot be rewound.
func TestInstallSnapshotWaitsForAnOfflineFollower(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		ca := peers.NewCA(t)
		leader, follower := newWirePeer(t, ca, "n1"), newWirePeer(t, ca, "n2")
		members := raft.Configuration{Servers: []raft.Server{leader.server(), follower.server()}}
		members.Servers[1].Suffrage = raft.Nonvoter
		leader.hasSnapshot(40, 3, members)
		dials := dialCounter{next: leader.dialer}
		leader.dialer = dials.dial
		leader.start()
		leaderOf(t, leader)

		kept, err := leader.snaps.List()
		if err != nil {
			t.Fatal(err)
		}
		meta, state, err := leader.snaps.Open(kept[0].ID)
		if err != nil {
			t.Fatal(err)
		}
		defer state.Close()
		term := leader.raft.CurrentTerm()
		request := &raft.InstallSnapshotRequest{RPCHeader: heartbeatOf(leader, term).RPCHeader, SnapshotVersion: meta.Version, Term: term, Leader: []byte(leader.addr),
			LastLogIndex: meta.Index, LastLogTerm: meta.Term, Size: meta.Size, Configuration: raft.EncodeConfiguration(meta.Configuration), ConfigurationIndex: meta.ConfigurationIndex}
		answered := make(chan error, 1)
		var answer raft.InstallSnapshotResponse
		go func() {
			answered <- leader.trans.InstallSnapshot(follower.server().ID, follower.addr, request, &answer, state)
		}()
		dials.triesAgain(t)
		follower.start()
		dials.good.Store(true)
		err = <-answered
		if err != nil || !answer.Success {
			t.Errorf("answer %+v, %v; want the snapshot to arrive", answer, err)
		}
		wantLines(t, []string{"from the snapshot"}, follower)
	})
}
