package node

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/internal/node/clusterinfo"
	"github.com/cpctl/cpctl/internal/node/port"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// enrolled returns the credentials of a newly enrolled operator.
func (c *trio) enrolled(name string) pki.Credentials { return c.enrolledIn(name, "") }

func (c *trio) enrolledIn(name, tenant string) pki.Credentials {
	c.t.Helper()
	token := c.makeToken(access.Operator, name, tenant)
	csr, signer, err := pki.NewCSR(name)
	if err != nil {
		c.t.Fatal(err)
	}
	e, err := c.use(cluster.EnrolRequest{CSR: csr, Token: token.ID, Secret: token.Secret[:]})
	if err != nil {
		c.t.Fatal(err)
	}
	keyPEM, err := pki.EncodeKeyPEM(signer)
	if err != nil {
		c.t.Fatal(err)
	}
	return pki.Credentials{CertPEM: e.CertPEM, KeyPEM: keyPEM, CAPEM: e.CAPEM}
}

// calls connects to a node with a user's credentials. A rejection by the server shows
// up only at the first read.
func (c *trio) calls(who pki.Credentials, n *Node) (net.Conn, error) {
	cfg, err := pki.ClientTLS(who, n.ClusterID(), 1, nil, port.ProtocolStream, "")
	if err != nil {
		return nil, err
	}
	raw, err := c.dial(context.Background(), n.Address())
	if err != nil {
		return nil, err
	}
	conn := tls.Client(raw, cfg)
	c.t.Cleanup(func() { conn.Close() })
	if err := conn.Handshake(); err != nil {
		return nil, err
	}
	if !alive(conn) {
		return conn, errors.New("the server closed the connection")
	}
	return conn, nil
}

// takes accepts connections to a node on behalf of the RPC server, and leaves the
// valid ones open.
func (c *trio) takes(n *Node) {
	listener := n.Listener(port.ProtocolStream) // registers the protocol before takes returns
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			c.t.Cleanup(func() { conn.Close() })
			id, err := pki.IdentityOf(conn.(*tls.Conn).ConnectionState().PeerCertificates[0])
			if why, _ := n.RejectionFor(id.Serial, id.NodeID); err != nil || why != nil {
				conn.Close()
			}
		}
	}()
}

func (c *trio) rotate(req cluster.RotateRequest) (*cluster.Authorities, error) {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	return c.leader().Issuer.Rotate(ctx, req, access.Local("0"))
}

func (c *trio) phase(want string) *cluster.Authorities {
	c.t.Helper()
	var a *cluster.Authorities
	c.until("phase "+want, func() (err error) {
		if a, err = c.rotate(cluster.RotateRequest{Look: true}); err == nil && a.Phase != want {
			err = fmt.Errorf("%+v", a)
		}
		return err
	})
	return a
}

// A rollover locks nobody out early, even if the leader changes. An offline member
// delays the switch, and users who have not renewed keep their access until the old CA
// is retired.
func TestCARolloverKeepsClientsConnected(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1", "n2", "n3")
		c.must(tenantNamed("acme"))
		ana, eve := c.enrolled("ana"), c.enrolledIn("eve", "acme")
		before := c.serials()
		first := c.phase(cluster.CAOne).Signs
		away := "n1"
		leads := c.leader()
		for _, n := range c.running() {
			if n != leads {
				away = n.Name()
			}
		}
		c.close(away)
		a, err := c.rotate(cluster.RotateRequest{})
		require.NoError(t, err)
		require.Equal(t, cluster.CAAnnounced, a.Phase)
		require.Equal(t, first, a.Signs, "the signing CA")
		second := a.Other
		c.until("only "+away+" is waited for", func() error {
			a, err := c.rotate(cluster.RotateRequest{}) // repeating the request starts no new rollover
			if err == nil && (len(a.Waiting) != 1 || a.Waiting[0] != away || a.Other != second) {
				err = fmt.Errorf("%+v", a)
			}
			return err
		})
		was := c.leader()
		was.Issuer.AdvanceRollover(t.Context()) // normally done in the background
		waiting, err := c.rotate(cluster.RotateRequest{})
		require.NoError(t, err)
		assert.Equal(t, cluster.CAAnnounced, waiting.Phase, "while waiting for %s", away)
		assert.Equal(t, first, waiting.Signs, "the signing CA while waiting for %s", away)
		if _, err := c.rotate(cluster.RotateRequest{Retire: true}); !errors.Is(err, store.ErrRefused) {
			t.Errorf("retired before the switch: %v, want refused", err)
		}
		if err := was.raft().LeadershipTransfer().Error(); err != nil {
			t.Fatal(err)
		}
		c.open(away, false)
		c.renewed(before)
		if a := c.phase(cluster.CASwitched); a.Signs != second || a.Other != first {
			t.Errorf("%+v, want %s after %s", a, second, first)
		}
		c.must(clientNamed("acme", "web"))
		for _, n := range c.running() {
			own := n.ownCertificate.Credentials()
			assert.Equal(t, first, pki.AuthorityID(own.CAPEM), "the first CA that %s trusts", n.Name())
			assert.True(t, pki.Trusts(own.CAPEM, mustValue(own.Leaf())), "%s trusts its own certificate", n.Name())
			assert.Equal(t, second, clusterinfo.Certificate(n.Image(), own.ID.Serial).Authority, "CA of %s", n.Name())
			c.takes(n)
		}

		n := c.leader()
		var open net.Conn
		// Retry until the listener accepts.
		c.until("a connection of ana, who trusts only the old CA", func() (err error) {
			open, err = c.calls(ana, n)
			return err
		})
		bob := c.enrolled("bob")
		c.until("a connection of bob, who has a certificate from the new CA", func() error {
			_, err := c.calls(bob, n)
			return err
		})
		_, err = c.rotate(cluster.RotateRequest{Retire: true})
		require.ErrorIs(t, err, store.ErrRefused, "retiring the CA while ana and eve need it")
		assert.ErrorContains(t, err, "operator/ana, operator/eve@acme")
		assert.NotContains(t, err.Error(), "bob")
		if _, err := c.rotate(cluster.RotateRequest{}); !errors.Is(err, store.ErrRefused) {
			t.Errorf("a third one: %v, want refused", err)
		}
		retired, err := c.rotate(cluster.RotateRequest{Retire: true, Force: true})
		require.NoError(t, err)
		require.Equal(t, cluster.CAOne, retired.Phase)
		require.Equal(t, second, retired.Signs, "the signing CA")
		c.until("every node trusts the new one only", func() error {
			for _, n := range c.running() {
				o := n.ownCertificate.Credentials()
				if pki.AuthorityID(o.CAPEM) != second || pki.Trusts(o.CAPEM, mustValue(ana.Leaf())) {
					return errors.New(n.Name())
				}
			}
			return nil
		})
		c.until("ana's connection has ended", func() error {
			if alive(open) {
				return errors.New("it is open")
			}
			return nil
		})
		if conn, err := c.calls(eve, n); err == nil && !closedByPeer(conn) {
			t.Error("eve's certificate from the old CA was accepted")
		}
		for name := range c.dirs {
			c.close(name)
		}
		for name := range c.dirs {
			c.open(name, false)
		}
		c.must(clientNamed("acme", "after"))
		c.agree()
	})
}

// When a certificate is revoked, every node closes its holder's connections and
// rejects new ones. test/cluster measures how long that takes.
func TestRevokedHolderIsDisconnectedEverywhere(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1", "n2", "n3")
		ana, bob := c.enrolled("ana"), c.enrolled("bob")
		var conns []net.Conn
		var others []net.Conn
		for _, n := range c.running() {
			c.takes(n)
			conn, err := c.calls(ana, n)
			if err != nil {
				t.Fatal(err)
			}
			other, err := c.calls(bob, n)
			if err != nil {
				t.Fatal(err)
			}
			conns, others = append(conns, conn), append(others, other)
		}
		serial := mustValue(ana.Identity()).Serial
		ctx, cancel := context.WithTimeout(context.Background(), patience)
		defer cancel()
		if _, _, err := c.leader().Issuer.Revoke(ctx, serial, access.Local("0")); err != nil {
			t.Fatal(err)
		}
		for i, conn := range conns {
			conn.SetReadDeadline(time.Now().Add(patience))
			_, err := conn.Read(make([]byte, 1))
			var timeout net.Error
			if errors.As(err, &timeout) && timeout.Timeout() {
				t.Fatalf("connection %d is open", i)
			}
		}
		for i, n := range c.running() {
			if conn, err := c.calls(ana, n); err == nil && !closedByPeer(conn) {
				t.Errorf("%s takes a new one", n.Name())
			}
			if !alive(others[i]) {
				t.Error("bob was disconnected, too")
			}
		}
	})
}

// All connections of a removed node are closed: outgoing, incoming, and those in
// Raft's pool.
func TestRemovedNodeIsDisconnectedInBothDirections(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1", "n2", "n3")
		leader := c.leader()
		var gone *Node
		for _, n := range c.running() {
			if n != leader {
				gone = n
			}
			c.takes(n)
		}
		dial := func(from, to *Node) (net.Conn, error) {
			return from.Dial(context.Background(), cluster.Member{ID: to.ID(), Address: to.Address()}, port.ProtocolStream)
		}
		there := mustValue(dial(leader, gone))
		back := mustValue(dial(gone, leader))
		t.Cleanup(func() { there.Close(); back.Close() })
		ctx, cancel := context.WithTimeout(context.Background(), patience)
		defer cancel()
		if _, err := leader.MemberSet.Remove(ctx, cluster.RemoveRequest{Name: gone.Name()}, access.Local("0")); err != nil {
			t.Fatal(err)
		}
		for _, conn := range []net.Conn{there, back} {
			c.until("the end of both connections", func() error {
				if alive(conn) {
					return errors.New("one is open")
				}
				return nil
			})
		}
		c.until("no connection of the removed node", func() error {
			var err error
			leader.conns.CloseIf(func(c *port.Conn) bool {
				if c.Peer.NodeID == gone.ID() {
					err = fmt.Errorf("%s is open", c.RemoteAddr())
				}
				return false
			})
			return err
		})
		if _, err := dial(leader, gone); err == nil {
			t.Error("the removed node is dialled")
		}
		if conn, err := dial(gone, leader); err == nil && !closedByPeer(conn) {
			t.Error("the removed node is let in")
		}
	})
}

// mustValue returns v, and panics if err is not nil.
func mustValue[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// Waiting helps neither with an abandoned join nor with a member that is down.
func TestCARetirementNamesTheNodesToRemove(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := keyed(t)
		c.abandonJoin("n4")
		if _, err := c.rotate(cluster.RotateRequest{}); err != nil {
			t.Fatal(err)
		}
		c.phase(cluster.CASwitched)
		c.close("n3")

		for _, name := range []string{"n3", "n4"} {
			c.until("hint about "+name, func() error {
				_, err := c.rotate(cluster.RotateRequest{Retire: true})
				var refusal *store.Error
				if !errors.As(err, &refusal) || refusal.Code != store.CodeRefused {
					t.Fatalf("retire = %v, want a refusal", err)
				}
				advisesRemoval := strings.Contains(refusal.Hint, "cpctl cluster remove "+name)
				if !advisesRemoval || strings.Contains(refusal.Hint, "try again") {
					return errors.New(refusal.Hint)
				}
				return nil
			})
			if _, err := c.leader().MemberSet.Remove(c.soon(), cluster.RemoveRequest{Name: name}, access.Local("0")); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := c.rotate(cluster.RotateRequest{Retire: true}); err != nil {
			t.Errorf("retire after following the hints: %v", err)
		}
	})
}

// A request that names a CA only reports the phase once there is a newer CA.
func TestCARotationRetryLeavesTheNextRotationAlone(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1")
		rotate := func(req cluster.RotateRequest) *cluster.Authorities {
			t.Helper()
			a, err := c.rotate(req)
			require.NoError(t, err, "%+v", req)
			return a
		}
		start := cluster.RotateRequest{Newest: c.phase(cluster.CAOne).Signs}
		rotate(start)
		switched := c.phase(cluster.CASwitched)
		assert.Equal(t, switched, rotate(start), "a retry during the rotation")
		_, err := c.rotate(cluster.RotateRequest{Newest: switched.Signs})
		assert.ErrorIs(t, err, store.ErrRefused, "a new request during the rotation")

		retire := cluster.RotateRequest{Retire: true, Force: true, Newest: switched.Signs}
		finished := rotate(retire)
		require.Equal(t, cluster.CAOne, finished.Phase)
		assert.Equal(t, finished, rotate(start), "a retry after the rotation")

		rotate(cluster.RotateRequest{Newest: finished.Signs})
		next := c.phase(cluster.CASwitched)
		assert.Equal(t, next, rotate(retire), "a retirement that is retried during the next rotation")
	})
}

// If the connection breaks before the first attempt is committed, the retry proposes a second CA, which is rejected.
func TestCARotationRetrySucceedsWhileTheFirstAttemptIsInFlight(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1", "n2", "n3")
		start := cluster.RotateRequest{Newest: c.phase(cluster.CAOne).Signs}
		leader := c.leader()
		c.network().SetLatency(20 * time.Millisecond)

		brief, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		_, err := leader.Issuer.Rotate(brief, start, access.Local("0"))
		require.ErrorIs(t, err, store.ErrUnknown, "the first attempt")

		a, err := leader.Issuer.Rotate(c.soon(), start, access.Local("0"))
		require.NoError(t, err, "the retry")
		assert.Equal(t, cluster.CAAnnounced, a.Phase)
	})
}
