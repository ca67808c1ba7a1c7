package publish

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/cpctl/cpctl/internal/base/disk"
	"github.com/cpctl/cpctl/internal/base/loop"
	"github.com/cpctl/cpctl/pkg/publish/internal/slots"
	"github.com/cpctl/cpctl/pkg/store"
)

// Committed is the record in raft/committed. It identifies the newest state that this node has made
// visible to readers.
type Committed struct {
	Index     uint64 `json:"index"`      // index of the last visible log entry
	Term      uint64 `json:"term"`       // term of that entry
	Digest    string `json:"digest"`     // store.Image.StateDigest at that index
	ClusterID string `json:"cluster_id"` // filled in by Write if it is empty
}

// syncDelay is the longest that a write waits before its sync starts. Including the sync itself, a
// write becomes durable within 100 ms.
const syncDelay = 50 * time.Millisecond

// CommittedMarker is the file raft/committed. It loses nothing if the process is killed. A power
// failure may lose the writes of the last 100 ms.
type CommittedMarker struct {
	path      string
	clusterID string
	sync      func(fd int) error // fdatasync, replaced in tests

	mu     sync.Mutex
	file   *slots.File
	err    error // the first error; nothing is written afterwards
	fail   func(error)
	closed bool

	unsynced chan struct{} // holds a value while a write is waiting to be synced
	stop     chan struct{}
	stopped  chan struct{}
}

// OpenCommitted opens the marker at path and returns its newest record. The boolean result is false
// if nothing has been recorded yet. If the file is missing, OpenCommitted creates and syncs it; the
// directory must exist. A nil fs means the real disk. The error has CodeIntegrity if both records
// are corrupt or the marker belongs to another cluster.
func OpenCommitted(fs disk.FS, path, clusterID string) (*CommittedMarker, Committed, bool, error) {
	fs = disk.Or(fs)
	file, c, err := openCommitted(fs, path, clusterID)
	if err != nil {
		return nil, Committed{}, false, err
	}

	m := &CommittedMarker{
		path: path, clusterID: clusterID, sync: fs.Datasync, file: file,
		unsynced: make(chan struct{}, 1), stop: make(chan struct{}), stopped: make(chan struct{}),
	}
	go m.syncWrites()
	return m, c, c.Index != 0, nil
}

// openCommitted opens or creates the file.
func openCommitted(fs disk.FS, path, clusterID string) (*slots.File, Committed, error) {
	if st, err := os.Lstat(path); errors.Is(err, os.ErrNotExist) || (err == nil && st.Mode().IsRegular() && st.Size() == 0) {
		if err := createCommitted(fs, path, clusterID); err != nil {
			return nil, Committed{}, fmt.Errorf("create %s: %w", path, err)
		}
	}
	fd, err := disk.OpenFile(unix.AT_FDCWD, path, unix.O_RDWR)
	if err != nil {
		return nil, Committed{}, fmt.Errorf("open %s: %w", path, err)
	}

	var c Committed
	file, _, ok, err := slots.Open(fs, fd, &c)
	switch {
	case err != nil:
		err = fmt.Errorf("read %s: %w", path, err)
	case !ok:
		err = store.Errorf(store.CodeIntegrity, "%s is damaged: neither of its two records can be read", path)
	case c.ClusterID != clusterID:
		err = store.Errorf(store.CodeIntegrity, "%s belongs to cluster %s, but this node belongs to cluster %s", path, c.ClusterID, clusterID)
	}
	if err != nil {
		unix.Close(fd)
		return nil, Committed{}, err
	}
	return file, c, nil
}

// Damaged reports whether one of the two records was corrupt when the marker was opened. A power
// failure cannot cause this, because each record fills one sector and sectors are written
// atomically. The corrupt record may have been the newer one, so the caller must not rely on the
// remaining record. The next Write overwrites the corrupt record.
func (m *CommittedMarker) Damaged() bool { return m.file.Damaged }

// Check verifies the file and describes the problem, or returns "" if there is none. If repair is
// true, it rewrites a corrupt file.
func (m *CommittedMarker) Check(repair bool) (fault string, repaired bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed || m.err != nil {
		return "", false // the node is stopping
	}
	return slots.Check(m.path, m.file, repair)
}

// createCommitted creates the file with a record for index 0, so that the file always contains a
// valid record.
func createCommitted(fs disk.FS, path, clusterID string) error {
	first, err := slots.Encode(1, Committed{ClusterID: clusterID})
	if err != nil {
		return err
	}
	return disk.Save(fs, path, append(first, slots.Blank()[slots.SlotSize:]...))
}

// OnFail sets a function to call once, with the first error from Write or the background sync. It
// must be set before the first Write. The node uses it to exit with code 13, because it can no
// longer record which state it has made visible.
func (m *CommittedMarker) OnFail(fail func(error)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.fail = fail
}

// Write writes a record. It must be called before the state at c.Index becomes visible to readers.
// It makes a single system call and leaves the sync to the background. Once a write or sync has
// failed, every later Write returns the same error.
func (m *CommittedMarker) Write(c Committed) error {
	c.ClusterID = cmp.Or(c.ClusterID, m.clusterID)
	m.mu.Lock()
	switch {
	case m.err != nil:
		defer m.mu.Unlock()
		return m.err
	case m.closed:
		defer m.mu.Unlock()
		return fmt.Errorf("write %s: %w", m.path, slots.ErrClosed)
	case c.ClusterID != m.clusterID:
		defer m.mu.Unlock()
		return fmt.Errorf("write %s: got cluster %s, expected %s", m.path, c.ClusterID, m.clusterID)
	}

	err := m.file.Write(c)
	m.mu.Unlock()
	if err != nil {
		return m.recordFailure("write", err)
	}

	loop.Wake(m.unsynced)
	return nil
}

// Sync flushes all writes to disk. Call it before deleting anything that would be needed to restart
// from an older record.
func (m *CommittedMarker) Sync() error {
	m.mu.Lock()
	if m.closed || m.err != nil {
		defer m.mu.Unlock()
		return cmp.Or(m.err, slots.ErrClosed)
	}

	err := m.sync(m.file.FD) // under the lock, because Close closes the descriptor
	m.mu.Unlock()
	if err != nil {
		return m.recordFailure("sync", err)
	}
	return nil
}

// recordFailure stores the first error and passes it to the OnFail function. It returns the first
// error.
func (m *CommittedMarker) recordFailure(op string, err error) error {
	m.mu.Lock()
	first := m.err == nil
	if first {
		m.err = fmt.Errorf("%s %s: %w", op, m.path, err)
	}
	err, fail := m.err, m.fail
	m.mu.Unlock()
	if first && fail != nil {
		fail(err)
	}
	return err
}

// syncWrites syncs pending writes in the background, at most once per syncDelay.
func (m *CommittedMarker) syncWrites() {
	defer close(m.stopped)
	for {
		select {
		case <-m.unsynced:
		case <-m.stop:
			return // Close does the final sync
		}

		select {
		case <-time.After(syncDelay):
		case <-m.stop:
			return
		}

		if err := m.sync(m.file.FD); err != nil {
			m.recordFailure("sync", err)
			return
		}
	}
}

// Close syncs and closes the file. It returns the first error that the marker encountered.
func (m *CommittedMarker) Close() error {
	m.mu.Lock()
	if m.closed {
		defer m.mu.Unlock()
		return m.err
	}

	m.closed = true
	m.mu.Unlock()
	close(m.stop)
	<-m.stopped
	if err := m.sync(m.file.FD); err != nil {
		m.recordFailure("sync", err)
	}
	if err := m.file.Close(); err != nil {
		m.recordFailure("close", err)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.err
}
