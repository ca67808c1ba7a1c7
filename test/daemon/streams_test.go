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

// stuckPipe is a pipe that is full: the next write to it waits for a reader.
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

// A terminal that was stopped with Ctrl-S, a hung ssh session or a log driver
// that stalls do not hold up a node, not even when it is to end.
func TestANodeWhoseOutputNobodyReadsWorksAndEnds(t *testing.T) {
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

// What a node said meanwhile arrives when somebody reads again, and so do its last
// words.
func TestTheReaderOfANodeGetsWhatItMissed(t *testing.T) {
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

// readUntil reads a pipe up to some words, and returns all that came.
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
