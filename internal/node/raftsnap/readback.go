package raftsnap

import (
	"fmt"
	"io"
	"log/slog"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/cpctl/cpctl/pkg/snapshot"
	"github.com/cpctl/cpctl/pkg/store"
)

// ReadBack verifies each new snapshot by reading it before it is finalized. Raft compacts the log
// after a snapshot, and from then on the node cannot start without that snapshot.
type ReadBack struct {
	Image func() *store.Image // the newest state of the node
	Log   *slog.Logger

	mu     sync.Mutex
	failed error         // why the last snapshot was unreadable, or nil
	pause  time.Duration // current backoff
	next   time.Time     // end of the backoff
}

// The backoff after an unreadable snapshot starts at firstPause and doubles up to maxPause.
const (
	firstPause = time.Minute
	maxPause   = time.Hour
)

// Check reads a finished snapshot. An error prevents Raft from using the snapshot and from
// compacting the log.
//
// Check skips snapshots received from the leader, which are newer than the state. Raft restores
// those before it compacts the log.
func (b *ReadBack) Check(m *raft.SnapshotMeta, archive io.Reader) error {
	img := b.Image()
	if m.Index > img.Index {
		return nil
	}

	_, err := snapshot.Read(&sharedReader{archive, img}, snapshot.Limits{})
	if err != nil {
		err = fmt.Errorf("cannot read the snapshot that was just written: %w", err)
	}
	b.note(err)
	return err
}

// sharedReader reads an archive whose documents are mostly in memory already.
type sharedReader struct {
	io.Reader
	img *store.Image
}

// Get lets snapshot.Read reuse the image's documents, which saves memory.
func (r *sharedReader) Get(path string) *store.Doc { return r.img.Get(path) }

// note records the result of a check and updates the backoff.
func (b *ReadBack) note(err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if err == nil {
		if b.failed != nil {
			b.Log.Info("new snapshots pass verification again")
		}
		b.failed, b.pause = nil, 0
		return
	}

	b.pause = min(max(2*b.pause, firstPause), maxPause)
	b.next = time.Now().Add(b.pause)
	b.failed = err
	b.Log.Error("discarded a new snapshot that could not be read after it was written, so the Raft log keeps growing: check this machine's disk and memory, "+
		"run cpctl snapshot save on another node, and upgrade cpctl if a newer version is available", "error", err, "again", b.pause)
}

// Failed returns why the last snapshot could not be read, nil if it could.
func (b *ReadBack) Failed() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.failed
}

// Hold returns an error during the backoff after an unreadable snapshot.
func (b *ReadBack) Hold() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.failed == nil || !time.Now().Before(b.next) {
		return nil
	}
	return fmt.Errorf("the last snapshot was discarded; next attempt at %s: %w", b.next.UTC().Format(time.RFC3339), b.failed)
}
