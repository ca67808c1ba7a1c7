//go:build linux || darwin

// Package scratch creates the temporary directory of "cpctl dev" and "cpctl demo", which is removed even if
// the process is killed.
package scratch

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"

	"github.com/cpctl/cpctl/internal/base/platform"
	"github.com/cpctl/cpctl/pkg/store"
)

// Dir is a private temporary directory.
type Dir struct {
	Path string

	// Alive is a pipe that keeps the directory in place while any process holds it open. Pass it to
	// the children that use the directory.
	Alive *os.File

	remover *exec.Cmd
}

// maxTemp is the maximum length of the parent directory's path, in bytes. It keeps socket paths within
// the system's limit.
const maxTemp = platform.MaxSocketPath - 32

// New creates a directory. Its name is short, because users have to read and type it: a number is
// added only if the name is taken.
func New(name string) (*Dir, error) {
	temp, err := filepath.Abs(os.TempDir())
	if err != nil || len(temp) > maxTemp {
		temp = "/tmp"
	}
	for n := 1; ; n++ {
		d := &Dir{Path: filepath.Join(temp, name)}
		if n > 1 {
			d.Path += fmt.Sprint(n)
		}
		err := os.Mkdir(d.Path, 0o700)
		if errors.Is(err, fs.ErrExist) {
			continue
		}
		if err != nil {
			return nil, store.Errorf(store.CodeInternal, "cannot create a temporary directory: %v", err).WithHint("choose another location: export TMPDIR=DIR")
		}
		if err := d.startRemover(); err != nil {
			return nil, errors.Join(err, os.Remove(d.Path))
		}
		return d, nil
	}
}

// startRemover starts a shell that waits until Alive is closed, and then removes the directory. If there
// is no shell, as in the container image, startRemover does nothing.
func (d *Dir) startRemover() error {
	in, alive, err := os.Pipe()
	if err != nil {
		return err
	}
	defer in.Close()
	d.Alive = alive

	// Use paths relative to the shell's working directory. By the time the shell runs rm, the absolute
	// path may belong to another process.
	d.remover = exec.Command("sh", "-c", `read x; rm -rf ./* ./.[!.]*; rmdir "$1"`, "sh", d.Path)
	d.remover.Dir = d.Path
	d.remover.Stdin = in
	d.remover.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	err = d.remover.Start()
	if errors.Is(err, exec.ErrNotFound) {
		err = nil
	}
	return err
}

// Remove removes the directory.
func (d *Dir) Remove() error {
	err := os.RemoveAll(d.Path)
	if d.remover.Process != nil {
		d.remover.Process.Kill()
		d.remover.Wait() // the error only reports the kill
	}
	d.Alive.Close()
	return err
}
