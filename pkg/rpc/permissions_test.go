package rpc

import (
	"context"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/internal/rpc/server"
	"github.com/cpctl/cpctl/internal/rpc/wire"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
)

// callFrom returns a call from the given actor, as the codec would build it.
func callFrom[A any](by access.Actor, from *access.Actor, args A) *wire.Call[A] {
	call := &wire.Call[A]{From: from, Args: args}
	call.Arrived(&wire.Caller{By: by, Gone: context.Background()}, "")
	return call
}

func TestReadsRequirePermission(t *testing.T) {
	t.Parallel()
	s := serverOf(&fake{leads: true, img: stateWith(t, nil)})
	bound := access.Actor{Role: access.Reader, Name: "ci", Tenant: "acme", Source: "10.0.0.9:1"}
	forged := access.Local("0")
	for name, ask := range map[string]func(by access.Actor) *store.Error{
		"the list of all tenants": func(by access.Actor) *store.Error {
			var r wire.Reply[*cluster.ListAnswer]
			server.Calls["Cluster.List"].Serve(s, callFrom(by, nil, cluster.ListRequest{Kind: "tenant"}), &r)
			return r.Err
		},
		"the list of all tenants, in the name of one": func(by access.Actor) *store.Error {
			var r wire.Reply[*cluster.ListAnswer]
			call := callFrom(by, nil, cluster.ListRequest{Kind: "tenant", Tenant: "acme"})
			server.Calls["Cluster.List"].Serve(s, call, &r)
			return r.Err
		},
		"another tenant's clients": func(by access.Actor) *store.Error {
			var r wire.Reply[*cluster.ListAnswer]
			call := callFrom(by, nil, cluster.ListRequest{Kind: "client", Tenant: "globex"})
			server.Calls["Cluster.List"].Serve(s, call, &r)
			return r.Err
		},
		"another tenant": func(by access.Actor) *store.Error {
			var r wire.Reply[*cluster.GetAnswer]
			call := callFrom(by, nil, cluster.GetRequest{Kind: "tenant", Tenant: "acme", Name: "globex"})
			server.Calls["Cluster.Get"].Serve(s, call, &r)
			return r.Err
		},
		"the platform's keys, in somebody else's name": func(by access.Actor) *store.Error {
			var r wire.Reply[*cluster.GetAnswer]
			call := callFrom(by, &forged, cluster.GetRequest{Kind: "keyset", Tenant: store.GlobalOwner})
			server.Calls["Cluster.Get"].Serve(s, call, &r)
			return r.Err
		},
		"to move a member": func(by access.Actor) *store.Error {
			var r wire.Reply[struct{}]
			call := callFrom(by, &forged, cluster.AdmitRequest{NodeID: "id-1", Address: "10.0.0.9:7700"})
			server.Calls["Cluster.Admit"].Serve(s, call, &r)
			return r.Err
		},
	} {
		if err := ask(bound); err == nil || err.Code != store.CodeDenied {
			t.Errorf("%s: a reader of acme was answered %v", name, err)
		}
		if err := ask(access.Local("0")); err != nil && err.Code == store.CodeDenied {
			t.Errorf("%s: an administrator was denied: %v", name, err)
		}
	}
}

func TestDenialOfATenantBoundCallerHasAHint(t *testing.T) {
	t.Parallel()
	s := serverOf(&fake{leads: true, img: stateWith(t, nil)})
	for _, tt := range []struct{ by, wantText, hint string }{
		{
			by:       "reader",
			wantText: `reader/ci@acme may not list all tenants: it is bound to tenant "acme"`,
			hint:     "see: cpctl tenant get acme",
		},
		{
			by:       "nobody",
			wantText: "nobody/ci@acme may not read",
			hint:     "see the permissions of the nobody role: cpctl help roles",
		},
	} {
		var r wire.Reply[*cluster.ListAnswer]
		by := access.Actor{Role: access.Role(tt.by), Name: "ci", Tenant: "acme", Source: "10.0.0.9:1"}
		server.Calls["Cluster.List"].Serve(s, callFrom(by, nil, cluster.ListRequest{Kind: "tenant"}), &r)
		if !assert.NotNil(t, r.Err, tt.by) {
			continue
		}
		assert.Equal(t, store.CodeDenied, r.Err.Code, tt.by)
		assert.Equal(t, tt.hint, r.Err.Hint, tt.by)
		if !strings.HasPrefix(r.Err.Message, tt.wantText) {
			t.Errorf("%s: message = %q, want the prefix %q", tt.by, r.Err.Message, tt.wantText)
		}
	}
}

// A remote admin needs a token to enroll a node. Otherwise one call would yield
// the cluster key, with no token in the audit log.
func TestRemoteNodeEnrollmentRequiresAToken(t *testing.T) {
	t.Parallel()
	f := &fake{leads: true, img: stateWith(t, nil)}
	f.enrol = func(cluster.EnrolRequest, access.Actor) (*cluster.Enrolment, error) {
		return &cluster.Enrolment{}, nil
	}
	s := serverOf(f)
	enrol := func(by access.Actor) *store.Error {
		var r wire.Reply[*cluster.Enrolment]
		forged := access.Local("0")
		call := callFrom(by, &forged, cluster.EnrolRequest{NodeID: "id-4", Name: "n4"})
		server.Calls["Cluster.Enrol"].Serve(s, call, &r)
		return r.Err
	}
	remoteAdmin := access.Actor{Role: access.Admin, Name: "ada", Source: "10.0.0.9:1"}
	if err := enrol(remoteAdmin); err == nil || err.Code != store.CodeDenied {
		t.Errorf("over the network: %v, want denied", err)
	}
	if err := enrol(access.Local("0")); err != nil {
		t.Errorf("at the socket: %v", err)
	}
}
