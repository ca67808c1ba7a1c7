//go:build linux || darwin

package main

import (
	"context"
	"io"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/test/poll"
)

// If a heartbeat could change the term while the main loop is busy, a deposed leader would store its entry
// with its successor's term.
func TestHeartbeatWaitsForTheMainLoop(t *testing.T) {
	key, err := pki.NewClusterKey()
	if err != nil {
		t.Fatal(err)
	}
	m, err := open(t.TempDir(), "a", "0b0e8e5c-0c57-4a43-9d0e-5a3c1f0f7c11", key)
	if err != nil {
		t.Fatal(err)
	}
	defer m.close()
	peer, err := raft.NewTCPTransport("127.0.0.1:0", nil, 1, 2*time.Second, io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	defer peer.Close()
	header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte("b"), Addr: []byte(peer.LocalAddr())}

	// The main loop calls an observer's filter, so the filter can hold it up.
	var busy atomic.Bool
	held, release := context.WithCancel(t.Context())
	defer release()
	m.raft.RegisterObserver(raft.NewObserver(nil, false, func(o *raft.Observation) bool {
		if _, ok := o.Data.(raft.RequestVoteRequest); ok {
			busy.Store(true)
			<-held.Done()
		}
		return false
	}))
	go peer.RequestVote(m.server.ID, m.server.Address, &raft.RequestVoteRequest{RPCHeader: header, Term: 1}, new(raft.RequestVoteResponse))
	poll.Until(t, time.Minute, "the main loop is busy", busy.Load)

	heartbeat := &raft.AppendEntriesRequest{RPCHeader: header, Term: 7}
	err = peer.AppendEntries(m.server.ID, m.server.Address, heartbeat, new(raft.AppendEntriesResponse))
	if term := m.raft.CurrentTerm(); err == nil || term == heartbeat.Term {
		t.Errorf("heartbeat = %v, term = %d, want a timeout and the old term", err, term)
	}
	release()
	poll.Until(t, time.Minute, "the heartbeat is handled", func() bool { return m.raft.CurrentTerm() == heartbeat.Term })
}
