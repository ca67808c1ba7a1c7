package faultdisk

import (
	"io/fs"
	"path/filepath"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/cpctl/cpctl/internal/base/disk"
)

// Rigid is a disk that refuses to rename certain directories, as overlayfs does
// for those in a container's image. It can also reject all exchanges.
type Rigid struct {
	Disk
	NoExchange error // if set, every Exchange returns it

	mu    sync.Mutex
	fixed map[uint64]bool // inodes of directories
}

var _ disk.FS = (*Rigid)(nil)

// Fix pins the directories that currently exist at and below path. Moving one
// fails with EXDEV.
func (r *Rigid) Fix(path string) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.fixed = map[uint64]bool{}
	return filepath.WalkDir(path, func(_ string, e fs.DirEntry, err error) error {
		if err != nil || !e.IsDir() {
			return err
		}
		info, err := e.Info()
		if err == nil {
			r.fixed[info.Sys().(*syscall.Stat_t).Ino] = true
		}
		return err
	})
}

// IsFixed reports whether name is a pinned directory.
func (r *Rigid) IsFixed(dir int, name string) bool {
	st, err := disk.Lstat(dir, name)
	r.mu.Lock()
	defer r.mu.Unlock()
	return err == nil && r.fixed[st.Ino]
}

// Mkdir implements disk.FS. The new directory is not pinned.
func (r *Rigid) Mkdir(dir int, name string, mode uint32) error {
	if err := r.Disk.Mkdir(dir, name, mode); err != nil {
		return err
	}
	r.movable(dir, name)
	return nil
}

// Create implements disk.FS. The new file is not pinned.
func (r *Rigid) Create(dir int, name string, mode uint32) (int, error) {
	fd, err := r.Disk.Create(dir, name, mode)
	if err == nil {
		r.movable(dir, name)
	}
	return fd, err
}

// movable unpins a new entry, which may reuse the inode number of a deleted
// directory.
func (r *Rigid) movable(dir int, name string) {
	if st, err := disk.Lstat(dir, name); err == nil {
		r.mu.Lock()
		delete(r.fixed, st.Ino)
		r.mu.Unlock()
	}
}

// Rename implements disk.FS.
func (r *Rigid) Rename(from int, name string, to int, newName string) error {
	if r.IsFixed(from, name) {
		return unix.EXDEV
	}
	return r.Disk.Rename(from, name, to, newName)
}

// Exchange implements disk.FS.
func (r *Rigid) Exchange(a int, name string, b int, otherName string) error {
	if r.NoExchange != nil {
		return r.NoExchange
	}
	if r.IsFixed(a, name) || r.IsFixed(b, otherName) {
		return unix.EXDEV
	}
	return r.Disk.Exchange(a, name, b, otherName)
}
