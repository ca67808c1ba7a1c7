package recovery

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/cpctl/cpctl/pkg/snapshot"
	"github.com/cpctl/cpctl/pkg/store"
)

// newDir creates the data directory of a single-node cluster, with a snapshot at index
// 1 and entry 2 in the log.
func newDir(t *testing.T) string {
	t.Helper()
	var packed bytes.Buffer
	img, _ := store.NewImage().Begin().Freeze(1, 1)
	if err := snapshot.Write(&packed, img, "3c1e8f2a-0000-4000-8000-000000000000"); err != nil {
		t.Fatal(err)
	}
	archive, err := snapshot.Read(&packed, snapshot.Limits{})
	if err != nil {
		t.Fatal(err)
	}

	dir := filepath.Join(t.TempDir(), "n1")
	o := &Offline{Dir: dir, Name: "n1", Archive: archive, Now: time.Now()}
	if _, err := o.Found(); err != nil {
		t.Fatal(err)
	}
	return dir
}

// copyOf returns a copy of a data directory.
func copyOf(t *testing.T, dir string) string {
	t.Helper()
	to := filepath.Join(t.TempDir(), "n1")
	if err := os.CopyFS(to, os.DirFS(dir)); err != nil {
		t.Fatal(err)
	}
	return to
}

// survey reads a data directory.
func survey(t *testing.T, dir string) *Survivor {
	t.Helper()
	s, err := Survey(dir, nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close() })
	return s
}
