// Package tempdir creates temporary directories for tests that depend on the form of a path.
//
// The path of [testing.T.TempDir] consists of TMPDIR and the test's name. It is often too long for a
// Unix socket, and it may lead through a symbolic link, as it does on macOS.
package tempdir

import (
	"os"
	"path/filepath"
	"testing"
)

// maxParent is the length in bytes of the longest TMPDIR that [Short] uses. The path of a socket can have
// 103 bytes on macOS and 107 on Linux, so this leaves at least 60 bytes for names below the new directory.
const maxParent = 26

// Short returns a new directory whose path is absolute, has no symbolic links, and is short enough for
// Unix sockets below it. The directory is in TMPDIR if that is short enough, and otherwise in /tmp. It is
// removed when the test ends.
func Short(t testing.TB) string {
	t.Helper()
	parent, err := filepath.EvalSymlinks(os.TempDir())
	if len(parent) > maxParent || !filepath.IsAbs(parent) {
		parent, err = filepath.EvalSymlinks("/tmp")
	}
	if err != nil {
		t.Fatal(err)
	}
	dir, err := os.MkdirTemp(parent, "cpctl-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := os.RemoveAll(dir); err != nil {
			t.Error(err)
		}
	})
	return dir
}
