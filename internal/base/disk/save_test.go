package disk_test

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"golang.org/x/sys/unix"

	"github.com/cpctl/cpctl/internal/base/disk"
	"github.com/cpctl/cpctl/test/support/faultdisk"
)

func content(t *testing.T, path string) string {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

func names(t *testing.T, dir string) (out []string) {
	t.Helper()
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		out = append(out, e.Name())
	}
	return out
}

func TestSaveIsAtomicOnAnyError(t *testing.T) {
	for n, failed := 1, true; failed; n++ {
		path := filepath.Join(t.TempDir(), "node.json")
		if err := disk.Save(disk.Real{}, path, []byte("old")); err != nil {
			t.Fatal(err)
		}
		var f faultdisk.Disk
		was := f.FailOnce(n, unix.EIO)
		err := disk.Save(&f, path, []byte("new, and longer"))
		failed = was()
		if failed {
			assert.ErrorIs(t, err, unix.EIO, "call %d failed", n)
		} else {
			assert.NoError(t, err, "call %d did not fail", n)
		}
		got := content(t, path)
		keptOld := failed && got == "old"
		if !keptOld {
			assert.Equal(t, "new, and longer", got, "call %d failed: %v", n, failed)
		}
		if left := names(t, filepath.Dir(path)); len(left) != 1 {
			t.Errorf("call %d failed: the directory holds %v", n, left)
		}
		if st, err := os.Stat(path); err != nil || st.Mode().Perm() != 0o600 {
			t.Errorf("mode %v, %v, want 0600", st.Mode(), err)
		}
	}
}

// This order of calls is what makes a saved file survive a power failure.
func TestSaveSyncsTheFileBeforeRenaming(t *testing.T) {
	var calls []string
	f := faultdisk.New(func(call, name string) error { calls = append(calls, call); return nil })
	if err := disk.Save(f, filepath.Join(t.TempDir(), "x"), []byte("b")); err != nil {
		t.Fatal(err)
	}
	want := []string{"create", "write", "sync", "rename", "sync"}
	if !slices.Equal(calls, want) {
		t.Errorf("calls %v, want %v", calls, want)
	}
}

func TestMakeAllCreatesAndSyncsParentsFirst(t *testing.T) {
	var calls []string
	f := faultdisk.New(func(call, name string) error { calls = append(calls, call+" "+name); return nil })
	path := filepath.Join(t.TempDir(), "a", "b")
	for range 2 {
		if err := disk.MakeAll(f, path); err != nil {
			t.Fatal(err)
		}
	}
	want := []string{"mkdir a", "sync ", "mkdir b", "sync "}
	if !slices.Equal(calls, want) {
		t.Errorf("calls %v, want %v", calls, want)
	}
	if st, err := os.Stat(path); err != nil || st.Mode().Perm() != 0o700 {
		t.Errorf("got %v, %v, want mode 0700", st, err)
	}
	if err := os.WriteFile(path+"/file", nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := disk.MakeAll(f, path+"/file"); !errors.Is(err, unix.ENOTDIR) {
		t.Errorf("a file in the way: %v, want ENOTDIR", err)
	}
}

// A second call would find the directory, and report success although its name is not durable.
func TestMakeAllSyncsAgainAfterAFailedSync(t *testing.T) {
	syncs := 0
	f := faultdisk.New(func(call, _ string) error {
		if call != "sync" {
			return nil
		}
		syncs++
		if syncs == 1 {
			return unix.EIO
		}
		return nil
	})
	path := filepath.Join(t.TempDir(), "audit")
	assert.ErrorIs(t, disk.MakeAll(f, path), unix.EIO)
	assert.NoError(t, disk.MakeAll(f, path))
	assert.Equal(t, 2, syncs, "syncs")
}

func TestRemoveDoesNotFollowSymlinks(t *testing.T) {
	dir := t.TempDir()
	kept := filepath.Join(dir, "kept")
	tree := filepath.Join(dir, "tree")
	if err := errors.Join(os.MkdirAll(tree+"/a/b", 0o700), os.WriteFile(kept, nil, 0o600), os.WriteFile(tree+"/a/b/c", nil, 0o600),
		os.Symlink(kept, tree+"/link"), os.Symlink(dir, tree+"/up")); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if err := disk.Remove(disk.Real{}, tree); err != nil {
			t.Fatal(err)
		}
	}
	if got := names(t, dir); !slices.Equal(got, []string{"kept"}) {
		t.Errorf("the directory holds %v, want kept", got)
	}
	if err := disk.Remove(disk.Real{}, filepath.Join(dir, "none", "x")); err != nil {
		t.Errorf("below nothing: %v", err)
	}
}
