package datadir

import (
	"fmt"

	"golang.org/x/sys/unix"
)

// IsMountPoint reports whether name in the open directory dir is a mount point, which cannot be renamed.
func IsMountPoint(dir int, name string) (bool, error) {
	var parent, child unix.Statx_t
	flags := unix.AT_SYMLINK_NOFOLLOW | unix.AT_NO_AUTOMOUNT
	mask := unix.STATX_BASIC_STATS | unix.STATX_MNT_ID
	if err := unix.Statx(dir, ".", flags, mask, &parent); err != nil {
		return false, fmt.Errorf("stat: %w", err)
	}
	if err := unix.Statx(dir, name, flags, mask, &child); err != nil {
		return false, fmt.Errorf("stat %s: %w", name, err)
	}
	if parent.Mask&child.Mask&unix.STATX_MNT_ID != 0 { // mount IDs (Linux 5.8 and later) also detect bind mounts
		return parent.Mnt_id != child.Mnt_id, nil
	}
	return parent.Dev_major != child.Dev_major || parent.Dev_minor != child.Dev_minor, nil
}
