//go:build linux || darwin

package rpc_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/rpc"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/simnet"
)

var errEnough = errors.New("enough")

// watched is a member with a history.
type watched struct {
	*rpc.Client
	t   *testing.T
	ctx context.Context
}

func newWatched(t *testing.T) watched {
	m, _ := startMember(t)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	return watched{m.Client(), t, ctx}
}

func (w watched) write(op mutation.Op, tenant, name, patch string) {
	w.t.Helper()
	req := &mutation.Request{Op: op, Tenant: tenant, Name: name, Patch: []byte(patch)}
	if _, err := w.Write(w.ctx, req); err != nil {
		w.t.Fatal(err)
	}
}

// next returns the objects and the cursor of the first call of the handler.
func (w watched) next(args cluster.WatchRequest) (objects []string, cursor string) {
	w.t.Helper()
	err := w.Watch(w.ctx, args, func(changes []cluster.HistoryChange, at string) error {
		for _, change := range changes {
			objects = append(objects, change.Object)
		}
		cursor = at
		return errEnough
	})
	if err != errEnough {
		w.t.Fatalf("Watch = %v, want the handler's error", err)
	}
	return objects, cursor
}

func TestWatchResumesAfterEachRevision(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		w := newWatched(t)
		w.write(mutation.OpTenantCreate, "", "acme", "")
		objects, cursor := w.next(cluster.WatchRequest{})
		if len(objects) > 0 {
			t.Errorf("a watch without a cursor began with %v, want no changes", objects)
		}

		w.write(mutation.OpScopeCreate, "acme", "a", "")
		w.write(mutation.OpTenantCreate, "", "other", "")
		w.write(mutation.OpScopeCreate, "acme", "b", "")
		for _, want := range []string{"scope/acme/a", "scope/acme/b"} {
			filter := cluster.HistoryFilter{Tenant: "acme"}
			objects, cursor = w.next(cluster.WatchRequest{Cursor: cursor, Filter: filter})
			if !slices.Equal(objects, []string{want}) {
				t.Errorf("got %v, want %s", objects, want)
			}
		}
	})
}

func TestWatchDeliversARevisionOfSeveralPagesAtOnce(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		w := newWatched(t)
		w.write(mutation.OpTenantCreate, "", "acme", "")
		const clients = 20
		for i := range clients {
			const patch = `{"grant_types": ["client_credentials"], "settings": {"note": %q}}`
			note := strings.Repeat("x", 40<<10)
			w.write(mutation.OpClientCreate, "acme", fmt.Sprint("c", i), fmt.Sprintf(patch, note))
		}
		_, cursor := w.next(cluster.WatchRequest{})
		w.write(mutation.OpTenantDelete, "", "acme", "")

		after, _ := cluster.ParseCursor(cursor)
		page, err := w.History(w.ctx, cluster.HistoryRequest{Query: cluster.HistoryQuery{After: after}})
		require.NoError(t, err)
		require.NotZero(t, page.Skip, "the deletion must not fit into one page")
		objects, _ := w.next(cluster.WatchRequest{Cursor: cursor})
		objects = slices.DeleteFunc(objects, func(name string) bool { return !strings.HasPrefix(name, "client/") })
		if len(objects) != clients {
			t.Errorf("the first call has %d clients, want %d", len(objects), clients)
		}
	})
}

func TestWatchEndsWithAnError(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		w := newWatched(t)
		w.write(mutation.OpTenantCreate, "", "acme", "")
		w.write(mutation.OpTenantCreate, "", "beta", "")
		for cursor, want := range map[string]error{
			"1-0123456789abcdef":  rpc.ErrHistoryGap, // from another cluster
			"99-0123456789abcdef": rpc.ErrHistoryGap, // from before a recovery
			"yesterday":           store.ErrInvalid,
		} {
			stop := func([]cluster.HistoryChange, string) error { return errEnough }
			err := w.Watch(w.ctx, cluster.WatchRequest{Cursor: cursor}, stop)
			if !errors.Is(err, want) {
				t.Errorf("Watch from %s = %v, want %v", cursor, err, want)
			}
		}

		ctx, cancel := context.WithCancel(w.ctx)
		defer cancel()
		err := w.Watch(ctx, cluster.WatchRequest{}, func([]cluster.HistoryChange, string) error {
			cancel()
			return nil
		})
		if err != context.Canceled {
			t.Errorf("Watch = %v, want context.Canceled", err)
		}
	})
}

// lines passes each write to a channel.
type lines chan string

func (l lines) Write(b []byte) (int, error) { l <- string(b); return len(b), nil }

func TestWatchExampleReloadsAfterAGap(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		w := newWatched(t)
		w.write(mutation.OpTenantCreate, "", "acme", "")
		ctx, cancel := context.WithCancel(w.ctx)
		out, done := make(lines, 100), make(chan error)
		go func() { done <- printChanges(ctx, w.Client, "99-0123456789abcdef", out) }()
		want := func(line string) {
			select {
			case got := <-out:
				if got != line {
					t.Errorf("got %q, want %q", got, line)
				}
			case err := <-done:
				t.Fatal(err)
			}
		}
		want("loaded 7 objects\n")
		w.write(mutation.OpClientCreate, "acme", "batch", `{"grant_types": ["client_credentials"]}`)
		want("client/acme/batch changed by client.create\n")
		cancel()
		<-done
	})
}

func TestClientWithoutServersReturnsAnError(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	c := rpc.NewClient(rpc.Options{})
	for name, call := range map[string]func() error{
		"Status":   func() error { _, err := c.Status(ctx); return err },
		"Health":   func() error { _, err := c.Health(ctx, false); return err },
		"Write":    func() error { _, err := c.Write(ctx, new(mutation.Request)); return err },
		"Snapshot": func() error { _, err := c.Snapshot(ctx, io.Discard); return err },
	} {
		if err := call(); !errors.Is(err, store.ErrInvalid) {
			t.Errorf("%s = %v, want ErrInvalid", name, err)
		}
	}
}
