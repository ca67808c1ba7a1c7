//go:build !cpctl_portable

package datadir

import (
	"fmt"
	"os"
	"strings"

	"golang.org/x/sys/unix"
)

// mountIDSources are tried in this order.
var mountIDSources = []mountIDSource{statxMountID, fdinfoMountID}

// statxMountID needs Linux 5.8, and some sandboxes block it.
func statxMountID(dir int, name string) (id uint64, known bool) {
	var st unix.Statx_t
	err := unix.Statx(dir, name, unix.AT_SYMLINK_NOFOLLOW|unix.AT_NO_AUTOMOUNT, unix.STATX_MNT_ID, &st)
	return st.Mnt_id, err == nil && st.Mask&unix.STATX_MNT_ID != 0
}

// fdinfoMountID needs Linux 3.15 and /proc.
func fdinfoMountID(dir int, name string) (id uint64, known bool) {
	fd, err := unix.Openat(dir, name, unix.O_PATH|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return 0, false
	}
	defer unix.Close(fd)

	info, err := os.ReadFile(fmt.Sprintf("/proc/self/fdinfo/%d", fd))
	if err != nil {
		return 0, false
	}
	_, value, _ := strings.Cut(string(info), "mnt_id:")
	_, err = fmt.Sscan(value, &id)
	return id, err == nil
}
