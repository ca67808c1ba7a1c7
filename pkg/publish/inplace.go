package publish

import (
	"errors"
	"fmt"
	"math"
	"os"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/cpctl/cpctl/internal/base/disk"
)

// Some file systems cannot exchange directories, and overlayfs cannot move directories that are part
// of a container image. In those cases, files are replaced individually by renaming, and directories
// are deleted in place.

// probeExchange uses two empty directories to test whether the file system can exchange directories.
func (p *Publisher) probeExchange() error {
	if err := p.work.open(); err != nil {
		return err
	}

	a, b := p.work.newName(), p.work.newName()
	err := errors.Join(p.sys.Mkdir(p.work.fd, a, 0o700), p.sys.Mkdir(p.work.fd, b, 0o700))
	if err == nil {
		err = p.sys.Exchange(p.work.fd, a, p.work.fd, b)
	}

	// Find out whether data/ can be moved. This rename always fails, because the target is not empty,
	// but the error is EXDEV only if data/ cannot be moved at all.
	layered := err == nil && p.sys.Rename(p.dir, dataName, p.dir, workDirName) == unix.EXDEV

	_ = errors.Join(p.work.deleteNow(a), p.work.deleteNow(b)) // leftovers are removed at the next start
	p.work.removeIfEmpty()

	if disk.CannotMove(err) {
		p.log.Warn("this file system cannot exchange directories; large changes will be published file by file instead of atomically", "path", p.cfg.Dir, "err", err)
		p.noExchange = true
		return nil
	}
	if err != nil {
		return fmt.Errorf("exchange two directories in %s: %w", p.cfg.Dir, err)
	}

	p.immovable = layered
	return nil
}

// mayHaveReaders reports whether other programs may be reading data/. That is the case if data/ is
// the directory that this node publishes and its files have been verified since the machine booted.
func (p *Publisher) mayHaveReaders() bool {
	current := p.verified || (p.readersAcceptFoundBoot() && p.foundApplied.State != StateWithdrawn)
	return current && sameFile(p.dir, dataName, p.root.fd)
}

// canExchange reports whether data/ can be replaced as a whole with a new directory. If data/ cannot
// be moved, it must be deleted first, which is safe only if it has no readers.
func (p *Publisher) canExchange() bool {
	return (!p.immovable && !p.noExchange) || !p.mayHaveReaders()
}

// removeData deletes data/ when it cannot be moved. It returns ENOENT, which makes the caller rename
// the new directory into its place. If data/ may have readers, removeData leaves it alone and returns
// the error that it was given. The next attempt then updates the files in place.
func (p *Publisher) removeData(reason error) error {
	if errors.Is(reason, unix.EXDEV) {
		p.immovable = true
	} else {
		p.noExchange = true
	}
	if p.mayHaveReaders() {
		return reason
	}

	unlimited := math.MaxInt
	if _, err := disk.RemoveAll(p.sys, p.dir, dataName, &unlimited); err != nil {
		return err
	}

	p.immovable = false
	return unix.ENOENT
}

// replace renames a temporary file over name, for file systems that cannot exchange names. If name
// is a directory, it is removed first.
func (t *tree) replace(scratch string, dir int, name string) error {
	err := t.sys.Rename(t.work.fd, scratch, dir, name)
	switch err {
	case unix.EISDIR, unix.ENOTEMPTY, unix.EEXIST:
	default:
		return err
	}

	if err := t.removeName(dir, name); err != nil {
		return err
	}
	return t.sys.Rename(t.work.fd, scratch, dir, name)
}

// removeInPlace deletes a directory that cannot be moved, so readers may see it partly deleted. It
// deletes files before subdirectories, in sorted order, so that a tenant disappears before its
// clients, and clients disappear before their scopes.
func (t *tree) removeInPlace(dir int, name string) error {
	fd, err := disk.OpenDir(dir, name)
	if err != nil { // the directory cannot be listed, so delete it in any order
		unlimited := math.MaxInt
		_, err := disk.RemoveAll(t.sys, dir, name, &unlimited)
		return err
	}

	f := os.NewFile(uintptr(fd), name)
	defer f.Close()
	names, err := f.Readdirnames(-1)
	if err != nil {
		return err
	}

	slices.Sort(names)

	var dirs []string
	for _, n := range names {
		switch err := t.sys.Unlink(fd, n); err {
		case nil, unix.ENOENT:
		case unix.EISDIR, unix.EPERM: // POSIX specifies EPERM for unlinking a directory
			dirs = append(dirs, n)
		default:
			return err
		}
	}

	for _, n := range dirs {
		if err := t.removeInPlace(fd, n); err != nil {
			return err
		}
	}

	return t.sys.Rmdir(dir, name)
}
