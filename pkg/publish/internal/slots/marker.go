package slots

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/cpctl/cpctl/internal/base/disk"
	"github.com/cpctl/cpctl/pkg/store"
)

// Marker is a file that holds one small record and is updated in place, like raft/committed. Only
// Sync and Close flush it to disk.
type Marker struct {
	path string

	mu     sync.Mutex
	file   *File
	closed bool
}

// OpenMarker opens the marker at path and decodes its newest valid record into v. If the file is
// missing, OpenMarker creates it with the record v and syncs it; the directory must exist. The error
// has CodeIntegrity if both records are corrupt.
func OpenMarker(fs disk.FS, path string, v any) (*Marker, error) {
	fs = disk.Or(fs)
	if _, err := os.Lstat(path); errors.Is(err, os.ErrNotExist) {
		first, err := Encode(1, v)
		if err == nil {
			err = disk.Save(fs, path, append(first, Blank()[SlotSize:]...))
		}
		if err != nil {
			return nil, fmt.Errorf("create %s: %w", path, err)
		}
	}

	fd, err := disk.OpenFile(unix.AT_FDCWD, path, unix.O_RDWR)
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", path, err)
	}

	file, _, ok, err := Open(fs, fd, v)
	if err == nil && !ok {
		err = store.Errorf(store.CodeIntegrity, "%s is damaged: neither of its two records can be read", path)
	}
	if err != nil {
		unix.Close(fd)
		return nil, err
	}
	return &Marker{path: path, file: file}, nil
}

// Write overwrites the older of the two records with v.
func (m *Marker) Write(v any) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed {
		return fmt.Errorf("write %s: %w", m.path, ErrClosed)
	}
	if err := m.file.Write(v); err != nil {
		return fmt.Errorf("write %s: %w", m.path, err)
	}
	return nil
}

// Check verifies the file and describes the problem, or returns "" if there is none. If repair is
// true, it rewrites a corrupt file.
func (m *Marker) Check(repair bool) (fault string, repaired bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed {
		return "", false
	}
	return Check(m.path, m.file, repair)
}

// Sync flushes all writes to disk.
func (m *Marker) Sync() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed {
		return fmt.Errorf("sync %s: %w", m.path, ErrClosed)
	}
	if err := m.file.Sync(); err != nil {
		return fmt.Errorf("sync %s: %w", m.path, err)
	}
	return nil
}

// Close syncs and closes the file.
func (m *Marker) Close() error {
	err := m.Sync()
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed {
		return nil
	}
	m.closed = true
	return errors.Join(err, m.file.Close())
}

// ReadMarker decodes a marker's newest valid record into v. It never writes, so it is safe to use on
// another node's data directory. whole is false if one of the two records is corrupt, in which case
// v may not be the latest record. The error wraps os.ErrNotExist if the file is missing, and has
// CodeIntegrity if both records are corrupt.
func ReadMarker(path string, v any) (whole bool, err error) {
	fd, err := disk.OpenFile(unix.AT_FDCWD, path, unix.O_RDONLY)
	if err != nil {
		return false, fmt.Errorf("open %s: %w", path, err)
	}
	defer unix.Close(fd)
	b := make([]byte, Size+1)
	n, err := disk.ReadAll(fd, b)
	if err != nil {
		return false, fmt.Errorf("read %s: %w", path, err)
	}

	var body json.RawMessage
	if _, _, ok := Newest(b[:n], &body); !ok || n != Size || json.Unmarshal(body, v) != nil {
		return false, store.Errorf(store.CodeIntegrity, "%s is damaged: neither of its two records can be read", path)
	}
	return Sound(b[:n]), nil
}
