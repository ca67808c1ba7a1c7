package rpc

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/cpctl/cpctl/internal/rpc/quota"
	"github.com/cpctl/cpctl/internal/rpc/wire"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// A caller over the connection limit gets an error that says so.
func TestConnectionLimitErrorReachesTheCaller(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		_, path := serveFake(t, &fake{leads: true, img: stateWith(t, nil)})
		for range quota.MaxOfUser {
			conn, err := dialSocket(soon(t), path, wire.ProtocolRPC)
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
		}
		want := "too many connections from " + access.Local(fmt.Sprint(os.Geteuid())).String()
		fresh := func() *Client {
			c := NewClient(Options{Servers: []string{"unix:" + path}})
			t.Cleanup(func() { c.Close() })
			return c
		}
		var refused error
		for refused == nil { // the server counts the connections asynchronously
			_, refused = fresh().Health(soon(t), false)
		}
		_, snapshot := fresh().Snapshot(within(t, 2*time.Second), io.Discard)
		for what, err := range map[string]error{"a call": refused, "a snapshot": snapshot} {
			if !errors.Is(err, store.ErrUnavailable) || !strings.Contains(err.Error(), want) {
				t.Errorf("%s: %v, want %q", what, err, want)
			}
		}
	})
}
