// Package redistest runs Valkey or Redis for a test, as one server or with Sentinel.
package redistest

import (
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/tempdir"
)

// Server is a server that listens on a Unix socket.
type Server struct {
	URL     string // unix:///PATH
	Socket  string
	Address string // HOST:PORT, only in a [Group]

	password string
	command  []string
	process  *exec.Cmd
}

// Start starts a server that runs until the test ends. Each setting is a line of its configuration
// file. Start skips the test if neither valkey-server nor redis-server is installed.
func Start(t testing.TB, settings ...string) *Server {
	t.Helper()
	return start(t, "", settings)
}

// StartSentinel is like [Start] for a single sentinel.
func StartSentinel(t testing.TB, settings ...string) *Server {
	t.Helper()
	return start(t, "--sentinel", settings)
}

// start starts a server, or a sentinel if mode is "--sentinel".
func start(t testing.TB, mode string, settings []string) *Server {
	t.Helper()
	program, err := exec.LookPath("valkey-server")
	if err != nil {
		program, err = exec.LookPath("redis-server")
	}
	if err != nil {
		t.Skip("neither valkey-server nor redis-server is installed")
	}

	dir := tempdir.Short(t)
	socket := filepath.Join(dir, "socket")
	config := []string{"port 0", "unixsocket " + socket, "dir " + dir, `save ""`, "appendonly yes", "appendfsync no", "loglevel warning"}
	configFile := filepath.Join(dir, "config") // Sentinel rewrites it
	if err := os.WriteFile(configFile, []byte(strings.Join(append(config, settings...), "\n")+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}

	s := &Server{URL: "unix://" + socket, Socket: socket, command: append([]string{program, configFile}, strings.Fields(mode)...)}
	s.Restart(t)
	t.Cleanup(s.Stop)
	return s
}

// Restart starts a stopped server. It keeps its data, unless it has the setting "appendonly no".
func (s *Server) Restart(t testing.TB) {
	t.Helper()
	s.process = exec.Command(s.command[0], s.command[1:]...)
	s.process.Stdout, s.process.Stderr = t.Output(), t.Output()
	if err := s.process.Start(); err != nil {
		t.Fatal(err)
	}
	poll.Until(t, time.Minute, s.command[0]+" listens", func() bool {
		conn, err := net.Dial("unix", s.Socket)
		if err == nil {
			conn.Close()
		}
		return err == nil
	})
}

func (s *Server) options() *redis.Options {
	return &redis.Options{Network: "unix", Addr: s.Socket, Password: s.password, MaxRetries: -1, DialerRetries: 1}
}

// Client returns a client for inspecting and changing the server.
func (s *Server) Client(t testing.TB) *redis.Client {
	client := redis.NewClient(s.options())
	t.Cleanup(func() { client.Close() })
	return client
}

// Signal sends a signal to the server, such as SIGSTOP to make it hang.
func (s *Server) Signal(signal syscall.Signal) { s.process.Process.Signal(signal) }

// Stop kills the server.
func (s *Server) Stop() {
	s.process.Process.Kill()
	s.process.Wait()
}
