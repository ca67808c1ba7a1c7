//go:build unix

package rpc

import (
	"path/filepath"

	"golang.org/x/sys/unix"
)

// ownerOf returns the UID of a file's owner. If the file is inaccessible, it returns the owner of
// the nearest accessible parent directory, or -1 if there is none.
func ownerOf(path string) int {
	for at := filepath.Clean(path); ; at = filepath.Dir(at) {
		var st unix.Stat_t
		if err := unix.Stat(at, &st); err == nil {
			return int(st.Uid)
		}
		if at == filepath.Dir(at) {
			return -1
		}
	}
}
