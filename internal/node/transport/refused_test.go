package transport

import (
	"io"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// refuser is a fake follower over real TCP. It grants every vote and rejects every
// fifth append, as if it could not write its log.
type refuser struct {
	trans   *raft.NetworkTransport
	calls   uint64
	last    uint64 // index of the last accepted entry
	refused atomic.Int64
}

func (f *refuser) serve() {
	for call := range f.trans.Consumer() {
		switch c := call.Command.(type) {
		case *raft.RequestPreVoteRequest:
			call.Respond(&raft.RequestPreVoteResponse{RPCHeader: c.RPCHeader, Term: c.Term, Granted: true}, nil)
		case *raft.RequestVoteRequest:
			call.Respond(&raft.RequestVoteResponse{RPCHeader: c.RPCHeader, Term: c.Term, Granted: true}, nil)
		case *raft.AppendEntriesRequest:
			success := true
			if n := len(c.Entries); n > 0 {
				if f.calls++; f.calls%5 == 0 {
					f.refused.Add(1)
					success = false
				} else {
					f.last = c.Entries[n-1].Index
				}
			}
			call.Respond(&raft.AppendEntriesResponse{RPCHeader: c.RPCHeader, Term: c.Term, LastLog: f.last, Success: success, NoRetryBackoff: true}, nil)
		}
	}
}

// With Raft's pipelining, a single rejected append can stall replication to
// that follower permanently.
func TestLeaderKeepsReplicatingAfterARejection(t *testing.T) {
	t.Parallel()
	logger := NewLogger(slog.New(slog.DiscardHandler), testName)
	transport := func() *raft.NetworkTransport {
		trans, err := raft.NewTCPTransportWithConfig("127.0.0.1:0", nil, &raft.NetworkTransportConfig{
			MaxPool: maxPool, Timeout: CallTimeout, MaxRPCsInFlight: callsInFlight, Logger: logger})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { trans.Close() })
		return trans
	}
	leads, f := transport(), &refuser{trans: transport()}
	go f.serve()
	cfg := raft.DefaultConfig()
	cfg.LocalID, cfg.Logger, cfg.NoLegacyTelemetry = "leader", logger, true
	logs, snaps := raft.NewInmemStore(), raft.NewInmemSnapshotStore()
	voters := raft.Configuration{Servers: []raft.Server{{ID: cfg.LocalID, Address: leads.LocalAddr()}, {ID: "follower", Address: f.trans.LocalAddr()}}}
	if err := raft.BootstrapCluster(cfg, logs, logs, snaps, leads, voters); err != nil {
		t.Fatal(err)
	}
	r, err := raft.NewRaft(cfg, nopFSM{}, logs, logs, snaps, leads)
	if err != nil {
		t.Fatal(err)
	}
	<-r.LeaderCh()
	const enough = 40
	var writers sync.WaitGroup
	for range 4 {
		writers.Go(func() {
			for f.refused.Load() < enough {
				r.Apply([]byte("x"), 0).Error()
			}
		})
	}
	done := make(chan struct{})
	go func() { writers.Wait(); close(done) }()
	select {
	case <-done:
		r.Shutdown().Error()
	case <-time.After(time.Minute):
		state := r.State()
		r.Shutdown() // do not wait: a stalled Raft never finishes shutting down
		t.Fatalf("%d refusals, and then nothing more was sent: the node is %v", f.refused.Load(), state)
	}
}

// nopFSM is a state machine that discards everything.
type nopFSM struct{}

func (nopFSM) Apply(*raft.Log) any                 { return nil }
func (nopFSM) Snapshot() (raft.FSMSnapshot, error) { return frozenLines(nil), nil }
func (nopFSM) Restore(r io.ReadCloser) error       { return r.Close() }
