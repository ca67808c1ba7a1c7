package reader

import (
	"os"
	"syscall"
)

// fileID returns the index of an open file, which corresponds to an inode number.
func fileID(f *os.File) (uint64, error) {
	var info syscall.ByHandleFileInformation
	err := syscall.GetFileInformationByHandle(syscall.Handle(f.Fd()), &info)
	return uint64(info.FileIndexHigh)<<32 | uint64(info.FileIndexLow), err
}
