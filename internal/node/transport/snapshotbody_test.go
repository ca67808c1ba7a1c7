package transport

import (
	"io"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/cpctl/cpctl/test/support/peers"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// If the leader's machine dies while it sends a snapshot, the connection stays open
// but delivers no more data.
func TestSnapshotTransferFailsWhenTheLeaderGoesSilent(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		ca := peers.NewCA(t)
		leader := newWirePeer(t, ca, "n1").transportAlone()
		follower := newWirePeer(t, ca, "n2")
		receiver := follower.transportAlone()

		body, rest := io.Pipe() // the rest is never sent
		defer rest.Close()
		request := &raft.InstallSnapshotRequest{RPCHeader: leader.self, SnapshotVersion: 1, Term: 1, Size: 1 << 20}
		go leader.NetworkTransport.InstallSnapshot(follower.server().ID, follower.addr, request, new(raft.InstallSnapshotResponse), body)
		if _, err := rest.Write([]byte("the beginning")); err != nil {
			t.Fatal(err)
		}

		call := <-receiver.Consumer()
		read := make(chan error, 1)
		go func() {
			_, err := io.Copy(io.Discard, call.Reader)
			read <- err
		}()
		select {
		case err := <-read:
			if err == nil {
				t.Error("half a snapshot was read without an error")
			}
		case <-time.After(time.Minute):
			t.Error("raft's main loop would wait for the rest forever")
		}
		call.Respond(new(raft.InstallSnapshotResponse), nil)
	})
}

func TestSnapshotTransferWaitsForALiveLeader(t *testing.T) {
	now := time.Now()
	long, moment := now.Add(-2*silentLeader), now
	usual, slow := silenceWithin(500*time.Millisecond), silenceWithin(5*silentLeader)
	for _, tt := range []struct {
		fact             string
		waiting, contact *time.Time
		limit            time.Duration
		want             bool
	}{
		{"no data for a long time", &long, nil, usual, true},
		{"no data and no heartbeats", &long, &long, usual, true},
		{"heartbeats arrive", &long, &moment, usual, false},
		{"data arrives", &moment, &long, usual, false},
		{"busy writing received data", nil, &long, usual, false},
		{"a longer election timeout", &long, &long, slow, false},
	} {
		body := new(snapshotBody)
		body.waiting.Store(tt.waiting)
		if got := body.silent(tt.contact, tt.limit); got != tt.want {
			t.Errorf("%s: silent is %v, want %v", tt.fact, got, tt.want)
		}
	}
}

// transportAlone returns the peer's transport without starting Raft.
func (p *wirePeer) transportAlone() *Transport {
	trans := p.newTransport(hclog.NewNullLogger())
	p.t.Cleanup(func() { trans.Close() })
	return trans
}
