package node

import (
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/cpctl/cpctl/internal/base/disk"
)

// syncs is a file system that records which inodes were synced.
type syncs struct {
	disk.Real
	mu     sync.Mutex
	inodes map[uint64]bool
}

func (s *syncs) Sync(fd int) error {
	var st unix.Stat_t
	if err := unix.Fstat(fd, &st); err != nil {
		return err
	}
	s.mu.Lock()
	s.inodes[st.Ino] = true
	s.mu.Unlock()
	return s.Real.Sync(fd)
}

// A process may die between creating a directory and syncing its parent. The next
// start must sync it, or a much later power loss could lose the directory and its
// contents.
func TestStartSyncsExistingDirectories(t *testing.T) {
	dir := filepath.Join(memoryDir(t), "n1")
	s := &syncs{inodes: map[uint64]bool{}}
	for range 2 {
		clear(s.inodes)
		n, _, err := bootState(Config{
			Dir:    dir,
			Name:   "n1",
			Listen: "127.0.0.1:0",
			Log:    slog.New(slog.DiscardHandler),
			disk:   s,
			Stop:   func(err error) { t.Error(err) },
		})
		if err != nil {
			t.Fatal(err)
		}
		if err := stopState(n); err != nil {
			t.Fatal(err)
		}
	}
	for _, path := range []string{dir, filepath.Join(dir, "raft"), filepath.Join(dir, "raft", "snapshots")} {
		st, err := os.Stat(path)
		if err != nil {
			t.Fatal(err)
		}
		if !s.inodes[st.Sys().(*syscall.Stat_t).Ino] {
			t.Errorf("the second start has not synced the names in %s", path)
		}
	}
}
