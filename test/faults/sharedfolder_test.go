//go:build integration

package faults

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cpctl/cpctl/internal/activity/usage"
	"github.com/cpctl/cpctl/internal/base/datadir"
	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
)

// These tests imitate sandboxes, and the folders that a host shares with a container or virtual machine.

func awaitLog(t *testing.T, n *live.Node, text string) {
	t.Helper()
	poll.Until(t, live.Patience, n.Name+" logs "+text, func() bool {
		log, _ := os.ReadFile(n.Log)
		return strings.Contains(string(log), text)
	})
}

// mkdirReadable creates a directory that every user can read.
func mkdirReadable(t *testing.T, dir string) {
	t.Helper()
	if err := errors.Join(os.Mkdir(dir, 0o755), os.Chmod(dir, 0o755)); err != nil {
		t.Fatal(err)
	}
}

func TestSharedFolderWithoutSocketModesOnlyDisablesUsageReports(t *testing.T) {
	t.Parallel()
	needInjection(t)
	c := live.New(t)
	n := c.Add()
	reports := filepath.Join(n.Dir, usage.SocketName)
	n.Wrap = append(strace(filepath.Join(n.Dir, "cpctl.sock"), "fchmodat:error=EINVAL"), "-P", reports)
	c.Found()
	c.Must(n.Server(), "tenant", "create", "acme")

	awaitLog(t, n, "cannot receive reports of client use")
	if _, err := os.Lstat(reports); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("Lstat(%s) = %v, want ErrNotExist", reports, err)
	}
}

func TestSharedFolderErrorsNameTheMissingFeature(t *testing.T) {
	t.Parallel()
	needInjection(t)
	c := live.Found(t, 1)
	token := c.MirrorToken("m", "--all-tenants")
	for _, tt := range []struct{ name, path, inject, feature string }{
		{"lock", "dir/lock", "flock:error=ENOLCK", "locks"},
		{"files-lock", "files", "flock:error=ENOSYS", "locks"},
		{"chmod", "dir", "fchmodat:error=EPERM", "permissions"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			check := func(n *live.Node, start func()) {
				folder := n.Dir
				n.Dir, n.Flags = filepath.Join(folder, "dir"), []string{"--files-dir", filepath.Join(folder, "files")}
				mkdirReadable(t, folder)
				mkdirReadable(t, n.Dir)
				n.Wrap = strace(filepath.Join(folder, tt.path), tt.inject)
				start()
				n.Ends(1)
				awaitLog(t, n, "may not support "+tt.feature+": "+datadir.Advice)
			}
			n, m := live.New(t).Add(), c.As(t).AddMirror(tt.name, token)
			check(n, n.Start)
			check(m.Node, m.Start)
		})
	}
}

func TestSharedFolderThatIgnoresChmodWarnsAtTheFirstStart(t *testing.T) {
	t.Parallel()
	needInjection(t)
	c := live.New(t)
	n := c.Add()
	mkdirReadable(t, n.Dir)
	n.Wrap = strace(n.Dir, "fchmodat:retval=0")
	c.Found()
	awaitLog(t, n, "the node will refuse its next start, because "+datadir.ErrChmodIgnored.Error())

	token := c.MirrorToken("m", "--all-tenants")
	m := c.AddMirror("m", token)
	mkdirReadable(t, m.Dir)
	m.Wrap = strace(m.Dir, "fchmodat:retval=0")
	m.Start()
	m.Ready()
	awaitLog(t, m.Node, datadir.ErrChmodIgnored.Error())

	// Such a folder also shows a token as open to everyone.
	if err := os.Chmod(token, 0o777); err != nil {
		t.Fatal(err)
	}
	m = c.AddMirror("exposed", token)
	m.Start()
	m.Ends(8)
	awaitLog(t, m.Node, "move the file to a Linux file system or a named volume")

	n.Stop()
	n.Start()
	n.Ends(1)
	awaitLog(t, n, "if that does not work, "+datadir.Advice)
}

func TestSandboxWithoutStatxRunsANode(t *testing.T) {
	t.Parallel()
	needInjection(t)
	c := live.New(t)
	n := c.Add()
	n.Wrap = strace("", "statx:error=ENOSYS")
	c.Found()
	c.Must(n.Server(), "tenant", "create", "acme", "--wait")
}

func TestSandboxThatHidesUserIDsRefusesLocalCallers(t *testing.T) {
	t.Parallel()
	needInjection(t)
	c := live.New(t)
	n := c.Add()
	n.Wrap = strace("", "getsockopt:error=ENOPROTOOPT")
	n.Start()
	awaitLog(t, n, "ready: ")
	if r := c.Cpctl(n.Server(), nil, "tenant", "list"); r.Exit == 0 || !strings.Contains(r.Stderr, "cannot read your user ID") {
		t.Errorf("tenant list = %+v, want a refusal", r)
	}
}
