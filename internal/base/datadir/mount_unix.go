//go:build unix

package datadir

import (
	"fmt"

	"golang.org/x/sys/unix"
)

// IsMountPoint reports whether name in the open directory dir is a mount point, which cannot be renamed.
func IsMountPoint(dir int, name string) (bool, error) {
	if mounted, known := HasOwnMountID(dir, name); known {
		return mounted, nil
	}

	// Device numbers are the last resort, because they miss a bind mount within one file system.
	var parent, child unix.Stat_t
	if err := unix.Fstat(dir, &parent); err != nil {
		return false, fmt.Errorf("stat: %w", err)
	}
	if err := unix.Fstatat(dir, name, &child, unix.AT_SYMLINK_NOFOLLOW); err != nil {
		return false, fmt.Errorf("stat %s: %w", name, err)
	}
	return parent.Dev != child.Dev, nil
}

// HasOwnMountID is like [IsMountPoint], but never relies on device numbers. known is false if the system reports no
// mount IDs.
func HasOwnMountID(dir int, name string) (mounted, known bool) {
	for _, mountID := range mountIDSources {
		parent, parentKnown := mountID(dir, ".")
		child, childKnown := mountID(dir, name)
		if parentKnown && childKnown {
			return parent != child, true
		}
	}
	return false, false
}

// A mountIDSource identifies the mount that contains name in the open directory dir.
type mountIDSource func(dir int, name string) (id uint64, known bool)
