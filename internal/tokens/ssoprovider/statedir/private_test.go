//go:build linux

package statedir

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/test/support/privilege"
	"github.com/cpctl/cpctl/test/support/tempdir"
)

func TestOpenMakesTheDirectoryPrivate(t *testing.T) {
	dir := t.TempDir()
	must(t, openStore(t, dir).Close())
	private := map[string]fs.FileMode{".": 0o700, storeFile: 0o600, keyFile: 0o600}
	for name, mode := range private {
		must(t, os.Chmod(filepath.Join(dir, name), mode|0o066))
	}
	require.NoError(t, Check(dir))
	must(t, openStore(t, dir).Close())
	for name, want := range private {
		info, err := os.Stat(filepath.Join(dir, name))
		must(t, err)
		assert.Equal(t, want, info.Mode().Perm(), name)
	}
}

func TestOpenMakesReadableFilesPrivate(t *testing.T) {
	for _, mode := range []fs.FileMode{0o644, 0o640, 0o444} {
		dir := t.TempDir()
		must(t, openStore(t, dir).Close())
		must(t, os.Chmod(dir, 0o755))
		must(t, os.Chmod(filepath.Join(dir, storeFile), mode))
		must(t, os.Chmod(filepath.Join(dir, keyFile), mode))
		must(t, openStore(t, dir).Close())
		for name, want := range map[string]fs.FileMode{".": 0o755, storeFile: 0o600, keyFile: 0o600} {
			info, err := os.Stat(filepath.Join(dir, name))
			must(t, err)
			assert.Equal(t, want, info.Mode().Perm(), "%s, after the files had mode %v", name, mode)
		}
	}
}

func TestOpenRefusesFilesThatStayReadableByEveryone(t *testing.T) {
	t.Run("root's key", func(t *testing.T) {
		privilege.NeedRoot(t, "create a file that the provider does not own")
		dir := tempdir.Short(t)
		key := filepath.Join(dir, keyFile)
		must(t, os.WriteFile(key, nil, 0o600))
		must(t, os.Chmod(dir, 0o755))

		must(t, os.Chmod(key, 0o444))
		privilege.Drop(t, func() { assert.ErrorContains(t, makePrivate(dir), "everyone can read "+key) })
		must(t, os.Chmod(key, 0o440))
		privilege.Drop(t, func() { assert.NoError(t, makePrivate(dir), "a key that only a group can read") })
	})

	// openShared opens a new directory on a file system that adds permissions to every file.
	openShared := func(t *testing.T, permissions string) (*Store, error) {
		privilege.NeedRoot(t, "mount a file system")
		dir := t.TempDir()
		if out, err := exec.Command("bindfs", "--perms="+permissions, t.TempDir(), dir).CombinedOutput(); err != nil {
			t.Skipf("needs bindfs: %v: %s", err, out)
		}
		t.Cleanup(func() { syscall.Unmount(dir, syscall.MNT_DETACH) })
		return Open(dir)
	}
	t.Run("a shared folder", func(t *testing.T) {
		_, err := openShared(t, "a+rX")
		assert.ErrorContains(t, err, "everyone can read")
	})
	t.Run("a folder that only a group can read", func(t *testing.T) {
		s, err := openShared(t, "g+rX")
		require.NoError(t, err)
		must(t, s.Close())
	})
}

func TestOpenRefusesADirectoryThatIsNotItsOwn(t *testing.T) {
	t.Run("shared", func(t *testing.T) {
		dir := t.TempDir()
		must(t, os.Chmod(dir, 0o777|fs.ModeSticky))
		_, err := Open(dir)
		assert.ErrorContains(t, err, "use a subdirectory")
		must(t, openStore(t, filepath.Join(dir, "state")).Close())
	})
	t.Run("planted key", func(t *testing.T) {
		privilege.NeedRoot(t, "give a file to another user")
		key := filepath.Join(t.TempDir(), keyFile)
		must(t, os.WriteFile(key, nil, 0o600))
		must(t, os.Chown(key, 1234, 1234))
		_, err := Open(filepath.Dir(key))
		assert.ErrorContains(t, err, "belongs to user 1234")
	})
}

func TestOriginIsKnownOnlyForANewStore(t *testing.T) {
	dir := t.TempDir()
	s := openStore(t, dir)
	id, created := s.Origin()
	assert.False(t, created.IsZero())
	must(t, s.Close())

	s = openStore(t, dir)
	defer s.Close()
	sameID, created := s.Origin()
	assert.Equal(t, id, sameID)
	assert.True(t, created.IsZero(), "a restart must not refuse the JWTs that were issued before it")
}
