// Package files reads, searches and damages files for tests.
package files

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/cpctl/cpctl/test/poll"
)

// Read returns a file's content, or fails the test.
func Read(t testing.TB, path string) []byte {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// FlipBit changes one bit of a file. restore changes it back.
func FlipBit(t testing.TB, path string, bit int) (restore func()) {
	t.Helper()
	b := Read(t, path)
	flip := func() {
		t.Helper()
		b[bit/8] ^= 1 << (bit % 8)
		if err := os.WriteFile(path, b, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	flip()
	return flip
}

// RemoveInUse removes a tree that a running node or mirror maintains. It retries, because
// [os.RemoveAll] fails if a file is recreated before its directory is gone.
func RemoveInUse(path string) error {
	return poll.Retry(10*time.Second, func() error { return os.RemoveAll(path) })
}

// CopyDir copies the directories and regular files below src, with their permissions.
func CopyDir(src, dst string) error {
	return filepath.Walk(src, func(path string, info os.FileInfo, err error) error {
		if err != nil {
			return err
		}
		target := dst + path[len(src):]
		if info.IsDir() {
			return os.Mkdir(target, info.Mode().Perm())
		}
		if !info.Mode().IsRegular() {
			return nil
		}

		data, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		return os.WriteFile(target, data, info.Mode().Perm())
	})
}
