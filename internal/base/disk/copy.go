package disk

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// copyAndRemove implements [Move] for a directory that the file system cannot rename. The source is
// removed only after the copy is complete, synced and under its final name. A crash may leave both
// the source and the copy. In that case, only the copy may be used.
func copyAndRemove(fs FS, from, to string) error {
	scratch := filepath.Join(filepath.Dir(to), Unsaved+filepath.Base(to))
	if err := Remove(fs, scratch); err != nil { // an interrupted attempt may have left this directory
		return err
	}
	if err := copyTree(fs, from, scratch); err != nil {
		return errors.Join(err, Remove(fs, scratch))
	}
	if err := Move(fs, scratch, to); err != nil {
		return errors.Join(err, Remove(fs, scratch))
	}

	if err := Remove(fs, from); err != nil {
		return err
	}
	return SyncDir(fs, filepath.Dir(from))
}

// copyTree copies a directory recursively and syncs the copy.
func copyTree(fs FS, from, to string) error {
	if err := MakeAll(fs, to); err != nil {
		return err
	}

	entries, err := os.ReadDir(from)
	if err != nil {
		return err
	}

	for _, e := range entries {
		copyEntry := copyFile
		if e.IsDir() {
			copyEntry = copyTree
		}
		if err := copyEntry(fs, filepath.Join(from, e.Name()), filepath.Join(to, e.Name())); err != nil {
			return err
		}
	}

	return SyncDir(fs, to)
}

// copyFile copies a file, turning all-zero chunks into holes.
func copyFile(fs FS, from, to string) error {
	in, err := os.Open(from)
	if err != nil {
		return err
	}
	defer in.Close()
	dir, err := Open(filepath.Dir(to))
	if err != nil {
		return err
	}
	defer unix.Close(dir)
	out, err := fs.Create(dir, filepath.Base(to), 0o600)
	if err != nil {
		return &os.PathError{Op: "create", Path: to, Err: err}
	}
	defer unix.Close(out)

	size, err := copyBytes(fs, in, out)
	if err == nil {
		err = fs.Truncate(out, size)
	}
	if err == nil {
		err = fs.Sync(out)
	}
	if err != nil {
		return &os.PathError{Op: "copy", Path: from, Err: err}
	}
	return nil
}

// copyBytes copies in to out, skipping all-zero chunks, and returns the number of bytes read.
func copyBytes(fs FS, in io.Reader, out int) (size int64, err error) {
	chunk := make([]byte, 64<<10)
	zeros := make([]byte, 64<<10)
	for {
		n, err := io.ReadFull(in, chunk)
		if n > 0 && !bytes.Equal(chunk[:n], zeros[:n]) {
			if err := fs.Pwrite(out, chunk[:n], size); err != nil {
				return size, err
			}
		}
		size += int64(n)
		if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
			return size, nil
		}
		if err != nil {
			return size, err
		}
	}
}
