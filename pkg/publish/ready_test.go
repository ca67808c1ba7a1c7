package publish

import (
	"errors"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"golang.org/x/sys/unix"

	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/poll"
)

// The publisher starts, degraded, even if it cannot create data/.
func TestStartSucceedsOnAnUnwritableDisk(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		fact   string
		fail   error
		reason string
	}{
		{"full", unix.ENOSPC, ReasonDiskFull},
		{"over its quota", unix.EDQUOT, ReasonDiskFull},
		{"broken", unix.EIO, ReasonIOError},
		{"read-only", unix.EROFS, ReasonIOError},
	} {
		f := new(faulty)
		f.set(func(string, string) error { return c.fail })
		dir := t.TempDir()
		w := acme(t)
		p := open(t, dir, via(f))
		img, _ := w.image()
		p.Start(img)
		poll.Until(t, patience, c.fact+": it is degraded", func() bool { return p.Status().Degraded })
		st := p.Status()
		assert.False(t, st.Ready, "%s: Ready", c.fact)
		assert.Zero(t, st.PublishedIndex, "%s: PublishedIndex", c.fact)
		assert.Equal(t, c.reason, st.Reason, c.fact)
		if _, err := p.Check(img, true); !errors.Is(err, store.ErrUnavailable) {
			t.Errorf("%s: check: %v, want unavailable", c.fact, err)
		}
		f.set(nil)
		repaired(t, p, img.Index)
		wantFiles(t, dir, img)
		assert.NoError(t, p.Close(), c.fact)
	}
}

// Close returns even if nothing could ever be published.
func TestCloseReturnsOnAnUnwritableDisk(t *testing.T) {
	t.Parallel()
	f := new(faulty)
	f.set(func(string, string) error { return unix.EROFS })
	w := acme(t)
	p := open(t, t.TempDir(), via(f))
	img, _ := w.image()
	p.Start(img)
	poll.Until(t, patience, "it is degraded", func() bool { return p.Status().Degraded })
	if err := p.Close(); err == nil {
		t.Error("Close is silent about files that could not be written")
	}
}

// Neither Publish nor Replace uses the disk space reserved for the Raft log. Deletions
// need no space and still succeed.
func TestFilesDoNotUseSpaceReservedForRaft(t *testing.T) {
	t.Parallel()
	var spare atomic.Bool
	spare.Store(true)
	dir := t.TempDir()
	w := acme(t)
	p := started(t, dir, w, func(c *Config) { c.Spare = spare.Load })
	spare.Store(false)
	w.drop("beta")
	img, changed := w.image()
	p.Publish(img, changed)
	wait(t, p, img.Index)
	wantFiles(t, dir, img)
	for _, publish := range []func(*store.Image, []string){p.Publish, func(img *store.Image, _ []string) { p.Replace(img) }} {
		spare.Store(false)
		w.set(store.ClientPath("acme", "web"), img.Index+2)
		img, changed = w.image()
		publish(img, changed)
		poll.Until(t, patience, "it is degraded", func() bool { return p.Status().Degraded })
		if st := p.Status(); st.Reason != ReasonDiskFull {
			t.Errorf("status = %+v", st)
		}
		spare.Store(true)
		repaired(t, p, img.Index)
		wantFiles(t, dir, img)
	}
	if err := p.Close(); err != nil {
		t.Error(err)
	}
}

// repaired waits until the publisher has recovered and published index.
func repaired(t *testing.T, p *Publisher, index uint64) {
	t.Helper()
	poll.Until(t, patience, "the files can be written", func() bool { st := p.Status(); return !st.Degraded && st.PublishedIndex >= index })
}
