//go:build unix

package config

import (
	"errors"
	"os"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/cpctl/cpctl/internal/base/datadir"
	"github.com/cpctl/cpctl/pkg/store"
)

// checkOwner returns an error if the config file or its lock files belong to another user. It runs
// before any write: if root replaced another user's file, that user could no longer read it.
func checkOwner(path string) error {
	me := os.Geteuid()
	var foreign []string // quoted for a shell
	var refusal *store.Error
	for _, name := range []string{path, path + ".lock", path + ".renew"} {
		st, err := os.Stat(name)
		if err != nil {
			continue // opening the file will report the error
		}

		owner := int(st.Sys().(*syscall.Stat_t).Uid)
		if owner == me {
			continue
		}

		foreign = append(foreign, store.ShellWord(name))
		if refusal == nil {
			refusal = store.Errorf(store.CodeRefused, "%s is owned by user %d, but cpctl is running as user %d", name, owner, me).
				WithHint("nothing was changed; run the command as the owner: sudo -u '#%d' cpctl ...\nor use your own config file: --config FILE", owner)
		}
	}

	if refusal == nil {
		return nil
	}
	if me != 0 {
		return refusal.WithHint("nothing was changed; to take ownership: sudo chown %d %s\nor use another config file: --config FILE", me, strings.Join(foreign, " "))
	}
	return refusal
}

// dontWait is the flag that keeps opening a named pipe from blocking.
const dontWait = unix.O_NONBLOCK

// tryLock tries to lock f exclusively without blocking. Closing f releases the lock.
func tryLock(f *os.File) (taken bool, err error) {
	for {
		err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB)
		switch {
		case err == nil:
			return true, nil
		case errors.Is(err, unix.EWOULDBLOCK):
			return false, nil
		case !errors.Is(err, unix.EINTR):
			return false, datadir.ExplainLock(err)
		}
	}
}
