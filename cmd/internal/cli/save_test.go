//go:build unix

package cli

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestSaveFileReplacesWithAPrivateFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "plan.json")
	if err := ReplaceFile(path, []byte("old"), 0o666); err != nil {
		t.Fatal(err)
	}
	if err := SaveFile(path, []byte("new")); err != nil {
		t.Fatal(err)
	}

	if got, err := os.ReadFile(path); err != nil || string(got) != "new" {
		t.Errorf("content = %q, %v; want new", got, err)
	}
	if st, err := os.Stat(path); err != nil || st.Mode().Perm() != 0o600 {
		t.Errorf("stat = %v, %v; want mode 0600", st, err)
	}
	if entries, err := os.ReadDir(filepath.Dir(path)); err != nil || len(entries) != 1 {
		t.Errorf("directory has %v, %v; want one file", entries, err)
	}
}

func TestSaveNewOutputReplacesNothing(t *testing.T) {
	e := &Env{Err: io.Discard}
	dir := t.TempDir()
	path, link := filepath.Join(dir, "file"), filepath.Join(dir, "link")
	require.NoError(t, os.Symlink("missing", link))

	require.NoError(t, SaveNewOutput(e, path, []byte("first")))
	assert.ErrorIs(t, SaveNewOutput(e, path, []byte("second")), fs.ErrExist)
	assert.ErrorIs(t, SaveNewOutput(e, link, []byte("second")), errLink)

	got, err := os.ReadFile(path)
	require.NoError(t, err)
	assert.Equal(t, "first", string(got))
	st, err := os.Lstat(path)
	require.NoError(t, err)
	assert.Equal(t, fs.FileMode(0o600), st.Mode())
	entries, err := os.ReadDir(dir)
	require.NoError(t, err)
	assert.Len(t, entries, 2, "no temporary file remains")
}

func TestSaveFileRejectsADirectory(t *testing.T) {
	if err := SaveFile(t.TempDir(), nil); !errors.Is(err, syscall.EISDIR) {
		t.Errorf("got %v, want EISDIR", err)
	}
}
