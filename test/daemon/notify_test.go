//go:build integration

package daemon

import (
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/cmd/cpctl-provider/testdata/asprovider"
	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/long"
	"github.com/cpctl/cpctl/test/support/tempdir"
)

// supervisor receives the sd_notify messages of a process.
type supervisor struct {
	t        *testing.T
	conn     *net.UnixConn
	process  *os.Process
	received []string
}

// supervise starts the test binary under the name of a program, with a watchdog.
func supervise(t *testing.T, program string, args ...string) *supervisor {
	home := t.TempDir()
	address := filepath.Join(home, "notify")
	conn, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: address, Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })

	cmd := exec.Command(live.Self(), args...)
	cmd.Args[0] = program
	cmd.Env = live.Environ(home, "NOTIFY_SOCKET="+address, "WATCHDOG_USEC=300000")
	cmd.Stderr = t.Output()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { cmd.Process.Kill(); cmd.Wait() })
	return &supervisor{t: t, conn: conn, process: cmd.Process}
}

// await waits for each of the messages in turn, and skips others.
func (s *supervisor) await(messages ...string) {
	s.t.Helper()
	s.conn.SetReadDeadline(time.Now().Add(live.Patience))
	for len(messages) > 0 {
		b := make([]byte, 100)
		n, err := s.conn.Read(b)
		if err != nil {
			s.t.Fatalf("%s did not come after %q: %v", messages[0], s.received, err)
		}
		s.received = append(s.received, string(b[:n]))
		if string(b[:n]) == messages[0] {
			messages = messages[1:]
		}
	}
}

// stop stops the process, and waits until it reports that.
func (s *supervisor) stop() {
	s.t.Helper()
	if slices.Contains(s.received, "STOPPING=1") {
		s.t.Errorf("received %q before the signal", s.received)
	}
	if err := s.process.Signal(syscall.SIGTERM); err != nil {
		s.t.Fatal(err)
	}
	s.await("STOPPING=1")
}

// A node sends the sd_notify messages for readiness, the watchdog and shutdown.
func TestNodeNotifiesTheServiceManager(t *testing.T) {
	t.Parallel()
	node := supervise(t, "cpctl", "node", "--data-dir", filepath.Join(t.TempDir(), "n1"), "--listen", "127.0.0.1:0")
	node.await("READY=1", "WATCHDOG=1", "WATCHDOG=1", "WATCHDOG=1")
	node.stop()
	if node.received[0] != "READY=1" {
		t.Errorf("received %q", node.received)
	}
}

// A hook that calls systemd-notify, or a program that notifies by itself, must not speak for the node.
func TestHooksDoNotInheritTheNotifySocket(t *testing.T) {
	t.Parallel()
	dir, data := t.TempDir(), filepath.Join(tempdir.Short(t), "n1")
	saved := filepath.Join(dir, "environment")
	node := supervise(t, "cpctl", "node", "--data-dir", data, "--listen", "127.0.0.1:0",
		"--backup-dir", t.TempDir(), "--backup-on-change", "--backup-exec", `: "$1"; cd '`+dir+`'; env >partial; mv partial environment`)
	node.await("READY=1")
	create := exec.Command(live.Self(), "tenant", "create", "acme", "--data-dir", data) // an empty cluster is not backed up
	create.Env = live.Environ(dir)
	out, err := create.CombinedOutput()
	require.NoError(t, err, "%s", out)

	var environment []byte
	require.NoError(t, poll.Retry(live.Patience, func() (err error) {
		environment, err = os.ReadFile(saved)
		return err
	}))
	assert.Contains(t, string(environment), "HOME=")
	assert.NotContains(t, string(environment), "NOTIFY_SOCKET")
	assert.NotContains(t, string(environment), "WATCHDOG_USEC")
	node.stop() // the node itself still has the socket
}

const waitingForFiles = "STATUS=waiting for the mirror's files"

// The provider is ready once it has files, and feeds the watchdog during --shutdown-delay too.
func TestProviderNotifiesTheServiceManager(t *testing.T) {
	t.Parallel()
	_, n := start(t)
	provider := supervise(t, asprovider.Name, "--data-dir", n.Dir, "--keys-dir", t.TempDir(), "--listen", "127.0.0.1:0", "--shutdown-delay", "1h")
	provider.await(waitingForFiles, "STATUS=", "READY=1", "WATCHDOG=1", "WATCHDOG=1")
	provider.stop()
	provider.await("WATCHDOG=1", "WATCHDOG=1", "WATCHDOG=1")
}

// A script that starts the provider before its mirror is delayed, but does not hang.
func TestProviderWithoutFilesStartsLate(t *testing.T) {
	long.Test(t)
	t.Parallel()
	c := live.New(t)
	n := c.Add()
	if err := os.Mkdir(n.Dir, 0o700); err != nil { // as the package's script does
		t.Fatal(err)
	}
	begin := time.Now()
	provider := supervise(t, asprovider.Name, "--data-dir", n.Dir, "--keys-dir", t.TempDir(), "--listen", "127.0.0.1:0")
	provider.await(waitingForFiles, "READY=1", "WATCHDOG=1")
	if waited := time.Since(begin); waited < 30*time.Second || slices.Contains(provider.received, "STATUS=") {
		t.Errorf("received %q within %v", provider.received, waited)
	}
	n.Start()
	provider.await("STATUS=")
}
