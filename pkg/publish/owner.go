package publish

import (
	"golang.org/x/sys/unix"

	"github.com/cpctl/cpctl/internal/base/datadir"
	"github.com/cpctl/cpctl/internal/base/disk"
)

// permissions are the modes and the group of published files.
type permissions struct {
	dir, file uint32 // permission bits
	gid       int    // -1 to keep the group of the process
}

// newPermissions returns permissions that let group read the files. If group is negative, only the
// owner has access.
func newPermissions(group int) permissions {
	if group <= 0 {
		return permissions{dir: 0o700, file: 0o600, gid: -1}
	}
	return permissions{dir: 0o750, file: 0o640, gid: group}
}

// differ reports whether a file's mode or group differs from the expected one.
func (o permissions) differ(st *unix.Stat_t, mode uint32) bool {
	return uint32(st.Mode)&0o7777 != mode || (o.gid >= 0 && st.Gid != uint32(o.gid))
}

// apply sets a file's group and mode, regardless of the umask. It sets the group first, so that the
// wrong group never has access.
func (o permissions) apply(s disk.FS, fd int, mode uint32) error {
	var st unix.Stat_t
	if err := unix.Fstat(fd, &st); err != nil {
		return err
	}
	if o.gid >= 0 && st.Gid != uint32(o.gid) {
		if err := s.Chown(fd, o.gid); err != nil {
			return err
		}
	}
	if uint32(st.Mode)&0o7777 != mode {
		return datadir.ExplainChmod(s.Chmod(fd, mode))
	}
	return nil
}

// groupCanEnter reports whether the group already has search permission on a directory.
func (o permissions) groupCanEnter(fd int) bool {
	var st unix.Stat_t
	err := unix.Fstat(fd, &st)
	return err == nil && st.Gid == uint32(o.gid) && st.Mode&0o010 != 0
}

// isShared reports whether a directory is a shared one like /run or /dev/shm: everyone can enter it,
// but other users cannot replace the data/ inside it. The mode of such a directory is left alone,
// because other programs depend on it.
func (o permissions) isShared(fd int) bool {
	var st unix.Stat_t
	err := unix.Fstat(fd, &st)
	return err == nil && st.Mode&0o001 != 0 && (st.Mode&0o022 == 0 || st.Mode&unix.S_ISVTX != 0)
}
