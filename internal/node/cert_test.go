package node

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/internal/node/clusterinfo"
	"github.com/cpctl/cpctl/internal/node/port"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/simnet"
)

const day = 24 * time.Hour

func (c *trio) serials() map[string]string {
	out := map[string]string{}
	for _, n := range c.running() {
		out[n.Name()] = n.ownCertificate.Credentials().ID.Serial
	}
	return out
}

// putCertificate stores a certificate record without issuing the certificate.
func putCertificate(ctx context.Context, n *Node, record mutation.Certificate) error {
	change, err := clusterinfo.NewSystemMutation(mutation.SysCert, record)
	if err != nil {
		return err
	}
	_, _, err = n.proposeSystemCommand(ctx, "", "test", change)
	return err
}

// renewed waits until every running node has a new certificate that all nodes have
// recorded.
func (c *trio) renewed(before map[string]string) {
	c.t.Helper()
	c.until("every node has another certificate", func() error {
		for name, serial := range c.serials() {
			if serial == before[name] {
				return fmt.Errorf("%s has %s still", name, serial)
			}
			for _, n := range c.running() {
				if clusterinfo.Certificate(n.Image(), serial).Serial == "" {
					return fmt.Errorf("that of %s is not on record at %s", name, n.Name())
				}
			}
		}
		return nil
	})
}

// dialSerial dials a node, and returns the serial of its certificate and the
// open connection.
func (c *trio) dialSerial(from, to *Node) (string, net.Conn) {
	c.t.Helper()
	conn, err := from.Dial(context.Background(), cluster.Member{ID: to.ID(), Address: to.Address()}, port.ProtocolRPC)
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() { conn.Close() })
	id, err := pki.IdentityOf(conn.(*tls.Conn).ConnectionState().PeerCertificates[0])
	if err != nil {
		c.t.Fatal(err)
	}
	return id.Serial, conn
}

// alive reports whether an idle connection is still open at the other end.
func alive(conn net.Conn) bool {
	conn.SetReadDeadline(time.Now().Add(50 * time.Millisecond))
	_, err := conn.Read(make([]byte, 1))
	var timeout net.Error
	return errors.As(err, &timeout) && timeout.Timeout()
}

// closedByPeer reports whether the other end closes conn before the timeout.
func closedByPeer(conn net.Conn) bool {
	conn.SetReadDeadline(time.Now().Add(patience))
	_, err := conn.Read(make([]byte, 1))
	var timeout net.Error
	return !errors.As(err, &timeout) || !timeout.Timeout()
}

// Renewal needs no restart. Open connections survive, new ones use the new
// certificate, and the files on disk match it.
func TestCertificateIsRenewedAtTwoThirdsOfItsLifetime(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1", "n2", "n3")
		c.must(tenantNamed("acme"))
		before := c.serials()
		leader := c.leader()
		other := c.nodes["n2"]
		if other == leader {
			other = c.nodes["n3"]
		}
		accepted := make(chan net.Conn, 8)
		listener := other.Listener(port.ProtocolRPC)
		go func() { // this test runs no RPC server
			for {
				conn, err := listener.Accept()
				if err != nil {
					return
				}
				accepted <- conn
			}
		}()
		serial, old := c.dialSerial(leader, other)
		if serial != before[other.Name()] {
			t.Errorf("the node presents %s, but has %s", serial, before[other.Name()])
		}
		c.clock.Store(int64(59 * day))
		for _, n := range c.running() {
			if n.ownCertificate.IsDue() {
				t.Errorf("%s renews its certificate of 90 days after 59", n.Name())
			}
		}
		term := leader.raft().CurrentTerm()
		c.clock.Store(int64(61 * day))
		c.renewed(before)
		c.must(clientNamed("acme", "web"))
		serial, _ = c.dialSerial(leader, other)
		if serial != other.ownCertificate.Credentials().ID.Serial || serial == before[other.Name()] {
			t.Errorf("the node presents %s, but has %s", serial, other.ownCertificate.Credentials().ID.Serial)
		}
		if !alive(old) {
			t.Error("a connection that was open is gone")
		}
		if now := c.leader().raft().CurrentTerm(); now != term {
			t.Errorf("the renewals caused an election: term %d, then %d", term, now)
		}
		for _, n := range c.running() {
			record := n.nodeCertificates()[n.ID()]
			assert.Equal(t, n.ownCertificate.Credentials().ID.Serial, record.Serial, "serial of %s", n.Name())
			assert.Equal(t, before[n.Name()], record.LineOf(), "line of %s", n.Name())
			assert.Equal(t, n.Name() != "n1", record.Voter, "Voter of %s", n.Name())
			assert.NotEmpty(t, record.Authority, "Authority of %s", n.Name())
			_, files, err := n.dir.LoadSecrets(n.self)
			if err != nil || string(files.CertPEM) != string(n.ownCertificate.Credentials().CertPEM) {
				t.Errorf("%s has other files than it uses: %v", n.Name(), err)
			}
			if _, err := os.Lstat(n.dir.File("tls.new")); !errors.Is(err, os.ErrNotExist) {
				t.Errorf("%s has left %s behind: %v", n.Name(), "tls.new", err)
			}
		}
		for len(accepted) > 0 {
			(<-accepted).Close()
		}
		c.close(other.Name())
		c.open(other.Name(), false)
		c.agree()
	})
}

// The nodes are down for longer than a certificate's lifetime: first all of them, then
// only one.
func TestNodeWithAnExpiredCertificateRejoins(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1", "n2", "n3")
		c.must(tenantNamed("acme"))
		before := c.serials()
		for name := range before {
			c.close(name)
		}
		c.clock.Store(int64(400 * day))
		for name := range before {
			c.open(name, false)
		}
		c.must(clientNamed("acme", "web"))
		c.renewed(before)
		before = c.serials()
		c.close("n3")
		c.clock.Store(int64(470 * day))
		c.renewed(map[string]string{"n1": before["n1"], "n2": before["n2"]})
		c.clock.Store(int64(495 * day))
		c.open("n3", false)
		c.renewed(map[string]string{"n3": before["n3"]})
		c.agree()
		for _, n := range c.running() {
			if s := n.Progress().Standing; s != "" {
				t.Errorf("%s is %s", n.Name(), s)
			}
		}
	})
}

func TestNodeConnectionOutlivesTheRecordOfItsCertificate(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1", "n2")
		first := c.serials()
		go c.node("n2").Listener(port.ProtocolRPC).Accept() // this test runs no RPC server
		_, conn := c.dialSerial(c.node("n1"), c.node("n2"))
		for _, age := range []time.Duration{70 * day, 140 * day} {
			before := c.serials()
			c.clock.Store(int64(age))
			c.renewed(before)
		}
		if kept := clusterinfo.Certificate(c.leader().Image(), first["n1"]).Serial != ""; kept || !alive(conn) {
			t.Errorf("record kept: %t; want an open connection without a record", kept)
		}
	})
}

// The removed node's certificate and its record expired long ago.
func TestRemovedNodeCannotRejoinBySelfSigning(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1", "n2", "n3")
		if c.leader().Name() == "n3" {
			if err := c.nodes["n3"].raft().LeadershipTransfer().Error(); err != nil {
				t.Fatal(err)
			}
		}
		c.agree()
		c.close("n3")
		ctx, cancel := context.WithTimeout(context.Background(), patience)
		defer cancel()
		c.until("n3 is removed", func() error {
			_, err := c.leader().MemberSet.Remove(ctx, cluster.RemoveRequest{Name: "n3"}, access.Local("0"))
			return err
		})
		before := c.serials()
		c.clock.Store(int64(400 * day))
		c.renewed(before)
		gone := c.open("n3", false)
		if !gone.ownCertificate.IsSelfSigned() {
			t.Fatal("it did not make a certificate for itself")
		}
		for _, n := range c.running() {
			if n == gone {
				continue
			}
			id := gone.ownCertificate.Credentials().ID
			if why, removed := n.RejectionFor(id.Serial, id.NodeID); why == nil || !removed {
				t.Errorf("%s tells it %v, removed %v", n.Name(), why, removed)
			}
			conn, err := gone.Dial(ctx, cluster.Member{ID: n.ID(), Address: n.Address()}, port.ProtocolRaft)
			if err == nil && !closedByPeer(conn) {
				t.Errorf("%s accepted its Raft connection", n.Name())
			}
			if _, err := n.Dial(ctx, cluster.Member{ID: gone.ID(), Address: gone.Address()}, port.ProtocolRaft); err == nil {
				t.Errorf("%s connected to the removed node", n.Name())
			}
		}
		removedNode := access.Actor{Role: access.Node, Name: "n3", Serial: gone.ownCertificate.Credentials().ID.Serial}
		if _, err := c.leader().Issuer.Renew(ctx, nil, removedNode); !errors.Is(err, store.ErrDenied) {
			t.Errorf("it asks for a certificate: %v, want denied", err)
		}
	})
}

func TestRevokeRejectsAVotersCertificate(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1")
		n := c.leader()
		ctx, cancel := context.WithTimeout(context.Background(), patience)
		defer cancel()
		ownSerial := n.ownCertificate.Credentials().ID.Serial
		if _, _, err := n.Issuer.Revoke(ctx, ownSerial, access.Local("0")); !errors.Is(err, store.ErrRefused) {
			t.Errorf("a voter's certificate: %v, want refused", err)
		}
		if _, _, err := n.Issuer.Revoke(ctx, "none", access.Local("0")); !errors.Is(err, store.ErrNotFound) {
			t.Errorf("one that is not there: %v, want not found", err)
		}
		operator := access.Actor{Role: access.Operator, Name: "ana"}
		if _, _, err := n.Issuer.Revoke(ctx, "none", operator); !errors.Is(err, store.ErrDenied) {
			t.Errorf("by an operator: %v, want denied", err)
		}
		record := mutation.Certificate{
			Serial:   "d1",
			Role:     "node",
			Name:     "n9",
			NodeID:   "id9",
			NotAfter: store.TimeOf(time.Now().Add(time.Hour)),
			IssuedAt: store.TimeOf(time.Now()),
		}
		if err := putCertificate(ctx, n, record); err != nil {
			t.Fatal(err)
		}
		for range 2 {
			got, _, err := n.Issuer.Revoke(ctx, "d1", access.Local("7"))
			require.NoError(t, err, "revoking the certificate of a node that is not a member")
			assert.True(t, got.Revoked, "Revoked")
			assert.False(t, got.Removed(), "Removed")
			assert.Equal(t, "revoked by unix/7", got.Why)
		}
		if why, removed := n.RejectionFor("d1", "id9"); why == nil || removed {
			t.Errorf("the holder gets %v, removed %v", why, removed)
		}
		if why, _ := n.RejectionFor("unknown", "id9"); why == nil {
			t.Error("an unrecorded certificate of the node was accepted")
		}
		if _, err := n.MemberSet.Remove(ctx, cluster.RemoveRequest{Name: "id9"}, access.Local("7")); err != nil {
			t.Fatal(err)
		}
		if why, removed := n.RejectionFor("d1", "id9"); why == nil || !removed {
			t.Errorf("after the removal, the holder gets %v, removed %v", why, removed)
		}
	})
}
