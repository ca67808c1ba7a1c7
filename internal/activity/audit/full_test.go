package audit

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/cpctl/cpctl/internal/base/disk"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/faultdisk"
)

// gatedDisk is a disk whose syncs block until the test releases them.
type gatedDisk struct {
	disk.Real
	release chan struct{}
	syncs   atomic.Int64
}

func (h *gatedDisk) Datasync(fd int) error {
	h.syncs.Add(1)
	<-h.release
	return h.Real.Datasync(fd)
}

func TestRecordDoesNotWaitForASync(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := &gatedDisk{release: make(chan struct{})}
		l := Open(Options{Dir: t.TempDir(), Node: "n1", Disk: h})
		l.Record(event(1))
		poll.Until(t, patience, "the line is on its way to the disk", func() bool { return h.syncs.Load() == 1 })
		recorded := make(chan struct{})
		go func() {
			defer close(recorded)
			for i := range 100 {
				l.Record(event(i))
			}
			if err := l.Ask(context.Background(), event(1)); err != nil {
				t.Errorf("nothing is required, and %v", err)
			}
		}()
		select {
		case <-recorded:
		case <-time.After(patience):
			t.Error("a line waits for a sync")
		}
		close(h.release)
		l.Close()
	})
}

func TestConcurrentRequiredWritesShareAnFsync(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := &gatedDisk{release: make(chan struct{})}
		dir := t.TempDir()
		l := Open(Options{Dir: dir, Node: "n1", Disk: h, Required: true})
		const callers = 64
		var answered atomic.Int64
		var asked sync.WaitGroup
		for i := range callers {
			asked.Go(func() {
				if err := l.Ask(context.Background(), event(i)); err != nil {
					t.Error(err)
				}
				answered.Add(1)
			})
			if i == 0 { // otherwise all callers could write before the first sync, and need no second one
				poll.Until(t, patience, "the first sync has started", func() bool { return h.syncs.Load() == 1 })
			}
		}
		poll.Until(t, patience, "all have written and one sync is under way", func() bool {
			l.mu.Lock()
			defer l.mu.Unlock()
			return l.lastSeq == callers && h.syncs.Load() == 1
		})
		if n := answered.Load(); n > 0 {
			t.Errorf("%d returned before the sync", n)
		}
		h.release <- struct{}{} // the first sync covers the lines written before it started
		poll.Until(t, patience, "only the first caller has returned, and the second sync has started", func() bool {
			return answered.Load() == 1 && h.syncs.Load() == 2
		})
		h.release <- struct{}{} // the second sync covers the remaining lines
		asked.Wait()
		if n := h.syncs.Load(); n > 3 { // allow for one periodic sync in addition to those two
			t.Errorf("%d syncs for %d callers", n, callers)
		}
		close(h.release)
		l.Close()
		if r := wantIntact(t, dir); r.Lines != callers {
			t.Errorf("%d lines, want %d", r.Lines, callers)
		}
	})
}

func TestRequiredWriteCanBeCanceledOnAHungDisk(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := &gatedDisk{release: make(chan struct{})}
		l := Open(Options{Dir: t.TempDir(), Node: "n1", Disk: h, Required: true})
		ctx, cancel := context.WithCancel(context.Background())
		cancel()
		if err := l.Ask(ctx, event(1)); !errors.Is(err, store.ErrUnavailable) {
			t.Errorf("got %v, want unavailable", err)
		}
		close(h.release)
		l.Close()
	})
}

// full is a faultdisk hook that simulates a full disk.
func full(call, _ string) error {
	if call == "create" || call == "pwrite" || call == "write" {
		return unix.ENOSPC
	}
	return nil
}

func brokenSync(call, _ string) error {
	if call == "datasync" {
		return unix.EIO
	}
	return nil
}

func TestRequiredWriteReportsDiskErrors(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		for fact, fail := range map[string]func(call, name string) error{"a full disk": full, "a disk that does not sync": brokenSync} {
			var f faultdisk.Disk
			dir := filepath.Join(t.TempDir(), "audit")
			l := Open(Options{Dir: dir, Node: "n1", Disk: &f, Required: true})
			ask := func() error { return l.Ask(context.Background(), event(1)) }
			if err := ask(); err != nil {
				t.Errorf("before %s: %v", fact, err)
			}
			f.Set(fail)
			for range 3 {
				err := ask()
				if !errors.Is(err, store.ErrUnavailable) || !strings.Contains(err.Error(), l.Path()) {
					t.Errorf("%s: got %v, want unavailable with the file", fact, err)
				}
			}
			if l.Failing() == "" {
				t.Errorf("%s: the log reports no failure", fact)
			}
			f.Set(nil)
			if err := ask(); err != nil || l.Failing() != "" {
				t.Errorf("after %s: %v, failing: %q", fact, err, l.Failing())
			}
			l.Close()
			wantIntact(t, dir)
			if got := ofType(lines(t, dir), "client.create"); len(got) < 2 || got[0].Result != Asked {
				t.Errorf("%s: %d lines, the first is %+v", fact, len(got), got[0])
			}
		}
	})
}

// After a failed sync, a later sync of the same file guarantees nothing, so the file
// gets no more lines.
func TestFailedSyncStartsANewFile(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var f faultdisk.Disk
		dir := filepath.Join(t.TempDir(), "audit")
		l := Open(Options{Dir: dir, Node: "n1", Disk: &f, Required: true})
		f.Set(brokenSync)
		_ = l.Ask(context.Background(), event(1))
		f.Set(nil)
		if err := l.Ask(context.Background(), event(2)); err != nil {
			t.Fatal(err)
		}
		l.Close()
		if r := wantIntact(t, dir); r.Files != 2 || r.Lines != 2 {
			t.Errorf("%d lines in %d files, want 2 in 2", r.Lines, r.Files)
		}
	})
}

// scriptedSyncs is a disk on which the nth sync of a file waits for its result in results[n]. Later syncs
// succeed.
type scriptedSyncs struct {
	disk.Real
	results []chan error
	syncs   atomic.Int64
}

func (d *scriptedSyncs) Datasync(fd int) error {
	if n := int(d.syncs.Add(1)) - 1; n < len(d.results) {
		return <-d.results[n]
	}
	return d.Real.Datasync(fd)
}

// The kernel reports a failed writeback only once, so the success of the next sync says nothing about
// a record that was already in the file.
func TestRequiredWriteFailsIfItOverlapsAFailedSync(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		first := make(chan error)
		l := Open(Options{Dir: t.TempDir(), Node: "n1", Disk: &scriptedSyncs{results: []chan error{first}}, Required: true})
		defer l.Close()
		asked := make(chan error)
		for i := range 2 { // the second record is written during the sync of the first
			go func() { asked <- l.Ask(t.Context(), event(i)) }()
			synctest.Wait()
		}

		first <- unix.EIO
		assert.ErrorIs(t, <-asked, store.ErrUnavailable)
		assert.ErrorIs(t, <-asked, store.ErrUnavailable)
		assert.NoError(t, l.Ask(t.Context(), event(2)), "a request after the failure")
	})
}

// A rotation may get the error that the concurrent sync of a request would otherwise have reported.
func TestRequiredWriteFailsIfARotationCannotSyncIt(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		request, rotation := make(chan error), make(chan error, 1)
		fs := &scriptedSyncs{results: []chan error{request, rotation}}
		l := Open(Options{Dir: t.TempDir(), Node: "n1", Disk: fs, Required: true, fileBytes: 1})
		defer l.Close()
		asked := make(chan error)
		go func() { asked <- l.Ask(t.Context(), event(1)) }()
		synctest.Wait()

		rotation <- unix.EIO
		l.Record(event(2))
		request <- nil
		assert.ErrorIs(t, <-asked, store.ErrUnavailable)
		assert.NoError(t, l.Ask(t.Context(), event(3)), "a request after the failure")
	})
}

func TestLostLinesAreCountedAndLogged(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var logged bytes.Buffer
		var f faultdisk.Disk
		dir := filepath.Join(t.TempDir(), "audit")
		l := Open(Options{Dir: dir, Node: "n1", Disk: &f, Log: slog.New(slog.NewTextHandler(&logged, nil))})
		l.Record(event(1))
		f.Set(full)
		for i := range 1000 {
			l.Record(event(i))
		}
		if !strings.Contains(l.Failing(), "no space") {
			t.Errorf("it fails because of %q", l.Failing())
		}
		f.Set(nil)
		l.Record(event(2))
		l.Close()
		wantIntact(t, dir)
		all := lines(t, dir)
		require.Len(t, all, 3)
		assert.Equal(t, TypeLost, all[1].Type)
		assert.Regexp(t, "^audit records that could not be written: 1000;", all[1].Message)
		if n := strings.Count(logged.String(), "level=ERROR"); n != 1 { // one error in total, not one per line
			t.Errorf("the node's log has %d errors:\n%s", n, logged.String())
		}
	})
}

// The last free disk space is reserved for the Raft log.
func TestLogDoesNotUseSpaceReservedForRaft(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var spare atomic.Bool
		o := Options{Dir: filepath.Join(t.TempDir(), "audit"), Node: "n1", Space: func() (bool, uint64) { return spare.Load(), 0 }}
		for _, required := range []bool{false, true} {
			spare.Store(true)
			o.Required = required
			l := Open(o)
			l.Record(event(1))
			size := len(content(t, o.Dir, current))
			spare.Store(false)
			l.Record(event(2))
			if err := l.Ask(context.Background(), event(3)); required != errors.Is(err, store.ErrUnavailable) {
				t.Errorf("required: %v, got %v", required, err)
			}
			if now := len(content(t, o.Dir, current)); now != size {
				t.Errorf("%d bytes were written on a disk that is short", now-size)
			}
			spare.Store(true)
			l.Record(event(4))
			l.Close()
			wantIntact(t, o.Dir)
		}
	})
}

// A node starts even on a failing disk, and the audit log opens once the disk works.
func TestOpenIsRetriedAfterADiskError(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var f faultdisk.Disk
		var at atomic.Int64
		f.Set(func(call, _ string) error {
			if call == "create" {
				return unix.EROFS
			}
			return nil
		})
		dir := filepath.Join(t.TempDir(), "audit")
		l := Open(Options{Dir: dir, Node: "n1", Disk: &f, Now: func() time.Time { return time.Unix(at.Load(), 0) }})
		l.Record(event(1))
		if l.Failing() == "" {
			t.Error("nothing fails")
		}
		f.Set(nil)
		at.Add(2)
		l.Record(event(2))
		l.Close()
		if all := lines(t, dir); len(all) != 2 || all[0].Type != TypeLost {
			t.Errorf("%d lines, the first is %+v", len(all), all[0])
		}
	})
}

// The log stops reporting a failure once the disk works again, even if no new event
// arrives.
func TestLogRecoversWithoutANewEvent(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var f faultdisk.Disk
		dir := filepath.Join(t.TempDir(), "audit")
		l := Open(Options{Dir: dir, Node: "n1", Disk: &f})
		defer l.Close()
		l.Record(event(1))
		f.Set(full)
		l.Record(event(2))
		if l.Failing() == "" {
			t.Fatal("it writes on a full disk")
		}
		f.Set(nil)
		poll.Until(t, patience, "the log recovers", func() bool { return l.Failing() == "" })
		if all := lines(t, dir); len(all) != 2 || all[1].Type != TypeLost {
			t.Errorf("%+v, want a record of the lost line", all)
		}
	})
}
