//go:build linux

package reader_test

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/internal/base/platform"
	"github.com/cpctl/cpctl/internal/files/freshness"
	"github.com/cpctl/cpctl/pkg/reader"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/privilege"
)

// inMountNamespace runs the test again in a process with its own mounts, and reports whether the
// caller is that process.
func inMountNamespace(t *testing.T) bool {
	privilege.NeedRoot(t, "mount file systems")
	const inside = "CPCTL_TEST_IN_NAMESPACE"
	if os.Getenv(inside) != "" {
		return true
	}
	child := exec.Command(os.Args[0], "-test.v", "-test.run=^"+t.Name()+"$")
	child.Env = append(os.Environ(), inside+"=1")
	child.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS}
	out, err := child.CombinedOutput()
	switch {
	case errors.Is(err, syscall.EPERM), err == nil && strings.Contains(string(out), "--- SKIP"):
		t.Skipf("needs permission to mount: %v\n%s", err, out)
	case err != nil:
		t.Fatalf("the test in the mount namespace failed: %v\n%s", err, out)
	}
	return false
}

func mount(t *testing.T, source, target, fsType string, flags uintptr, options string) {
	t.Helper()
	if err := os.MkdirAll(target, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := syscall.Mount(source, target, fsType, flags, options); err != nil {
		t.Skipf("mount %s: %v", target, err)
	}
	t.Cleanup(func() { _ = syscall.Unmount(target, syscall.MNT_DETACH) })
}

func disabled(c *store.Client) { c.Enabled = false }

func TestMountingOnlyTheDataSubdirNeverServesOldFiles(t *testing.T) {
	if !inMountNamespace(t) {
		return
	}
	w := newWorld(t)
	w.acme()
	w.start("")
	container := t.TempDir()
	mount(t, w.data(""), filepath.Join(container, "data"), "", syscall.MS_BIND, "")
	r, err := reader.Open(container)
	w.fatal(err)
	cache := reader.NewCache(r)
	_, _, err = cache.Usable("acme", "web")
	w.fatal(err)

	wantHint := func(when string) {
		t.Helper()
		_, _, cacheErr := cache.Usable("acme", "web")
		_, readerErr := r.Client("acme", "web")
		for _, err := range []error{cacheErr, readerErr} {
			assert.ErrorIs(t, err, reader.ErrNotReady, when)
			assert.ErrorContains(t, err, "mount the parent", when)
		}
	}
	w.client("acme", "web", 2, disabled)
	w.replace()
	wantHint("after the replacement")
	w.stop()
	wantHint("after the old tree was deleted")
}

func TestCacheSeesChangesOnOverlayFS(t *testing.T) {
	if !inMountNamespace(t) {
		return
	}
	w := newWorld(t)
	w.acme()
	w.start("")
	w.stop()
	upper, work, merged := t.TempDir(), t.TempDir(), t.TempDir()
	mount(t, "overlay", merged, "overlay", 0, "lowerdir="+w.dir+",upperdir="+upper+",workdir="+work)
	w.dir = merged
	cache := reader.NewCache(w.reader())
	_, _, err := cache.Usable("acme", "web")
	w.fatal(err)

	w.start("")
	defer w.stop()
	for revision := uint64(2); revision < 6; revision++ {
		w.client("acme", "web", revision)
		w.publish()
		if c, err := cache.Client("acme", "web"); err != nil || c.Revision != revision {
			t.Fatalf("client %+v, %v; want revision %d", c, err, revision)
		}
	}
}

func TestBootIDFileLetsAContainerShareTheBootID(t *testing.T) {
	if !platform.Linux {
		t.Skip("this build accepts any boot ID")
	}
	w := newWorld(t)
	w.acme()
	w.start("the-host")
	w.confirm(0, "the-host")
	if _, err := w.reader().Tenant("acme"); !errors.Is(err, reader.ErrNotReady) || !strings.Contains(err.Error(), freshness.BootIDEnv) {
		t.Errorf("with another boot ID: %v", err)
	}

	file := filepath.Join(t.TempDir(), "boot_id")
	t.Setenv(freshness.BootIDEnv, file)
	if _, err := reader.Open(w.dir); err == nil {
		t.Error("Open accepted a missing boot ID file")
	}
	w.fatal(os.WriteFile(file, []byte("the-host\n"), 0o600))
	r := w.reader()
	r.MaxAge = patience
	_, err := r.Tenant("acme")
	w.fatal(err)

	// The publisher reads its boot ID from the same file.
	w.stop()
	w.fatal(os.WriteFile(file, []byte("the-pod\n"), 0o600))
	w.start("")
	_, err = w.reader().Tenant("acme")
	w.fatal(err)
}

func TestCacheFallsBackWithoutSharedMappings(t *testing.T) {
	reader.RefuseMappings(t)
	w := newWorld(t)
	w.acme()
	w.start("")
	cache := reader.NewCache(w.reader())
	_, tenant, err := cache.Usable("acme", "web")
	w.fatal(err)

	w.client("acme", "web", 2, disabled)
	w.publish()
	if _, _, err := cache.Usable("acme", "web"); !errors.Is(err, reader.ErrDisabled) {
		t.Errorf("after disabling the client: %v", err)
	}
	if again, err := cache.Tenant("acme"); err != nil || again != tenant {
		t.Errorf("the unchanged tenant was read again: %v", err)
	}
}
