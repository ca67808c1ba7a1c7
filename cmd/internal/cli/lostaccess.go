package cli

import (
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"strconv"
)

// reportLostAccess warns if the file at path has replaced one that other users may have been able to read.
// An application would otherwise find out at its next start. The new file does not inherit that access, because
// anyone could then obtain a secret by planting a file in a shared directory.
//
// The warning suggests no command, because the mode does not show who had access: with an ACL, its group bits
// are only a mask.
func reportLostAccess(e *Env, path string, old fs.FileInfo) {
	current, err := os.Lstat(path)
	if err != nil || !old.Mode().IsRegular() {
		return
	}
	oldUID, oldGID := ownerOf(old)
	uid, gid := ownerOf(current)
	if old.Size() == 0 && oldUID == uid && oldGID == gid {
		return // a placeholder, as from touch
	}

	const groupRead, othersRead = 0o040, 0o004
	modeNarrowed := (old.Mode()&^current.Mode())&(groupRead|othersRead) != 0
	groupReplaced := oldGID != gid && old.Mode()&groupRead != 0
	if oldUID != uid || groupReplaced || modeNarrowed {
		Warn(e, EvenIfQuiet, "%s had %s, and now has %s; check that the programs that need it can still read it",
			path, permissionsText(old), permissionsText(current))
	}
}

// permissionsText describes the owner, group and mode of a file.
func permissionsText(file fs.FileInfo) string {
	uid, gid := ownerOf(file)
	return fmt.Sprintf("owner %s, group %s and mode %04o", userName(uid), groupName(gid), file.Mode().Perm())
}

// userName returns the name of a user, or the ID if it has none.
func userName(uid int) string {
	if u, err := user.LookupId(strconv.Itoa(uid)); err == nil {
		return u.Username
	}
	return strconv.Itoa(uid)
}

// groupName returns the name of a group, or the ID if it has none.
func groupName(gid int) string {
	if g, err := user.LookupGroupId(strconv.Itoa(gid)); err == nil {
		return g.Name
	}
	return strconv.Itoa(gid)
}
