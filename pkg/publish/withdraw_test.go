package publish

import (
	"context"
	"errors"
	"maps"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"golang.org/x/sys/unix"

	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/poll"
)

const why = "another state than the others"

func withdrawn(t *testing.T, dir string) bool {
	t.Helper()
	a, err := ReadApplied(filepath.Join(dir, dataName))
	return err == nil && a.State == StateWithdrawn && a.BootID == ""
}

// After Withdraw marks the files invalid, they stay unchanged, the status
// reports nothing as published, and later states are ignored.
func TestFilesMarkedInvalidStayUnchanged(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	w := acme(t)
	p := started(t, dir, w)
	before := files(t, dir)
	waiting := make(chan error, 1)
	go func() { waiting <- p.Wait(context.Background(), 1000) }()
	poll.Until(t, patience, "somebody waits", func() bool { p.mu.Lock(); defer p.mu.Unlock(); return len(p.waiters) > 0 })
	p.Withdraw(why)
	if err := <-waiting; !errors.Is(err, store.ErrUnavailable) || !strings.Contains(err.Error(), why) {
		t.Errorf("a pending Wait returned %v", err)
	}
	poll.Until(t, patience, "the marker says so", func() bool { return withdrawn(t, dir) })
	w.set(store.ClientPath("acme", "web"), 3)
	img, changed := w.image()
	p.Publish(img, changed)
	p.Idle(img.Index + 1)
	if p.mu.Lock(); !p.queue.empty() {
		t.Error("it is kept for later")
	}
	p.mu.Unlock()
	if _, err := p.Check(img, true); !errors.Is(err, store.ErrUnavailable) || !strings.Contains(err.Error(), why) {
		t.Errorf("a check with repair: %v", err)
	}
	st := p.Status()
	assert.True(t, st.Degraded, "Degraded")
	assert.Equal(t, ReasonDrift, st.Reason)
	assert.False(t, st.Ready, "Ready")
	assert.Zero(t, st.PublishedIndex, "PublishedIndex")
	if err := p.Close(); err == nil {
		t.Error("it closes with files that are up to date")
	}
	if !withdrawn(t, dir) || !maps.Equal(files(t, dir), before) {
		t.Error("the files were changed")
	}

	// After a restart, the files are marked invalid again before anything is
	// published.
	p = open(t, dir)
	p.Withdraw(why)
	p.Start(img)
	w.set(store.ClientPath("acme", "web"), 4)
	right, _ := w.image()
	p.Publish(right, []string{store.ClientPath("acme", "web")})
	if _, err := p.Check(nil, false); !errors.Is(err, store.ErrUnavailable) {
		t.Errorf("a check after a restart: %v", err)
	}
	if !withdrawn(t, dir) || !maps.Equal(files(t, dir), before) {
		t.Error("the files were changed by a restart")
	}

	// Readmit accepts any state, older or newer, and publishing resumes from there.
	old := newWorld(t)
	old.tenant("other", 7, "app")
	other, _ := old.image()
	p.Readmit(other)
	wait(t, p, other.Index)
	check(t, p, dir, other)
	old.set(store.ClientPath("other", "app"), 9)
	check(t, p, dir, old.publish(p))
	if withdrawn(t, dir) {
		t.Error("the files are still withdrawn")
	}
}

// check compares the files with a state.
func check(t *testing.T, p *Publisher, dir string, img *store.Image) {
	t.Helper()
	faults, err := p.Check(img, false)
	assert.NoError(t, err, "Check at index %d", img.Index)
	assert.Empty(t, faults, "Check at index %d", img.Index)
	st := p.Status()
	assert.False(t, st.Degraded, "Degraded at index %d: %+v", img.Index, st)

	a, err := ReadApplied(filepath.Join(dir, dataName))
	if assert.NoError(t, err, "ReadApplied at index %d", img.Index) {
		assert.Equal(t, img.Index, a.Index, "the marker's index")
		assert.Equal(t, StateDone, a.State, "the marker at index %d", img.Index)
		assert.Equal(t, img.DataDigest(), a.Digest, "the marker at index %d", img.Index)
	}
}

// After a restart, files that the previous process marked invalid are verified
// again.
func TestFilesMarkedInvalidAreVerifiedAtRestart(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	w := acme(t)
	p := started(t, dir, w)
	p.Withdraw(why)
	poll.Until(t, patience, "the marker says so", func() bool { return withdrawn(t, dir) })
	p.Close()
	w.set(store.ClientPath("acme", "web"), 3)
	img, _ := w.image()
	p = open(t, dir)
	p.Start(img)
	wait(t, p, img.Index)
	check(t, p, dir, img)
}

// On a full copy-on-write file system, even the marker cannot be overwritten.
func TestWithdrawRemovesAMarkerThatCannotBeWritten(t *testing.T) {
	t.Parallel()
	dir, f := t.TempDir(), new(faulty)
	p := started(t, dir, acme(t), via(f))
	f.set(func(call, name string) error {
		if call == "pwrite" {
			return unix.ENOSPC
		}
		return full(call, name)
	})
	p.Withdraw(why)
	poll.Until(t, patience, "the marker is gone", func() bool {
		_, err := ReadApplied(filepath.Join(dir, dataName))
		return err != nil
	})

	f.set(nil)
	poll.Until(t, patience, "the withdrawal is recorded", func() bool { return withdrawn(t, dir) })
}

// Withdraw and Readmit are retried until the disk works.
func TestMarkingFilesInvalidOrValidRetriesOnErrors(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	f := new(faulty)
	w := acme(t)
	p := started(t, dir, w, via(f))
	for n := range 3 { // advance the index beyond that of the state passed to Readmit below
		w.set(store.ClientPath("acme", "web"), uint64(5+n))
		w.publish(p)
	}
	var tried atomic.Int32
	f.set(func(call, _ string) error {
		if call == "pwrite" {
			tried.Add(1)
			return unix.EIO
		}
		return nil
	})
	p.Withdraw(why)
	poll.Until(t, patience, "it was tried twice", func() bool { return tried.Load() > 1 })
	assert.Equal(t, ReasonDrift, p.Status().Reason)
	f.set(nil)
	poll.Until(t, patience, "the marker says so", func() bool { return withdrawn(t, dir) })
	f.set(full)
	old := newWorld(t)
	old.tenant("other", 7, "app")
	img, _ := old.image()
	p.Readmit(img)
	poll.Until(t, patience, "it is degraded", func() bool { return p.Status().Reason == ReasonDiskFull })
	f.set(nil)
	poll.Until(t, patience, "it recovers", func() bool { return !p.Status().Degraded })
	wait(t, p, img.Index)
	poll.Until(t, patience, "the files are compared", func() bool { _, err := p.Check(nil, false); return err == nil })
	check(t, p, dir, img)
}

// A cache keeps the old marker mapped, so that file must show that data/ has been replaced.
func TestReadmitRetiresAMarkerThatWasNeverWithdrawn(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	w := acme(t)
	p := started(t, dir, w)
	old := t.TempDir()
	if err := unix.Link(filepath.Join(dir, dataName, appliedName), filepath.Join(old, appliedName)); err != nil {
		t.Fatal(err)
	}

	// This is the state if Readmit follows Withdraw before the publishing goroutine has woken up.
	w.set(store.ClientPath("acme", "web"), 3)
	img, _ := w.image()
	p.mu.Lock()
	p.readmitted, p.status = img, Status{}
	p.mu.Unlock()
	p.wakeUp()

	wait(t, p, img.Index)
	wantFiles(t, dir, img)
	if a, err := ReadApplied(old); err != nil || a.State != StateIntent {
		t.Errorf("the old marker is %+v, %v", a, err)
	}
}

// The publishing goroutine may look at the queue after Readmit and before it has handled it.
func TestReadmitKeepsALaterChange(t *testing.T) {
	t.Parallel()
	w := acme(t)
	dir, first := stopped(t, w)
	p := open(t, dir)
	p.firstImage = first
	for p.doNext() {
	}

	p.Withdraw("going back")
	p.Readmit(first)
	w.tenant("gamma", 1, "g")
	img, changed := w.image()
	p.Publish(img, changed)
	p.publish(p.takeQueue())
	for p.doNext() {
	}
	wantFiles(t, dir, img)
}
