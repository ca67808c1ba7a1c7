//go:build unix

package cli

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

func TestSaveFileReplacesWithAPrivateFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "plan.json")
	if err := ReplaceFile(path, []byte("old")); err != nil {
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

func TestSaveFileRejectsADirectory(t *testing.T) {
	if err := SaveFile(t.TempDir(), nil); !errors.Is(err, syscall.EISDIR) {
		t.Errorf("got %v, want EISDIR", err)
	}
}
