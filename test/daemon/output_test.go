//go:build integration

package daemon

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/cpctl/cpctl/test/live"
)

// stuckPipe returns a full pipe, so that the next write blocks.
func stuckPipe(t *testing.T, dir string) *os.File {
	t.Helper()
	path := filepath.Join(dir, "stuck")
	if err := unix.Mkfifo(path, 0o600); err != nil {
		t.Fatal(err)
	}
	fd, err := unix.Open(path, unix.O_RDWR|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	pipe := os.NewFile(uintptr(fd), path)
	t.Cleanup(func() { pipe.Close() })

	for err == nil {
		_, err = unix.Write(fd, []byte("full\n"))
	}
	if err != unix.EAGAIN {
		t.Fatalf("the pipe does not fill: %v", err)
	}
	return pipe
}

// Blocked output, as from Ctrl-S, a hung ssh session or a stalled log driver, does not
// block a node or its shutdown.
func TestNodeWorksAndStopsWithBlockedOutput(t *testing.T) {
	t.Parallel()
	c := live.New(t)
	n := c.Add()
	pipe := stuckPipe(t, c.Dir)
	n.Wrap = []string{"sh", "-c", `exec "$0" "$@" >` + pipe.Name() + " 2>&1"}

	n.Start()
	c.Await(n)
	c.Must(n.Server(), "tenant", "create", "acme")
	n.Stop()
}

// Output that was buffered while the pipe was full arrives once it is read again,
// including the shutdown messages.
func TestNodeOutputIsDeliveredAfterAStall(t *testing.T) {
	t.Parallel()
	c := live.New(t)
	n := c.Add()
	pipe := stuckPipe(t, c.Dir)
	n.Wrap = []string{"sh", "-c", `exec "$0" "$@" >` + pipe.Name() + " 2>&1"}
	n.Start()
	c.Await(n)

	if err := pipe.SetReadDeadline(time.Now().Add(live.Patience)); err != nil {
		t.Fatal(err)
	}
	text := readUntil(t, pipe, "ready: node n1")
	if !strings.Contains(text, "created a new cluster") {
		text += readUntil(t, pipe, "created a new cluster")
	}

	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		readUntil(t, pipe, "msg=stopping")
	}()
	n.Stop()
	<-stopped
}

// readUntil reads until the text contains words, and returns everything that it read.
func readUntil(t *testing.T, pipe io.Reader, words string) string {
	text, b := "", make([]byte, 64<<10)
	for !strings.Contains(text, words) {
		n, err := pipe.Read(b)
		text += string(b[:n])
		if err != nil {
			t.Errorf("%q does not come: %v", words, err)
			return text
		}
	}
	return text
}
