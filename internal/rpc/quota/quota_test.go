package quota

import (
	"errors"
	"fmt"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/internal/rpc/wire"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/store"
)

func person(name string) access.Actor {
	return access.Actor{Role: access.Operator, Name: name, Source: "10.0.0.9:1"}
}

func TestConnectionsAreLimitedPerIdentity(t *testing.T) {
	t.Parallel()
	g := NewCallers()
	var leave []func()
	enter := func(by access.Actor) error {
		_, l, err := g.Add(by, wire.ProtocolRPC, nil)
		if err == nil {
			leave = append(leave, l)
		}
		return err
	}
	ana := person("ana")
	for n := range maxConnsPerIdentity {
		ana.Serial, ana.Source = fmt.Sprint(n), fmt.Sprintf("10.0.0.%d:1", n) // the serial and address do not change the identity
		if err := enter(ana); err != nil {
			t.Fatalf("connection %d: %v", n+1, err)
		}
	}
	if err := enter(ana); !errors.Is(err, store.ErrUnavailable) {
		t.Errorf("one too many: %v", err)
	}
	for n := 0; len(leave) < MaxConnections+extraConnections; n++ {
		if err := enter(person(fmt.Sprint("p", n))); err != nil {
			t.Fatalf("another person, with %d connections open: %v", len(leave), err)
		}
	}
	if err := enter(person("late")); !errors.Is(err, store.ErrUnavailable) {
		t.Errorf("beyond the share of all people: %v", err)
	}
	if err := enter(access.Local("0")); err != nil {
		t.Errorf("people keep root out of the socket: %v", err)
	}
	if err := enter(access.Actor{Role: access.Node, Name: "n2"}); err != nil {
		t.Errorf("people keep a node out: %v", err)
	}
	for _, l := range leave {
		l()
	}
	assert.Empty(t, g.quotas, "the identities after all have left")
	assert.Zero(t, g.port.used, "the count after all have left")
	assert.Empty(t, g.port.held, "the holders after all have left")
}

func TestSocketConnectionsAreLimitedPerUser(t *testing.T) {
	t.Parallel()
	g := NewCallers()
	for range MaxOfUser {
		if who, _, err := g.Add(access.Local("1000"), "", nil); err != nil || who != nil {
			t.Fatalf("guest %v, %v; want none, since calls at the socket take no room", who, err)
		}
	}
	if _, _, err := g.Add(access.Local("1000"), "", nil); !errors.Is(err, store.ErrUnavailable) {
		t.Errorf("one too many: %v", err)
	}
	if _, _, err := g.Add(access.Local("0"), "", nil); err != nil {
		t.Errorf("root: %v", err)
	}
}

func TestNewNodeConnectionEvictsTheOldest(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g := NewCallers()
		near, far := net.Pipe()
		defer far.Close()
		node := access.Actor{Role: access.Node, Name: "n2"}
		if _, _, err := g.Add(node, wire.ProtocolRPC, near); err != nil {
			t.Fatal(err)
		}
		for n := range 2 * maxConnsPerNode {
			a, b := net.Pipe()
			defer a.Close()
			defer b.Close()
			if _, _, err := g.Add(node, wire.ProtocolRPC, a); err != nil {
				t.Fatalf("connection %d: %v", n+2, err)
			}
		}
		far.SetDeadline(time.Now().Add(30 * time.Second))
		if _, err := far.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
			t.Errorf("the oldest connection: %v, want it closed", err)
		}
		n := 0
		g.nodes.Each("node/n2 "+wire.ProtocolRPC, func(net.Conn) { n++ })
		if n != maxConnsPerNode {
			t.Errorf("%d connections, want %d", n, maxConnsPerNode)
		}
	})
}

func TestOneTrustOrTenantCannotUseAllConnections(t *testing.T) {
	t.Parallel()
	g := NewCallers()
	// fill connects as new identities until one is rejected, and returns the number of connections.
	fill := func(by access.Actor) (n int) {
		for ; ; n++ {
			by.Subject = fmt.Sprint("job ", n)
			if _, _, err := g.Add(by, wire.ProtocolRPC, nil); err != nil {
				return n
			}
		}
	}

	if n := fill(access.Actor{Role: access.Admin, Name: "ci", Trust: "1"}); n != MaxConnections {
		t.Errorf("the first trust got %d connections, want %d", n, MaxConnections)
	}
	for i := range extraConnections / connectionShare {
		tenant := fmt.Sprint("t", i)
		if n := fill(access.Actor{Role: access.Reader, Name: "ana", Tenant: tenant}); n != connectionShare {
			t.Errorf("tenant %s got %d connections, want %d", tenant, n, connectionShare)
		}
		if n := fill(access.Actor{Role: access.Reader, Name: "ci", Tenant: tenant, Trust: tenant}); n != 0 {
			t.Errorf("tenant %s got %d more connections through a trust", tenant, n)
		}
	}
	if n := fill(access.Actor{Role: access.Admin, Name: "sso", Trust: "2"}); n != 0 {
		t.Errorf("a trust got %d of the connections that are reserved for admins", n)
	}
	if n := fill(access.Actor{Role: access.Admin, Name: "root"}); n != connectionShare {
		t.Errorf("admins got %d connections, want %d", n, connectionShare)
	}
}
