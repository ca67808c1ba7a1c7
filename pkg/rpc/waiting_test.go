package rpc

import (
	"context"
	"errors"
	"io"
	"net"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/simnet"
	"github.com/cpctl/cpctl/test/support/tempdir"
)

// Retrying a port that does not speak TLS would not help.
func TestNonTLSPortFailsImmediately(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		web := listen(t, "tcp", "127.0.0.1:0")
		go func() {
			for {
				conn, err := web.Accept()
				if err != nil {
					return
				}
				go func() {
					defer conn.Close()
					io.WriteString(conn, "HTTP/1.1 400 Bad Request\r\n\r\n")
					io.Copy(io.Discard, conn) // otherwise a TCP reset discards the response
				}()
			}
		}()
		ana := member(t, newAuthority(t), access.Admin, "ana", 1, time.Now())
		_, err := clientOf(t, &ana, web.Addr().String()).Status(soon(t))
		wantDenied(t, "status", err, "is not a cpctl node: it does not use TLS", "--listen")
	})
}

// An unknown host is a permanent error, unless another server may still come up.
func TestUnknownHostIsNotRetried(t *testing.T) {
	t.Parallel()
	noSuchHost := &net.DNSError{Err: "no such host", Name: "nowhere", IsNotFound: true}
	nowhere := &net.OpError{Op: "dial", Net: "tcp", Err: noSuchHost}
	c := NewClient(Options{Servers: []string{"nowhere:7700", "10.0.0.1:7700"}})
	call := c.beginRead()
	c.recordAttempt("nowhere:7700", nil, nowhere)
	if err := call.finalRefusal(); err != nil {
		t.Errorf("before the other one was asked: %v", err)
	}
	c.recordAttempt("10.0.0.1:7700", nil, errors.New("connection refused"))
	if err := call.finalRefusal(); err != nil {
		t.Errorf("while the other one may come: %v", err)
	}
	c.recordAttempt("10.0.0.1:7700", nil, nowhere)
	if err := call.finalRefusal(); err == nil || err.Code != store.CodeUnavailable {
		t.Errorf("with no host at all: %v", err)
	}
	c.recordAttempt("10.0.0.1:7700", nil, store.Errorf(store.CodeDenied, "another cluster"))
	if err := call.finalRefusal(); err == nil || err.Code != store.CodeDenied {
		t.Errorf("when the other one refuses: %v", err)
	}
}

func TestClientReportsOnceThatItWaitsForAServer(t *testing.T) {
	t.Parallel()
	for kind, call := range map[string]func(*Client, context.Context) error{
		"a call": func(c *Client, ctx context.Context) error { _, err := c.Status(ctx); return err },
		"a stream": func(c *Client, ctx context.Context) error {
			_, err := c.State(ctx, cluster.StateRequest{Kinds: []string{"keyset"}})
			return err
		},
	} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				var notified atomic.Int32
				dir := tempdir.Short(t)
				server := "unix:" + filepath.Join(dir, "none")
				reason := "no such file or directory\nis the node running? start it with: cpctl node --data-dir " + dir
				c := NewClient(Options{Servers: []string{server}, Waiting: func(at, why string) {
					if notified.Add(1); at != server || why != reason {
						t.Errorf("notified of %s: %s", at, why)
					}
				}})
				defer c.Close()
				for _, step := range []struct {
					wait time.Duration
					want int32
				}{{waitNotice / 5, 0}, {2 * waitNotice, 1}} {
					ctx, cancel := context.WithTimeout(context.Background(), step.wait)
					before := notified.Load()
					if err := call(c, ctx); !errors.Is(err, store.ErrUnavailable) {
						t.Errorf("got %v, want unavailable", err)
					}
					cancel()
					if got := notified.Load() - before; got != step.want {
						t.Errorf("in %s notified %d times, want %d", step.wait, got, step.want)
					}
				}
			})
		})
	}
}
