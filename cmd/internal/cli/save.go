package cli

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/cpctl/cpctl/internal/savefile"
	"github.com/cpctl/cpctl/pkg/store"
)

// PendingFile is a file that is being written. It has a temporary name and mode 0600
// until Commit. If the path exists and is not a regular file, such as /dev/null or a
// pipe, it is written directly.
type PendingFile struct {
	*os.File
	Path   string
	Direct bool
	Done   bool
}

// CheckOutput returns a usage error if an output file or directory belongs to a node. See
// [savefile.CheckOutput].
func CheckOutput(path string) error {
	if err := savefile.CheckOutput(path); err != nil {
		return Usagef("%s", FileReason(path, err))
	}
	return nil
}

// BeginFile creates the temporary file for a path. It is called before a command whose
// result must not be lost, to check that the file can be written.
func BeginFile(path string) (*PendingFile, error) {
	if err := CheckOutput(path); err != nil {
		return nil, err
	}

	st, err := os.Stat(path)
	switch {
	case err == nil && st.IsDir():
		return nil, Usagef("%s is a directory", path)
	case err == nil && !st.Mode().IsRegular():
		f, err := os.OpenFile(path, os.O_WRONLY, 0)
		if err != nil {
			return nil, Usagef("%s", FileReason(path, err))
		}
		return &PendingFile{File: f, Path: path, Direct: true}, nil
	}

	f, err := os.CreateTemp(filepath.Dir(path), ".cpctl-*") // mode 0600
	if err != nil {
		return nil, Usagef("cannot write in %s", FileReason(filepath.Dir(path), err))
	}
	return &PendingFile{File: f, Path: path}, nil
}

// BeginNewFile is BeginFile for a path that must not exist. An existing file may be an
// unused token, of which there is no copy.
func BeginNewFile(path string) (*PendingFile, error) {
	if err := CheckOutput(path); err != nil { // first, or the hint would be to remove a node's file
		return nil, err
	}
	if st, err := os.Lstat(path); err == nil && (st.Mode().IsRegular() || st.Mode()&fs.ModeSymlink != 0) {
		return nil, store.Errorf(store.CodeExists, "%s exists already, and is not written over", path).WithHint("name another file, or remove it first")
	}
	return BeginFile(path)
}

// Commit syncs the file and gives it its final name. After an error the old file is
// unchanged.
func (p *PendingFile) Commit() error {
	if p.Direct {
		p.Done = true
		return p.Close()
	}
	if err := errors.Join(p.Sync(), p.Close()); err != nil {
		return fmt.Errorf("write %s", FileReason(p.Path, err))
	}
	if err := os.Rename(p.Name(), p.Path); err != nil {
		return fmt.Errorf("write %s: %w", p.Path, err)
	}

	p.Done = true
	return savefile.SyncDir(filepath.Dir(p.Path))
}

// Discard removes the file unless it was committed.
func (p *PendingFile) Discard() {
	if p == nil || p.Done {
		return
	}
	p.Close() // the file may already be closed
	if !p.Direct {
		os.Remove(p.Name())
	}
}
