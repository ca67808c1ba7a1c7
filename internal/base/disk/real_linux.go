package disk

import "golang.org/x/sys/unix"

func exchange(a int, name string, b int, otherName string) error {
	return unix.Renameat2(a, name, b, otherName, unix.RENAME_EXCHANGE)
}

func fsync(fd int) error { return unix.Fsync(fd) }

func datasync(fd int) error { return unix.Fdatasync(fd) }
