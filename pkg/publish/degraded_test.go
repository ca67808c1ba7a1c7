package publish

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"golang.org/x/sys/unix"

	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/faultdisk"
	"github.com/cpctl/cpctl/test/support/long"
)

// full is a faultdisk hook that simulates a full disk.
func full(call, _ string) error {
	if call == "create" || call == "mkdir" || call == "write" {
		return unix.ENOSPC
	}
	return nil
}

func broken(call, _ string) error {
	if call != "unlink" && call != "rmdir" {
		return unix.EIO
	}
	return nil
}

// A publisher that cannot write reports itself degraded, and recovers once the disk
// works.
func TestPublisherDegradesAndRecovers(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		fact    string
		fail    func(call, name string) error
		reason  string
		publish func(p *Publisher, img *store.Image, changed []string)
	}{
		{"a full disk, some files", full, ReasonDiskFull, (*Publisher).Publish},
		{"a broken disk, some files", broken, ReasonIOError, (*Publisher).Publish},
		{"a full disk, the whole tree", full, ReasonDiskFull, func(p *Publisher, img *store.Image, _ []string) { p.Replace(img) }},
		{"a broken disk, the whole tree", broken, ReasonIOError, func(p *Publisher, img *store.Image, _ []string) { p.Replace(img) }},
	} {
		dir := t.TempDir()
		f := new(faulty)
		w := acme(t)
		p := started(t, dir, w, via(f), logTo(auditor{t: t}))
		held := p.Status().PublishedIndex
		waiting := make(chan error, 1)
		w.drop("beta")
		w.tenant("acme", 2, "web")
		img, changed := w.image()
		go func() { waiting <- p.Wait(context.Background(), img.Index) }()
		poll.Until(t, patience, "somebody waits", func() bool { p.mu.Lock(); defer p.mu.Unlock(); return len(p.waiters) > 0 })
		f.set(c.fail)
		c.publish(p, img, changed)
		if err := <-waiting; !errors.Is(err, store.ErrUnavailable) {
			t.Errorf("%s: a pending Wait returned %v, want unavailable", c.fact, err)
		}
		if err := p.Wait(context.Background(), img.Index); !errors.Is(err, store.ErrUnavailable) {
			t.Errorf("%s: a new Wait returned %v, want unavailable", c.fact, err)
		}
		if err := p.Wait(context.Background(), held); err != nil {
			t.Errorf("%s: Wait for a published index returned %v", c.fact, err)
		}
		st := p.Status()
		assert.True(t, st.Degraded, "%s: Degraded", c.fact)
		assert.Equal(t, c.reason, st.Reason, c.fact)
		assert.Equal(t, held, st.PublishedIndex, "%s: PublishedIndex", c.fact)
		assert.NotEmpty(t, st.Err, "%s: Err", c.fact)
		assert.True(t, st.Ready, "%s: Ready", c.fact)
		if _, err := p.Check(nil, false); !errors.Is(err, store.ErrUnavailable) {
			t.Errorf("%s: check: %v, want unavailable", c.fact, err)
		}
		if left := names(t, dir); len(left) != 1 {
			t.Errorf("%s: the directory holds %v while it is degraded, want only data", c.fact, left)
		}
		w.set(store.ClientPath("acme", "web"), 3) // the state machine keeps applying
		img, changed = w.image()
		p.Publish(img, changed)
		f.set(nil)
		poll.Until(t, patience, c.fact+": it recovers", func() bool { return !p.Status().Degraded })
		wait(t, p, img.Index)
		wantFiles(t, dir, img)
		assert.NoError(t, p.Close(), c.fact)
		if left := names(t, dir); len(left) != 1 {
			t.Errorf("%s: the directory holds %v, want only data", c.fact, left)
		}
		if t.Failed() {
			t.FailNow()
		}
	}
}

// Each system call of a batch or a tree exchange fails once, in turn.
func TestPublishRecoversFromAnErrorAtEveryStep(t *testing.T) {
	t.Parallel()
	failEveryStep(t, unix.EIO)
}

// Each system call takes effect, but reports an error.
func TestPublishRecoversFromAnErrorAfterEveryStep(t *testing.T) {
	long.Test(t)
	t.Parallel()
	failEveryStep(t, faultdisk.AfterEffect(unix.EIO))
}

func failEveryStep(t *testing.T, fault error) {
	for _, l := range transitions {
		for step, reached := 1, true; reached; step++ {
			reached = publishWithFault(t, l, step, fault)
			if t.Failed() {
				t.Fatalf("%s, step %d failed", l.fact, step)
			}
		}
	}
}

// publishWithFault publishes a transition while one system call fails, and checks the files. It reports
// whether the transition has that many steps.
func publishWithFault(t *testing.T, l transition, step int, fault error) (reached bool) {
	dir := t.TempDir()
	f := new(faulty)
	w := acme(t)
	p := open(t, dir, via(f), logTo(auditor{t: t}))
	p.backoff, p.work.grace = 1, 0
	old, _ := w.image()
	p.Start(old)
	wait(t, p, old.Index)
	l.change(w)
	img, changed := w.image()

	calls := 0
	f.set(func(string, string) error {
		calls++
		if calls == step {
			return fault
		}
		if calls > step { // TestPublishSurvivesAKillAtEveryStep checks the earlier steps
			wantMixture(t, dir, old, img)
		}
		return nil
	})
	l.publish(p, img, changed)
	poll.Until(t, patience, "published", func() bool { st := p.Status(); return !st.Degraded && st.PublishedIndex == img.Index })
	if faults, err := p.Check(nil, false); err != nil || len(faults) > 0 {
		t.Errorf("Check = %v, %v; want no faults", faults, err)
	}
	assert.NoError(t, p.Close())
	wantFiles(t, dir, img)
	return calls >= step
}

// If there is no disk space for a second copy of data/, a snapshot is published
// file by file.
func TestReplaceWorksWithoutDiskSpaceForACopy(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	f := new(faulty)
	w := acme(t)
	p := started(t, dir, w, via(f))
	made := 0
	f.set(func(call, _ string) error { // simulate disk space for only three files at a time
		switch call {
		case "create":
			if made++; made > 3 {
				return unix.ENOSPC
			}
		case "unlink":
			made = max(made-1, 0)
		}
		return nil
	})
	w.set(store.ClientPath("acme", "web"), 2)
	w.set(store.ClientPath("beta", "x"), 2)
	img, _ := w.image()
	p.Replace(img)
	poll.Until(t, patience, "it fits", func() bool { st := p.Status(); return !st.Degraded && st.PublishedIndex == img.Index })
	wantFiles(t, dir, img)
}

func TestStartOnAFullDiskIsDegraded(t *testing.T) {
	t.Parallel()
	w := acme(t)
	dir := t.TempDir()
	f := new(faulty)
	p := open(t, dir, via(f))
	f.set(full)
	img, _ := w.image()
	p.Start(img)
	poll.Until(t, patience, "it is degraded", func() bool { return p.Status().Degraded })
	if st := p.Status(); st.Ready || st.PublishedIndex != 0 {
		t.Errorf("status = %+v, want nothing published", st)
	}
	if _, err := p.Check(img, true); !errors.Is(err, store.ErrUnavailable) {
		t.Errorf("check: %v, want unavailable", err)
	}
	f.set(nil)
	poll.Until(t, patience, "it is ready", func() bool { return p.Status().Ready })
	wait(t, p, img.Index)
	wantFiles(t, dir, img)
}

func TestCloseReportsUnpublishedChanges(t *testing.T) {
	t.Parallel()
	f := new(faulty)
	w := acme(t)
	dir := t.TempDir()
	p := started(t, dir, w, via(f))
	held := want(p.publishedImage)
	f.set(full)
	w.set(store.ScopePath("acme", "read:All"), 2)
	p.Publish(w.image())
	if err := p.Close(); err == nil {
		t.Error("Close is silent about files that could not be written")
	}
	if got := files(t, dir); fmt.Sprint(got) != fmt.Sprint(held) {
		t.Error("the files have changed")
	}
	if a, err := ReadApplied(filepath.Join(dir, dataName)); err != nil || a.State != StateIntent {
		t.Errorf(".applied = %+v, %v, want intent", a, err)
	}
}

// A deleted client's file must be removed even if there is no disk space to
// write the change list.
func TestDeletionSucceedsOnAFullDisk(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	f := new(faulty)
	w := acme(t)
	p := started(t, dir, w, via(f))
	if err := os.RemoveAll(filepath.Join(dir, changesName)); err != nil {
		t.Fatal(err)
	}

	f.set(full)
	if err := w.tx.Clients("acme").Delete("web"); err != nil {
		t.Fatal(err)
	}
	wantFiles(t, dir, w.publish(p))
}

func TestFailedWriteRemovesOnlyUnsafeStaleFiles(t *testing.T) {
	t.Parallel()
	for name, fail := range map[string]func(call, name string) error{"full": full, "broken": broken} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir, f, w := t.TempDir(), new(faulty), newWorld(t)
			setTenant := func(slug, state string, revision int) {
				w.load(store.TenantPath(slug), fmt.Appendf(nil, `{"uid":%q,"slug":%[1]q,"state":%q,"revision":%d}`, slug, state, revision))
			}
			setKeys := func(slug, jwks, keyset string) {
				w.load(store.JWKSPath(slug), []byte(`{"keys":[`+jwks+`]}`))
				w.load(store.KeysetPath(slug), []byte(`{"keys":[`+keyset+`]}`))
			}
			for _, slug := range []string{"edited", "suspended", "leaked"} {
				w.tenant(slug, 1, "changed", "deleted", "untouched")
				setTenant(slug, store.TenantActive, 1)
				setKeys(slug, `{"kid":"a"}`, `{"kid":"a","state":"active"}`)
			}
			// The retiring key expires below, which is not a revocation.
			setKeys("edited", `{"kid":"a"},{"kid":"old"}`, `{"kid":"a","state":"active"},{"kid":"old","state":"retiring"}`)
			const login, revoked = `"login":{"upstream":"corp"}`, `"session_revocations":[{"id":"a"}]`
			logins := map[string][2]string{ // fields before and after
				"denied":  {login, `"login":{"upstream":"corp","deny":[{"sub":"ana"}]}`},
				"revoked": {revoked, `"session_revocations":[{"id":"b"}]`},
				"expired": {login + "," + revoked, login},
				"labeled": {login + "," + revoked, login + "," + revoked + `,"labels":{"a":"b"}`},
			}
			setLogins := func(version int) {
				for slug, fields := range logins {
					w.load(store.TenantPath(slug), fmt.Appendf(nil, `{"uid":%q,"slug":%[1]q,%s}`, slug, fields[version]))
				}
			}
			setLogins(0)
			p := started(t, dir, w, via(f))
			before := files(t, dir)

			f.set(fail)
			setLogins(1)
			w.set(store.ScopePath("edited", "read:All"), 2) // the first write of the batch
			w.set(store.ClientPath("edited", "changed"), 2)
			if err := w.tx.Clients("edited").Delete("deleted"); err != nil {
				t.Fatal(err)
			}
			setTenant("edited", store.TenantActive, 2)
			setKeys("edited", `{"kid":"a"},{"kid":"b"}`, `{"kid":"a","state":"retiring"},{"kid":"b","state":"active"}`)
			setKeys("leaked", `{"kid":"b"}`, `{"kid":"a","state":"revoked"},{"kid":"b","state":"active"}`)
			setTenant("suspended", store.TenantSuspended, 2)
			img, changed := w.image()
			p.Publish(img, changed)

			last := filepath.Join(dir, dataName, store.TenantPath("suspended"))
			poll.Until(t, patience, "the end of the batch is reached", func() bool { _, err := os.Stat(last); return err != nil })
			removed := []string{store.ClientPath("edited", "changed"), store.ClientPath("edited", "deleted"),
				store.JWKSPath("leaked"), store.KeysetPath("leaked"), store.TenantPath("suspended"), store.TenantPath("denied"), store.TenantPath("revoked")}
			after := files(t, dir)
			for name := range before {
				if _, kept := after[name]; kept == slices.Contains(removed, name) {
					t.Errorf("%s: kept = %v", name, kept)
				}
			}
			if err := p.Wait(t.Context(), img.Index); err == nil {
				t.Error("the incomplete batch was confirmed")
			}

			f.set(nil)
			poll.Until(t, patience, "the publisher recovers", func() bool { return !p.Status().Degraded })
			wantFiles(t, dir, img)
		})
	}
}

// Moving a directory out of data/ requires creating restore.tmp/, which may
// fail on a full disk.
func TestTenantDeletionSucceedsOnAFullDisk(t *testing.T) {
	t.Parallel()
	dir, f, w := t.TempDir(), new(faulty), acme(t)
	p := started(t, dir, w, via(f))
	f.set(func(call, name string) error {
		if strings.HasPrefix(call, "rename") {
			return unix.ENOSPC
		}
		return full(call, name)
	})
	w.drop("beta")
	wantFiles(t, dir, w.publish(p))
}

// On a full copy-on-write file system, files are removed although the marker cannot announce it. The
// next process finds nothing to repair, but must still make caches reload.
func TestRestartAnnouncesRemovalsThatTheMarkerMissed(t *testing.T) {
	t.Parallel()
	dir, w := t.TempDir(), acme(t)
	p := started(t, dir, w)
	if err := p.Close(); err != nil {
		t.Fatal(err)
	}
	cached := p.changes

	if err := w.tx.Clients("acme").Delete("web"); err != nil {
		t.Fatal(err)
	}
	if err := os.Remove(filepath.Join(dir, dataName, store.ClientPath("acme", "web"))); err != nil {
		t.Fatal(err)
	}
	p = started(t, dir, w)
	if err := p.Close(); err != nil {
		t.Fatal(err)
	}
	if p.changes < cached+changesSize {
		t.Errorf("the position in the list of changes went from %d to %d, so caches keep the deleted client", cached, p.changes)
	}
}
