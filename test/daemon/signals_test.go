//go:build integration

package daemon

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
)

// logrotate moves files and sends SIGHUP.
func TestSIGHUPReopensTheAuditLog(t *testing.T) {
	t.Parallel()
	c, n := start(t)
	record := filepath.Join(n.Dir, "audit", "audit.jsonl")
	if err := os.Rename(record, record+".1"); err != nil {
		t.Fatal(err)
	}

	if err := syscall.Kill(n.PID(), syscall.SIGHUP); err != nil {
		t.Fatal(err)
	}
	poll.Until(t, live.Patience, "the node says that it opened the audit log again", func() bool {
		return strings.Contains(n.LogTail(), "reopening the audit log")
	})

	c.Must(n.Server(), "tenant", "create", "acme")
	b, err := os.ReadFile(record)
	if err != nil || !strings.Contains(string(b), `"tenant.create"`) {
		t.Errorf("the new file has %q, %v", b, err)
	}
	n.Stop()
}

// terminal opens a pseudo-terminal and returns its master and slave ends.
func terminal(t *testing.T) (screen, tty *os.File) {
	t.Helper()
	screen, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { screen.Close() })

	fd := int(screen.Fd())
	if err := unix.IoctlSetPointerInt(fd, unix.TIOCSPTLCK, 0); err != nil {
		t.Fatal(err)
	}
	number, err := unix.IoctlGetInt(fd, unix.TIOCGPTN)
	if err != nil {
		t.Fatal(err)
	}
	tty, err = os.OpenFile(fmt.Sprintf("/dev/pts/%d", number), os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { tty.Close() })
	return screen, tty
}

// After "cpctl node &" in an ssh session, the node survives job control signals and
// the closing of the terminal.
func TestBackgroundNodeOutlivesItsTerminal(t *testing.T) {
	t.Parallel()
	c := live.New(t)
	n := c.Add()
	screen, tty := terminal(t)
	pidFile := filepath.Join(c.Dir, "pid")

	shell := exec.Command("sh", "-mc", `stty tostop; "$@" & echo $! >"$PID_FILE"; wait`,
		"sh", live.Self(), "node", "--data-dir", n.Dir, "--name", n.Name, "--listen", "127.0.0.1:0")
	shell.Env = live.Environ(c.Dir, "PID_FILE="+pidFile)
	shell.Stdin, shell.Stdout, shell.Stderr = tty, tty, tty
	shell.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	if err := shell.Start(); err != nil {
		t.Fatal(err)
	}
	tty.Close()

	pid := 0
	poll.Until(t, live.Patience, "the shell has started the node", func() bool {
		b, _ := os.ReadFile(pidFile)
		pid, _ = strconv.Atoi(strings.TrimSpace(string(b)))
		return pid > 0
	})
	t.Cleanup(func() { syscall.Kill(pid, syscall.SIGKILL) })
	c.Await(n)

	// The kernel sends SIGHUP to the shell, which forwards it to its jobs.
	screen.Close()
	shell.Wait()
	if err := syscall.Kill(pid, syscall.SIGHUP); err != nil {
		t.Fatalf("the node has ended: %v", err)
	}
	c.Must(n.Server(), "tenant", "create", "acme")

	if err := syscall.Kill(pid, syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	poll.Until(t, live.Patience, "the node ends", func() bool {
		line, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
		return err != nil || len(line) == 0
	})
}

// A command cleans up after SIGHUP as it does after Ctrl-C.
func TestCommandExitsCleanlyOnSIGHUP(t *testing.T) {
	t.Parallel()
	home := t.TempDir()
	command := exec.Command(live.Self(), "cluster", "health", "--wait", "-v", "-s", "unix:"+filepath.Join(home, "nobody"))
	command.Env = live.Environ(home)
	stderr, err := command.StderrPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := command.Start(); err != nil {
		t.Fatal(err)
	}
	defer command.Process.Kill()

	if _, err := stderr.Read(make([]byte, 1)); err != nil { // wait until it has started
		t.Fatal(err)
	}
	if err := command.Process.Signal(syscall.SIGHUP); err != nil {
		t.Fatal(err)
	}
	text := readUntil(t, stderr, "cpctl: interrupted")
	command.Wait()
	if code := command.ProcessState.ExitCode(); code != 130 {
		t.Errorf("exit %d, want 130\n%s", code, text)
	}
}

func TestNodeWaitingForItsUnlockKeyLogsAndStopsOnSIGTERM(t *testing.T) {
	t.Parallel()
	home := t.TempDir()
	pipe := filepath.Join(home, "pipe")
	if err := unix.Mkfifo(pipe, 0o600); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), live.Patience)
	defer cancel()
	node := exec.CommandContext(ctx, live.Self(), "node", "--data-dir", filepath.Join(home, "n"), "--listen", "127.0.0.1:0", "--unlock-file", pipe)
	node.Env = live.Environ(home)
	stderr, err := node.StderrPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := node.Start(); err != nil {
		t.Fatal(err)
	}

	readUntil(t, stderr, "waiting for the unlock key")
	if err := node.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if err := node.Wait(); err != nil {
		t.Errorf("after SIGTERM: %v", err)
	}
}

// Wrappers often deliver one stop twice. Only a SIGTERM that comes later may cut the shutdown short.
func TestRepeatedSIGTERMIsIgnoredForASecond(t *testing.T) {
	t.Parallel()
	gate := startSlowGate(t)
	began := time.Now()
	poll.Until(t, live.Patience, "a SIGTERM ends the gate", func() bool { return !gate.Running() || syscall.Kill(gate.PID(), syscall.SIGTERM) != nil })
	assert.GreaterOrEqual(t, time.Since(began), time.Second)
	gate.Ends(-1)
}

func TestSIGINTAfterSIGTERMEndsAServer(t *testing.T) {
	if signal.Ignored(os.Interrupt) {
		t.Skip("the gate would inherit an ignored SIGINT from this background job")
	}
	t.Parallel()
	gate := startSlowGate(t)
	require.NoError(t, syscall.Kill(gate.PID(), syscall.SIGTERM))
	gate.Logs("stopping")
	require.NoError(t, syscall.Kill(gate.PID(), syscall.SIGINT))
	gate.Ends(-1)
}

// startSlowGate starts a gate whose graceful shutdown takes an hour.
func startSlowGate(t *testing.T) *live.Mirror {
	c, n := start(t)
	c.Must(n.Server(), "tenant", "create", "acme")
	gate, _ := c.StartGate("g", c.GateToken("g", "-t", "acme"), "-t", "acme", "--resource", "https://api.acme.example",
		"--listen", "127.0.0.1:0", "--shutdown-delay", "1h")
	return gate
}
