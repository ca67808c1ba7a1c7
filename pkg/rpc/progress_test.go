package rpc

import (
	"bytes"
	"context"
	"io"
	"net"
	"testing"
	"time"

	"github.com/cpctl/cpctl/internal/base/stall"
	"github.com/cpctl/cpctl/internal/rpc/wire"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// restartable returns a context with a timeout that restarts, and a function that reports whether it has
// restarted since the previous call.
func restartable(t *testing.T) (context.Context, func() bool) {
	ctx, cancel := stall.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	last, _ := ctx.Deadline()
	return ctx, func() bool {
		previous := last
		last, _ = ctx.Deadline()
		time.Sleep(time.Second) // so that the next restart moves the deadline
		return last.After(previous)
	}
}

func TestProgressCountsPagesAndDownloads(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		ctx, restarted := restartable(t)
		c, _ := serveFake(t, &fake{leads: true})
		if _, err := c.Certs(ctx, cluster.ReadOptions{}); err != nil || restarted() {
			t.Errorf("a single call counts as progress, so a poll would never end (%v)", err)
		}
		if _, err := c.Snapshot(ctx, io.Discard); err != nil || !restarted() {
			t.Errorf("a download does not count as progress (%v)", err)
		}
		if _, err := serveExpiringCerts(t, 4000).Certs(ctx, cluster.ReadOptions{}); err != nil || !restarted() {
			t.Errorf("a page does not count as progress (%v)", err)
		}
	})
}

func TestProgressIgnoresARepeatedDownload(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		ctx, restarted := restartable(t)
		progress := &progressReader{ctx: ctx}
		for _, attempt := range []struct {
			size int
			want bool
		}{{0, false}, {10, true}, {5, false}, {10, false}, {11, true}} {
			var conn bytes.Buffer
			wire.WriteChunk(&conn, make([]byte, attempt.size))
			io.Copy(io.Discard, progress.begin(&conn))
			if got := restarted(); got != attempt.want {
				t.Errorf("an attempt of %d bytes: restarted = %v", attempt.size, got)
			}
		}
	})
}

// A server ends a stream at the timeout in its request, however far the client's deadline has moved.
func TestProgressOfADownloadIsNotLimitedByTheServer(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		ctx, _ := restartable(t)
		for op, limited := range map[string]bool{
			"snapshot":           false,
			wire.StreamDocuments: false,
			wire.StreamRestore:   true,
			wire.StreamApply:     true,
		} {
			client, server := net.Pipe()
			go runStream(ctx, client, wire.StreamRequest{Op: op}, func(conn net.Conn) error { return conn.Close() })
			var req wire.StreamRequest
			if err := wire.ReadJSON(server, wire.MaxHead, &req); err != nil || (req.TimeoutMS > 0) != limited {
				t.Errorf("%s: timeout of %d ms, %v", op, req.TimeoutMS, err)
			}
		}
	})
}
