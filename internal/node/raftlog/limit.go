package raftlog

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/hashicorp/raft"

	"github.com/cpctl/cpctl/internal/base/loop"
)

// DefaultKeptBytes is the size of the recent entries kept for followers that lag slightly. When
// older entries exceed three times this size, the log is compacted up to a snapshot. Followers
// that lag further receive the snapshot, which is smaller than the deleted entries.
const DefaultKeptBytes = 32 << 20

const (
	limitInterval = 500 * time.Millisecond
	cutPause      = 5 * time.Second // delay after a compaction
	cutLongPause  = time.Minute     // delay after a failed compaction, usually due to a full disk

	quietTime = 10 * time.Second // time without new entries after which the log is idle
)

// Limit bounds the size of a log and the time needed to replay it. Raft only limits the number
// of entries, but a restore writes a few large entries that hold every changed document.
type Limit struct {
	Store *Store
	Kept  int64 // bytes of recent entries to keep

	// Snapshot makes Raft take a snapshot.
	Snapshot func() error
	// Due reports whether startup would be slow without a new snapshot. quiet means that the log
	// is idle, so a snapshot would not delay any writer.
	Due func(quiet bool) bool
	// Paused reports whether compaction is suspended.
	Paused func() bool
	Log    *slog.Logger
}

// Run compacts the log whenever it is too long, until ctx is done.
func (l Limit) Run(ctx context.Context) {
	var next time.Time
	var last uint64
	changed := time.Now()
	for range loop.Every(ctx, limitInterval) {
		if index, err := l.Store.LastIndex(); err == nil && index != last {
			last, changed = index, time.Now()
		}
		excess, due := l.Store.Excess(l.Kept), l.Due(time.Since(changed) >= quietTime)
		if (excess == 0 && !due) || l.Paused() || time.Now().Before(next) {
			continue
		}

		next = time.Now().Add(cutPause)
		begun := time.Now()
		err := l.cut(due)
		switch {
		case errors.Is(err, ErrClosed), errors.Is(err, raft.ErrRaftShutdown):
		case err != nil:
			next = time.Now().Add(cutLongPause)
			l.Log.Warn("failed to compact the log", "bytes", excess, "error", err)
		case due:
			l.Log.Info("took a snapshot after many changes", "took", time.Since(begun))
		default:
			l.Log.Info("compacted the log", "bytes", excess, "took", time.Since(begun))
		}
	}
}

// Excess returns how many bytes of old entries should be deleted, or 0 if there are too few to
// be worth a compaction.
func (s *Store) Excess(kept int64) int64 {
	old := s.BytesBefore(kept)
	if old > 3*kept {
		return old
	}
	return 0
}

// cut compacts the log up to the newest snapshot. It takes a new snapshot if one is due or if the
// existing snapshot frees too little.
func (l Limit) cut(due bool) error {
	if !due {
		err := l.trimToSnapshot()
		if err != nil || l.Store.Excess(l.Kept) == 0 {
			return err
		}
	}

	err := l.Snapshot()
	if err != nil && !errors.Is(err, raft.ErrNothingNewToSnapshot) {
		return err
	}
	return l.trimToSnapshot()
}

func (l Limit) trimToSnapshot() error {
	mark, err := l.Store.NewestSnapshot()
	if err != nil {
		return err
	}
	return l.Store.Trim(mark.Index, l.Kept)
}
