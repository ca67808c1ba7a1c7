package node

import (
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/cpctl/cpctl/internal/base/datadir"
	"github.com/cpctl/cpctl/internal/base/disk"
)

// removalTimeout limits how long a failing disk can delay the exit of a node.
const removalTimeout = 250 * time.Millisecond

// crashMarker lets a node log that its previous run has crashed. If a supervisor restarts the node at
// once, the other members log nothing.
//
// The marker is [datadir.RunningFile]. It is checked and created only after the member has opened, so
// a start that fails earlier leaves an empty directory empty, and keeps the marker of a crash or of a
// running node. Closing the node removes the marker, while the directory is still locked.
type crashMarker struct {
	dir string
	log *slog.Logger

	// A fatal error can end the process at any moment of the start.
	mu      sync.Mutex // guards the file and the fields below
	checked bool       // any marker of the previous run has been logged
	exiting bool
}

func (m *crashMarker) path() string { return filepath.Join(m.dir, datadir.RunningFile) }

// check logs a warning if the previous run has left its marker. name is the node's name.
func (m *crashMarker) check(name string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if _, err := os.Lstat(m.path()); err == nil {
		m.log.Warn("this node has started again after an unclean stop: it crashed, was killed or lost power", "name", name)
	}
	m.checked = true
}

// create creates the marker, or keeps that of the previous run. The node also runs without one.
func (m *crashMarker) create() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.exiting {
		return
	}

	f, err := os.OpenFile(m.path(), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err == nil {
		err = errors.Join(f.Close(), disk.SyncDir(disk.Real{}, m.dir))
	}
	if err != nil && !errors.Is(err, fs.ErrExist) {
		m.log.Info("cannot record that the node is running; the next start may not report a crash", "error", err)
	}
}

// removeBeforeExit removes the marker of a process that has logged a fatal error, and exits without
// closing its node. That is no crash.
func (m *crashMarker) removeBeforeExit() {
	done := make(chan struct{})
	go func() {
		defer close(done)
		m.mu.Lock()
		defer m.mu.Unlock()
		m.exiting = true
		if m.checked {
			_ = os.Remove(m.path()) // an error costs only a needless warning
		}
	}()

	select {
	case <-done:
	case <-time.After(removalTimeout):
	}
}
