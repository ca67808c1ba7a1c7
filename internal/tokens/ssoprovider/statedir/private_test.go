package statedir

import (
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/test/support/privilege"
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
