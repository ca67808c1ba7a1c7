package publish

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/stretchr/testify/assert"
	"golang.org/x/sys/unix"

	"github.com/cpctl/cpctl/internal/base/disk"
	"github.com/cpctl/cpctl/internal/base/parallel"
	"github.com/cpctl/cpctl/pkg/store"
)

// The publisher keeps directories open between changes. If one is removed in the
// meantime, the next change recreates it.
func TestRemovedOpenDirectoryIsRecreated(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.tenant("acme", 1, "web")
	dir := t.TempDir()
	p := started(t, dir, w)

	w.set(store.ClientPath("acme", "first"), 1)
	w.publish(p)
	if err := os.RemoveAll(filepath.Join(dir, dataName, "tenants/acme/clients")); err != nil {
		t.Fatal(err)
	}

	w.set(store.ClientPath("acme", "second"), 1)
	w.publish(p)
	if _, err := os.Stat(filepath.Join(dir, dataName, store.ClientPath("acme", "second"))); err != nil {
		t.Error(err)
	}
	st := p.Status()
	assert.False(t, st.Degraded, "Degraded in %+v", st)
}

// The test changes limits of the whole process, so it does not run in parallel.
func TestOpenFilesDoNotGrowWithTheNumberOfCPUs(t *testing.T) {
	w, dir := newWorld(t), t.TempDir()
	for i := range 2000 {
		w.tenant(fmt.Sprint("t", i), 1)
	}
	img, _ := w.image()
	fd, err := disk.Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	root := open(t, t.TempDir()).root
	large := newTree(root.sys, root.perm, fd, root.work)
	defer large.close()

	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(256))
	var before unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &before); err != nil {
		t.Fatal(err)
	}
	if err := unix.Setrlimit(unix.RLIMIT_NOFILE, &unix.Rlimit{Cur: 400, Max: before.Max}); err != nil {
		t.Skipf("cannot lower the limit of open files: %v", err)
	}
	defer unix.Setrlimit(unix.RLIMIT_NOFILE, &before)

	if err := large.writeAll(img); err != nil {
		t.Fatal(err)
	}
	if faults, err := large.compare(img); err != nil || len(faults) > 0 {
		t.Errorf("compare finds %d faults, error %v; want none", len(faults), err)
	}

	// Few goroutines run at once on a small machine, so also check their number.
	for _, batches := range []int{0, 1, maxForks + 1, 2*maxForks - 1, 10_000} {
		if forks := parallel.Count(batches, batchesPerFork(batches)); forks > maxForks {
			t.Errorf("%d batches use %d goroutines, want at most %d", batches, forks, maxForks)
		}
	}
}
