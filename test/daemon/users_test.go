//go:build integration

package daemon

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Starting a node as the wrong user changes nothing, so the owner can still start it
// afterward.
func TestNodeStartedAsAnotherUserChangesNothing(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	dir := m.mkdir("n", ana, ana, 0o700)
	for _, caseName := range []string{"in an empty directory", "in that of a node"} {
		before := m.tree(dir)
		exit, output := m.run(root, "node", "--data-dir", dir, "--listen", "127.0.0.1:0")
		wantRefusal(t, exit, output, dir+" belongs to user 12345, but cpctl is running as user 0", "sudo -u '#12345' cpctl")
		if after := m.tree(dir); after != before {
			t.Errorf("%s, root has changed\n%sinto\n%s", caseName, before, after)
		}
		m.start(ana, dir)()
	}
}

// If files in the data directory belong to root, the error names them and the chown
// command. The node starts after that command.
func TestRootOwnedFilesAreReported(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	dir := m.mkdir("n", ana, ana, 0o700)
	m.start(ana, dir)()
	for _, name := range []string{"tls/node.key", "raft/snapshots", "data/tenants", "before"} {
		left := filepath.Join(dir, name)
		if _, err := os.Lstat(left); err != nil {
			m.must(os.Mkdir(left, 0o700))
		}
		m.must(os.Chown(left, root, root))
		exit, output := m.run(ana, "node", "--data-dir", dir, "--listen", "127.0.0.1:0")
		wantRefusal(t, exit, output, left+" belongs to user 0 and is not accessible to user 12345", "sudo chown -R 12345 "+dir)
		out, err := exec.Command("chown", "-R", "12345", dir).CombinedOutput()
		require.NoError(t, err, "chown: %s", out)
		m.start(ana, dir)()
	}
}

// The node does not need the archives and exports that root has left in its directory.
func TestRootOwnedArchivesDoNotStopANode(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	dir := m.mkdir("n", ana, ana, 0o700)
	m.start(ana, dir)()
	for _, name := range []string{"backup", "before", "deleted"} {
		m.mkdir("n/"+name, ana, ana, 0o700)
	}
	m.mkdir("n/export", root, root, 0o700)
	for _, name := range []string{"state.tgz", "backup/nightly.tgz", "before/revision-1.tgz", "deleted/revision-1-acme.tgz", "export/acme.yaml"} {
		m.must(os.WriteFile(filepath.Join(dir, name), nil, 0o600))
	}
	m.start(ana, dir)()
}

// A node makes an empty directory private, and accepts a group-writable volume with a
// warning.
func TestVolumePermissions(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	for _, c := range []struct {
		name     string
		uid, gid int // owner and group of the directory
		mode     os.FileMode
		after    os.FileMode
		user     int // the user that runs the node
		warning  string
	}{
		{"made-by-mkdir", ana, ana, 0o755, 0o700, ana, ""},
		{"new-file-system", root, root, 0o755, 0o700, root, ""},
		{"fs-group", root, group, os.ModeSetgid | 0o775, os.ModeSetgid | 0o775, ana, "members of its group could replace"},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir := m.mkdir(c.name, c.uid, c.gid, c.mode)
			m.must(os.Mkdir(filepath.Join(dir, "lost+found"), 0o700))
			for range 2 {
				log := m.start(c.user, dir)()
				if c.warning == "" {
					assert.NotContains(t, log, "level=WARN")
				} else {
					assert.Contains(t, log, c.warning)
				}
				info, err := os.Stat(dir)
				m.must(err)
				if is := info.Mode() &^ os.ModeDir; is != c.after {
					t.Errorf("the directory has mode %v, want %v", is, c.after)
				}

				// Kubernetes changes the permissions like this whenever it mounts a volume with fsGroup.
				if c.gid == group {
					out, err := exec.Command("chmod", "-R", "ug+rwX", dir).CombinedOutput()
					require.NoError(t, err, "chmod: %s", out)
				}
			}
		})
	}
}

// On a volume that all users can write to, the node and its commands use a private subdirectory.
func TestWorldWritableVolumeGetsASubdirectory(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	dir := m.mkdir("everybody", root, group, os.ModeSetgid|0o777)
	stop := m.start(ana, dir)
	if exit, output := m.run(ana, "--data-dir", dir, "tenant", "create", "acme"); exit != 0 {
		t.Errorf("exit %d: %s", exit, output)
	}
	stop()
	if info, err := os.Stat(filepath.Join(dir, "node")); err != nil || info.Mode().Perm() != 0o700 {
		t.Fatalf("the subdirectory is %v, %v", info, err)
	}

	// The data is still found after it was copied to a volume of another kind.
	m.must(os.Chmod(dir, os.ModeSetgid|0o775))
	defer m.start(ana, dir)()
	if exit, output := m.run(ana, "--data-dir", dir, "tenant", "get", "acme"); exit != 0 {
		t.Errorf("exit %d: %s", exit, output)
	}
}

// A node refuses a world-writable directory that already has node files, and a shared
// directory like /tmp.
func TestWorldWritableDataDirIsRejected(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	dir := m.mkdir("used", root, group, os.ModeSetgid|0o775)
	m.start(ana, dir)()
	m.must(os.Chmod(dir, 0o777))
	exit, output := m.run(ana, "node", "--data-dir", dir, "--listen", "127.0.0.1:0")
	if exit != 1 || !strings.Contains(output, "give it to user 12345 with chown") {
		t.Errorf("exit %d: %s", exit, output)
	}

	exit, output = m.run(ana, "node", "--data-dir", m.mkdir("tmp", root, root, os.ModeSticky|0o777), "--listen", "127.0.0.1:0")
	wantRefusal(t, exit, output, "belongs to user 0")
}

// Root does not overwrite another user's config file, and the error explains what to
// do.
func TestConfigFileKeepsItsOwner(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	file := filepath.Join(m.mkdir("config", ana, ana, 0o700), "config.yaml")
	contexts := "format_version: \"1.0\"\ncontexts:\n- name: prod\n- name: test\n"
	m.must(errors.Join(os.WriteFile(file, []byte(contexts), 0o600), os.Chown(file, ana, ana)))
	if exit, output := m.run(ana, "--config", file, "context", "use", "prod"); exit != 0 {
		t.Fatalf("exit %d: %s", exit, output)
	}
	before := m.tree(filepath.Dir(file))
	exit, output := m.run(root, "--config", file, "context", "use", "test")
	wantRefusal(t, exit, output, file+" is owned by user 12345, but cpctl is running as user 0", "sudo -u '#12345'", "--config FILE")
	if after := m.tree(filepath.Dir(file)); after != before {
		t.Errorf("root has changed\n%sinto\n%s", before, after)
	}

	m.must(errors.Join(os.Chown(file, root, root), os.Chown(file+".lock", root, root)))
	for _, args := range [][]string{{"context", "list"}, {"context", "use", "prod"}} {
		exit, output := m.run(ana, append([]string{"--config", file}, args...)...)
		wantRefusal(t, exit, output, file+" is owned by user 0", "sudo chown 12345 "+file+" "+file+".lock")
	}
}

// Root in another user namespace does not know its UID on the host, so the error names
// it.
func TestSocketDenialNamesTheCallersUID(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	dir := m.mkdir("n", ana, ana, 0o700)
	stop := m.start(ana, dir)
	defer stop()
	m.must(errors.Join(os.Chmod(dir, 0o711), os.Chmod(filepath.Join(dir, "cpctl.sock"), 0o666)))
	defer os.Chmod(dir, 0o700)

	c := m.command(bob, "tenant", "list", "-s", "unix:"+filepath.Join(dir, "cpctl.sock"))
	c.SysProcAttr.Credential = &syscall.Credential{NoSetGroups: true} // root inside the namespace
	c.SysProcAttr.Cloneflags = syscall.CLONE_NEWUSER
	c.SysProcAttr.UidMappings = []syscall.SysProcIDMap{{ContainerID: root, HostID: bob, Size: 1}}
	c.SysProcAttr.GidMappings = []syscall.SysProcIDMap{{ContainerID: root, HostID: bob, Size: 1}}
	out, err := c.CombinedOutput()
	if errors.Is(err, syscall.EPERM) || errors.Is(err, syscall.ENOSPC) {
		t.Skipf("needs user namespaces: %v", err)
	}
	if code := c.ProcessState.ExitCode(); code != 7 || !strings.Contains(string(out), "user 12346") {
		t.Errorf("exit %d, %v\n%s", code, err, out)
	}
}
