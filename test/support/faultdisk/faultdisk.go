// Package faultdisk provides a [disk.FS] that injects errors, for tests.
package faultdisk

import (
	"errors"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/cpctl/cpctl/internal/base/disk"
)

// Disk wraps the real disk and runs a hook before each call. The zero value
// injects no errors.
type Disk struct {
	real disk.Real

	mu     sync.Mutex
	before func(call, name string) error
}

var _ disk.FS = (*Disk)(nil)

// New returns a disk with the given hook. See [Disk.Set].
func New(before func(call, name string) error) *Disk { return &Disk{before: before} }

// ErrKilled is returned by all calls after the limit of [Disk.KillAfter].
var ErrKilled = errors.New("killed")

// AfterEffect returns an error with which a hook lets the call take effect and
// then fail with err, as on a network file system that loses a response.
func AfterEffect(err error) error { return afterEffect{err} }

type afterEffect struct{ error }

// Set replaces the hook, which may be nil. call is the method's name in
// lowercase, and name is the file's name, or "" for a call on a descriptor. If
// the hook returns an error, the call fails with it and has no effect, except
// that a write stores half of its bytes, as on a full disk.
func (d *Disk) Set(before func(call, name string) error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.before = before
}

// KillAfter lets n more calls succeed and fails all later ones, as if the
// process had been killed. killed reports whether a call has failed.
func (d *Disk) KillAfter(n int) (killed func() bool) {
	return d.fail(func(call int) error {
		if call > n {
			return ErrKilled
		}
		return nil
	}, func(calls int) bool { return calls > n })
}

// FailOnce makes the nth call from now fail. failed reports whether that call
// has happened.
func (d *Disk) FailOnce(n int, err error) (failed func() bool) {
	return d.fail(func(call int) error {
		if call == n {
			return err
		}
		return nil
	}, func(calls int) bool { return calls >= n })
}

func (d *Disk) fail(how func(call int) error, came func(calls int) bool) func() bool {
	calls := 0
	d.Set(func(string, string) error {
		calls++
		return how(calls)
	})
	return func() bool {
		d.mu.Lock()
		defer d.mu.Unlock()
		return came(calls)
	}
}

func (d *Disk) runHook(call, name string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.before == nil {
		return nil
	}
	return d.before(call, name)
}

// do runs the hook, and then f unless the hook prevents it.
func (d *Disk) do(call, name string, f func() error) error {
	return inject(d.runHook(call, name), f)
}

// inject runs f, unless the hook's result prevents it, and returns the call's error.
func inject(hookErr error, f func() error) error {
	if late, ok := hookErr.(afterEffect); ok {
		_ = f() // the injected error takes precedence
		return late.error
	}
	if hookErr != nil {
		return hookErr
	}
	return f()
}

// write is like do for a call that stores b. A prevented call stores half of it.
func (d *Disk) write(call string, b []byte, f func([]byte) error) error {
	err := d.runHook(call, "")
	if _, late := err.(afterEffect); err != nil && !late {
		return errors.Join(err, f(b[:len(b)/2]))
	}
	return inject(err, func() error { return f(b) })
}

// Mkdir implements disk.FS.
func (d *Disk) Mkdir(dir int, name string, mode uint32) error {
	return d.do("mkdir", name, func() error { return d.real.Mkdir(dir, name, mode) })
}

// Create implements disk.FS.
func (d *Disk) Create(dir int, name string, mode uint32) (int, error) {
	fd := -1
	err := d.do("create", name, func() (err error) {
		fd, err = d.real.Create(dir, name, mode)
		return err
	})
	if err != nil && fd >= 0 {
		unix.Close(fd)
		fd = -1
	}
	return fd, err
}

// Write implements disk.FS.
func (d *Disk) Write(fd int, b []byte) error {
	return d.write("write", b, func(b []byte) error { return d.real.Write(fd, b) })
}

// Pwrite implements disk.FS.
func (d *Disk) Pwrite(fd int, b []byte, offset int64) error {
	return d.write("pwrite", b, func(b []byte) error { return d.real.Pwrite(fd, b, offset) })
}

// Truncate implements disk.FS.
func (d *Disk) Truncate(fd int, size int64) error {
	return d.do("truncate", "", func() error { return d.real.Truncate(fd, size) })
}

// Rename implements disk.FS. The hook receives newName.
func (d *Disk) Rename(from int, name string, to int, newName string) error {
	return d.do("rename", newName, func() error { return d.real.Rename(from, name, to, newName) })
}

// Exchange implements disk.FS. The hook receives otherName.
func (d *Disk) Exchange(a int, name string, b int, otherName string) error {
	return d.do("exchange", otherName, func() error { return d.real.Exchange(a, name, b, otherName) })
}

// Unlink implements disk.FS.
func (d *Disk) Unlink(dir int, name string) error {
	return d.do("unlink", name, func() error { return d.real.Unlink(dir, name) })
}

// Rmdir implements disk.FS.
func (d *Disk) Rmdir(dir int, name string) error {
	return d.do("rmdir", name, func() error { return d.real.Rmdir(dir, name) })
}

// Chmod implements disk.FS.
func (d *Disk) Chmod(fd int, mode uint32) error {
	return d.do("chmod", "", func() error { return d.real.Chmod(fd, mode) })
}

// Chown implements disk.FS.
func (d *Disk) Chown(fd int, gid int) error {
	return d.do("chown", "", func() error { return d.real.Chown(fd, gid) })
}

// Sync implements disk.FS.
func (d *Disk) Sync(fd int) error {
	return d.do("sync", "", func() error { return d.real.Sync(fd) })
}

// Datasync implements disk.FS.
func (d *Disk) Datasync(fd int) error {
	return d.do("datasync", "", func() error { return d.real.Datasync(fd) })
}
