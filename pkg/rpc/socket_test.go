package rpc

import (
	"context"
	"errors"
	"net"
	"os"
	"os/user"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/rpc/internal/wire"
	"github.com/cpctl/cpctl/pkg/store"
)

// asNobody runs work as the user nobody, if the test runs as root; else files without
// rights do for everybody. It is the raw call that changes one thread alone, which ends
// with the work.
func asNobody(work func()) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		runtime.LockOSThread()
		if os.Geteuid() == 0 {
			const nobody, same = 65534, ^uintptr(0)
			unix.RawSyscall(unix.SYS_SETRESUID, same, nobody, same)
		}
		work()
	}()
	<-done
}

// openToAll makes a directory that every user may pass.
func openToAll(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("/tmp", "socket")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	if err := os.Chmod(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	return dir
}

// TestWhatNoLaterAttemptAtASocketChangesEndsAtOnce: the caller has an hour, and the
// error names the reason.
func TestWhatNoLaterAttemptAtASocketChangesEndsAtOnce(t *testing.T) {
	t.Parallel()
	dir := openToAll(t)
	file := filepath.Join(dir, "file")
	if err := os.WriteFile(file, nil, 0o644); err != nil {
		t.Fatal(err)
	}
	shut := filepath.Join(dir, "shut")
	if err := os.Mkdir(shut, 0); err != nil {
		t.Fatal(err)
	}
	closed := filepath.Join(dir, "closed.sock")
	l, err := net.Listen("unix", closed)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	if err := os.Chmod(closed, 0); err != nil {
		t.Fatal(err)
	}

	denied := "cannot open"
	if os.Geteuid() == 0 { // others may have no name, as in a container
		me, err := user.Current()
		if err != nil {
			t.Fatal(err)
		}
		denied = "belongs to the user " + me.Username
	}
	for _, c := range []struct {
		fact, path string
		code       error
		says       string
	}{
		{"a socket of another user", closed, store.ErrDenied, denied},
		{"a directory that hides the socket", filepath.Join(shut, "cpctl.sock"), store.ErrDenied, denied},
		{"a file", file, store.ErrInvalid, "is not the socket of a node"},
		{"a directory", dir, store.ErrInvalid, "is not the socket of a node"},
		{"a path through a file", filepath.Join(file, "cpctl.sock"), store.ErrInvalid, "is not the socket of a node"},
	} {
		calls := map[string]func(context.Context, *Client) error{
			"status": func(ctx context.Context, c *Client) error { _, err := c.Status(ctx); return err },
			"write": func(ctx context.Context, c *Client) error {
				_, err := c.Write(ctx, &mutation.Request{Op: mutation.OpTenantCreate, Name: "acme"})
				return err
			},
			"health":   func(ctx context.Context, c *Client) error { _, err := c.Health(ctx, false); return err },
			"snapshot": func(ctx context.Context, c *Client) error { _, err := c.Snapshot(ctx, nil); return err },
		}
		for call, do := range calls {
			ctx, cancel := context.WithTimeout(context.Background(), time.Hour)
			client := NewClient(Options{Servers: []string{"unix:" + c.path}})
			asNobody(func() { err = do(ctx, client) })
			cancel()

			var e *store.Error
			if !errors.As(err, &e) || !errors.Is(err, c.code) || !strings.Contains(e.Message, c.says) {
				t.Errorf("%s, %s: got %v, want %v that says %q", c.fact, call, err, c.code, c.says)
				continue
			}
			if strings.Contains(e.Hint, "cpctl node") {
				t.Errorf("%s, %s: the hint is to start another node: %s", c.fact, call, e.Hint)
			}
		}
	}
}

// TestANodeThatHangsUpOnAnotherUserIsNotAskedAgain: nodes of earlier versions say nothing
// to somebody who may open their socket and is neither their user nor root.
func TestANodeThatHangsUpOnAnotherUserIsNotAskedAgain(t *testing.T) {
	t.Parallel()
	if os.Geteuid() != 0 {
		t.Skip("only root can be another user")
	}
	dir := openToAll(t)
	path := filepath.Join(dir, "cpctl.sock")
	l, err := net.Listen("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if err := os.Chmod(path, 0o777); err != nil {
		t.Fatal(err)
	}
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			conn.Close()
		}
	}()

	client := NewClient(Options{Servers: []string{"unix:" + path}})
	ctx, cancel := context.WithTimeout(context.Background(), time.Hour)
	defer cancel()
	asNobody(func() { _, err = client.Status(ctx) })
	if !errors.Is(err, store.ErrDenied) || !strings.Contains(err.Error(), "belongs to the user root") {
		t.Errorf("got %v", err)
	}
}

// TestASocketThatIsNotThereYetIsWaitedFor, as is one that a node has left behind.
func TestASocketThatIsNotThereYetIsWaitedFor(t *testing.T) {
	t.Parallel()
	left := filepath.Join(t.TempDir(), "left.sock")
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: left, Net: "unix"})
	if err != nil {
		t.Fatal(err)
	}
	l.SetUnlinkOnClose(false)
	l.Close()

	for fact, path := range map[string]string{
		"no file":              filepath.Join(t.TempDir(), "cpctl.sock"),
		"no directory":         filepath.Join(t.TempDir(), "n1", "cpctl.sock"),
		"nobody listens on it": left,
	} {
		_, err := dialSocket(context.Background(), path, wire.ProtocolRPC)
		if err == nil {
			t.Fatalf("%s: connected", fact)
		}
		if refusal := socketRefusal(path, err); refusal != nil {
			t.Errorf("%s: %v is final: %v", fact, err, refusal)
		}
	}
}

// TestTheNodeOfTheMachineIsNamedWhereAUserHasNone.
func TestTheNodeOfTheMachineIsNamedWhereAUserHasNone(t *testing.T) {
	t.Parallel()
	c := NewClient(Options{Servers: []string{"unix:/nonexistent/a/cpctl.sock"}, OtherNode: "/"})
	_, err := c.Status(within(t, 100*time.Millisecond))
	var e *store.Error
	if !errors.As(err, &e) || !strings.Contains(e.Hint, "the node in / belongs to the user root") || strings.Contains(e.Hint, "start it with") {
		t.Errorf("got %v, hint %q", err, e.Hint)
	}
}
