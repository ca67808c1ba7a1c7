//go:build integration

package daemon

import (
	"bufio"
	"bytes"
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/support/privilege"
)

// The test uses these user and group IDs. The user ana is a member of the group.
const (
	root  = 0
	ana   = 12345
	bob   = 12346
	group = 23456
)

// machine is a directory that every user can access, with a cpctl binary.
type machine struct {
	t   *testing.T
	dir string
	bin string
}

func newMachine(t *testing.T) *machine {
	t.Helper()
	privilege.NeedRoot(t, "run cpctl as other users")
	dir := t.TempDir()
	m := &machine{t: t, dir: dir, bin: filepath.Join(dir, "cpctl")}
	installSelf(t, m.bin)
	m.must(errors.Join(os.Chmod(filepath.Dir(dir), 0o755), os.Chmod(dir, 0o755)))
	return m
}

// installSelf copies the test binary to path. Another process writes the copy, because a child that
// a parallel test is starting could inherit the open file, and running it would fail with ETXTBSY.
func installSelf(t *testing.T, path string) {
	t.Helper()
	run(t, "", "install", "-m", "755", live.Self(), path)
}

func (m *machine) must(err error) {
	m.t.Helper()
	if err != nil {
		m.t.Fatal(err)
	}
}

// mkdir creates a directory with the given owner, group and mode.
func (m *machine) mkdir(name string, uid, gid int, mode fs.FileMode) string {
	m.t.Helper()
	path := filepath.Join(m.dir, name)
	m.must(errors.Join(os.Mkdir(path, 0o700), os.Chown(path, uid, gid), os.Chmod(path, mode)))
	return path
}

func (m *machine) command(uid int, args ...string) *exec.Cmd {
	c := exec.Command(m.bin, args...)
	c.Env = live.Environ(m.dir, "CPCTL_CONFIG="+filepath.Join(m.dir, "none"))
	c.Dir = m.dir
	c.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL, Credential: &syscall.Credential{Uid: uint32(uid), Gid: uint32(uid)}}
	if uid == ana {
		c.SysProcAttr.Credential.Groups = []uint32{group}
	}
	return c
}

// run runs a command as a user, and returns its exit code and combined output.
func (m *machine) run(uid int, args ...string) (exit int, output string) {
	m.t.Helper()
	c := m.command(uid, args...)
	out, err := c.CombinedOutput()
	if exited := (*exec.ExitError)(nil); err != nil && !errors.As(err, &exited) {
		m.t.Fatal(err)
	}
	return c.ProcessState.ExitCode(), string(out)
}

// start starts a node and waits until it is ready. stop stops it and returns its log.
func (m *machine) start(uid int, dir string, flags ...string) (stop func() (log string)) {
	m.t.Helper()
	c := m.command(uid, append([]string{"node", "--data-dir", dir, "--name", "n", "--listen", "127.0.0.1:0"}, flags...)...)
	var log bytes.Buffer
	c.Stderr = &log
	out, err := c.StdoutPipe()
	m.must(err)
	m.must(c.Start())
	if line, _ := bufio.NewReader(out).ReadString('\n'); !strings.HasPrefix(line, "ready") {
		err := c.Wait()
		m.t.Fatalf("the node of user %d does not start: %v\n%s", uid, err, &log)
	}
	return func() string {
		m.t.Helper()
		m.must(c.Process.Signal(syscall.SIGTERM))
		if err := c.Wait(); err != nil {
			m.t.Errorf("the node of user %d ends with %v\n%s", uid, err, &log)
		}
		return log.String()
	}
}

// tree lists the files below dir with their owners, modes and times.
func (m *machine) tree(dir string) string {
	m.t.Helper()
	out, err := exec.Command("find", dir, "-printf", "%P %U %G %m %s %T@\n").CombinedOutput()
	if err != nil {
		m.t.Fatalf("find: %v\n%s", err, out)
	}
	return string(out)
}

func wantRefusal(t *testing.T, exit int, output string, want ...string) {
	t.Helper()
	if exit != 8 {
		t.Errorf("exit %d, want 8\n%s", exit, output)
	}
	for _, w := range want {
		if !strings.Contains(output, w) {
			t.Errorf("it says\n%s\nwithout %q", output, w)
		}
	}
}
