package cli

import (
	"io/fs"
	"os"
	"os/user"
	"strconv"
	"strings"

	"github.com/cpctl/cpctl/pkg/store"
)

// reportLostAccess warns if the file at path has replaced one that another user owned or that a group could read.
// An application would otherwise find out at its next start. The new file does not inherit that access, because
// anyone could then obtain a secret by planting a file in a shared directory.
func reportLostAccess(e *Env, path string, old fs.FileInfo) {
	current, err := os.Lstat(path)
	if err != nil || !old.Mode().IsRegular() {
		return
	}
	oldUID, oldGID := ownerOf(old)
	uid, gid := ownerOf(current)
	argument := path
	if strings.HasPrefix(path, "-") {
		argument = "./" + path
	}

	if oldUID != uid {
		name := userName(oldUID)
		Warn(e, EvenIfQuiet, "%s no longer belongs to user %s; only if that user needs the file, run as root:\nchown %s %s",
			path, name, store.ShellWord(name), store.ShellWord(argument))
	}

	const groupRead = 0o040
	groupKeepsAccess := gid == oldGID && current.Mode()&groupRead != 0
	if old.Mode()&groupRead != 0 && !groupKeepsAccess {
		name := groupName(oldGID)
		Warn(e, EvenIfQuiet, "group %s can no longer read %s; only if that group needs the file, run:\nchgrp %s %s && chmod g+r %s",
			name, path, store.ShellWord(name), store.ShellWord(argument), store.ShellWord(argument))
	}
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
