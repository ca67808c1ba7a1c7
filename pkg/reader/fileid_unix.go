//go:build unix && (!linux || cpctl_portable)

package reader

import (
	"os"
	"syscall"
)

// fileID returns the inode number of an open file.
func fileID(f *os.File) (uint64, error) {
	var st syscall.Stat_t
	err := syscall.Fstat(int(f.Fd()), &st)
	return st.Ino, err
}
