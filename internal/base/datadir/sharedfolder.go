package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"syscall"
)

// A folder that a Mac or Windows host shares with a container or virtual machine may lack sockets, locks, memory
// maps or permissions. Each driver reports that with a different error.

// Advice is the remedy for a file system that lacks one of these features.
const Advice = "use a Linux file system or a named volume, not a shared folder"

// ExplainSocket adds [Advice] to an error from creating a Unix socket, if the file system may be the cause.
func ExplainSocket(err error) error {
	return explain(err, "sockets", syscall.EPERM, syscall.EIO) // EINVAL means that the path is too long
}

// ExplainLock is like [ExplainSocket], for an error from flock.
func ExplainLock(err error) error {
	return explain(err, "locks", fs.ErrPermission, syscall.EINVAL, syscall.ENOLCK)
}

// ExplainChmod is like [ExplainSocket], for an error from changing the mode of the user's own file.
func ExplainChmod(err error) error {
	return explain(err, "permissions", fs.ErrPermission, syscall.EINVAL)
}

func explain(err error, feature string, causes ...error) error {
	matches := func(cause error) bool { return errors.Is(err, cause) }
	if matches(errors.ErrUnsupported) || slices.ContainsFunc(causes, matches) {
		return fmt.Errorf("%w; this file system may not support %s: %s", err, feature, Advice)
	}
	return err
}

// ErrChmodIgnored means that a file is still open to other users after a successful chmod.
var ErrChmodIgnored = errors.New("this file system ignores permissions: " + Advice)

// Restrict sets a file's mode, and returns [ErrChmodIgnored] if other users keep more access than it allows.
func Restrict(path string, mode fs.FileMode) error {
	if err := os.Chmod(path, mode); err != nil {
		return ExplainChmod(err)
	}
	info, err := os.Stat(path)
	if err == nil && info.Mode()&^mode&0o077 != 0 {
		return ErrChmodIgnored
	}
	return err
}
