//go:build !linux && !darwin

package disk

import "golang.org/x/sys/unix"

// Nodes run only on Linux and macOS, but the CLI is also built for other systems, where it needs to save files.

func exchange(int, string, int, string) error { return unix.ENOSYS }

func fsync(fd int) error { return unix.Fsync(fd) }

func datasync(fd int) error { return unix.Fsync(fd) }
