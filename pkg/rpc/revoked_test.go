package rpc

import (
	"context"
	"errors"
	"testing"

	"github.com/cpctl/cpctl/internal/rpc/server"
	"github.com/cpctl/cpctl/internal/rpc/wire"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// A node that has caught up denies local reads to a revoked certificate. Without a
// leader, it decides from the state that it has.
func TestReadsCheckRevocationAfterCatchingUp(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		f := &fake{
			img:     stateWith(t, map[string]string{}),
			leads:   true,
			goodErr: store.Errorf(store.CodeDenied, "was revoked"),
		}
		serveFake(t, f)
		gone, cancel := context.WithCancel(t.Context())
		defer cancel()
		by := access.Actor{Role: access.Admin, Name: "eve", Serial: "e1", Source: "10.0.0.9:1"}
		status := func(by access.Actor) error {
			var r wire.Reply[*cluster.Status]
			call := callFrom(by, nil, struct{}{})
			call.Caller().Gone = gone
			server.Calls["Cluster.Status"].Serve(f.server, call, &r)
			return errorOf(r.Err)
		}
		list := func(read cluster.ReadOptions) error {
			var r wire.Reply[*cluster.ListAnswer]
			call := callFrom(by, nil, cluster.ListRequest{Kind: "tenant", Read: read})
			server.Calls["Cluster.List"].Serve(f.server, call, &r)
			return errorOf(r.Err)
		}

		if err := status(by); !errors.Is(err, store.ErrDenied) {
			t.Errorf("status: %v", err)
		}
		if err := list(cluster.ReadOptions{}); !errors.Is(err, store.ErrDenied) {
			t.Errorf("a read: %v", err)
		}
		if err := list(cluster.ReadOptions{Stale: true}); err != nil {
			t.Errorf("a stale read: %v", err)
		}
		if err := status(access.Local("0")); err != nil {
			t.Errorf("at the socket: %v", err)
		}
		f.leads = false
		if err := status(by); err != nil {
			t.Errorf("nobody leads: %v", err)
		}
	})
}

// errorOf converts a reply's error, avoiding a typed nil.
func errorOf(e *store.Error) error {
	if e == nil {
		return nil
	}
	return e
}
