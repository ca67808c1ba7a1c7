//go:build integration

package faults

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/cpctl/cpctl/test/live"
)

// mountOverlay mounts an overlayfs on dir, with its current content as the
// lower layer, like a container image.
func mountOverlay(t *testing.T, dir string) {
	t.Helper()
	layers := dir + ".layers"
	mountTmpfs(t, layers, "size=256m")
	image, upper, work := filepath.Join(layers, "image"), filepath.Join(layers, "upper"), filepath.Join(layers, "work")
	if err := errors.Join(os.Mkdir(upper, 0o700), os.Mkdir(work, 0o700), os.CopyFS(image, os.DirFS(dir)), private(image)); err != nil {
		t.Fatal(err)
	}
	options := "lowerdir=" + image + ",upperdir=" + upper + ",workdir=" + work
	if err := unix.Mount("overlay", dir, "overlay", 0, options); err != nil {
		t.Skipf("needs to mount an overlayfs: %v", err)
	}
	t.Cleanup(func() { unmount(t, dir) })
}

// private sets the modes that a data directory requires.
func private(dir string) error {
	return filepath.WalkDir(dir, func(path string, e os.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if e.IsDir() {
			return os.Chmod(path, 0o700)
		}
		return os.Chmod(path, 0o600)
	})
}

// With the data directory in the lower layer of an overlayfs, deletions and
// restores are published, and the node can replace its certificate.
func TestDataDirectoryOnOverlayfs(t *testing.T) {
	needMounts(t)
	c := live.New(t)
	n := c.Add()
	c.Found()
	c.Must(n.Server(), "tenant", "create", tenant)
	c.Must(n.Server(), "client", "create", "web", "-t", tenant, "--public", "--redirect-uri", "https://a.example/cb")
	archive := filepath.Join(c.Dir, "archive.tgz")
	c.Must(n.Server(), "snapshot", "save", archive)
	n.Stop()
	mountOverlay(t, n.Dir)
	n.Start()
	c.Await(n)

	client := filepath.Join(n.Data(), "tenants", tenant, "clients", "web.json")
	if _, err := os.Lstat(client); err != nil {
		t.Fatal(err)
	}
	c.Must(n.Server(), "client", "delete", "web", "-t", tenant, "--yes")
	if _, err := os.Lstat(client); err == nil {
		t.Error("a deleted client is in the files")
	}
	c.Must(n.Server(), "restore", archive, "--yes")
	if _, err := os.Lstat(client); err != nil {
		t.Errorf("a restored client is not in the files: %v", err)
	}
	c.Must(n.Server(), "tenant", "delete", tenant, "--yes")
	c.Must(n.Server(), "cluster", "rotate-ca", "--wait")

	r := c.Must(n.Server(), "cluster", "health")
	if r.Stderr != "" {
		t.Errorf("health says %q", r.Stderr)
	}
	if s := state(c, n, n); s.State != "alive" {
		t.Errorf("the node is %s: %s", s.State, s.Reason)
	}
	c.Identical()
	n.Stop()
	n.Start()
	c.Await(n)
	c.Identical()
	if log := n.LogTail(); strings.Contains(log, "level=ERROR") {
		t.Errorf("the log says\n%s", log)
	}
}
