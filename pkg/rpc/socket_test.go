package rpc

import (
	"context"
	"net"
	"os"
	"os/user"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/internal/base/platform"
	"github.com/cpctl/cpctl/internal/rpc/wire"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/privilege"
	"github.com/cpctl/cpctl/test/support/simnet"
	"github.com/cpctl/cpctl/test/support/tempdir"
)

// openToAll creates a directory that every user can traverse.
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

// The deadline is an hour away, but each call fails at once with the reason.
func TestPermanentSocketErrorsFailImmediately(t *testing.T) {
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
	if os.Geteuid() == 0 { // other users may have no name, as in a container
		me, err := user.Current()
		if err != nil {
			t.Fatal(err)
		}
		denied = "belongs to the user " + me.Username
	}
	for _, c := range []struct {
		caseName, path string
		code           error
		wantText       string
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
			privilege.Drop(t, func() { err = do(ctx, client) })
			cancel()

			var e *store.Error
			if !assert.ErrorAs(t, err, &e, "%s, %s", c.caseName, call) {
				continue
			}
			assert.ErrorIs(t, err, c.code, "%s, %s", c.caseName, call)
			assert.Contains(t, e.Message, c.wantText, "%s, %s", c.caseName, call)
			if strings.Contains(e.Hint, "cpctl node") {
				t.Errorf("%s, %s: the hint is to start another node: %s", c.caseName, call, e.Hint)
			}
		}
	}
}

// Earlier versions silently close the socket on a caller that is neither their own
// user nor root.
func TestSocketHangupOnAnotherUserIsNotRetried(t *testing.T) {
	t.Parallel()
	privilege.NeedRoot(t, "act as another user")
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
	privilege.Drop(t, func() { _, err = client.Status(ctx) })
	assert.ErrorIs(t, err, store.ErrDenied)
	assert.ErrorContains(t, err, "belongs to the user root")
}

// A missing or stale socket is a temporary error, because the node may be starting.
func TestMissingSocketIsRetried(t *testing.T) {
	t.Parallel()
	left := filepath.Join(tempdir.Short(t), "left.sock")
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: left, Net: "unix"})
	if err != nil {
		t.Fatal(err)
	}
	l.SetUnlinkOnClose(false)
	l.Close()

	for caseName, path := range map[string]string{
		"no file":              filepath.Join(tempdir.Short(t), "cpctl.sock"),
		"no directory":         filepath.Join(tempdir.Short(t), "n1", "cpctl.sock"),
		"nobody listens on it": left,
	} {
		_, err := dialSocket(context.Background(), path, wire.ProtocolRPC)
		if err == nil {
			t.Fatalf("%s: connected", caseName)
		}
		if refusal := socketRefusal(path, err); refusal != nil {
			t.Errorf("%s: %v is final: %v", caseName, err, refusal)
		}
	}
}

// If the user has no node, the hint points to the machine's system-wide node.
func TestHintPointsToTheSystemWideNodeSocket(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := NewClient(Options{Servers: []string{"unix:/nonexistent/a/cpctl.sock"}, OtherNode: "/"})
		_, err := c.Status(within(t, 100*time.Millisecond))
		var e *store.Error
		require.ErrorAs(t, err, &e)
		const want = "the node in / belongs to the user root: run the command as that user: sudo cpctl ... --data-dir /\n"
		assert.Contains(t, e.Hint, want)
		assert.NotContains(t, e.Hint, "start it with")
	})
}

func TestUnreachableHintNamesASocketPathThatIsTooLong(t *testing.T) {
	for length, want := range map[int]string{
		platform.MaxSocketPath:     "is the node running?",
		platform.MaxSocketPath + 1: "a socket path can have at most",
	} {
		client := NewClient(Options{Servers: []string{"unix:" + strings.Repeat("x", length)}})
		if got := client.unreachableHint(); !strings.HasPrefix(got, want) {
			t.Errorf("the hint for a path of %d bytes is %q, want %q", length, got, want)
		}
	}
}
