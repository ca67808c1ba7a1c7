//go:build unix

package secretfile

import (
	"fmt"
	"io/fs"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// These values of statfs(2) are named only on Linux. The flag has the same value on macOS.
const (
	readOnlyFlag = 1
	tmpfsMagic   = 0x01021994
)

// Exposed reports whether other users can read or change the file at path, which info describes.
func Exposed(path string, info fs.FileInfo) bool {
	mode := info.Mode().Perm()
	sharedByRoot := owner(info) == 0 && mode&0o077 == 0o040
	if !info.Mode().IsRegular() || mode&0o077 == 0 || sharedByRoot {
		return false
	}

	// A read-only mount is not enough, because systemd mounts all of /etc that way for a service.
	readOnly, inMemory := mountOf(path)
	mountedSecret := readOnly && (inMemory || mode&0o222 == 0)
	return !mountedSecret
}

// Advice tells the user how to make an exposed file private. quoted is path as a shell word.
func Advice(path, quoted string, info fs.FileInfo) string {
	me := os.Geteuid()
	if readOnly, _ := mountOf(path); readOnly {
		return fmt.Sprintf("change the source of this read-only mount, so that the file belongs to user %d and has mode 0600", me)
	}
	advice := "run: chmod 600 " + quoted
	if me != 0 && owner(info) != me {
		advice = fmt.Sprintf("run: sudo chown %d %s && chmod 600 %[2]s", me, quoted)
	}
	if info.Mode()&0o100 != 0 { // file systems without permissions usually show every file as executable
		advice += " (if that does not work, as in a shared folder, move the file to a Linux file system or a named volume)"
	}
	return advice
}

func owner(info fs.FileInfo) int { return int(info.Sys().(*syscall.Stat_t).Uid) }

// mountOf describes the mount that contains path.
func mountOf(path string) (readOnly, inMemory bool) {
	var mount unix.Statfs_t
	if unix.Statfs(path, &mount) != nil {
		return false, false
	}
	return mount.Flags&readOnlyFlag != 0, mount.Type == tmpfsMagic
}
