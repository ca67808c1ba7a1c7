package publish

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/cpctl/cpctl/internal/base/disk"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/privilege"
)

func TestFilesMatchTheStateAfterEachChange(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	w := newWorld(t)
	p := started(t, dir, w)
	for _, step := range []struct {
		fact   string
		change func()
	}{
		{"an empty state has no directory", func() {}},
		{"a tenant appears with all it has", func() { w.tenant("acme", 1, "web", "cli") }},
		{"a document is replaced", func() { w.set(store.ClientPath("acme", "web"), 2) }},
		{"a document of another length is replaced", func() { w.set(store.ClientPath("acme", "web"), 25) }},
		{"nothing changes", func() {}},
		{"a client goes", func() { w.tx.Clients("acme").Delete("web") }},
		{"the last client goes, its directory with it", func() { w.tx.Clients("acme").Delete("cli") }},
		{"the last scope goes, its directory with it", func() { w.tx.Scopes("acme").Delete("read:All") }},
		{"a second tenant appears", func() { w.tenant("zeta", 3, "a") }},
		{"keys go alone", func() { w.tx.Keys("zeta").Delete("zeta") }},
		{"a tenant goes", func() { w.drop("acme") }},
		{"a tenant comes back as another one", func() { w.tenant("acme", 4, "new") }},
		{"a tenant is made again in one batch", func() { w.drop("acme"); w.tenant("acme", 5, "newer") }},
		{"the last tenant goes, and tenants/ with it", func() {
			w.drop("acme")
			w.tx.Tenants().Delete("zeta")
			w.tx.Scopes("zeta").Delete("read:All")
			w.tx.Clients("zeta").Delete("a")
		}},
	} {
		step.change()
		img := w.publish(p)
		t.Logf("%s: index %d", step.fact, img.Index)
		wantFiles(t, dir, img)
		if t.Failed() {
			t.Fatalf("after: %s", step.fact)
		}
	}
	if err := p.Close(); err != nil {
		t.Fatal(err)
	}
	if left := names(t, dir); !slices.Equal(left, []string{dataName}) {
		t.Errorf("the directory holds %v after Close, want only data", left)
	}
}

func names(t *testing.T, dir string) []string {
	t.Helper()
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	var all []string
	for _, e := range entries {
		if e.Name() != changesName { // this file is permanent
			all = append(all, e.Name())
		}
	}
	return all
}

func TestModesDoNotDependOnTheUmask(t *testing.T) {
	closed := 0o277
	if os.Geteuid() != 0 {
		closed = 0o077 // only root can create files in directories without write permission
	}
	before := unix.Umask(0)
	unix.Umask(before)
	defer unix.Umask(before)
	for _, c := range []struct {
		fact      string
		umask     int
		group     int
		dir, file os.FileMode
	}{
		{"owner only, open umask", 0, -1, 0o700, 0o600},
		{"owner only, closed umask", closed, -1, 0o700, 0o600},
		{"no group given", 0, 0, 0o700, 0o600},
		{"group, usual umask", 0o077, ownGroup(), 0o750, 0o640},
		{"group, open umask", 0, ownGroup(), 0o750, 0o640},
	} {
		dir := t.TempDir()
		old := unix.Umask(c.umask)
		w := newWorld(t)
		p := started(t, dir, w, func(cfg *Config) { cfg.Group = c.group })
		w.tenant("acme", 1, "web")
		w.publish(p)
		w.tenant("acme", 2, "web")
		img := w.publish(p)
		p.Replace(img)
		faults, err := p.Check(img, false)
		unix.Umask(old)
		if err != nil || len(faults) > 0 {
			t.Errorf("%s: check: %v, %v", c.fact, faults, err)
		}
		err = filepath.WalkDir(filepath.Join(dir, dataName), func(path string, e os.DirEntry, err error) error {
			if err != nil {
				return err
			}
			st, err := e.Info()
			want := c.file
			if e.IsDir() {
				want = c.dir
			}
			if err == nil && st.Mode().Perm() != want {
				t.Errorf("%s: %s has mode %v, want %v", c.fact, path, st.Mode().Perm(), want)
			}
			return err
		})
		if err != nil {
			t.Error(err)
		}
	}
}

func TestFilesBelongToTheConfiguredGroup(t *testing.T) {
	t.Parallel()
	privilege.NeedRoot(t, "give files to any group")
	dir := filepath.Join(t.TempDir(), "n1")
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	w := newWorld(t)
	w.tenant("acme", 1, "web")
	p := started(t, dir, w, func(cfg *Config) { cfg.Group = 12345 })
	w.set(store.ClientPath("acme", "web"), 2)
	w.publish(p)
	for _, name := range []string{".", "data", "data/.applied", "data/tenants/acme/clients", "data/tenants/acme/clients/web.json", "data/keys/acme/jwks.json"} {
		var st unix.Stat_t
		if err := unix.Lstat(filepath.Join(dir, name), &st); err != nil || st.Gid != 12345 {
			t.Errorf("%s: group %d, %v, want 12345", name, st.Gid, err)
		}
	}
	if st, err := os.Stat(dir); err != nil || st.Mode().Perm() != 0o710 {
		t.Errorf("the data directory: %v, %v, want 0710", st.Mode().Perm(), err)
	}
}

func TestSharedDirectoryKeepsItsModeAndGroup(t *testing.T) {
	t.Parallel()
	privilege.NeedRoot(t, "give files to any group")
	for _, mode := range []uint32{0o755, 0o1777} { // the modes of /run and /dev/shm
		dir := t.TempDir()
		if err := unix.Chmod(dir, mode); err != nil {
			t.Fatal(err)
		}
		started(t, dir, newWorld(t), func(cfg *Config) { cfg.Group = 12345 })
		var st unix.Stat_t
		require.NoError(t, unix.Stat(dir, &st), "mode %o", mode)
		assert.NotEqual(t, uint32(12345), st.Gid, "the group changed with mode %o", mode)
		assert.Equal(t, mode, uint32(st.Mode)&0o7777, "mode %o changed", mode)
	}
}

func TestBatchIsWrittenInDependencyOrder(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	f := new(faulty)
	w := newWorld(t)
	w.tenant("old", 1, "web")
	p := started(t, dir, w, via(f))
	var calls []string
	f.set(func(call, name string) error {
		if _, err := strconv.Atoi(name); err == nil { // a numbered entry in restore.tmp
			name = "out"
		}
		if call == "exchange" || call == "rename" || call == "unlink" && strings.HasSuffix(name, ".json") {
			calls = append(calls, call+" "+name)
		}
		return nil
	})
	wantCalls := func(fact string, want ...string) {
		t.Helper()
		w.publish(p)
		f.mu.Lock()
		defer f.mu.Unlock()
		if !slices.Equal(calls, want) {
			t.Errorf("%s:\n got %q\nwant %q", fact, calls, want)
		}
		calls = nil
	}
	w.tenant("acme", 1, "b", "a")
	wantCalls("what others refer to comes first, the tenant last",
		"rename read%3A%41ll.json", "rename a.json", "rename b.json", "rename jwks.json", "rename keyset.json", "rename tenant.json")
	w.tenant("acme", 2, "b")
	w.tx.Scopes("acme").Delete("read:All")
	w.load(store.TenantPath("acme"), document("acme", 2, 2)) // the same tenant as before, not a recreated one
	w.set(store.ScopePath("acme", "other"), 1)
	w.tx.Clients("acme").Delete("a")
	wantCalls("what is gone comes last, in reverse",
		"rename other.json", "exchange b.json", "exchange jwks.json", "exchange keyset.json", "exchange tenant.json",
		"unlink a.json", "unlink read%3A%41ll.json")
	w.drop("old")
	wantCalls("a deleted tenant is taken out as a whole, then its keys", "rename out", "rename out")
}

func TestQueuedChangesAreCoalesced(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	f := new(faulty)
	w := newWorld(t)
	w.tenant("acme", 1, "web", "other")
	p := started(t, dir, w, via(f))
	entered, leave := make(chan struct{}), make(chan struct{})
	writes := 0
	f.set(func(call, _ string) error {
		if call == "write" {
			if writes++; writes == 1 {
				close(entered)
				<-leave
			}
		}
		return nil
	})
	w.set(store.ClientPath("acme", "web"), 2)
	p.Publish(w.image())
	<-entered // the first batch is being written
	for n := range uint64(50) {
		w.set(store.ClientPath("acme", "web"), 3+n)
		p.Publish(w.image()) // does not block
	}
	close(leave)
	img := w.publish(p)
	wantFiles(t, dir, img)
	f.mu.Lock()
	defer f.mu.Unlock()
	if writes != 2 {
		t.Errorf("51 changes of a file that was being written took %d writes, want 2", writes)
	}
}

func TestEntryWithoutChangesAdvancesTheIndex(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	w := newWorld(t)
	w.tenant("acme", 1)
	p := started(t, dir, w)
	p.Idle(40)
	wait(t, p, 40)
	a, err := ReadApplied(filepath.Join(dir, dataName))
	require.NoError(t, err)
	assert.Equal(t, uint64(40), a.Index, "Index in .applied")
	assert.Equal(t, StateDone, a.State, "State in .applied")
	assert.Equal(t, uint64(1), a.Revision, "Revision in .applied")
	if st := p.Status(); st != (Status{PublishedIndex: 40, Ready: true}) {
		t.Errorf("status = %+v", st)
	}
}

func TestWaitReturnsWhenItsContextExpires(t *testing.T) {
	t.Parallel()
	p := started(t, t.TempDir(), newWorld(t))
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Millisecond)
	defer cancel()
	if err := p.Wait(ctx, 99); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("err = %v, want the context's", err)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.waiters) != 0 {
		t.Errorf("%d waiters are left behind", len(p.waiters))
	}
}

func TestCloseWakesAllWaiters(t *testing.T) {
	t.Parallel()
	p := started(t, t.TempDir(), newWorld(t))
	done := make(chan error, 1)
	go func() { done <- p.Wait(context.Background(), 99) }()
	poll.Until(t, patience, "somebody waits", func() bool { p.mu.Lock(); defer p.mu.Unlock(); return len(p.waiters) > 0 })
	if err := p.Close(); err != nil {
		t.Fatal(err)
	}
	if err := <-done; !errors.Is(err, store.ErrUnavailable) {
		t.Errorf("err = %v, want unavailable", err)
	}
	if _, err := p.Check(nil, false); !errors.Is(err, store.ErrUnavailable) {
		t.Errorf("check after close: %v, want unavailable", err)
	}
	if err := p.Close(); err != nil {
		t.Errorf("the second Close: %v", err)
	}
}

func TestClosePublishesPendingChanges(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	w := newWorld(t)
	p := open(t, dir)
	first, _ := w.image()
	p.Start(first)
	w.tenant("acme", 1, "web")
	img, changed := w.image()
	p.Publish(img, changed)
	if err := p.Close(); err != nil {
		t.Fatal(err)
	}
	wantFiles(t, dir, img)
}

func TestCloseWithoutStart(t *testing.T) {
	t.Parallel()
	p := open(t, t.TempDir())
	if _, err := p.Check(nil, true); !errors.Is(err, store.ErrUnavailable) {
		t.Errorf("check before start: %v, want unavailable", err)
	}
	if err := p.Close(); err != nil {
		t.Error(err)
	}
}

// Nodes that applied the same log hold the same files.
func TestSameStateGivesTheSameFiles(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	quiet, restless := t.TempDir(), t.TempDir()
	p := started(t, restless, w)
	w.tenant("acme", 1, "web", "cli")
	w.tenant("beta", 1, "x")
	w.publish(p)
	w.drop("beta")
	w.tx.Clients("acme").Delete("web")
	w.publish(p)
	p.Close()
	w.tenant("beta", 2, "y")
	w.set(store.ClientPath("acme", "cli"), 2)
	img, _ := w.image()
	p = open(t, restless)
	p.Start(img)
	wait(t, p, img.Index)
	q := open(t, quiet)
	q.Start(img)
	wait(t, q, img.Index)
	if a, b := files(t, restless), files(t, quiet); !maps.Equal(a, b) {
		t.Errorf("the trees differ:\n%v\n%v", slices.Sorted(maps.Keys(a)), slices.Sorted(maps.Keys(b)))
	}
	wantFiles(t, quiet, img)
}

// Several goroutines write and compare a large tree, and share its directories.
func TestLargeTreeIsWrittenAndComparedCompletely(t *testing.T) {
	t.Parallel()
	w, dir := newWorld(t), t.TempDir()
	w.tenant("acme", 1)
	client := func(i int) string { return store.ClientPath("acme", fmt.Sprintf("c%04d", i)) }
	for i := range 2*filesPerBatch + 1 {
		w.set(client(i), 1)
	}
	p := started(t, dir, w)
	img := w.publish(p)
	wantFiles(t, dir, img)
	p.Close()

	want := []Mismatch{{client(0), ProblemMissing}, {client(2 * filesPerBatch), ProblemMissing}}
	for _, fault := range want {
		if err := os.Remove(filepath.Join(dir, dataName, fault.Path)); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := open(t, dir).root.compare(img); err != nil || !slices.Equal(got, want) {
		t.Errorf("compare = %v, %v; want %v", got, err, want)
	}
}

// overlapDisk notices if one of its methods is called by two goroutines at once.
type overlapDisk struct {
	disk.Real
	active     atomic.Int32
	overlapped atomic.Bool
}

func (d *overlapDisk) spare() bool {
	if d.active.Add(1) > 1 {
		d.overlapped.Store(true)
	}
	runtime.Gosched()
	d.active.Add(-1)
	return true
}

func (d *overlapDisk) Create(dir int, name string, mode uint32) (int, error) {
	d.spare()
	return d.Real.Create(dir, name, mode)
}

// Other programs' implementations need not be safe for concurrent use.
func TestLargeTreeDoesNotCallDiskOrSpareConcurrently(t *testing.T) {
	t.Parallel()
	w, d := newWorld(t), new(overlapDisk)
	w.tenant("acme", 1)
	for i := range 2 * filesPerBatch {
		w.set(store.ClientPath("acme", fmt.Sprint("c", i)), 1)
	}
	for field, use := range map[string]func(*Config){"Disk": via(d), "Spare": func(c *Config) { c.Spare = d.spare }} {
		started(t, t.TempDir(), w, use).Close()
		if d.overlapped.Swap(false) {
			t.Errorf("Config.%s was called concurrently", field)
		}
	}
}
