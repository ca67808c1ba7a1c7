package config

import (
	"errors"
	"os"

	"golang.org/x/sys/windows"
)

// checkOwner returns nil: on Windows other users cannot write to a file unless its owner has
// allowed it.
func checkOwner(string) error { return nil }

// dontWait is 0 because opening a named pipe does not block on Windows.
const dontWait = 0

// tryLock tries to lock f exclusively without blocking. Closing f releases the lock.
func tryLock(f *os.File) (taken bool, err error) {
	err = windows.LockFileEx(windows.Handle(f.Fd()), windows.LOCKFILE_EXCLUSIVE_LOCK|windows.LOCKFILE_FAIL_IMMEDIATELY, 0, 1, 0, new(windows.Overlapped))
	if errors.Is(err, windows.ERROR_LOCK_VIOLATION) {
		return false, nil
	}
	return err == nil, err
}
