//go:build !linux || cpctl_portable

package reader

import (
	"io"
	"io/fs"
	"os"
	"syscall"
)

// dir is an open directory. Symbolic links within it are rejected.
type dir struct{ root *os.Root }

// openData opens data/. Symbolic links are followed in the parent path, but not for data/ itself.
func openData(path string) (dir, error) {
	st, err := os.Lstat(path)
	if err != nil {
		return dir{}, err
	}
	if !st.IsDir() {
		return dir{}, syscall.ELOOP
	}
	root, err := os.OpenRoot(path)
	return dir{root}, err
}

// isAt reports whether path still refers to d.
func (d dir) isAt(path string) bool {
	here, err := d.root.Stat(".")
	if err != nil {
		return false
	}
	there, err := os.Lstat(path)
	return err == nil && os.SameFile(here, there)
}

func (d dir) close() { d.root.Close() }

// invalid returns a dir on which every operation fails once d is closed.
func (d dir) invalid() dir { return d }

// lstat describes a file within d. It fails with ELOOP, as Linux would, if the path contains a
// symbolic link.
func (d dir) lstat(path string) (st fs.FileInfo, err error) {
	for end := range len(path) + 1 {
		if end < len(path) && path[end] != '/' {
			continue
		}
		st, err = d.root.Lstat(path[:end])
		if err != nil {
			return nil, err
		}
		if st.Mode()&fs.ModeSymlink != 0 {
			return nil, syscall.ELOOP
		}
	}
	return st, nil
}

// read returns the content of a file.
func (d dir) read(path string) ([]byte, error) {
	st, err := d.lstat(path)
	if err != nil {
		return nil, pathError(path, err)
	}
	if err := checkFile(path, st.Mode().IsRegular(), st.Size()); err != nil {
		return nil, err
	}
	b, err := d.root.ReadFile(path)
	return b, pathError(path, err)
}

// list returns the names in a directory. The error wraps fs.ErrNotExist if there is no directory.
func (d dir) list(path string) ([]string, error) {
	st, err := d.lstat(path)
	if err != nil {
		return nil, pathError(path, err)
	}
	if !st.IsDir() {
		return nil, damaged(path, "is not a directory")
	}
	f, err := d.root.Open(path)
	if err != nil {
		return nil, pathError(path, err)
	}
	defer f.Close()
	names, err := f.Readdirnames(-1)
	return names, pathError(path, err)
}

// applied reads the current record from the marker file in d.
func (d dir) applied() (appliedRecord, error) {
	st, err := d.lstat(appliedName)
	if err != nil {
		return appliedRecord{}, markerError(err)
	}
	if err := checkFile(appliedName, st.Mode().IsRegular(), st.Size()); err != nil {
		return appliedRecord{}, err
	}
	f, err := d.root.Open(appliedName)
	if err != nil {
		return appliedRecord{}, markerError(err)
	}
	defer f.Close()
	inode, err := fileID(f)
	if err != nil {
		return appliedRecord{}, markerError(err)
	}

	r, err := stableRecord(func(b []byte) (int, error) {
		n, err := f.ReadAt(b, 0)
		if err == io.EOF {
			err = nil
		}
		return n, err
	})
	r.inode = inode
	return r, err
}

// mapApplied returns no mapping, so a cache opens the marker file for each lookup.
func (dir) mapApplied(inode uint64, written bool) (*mark, error) { return nil, nil }
