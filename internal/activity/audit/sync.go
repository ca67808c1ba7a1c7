//go:build unix

package audit

import (
	"context"
	"fmt"
	"time"

	"github.com/cpctl/cpctl/internal/base/loop"
)

// syncRound lets several callers wait for the result of one sync.
type syncRound struct {
	done chan struct{}
	err  error // may be read after done is closed
}

func newRound() *syncRound { return &syncRound{done: make(chan struct{})} }

// waitSync requests an immediate sync and waits for round r to finish. A sync covers only the audit
// records that were written before it started, so callers that write during a sync wait together
// for the next one.
func (l *Log) waitSync(ctx context.Context, r *syncRound) error {
	loop.Wake(l.syncNow)
	select {
	case <-r.done:
		return r.err
	case <-ctx.Done():
		return fmt.Errorf("sync: %w", ctx.Err())
	}
}

// syncLoop syncs new audit records immediately if a caller is waiting, and otherwise after
// syncDelay.
func (l *Log) syncLoop() {
	defer close(l.syncStopped)
	var later <-chan time.Time
	again := time.NewTicker(retryInterval)
	defer again.Stop()
	for {
		select {
		case <-again.C:
			l.retry()
			continue
		case <-l.unsynced:
			if later == nil {
				later = time.After(syncDelay)
			}
			continue
		case <-later:
		case <-l.syncNow:
		case <-l.quit:
			l.sync()
			return
		}

		later = nil
		l.sync()
	}
}

// retry checks whether another program has moved or changed the current file, and whether writing
// works again after a failure. It runs periodically, so that a node recovers soon after its disk
// does. Otherwise the node would recover only at the next audit event, which may be much later.
func (l *Log) retry() {
	l.mu.Lock()
	defer l.mu.Unlock()

	l.checkPlaceLocked()
	if l.failure == nil && l.file >= 0 {
		return
	}

	err := l.ready()
	if err == nil {
		err = l.recordLost()
	}
	if err != nil {
		if l.failure == nil {
			l.setFailure(err)
		}
		return
	}
	loop.Wake(l.unsynced) // a successful sync then clears the failure
}

// sync syncs the current file and completes the pending round.
func (l *Log) sync() {
	l.mu.Lock()
	r := l.syncRound
	l.syncRound = newRound()
	fd, err := l.file, l.failure
	l.closeUnused() // safe: only this goroutine uses descriptors without holding mu
	l.mu.Unlock()
	if fd >= 0 {
		err = l.opts.Disk.Datasync(fd)
		if err != nil {
			err = fmt.Errorf("sync: %w", err)
		}
	}
	l.mu.Lock()
	l.checkPlaceLocked()
	switch {
	case fd < 0:
	case err != nil: // the kernel may have dropped the data, and would still report success for a later sync
		l.mustRotate = true
		l.failedSyncs.Add(1)
		l.setFailure(err)
	case l.lost == 0:
		l.failure = nil
	}

	l.mu.Unlock()
	r.err = err
	close(r.done)
}
