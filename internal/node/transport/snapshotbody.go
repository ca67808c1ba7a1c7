package transport

import (
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/cpctl/cpctl/internal/node/raftsnap"
)

// Raft receives snapshots in its main loop, without a timeout. If the leader's machine disappears
// during a transfer, this node can neither vote nor follow the next leader until TCP times out,
// which blocks writes in a three-node cluster for minutes. The transport therefore disconnects a
// silent leader, which unblocks the main loop.

// silentLeader is how long a leader may send neither heartbeats nor data during a snapshot
// transfer. A slow disk on the leader stalls the data but not the heartbeats.
const silentLeader = 2 * time.Second

// silenceWithin returns silentLeader, or the election timeout if that is longer. Heartbeats are
// then less frequent, and a shorter limit would keep restarting the transfer.
func silenceWithin(electionTimeout time.Duration) time.Duration {
	return max(silentLeader, electionTimeout)
}

// snapshotBody is the body of a snapshot that a leader sends.
type snapshotBody struct {
	io.Reader
	waiting atomic.Pointer[time.Time] // start of the pending Read, or nil
	ended   chan struct{}             // closed at EOF or on a read error
	end     sync.Once

	// isOutdated reports whether Raft has applied entries after the snapshot. Raft would go back to the
	// snapshot's index, and panic if the log is compacted before it has applied them again.
	isOutdated func() bool
}

func (b *snapshotBody) Read(p []byte) (int, error) {
	now := time.Now()
	b.waiting.Store(&now)
	n, err := b.Reader.Read(p)
	b.waiting.Store(nil)

	if err != nil {
		b.end.Do(func() { close(b.ended) })
	}
	// Raft reads the body in its main loop, so it applies nothing between this check and the installation.
	// The error waits for the end, because the leader reads no response before it has sent everything.
	if err == io.EOF && b.isOutdated() {
		return n, raftsnap.ErrOutdated
	}
	return n, err
}

// silent reports whether neither data nor a heartbeat has arrived for longer than limit. contact
// is the time of the last heartbeat.
func (b *snapshotBody) silent(contact *time.Time, limit time.Duration) bool {
	since := b.waiting.Load()
	if since == nil {
		return false
	}
	if contact != nil && contact.After(*since) {
		since = contact
	}
	return time.Since(*since) > limit
}

// watchSnapshot starts monitoring the body of an InstallSnapshot RPC. It ignores other RPCs.
func (t *Transport) watchSnapshot(call raft.RPC) raft.RPC {
	request, ok := call.Command.(*raft.InstallSnapshotRequest)
	if !ok || call.Reader == nil {
		return call
	}

	body := &snapshotBody{Reader: call.Reader, ended: make(chan struct{})}
	body.isOutdated = func() bool {
		r := t.serves.Load()
		return r != nil && r.AppliedIndex() > request.LastLogIndex
	}
	call.Reader = body
	go t.hangUpOnSilence(body, string(request.ID))
	return call
}

// hangUpOnSilence disconnects the sender of a snapshot if it goes silent. It returns when the
// transfer ends.
func (t *Transport) hangUpOnSilence(body *snapshotBody, sender string) {
	silence := silenceWithin(t.config.ElectionTimeout)
	tick := time.NewTicker(silence / 4)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-body.ended:
			return
		case <-t.alive.Done():
			return
		}

		if body.silent(t.contact.Load(), silence) {
			t.config.Log.Warn("the leader stopped responding during a snapshot transfer", "leader", sender)
			t.layer.hangUp(sender)
			return
		}
	}
}
