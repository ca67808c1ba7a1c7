package reader

import (
	"errors"
	"fmt"
	"io/fs"
	"syscall"
)

// The type dir, an open data/, has two implementations. files_linux.go uses system calls directly,
// for speed. files_portable.go lets servers be built and tested on other systems; the build tag
// cpctl_portable selects it on Linux, so that it can be tested against the real publisher.

// maxFile is the maximum size of a published file. Archives have the same limit for documents.
const maxFile = 4 << 20

// checkFile returns an error if a file cannot be a published document.
func checkFile(path string, regular bool, size int64) error {
	if !regular {
		return damaged(path, "is not a regular file")
	}
	if size > maxFile {
		return damaged(path, "is too large (%d bytes, limit is %d)", size, maxFile)
	}
	return nil
}

// pathError adds the path and an explanation to an error.
func pathError(path string, err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, fs.ErrNotExist): // on Windows, ENOTDIR also means this
		return fmt.Errorf("data/%s: %w", path, err)
	case errors.Is(err, syscall.ELOOP), errors.Is(err, syscall.ENOTDIR):
		return damaged(path, "has a symbolic link or non-directory in its path")
	case errors.Is(err, syscall.EACCES):
		return fmt.Errorf("data/%s: %w; this process must belong to the group set with cpctl node --files-group",
			path, err)
	}

	return fmt.Errorf("data/%s: %w", path, err)
}

// damaged returns an error that wraps ErrDamaged.
func damaged(path, format string, args ...any) error {
	return fmt.Errorf("data/%s %s: %w", path, fmt.Sprintf(format, args...), ErrDamaged)
}
