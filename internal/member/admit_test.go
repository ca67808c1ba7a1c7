package member

import (
	"io"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/internal/base/network"
	"github.com/cpctl/cpctl/internal/node"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/rpc"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// relay starts a host that forwards connections from one address to another.
func (c *slowCluster) relay(host, from, to string) {
	hostNetwork := network.For(filepath.Join(simnet.ShortDir(c.T), host))
	listener, err := hostNetwork.Listen("tcp", from)
	c.must(err)
	c.Cleanup(func() { listener.Close() })
	go func() {
		for {
			near, err := listener.Accept()
			if err != nil {
				return
			}
			far, err := hostNetwork.DialContext(c.Context(), "tcp", to)
			if err != nil {
				near.Close()
				continue
			}
			go func() { io.Copy(far, near); far.Close() }()
			go func() { io.Copy(near, far); near.Close() }()
		}
	}()
}

// logInAdmin enrolls an admin at n1. It returns a client that calls server, and the admin as nodes see it.
func (c *slowCluster) logInAdmin(name, server string) (*rpc.Client, access.Actor) {
	token, err := c.token(cluster.TokenRequest{Role: string(access.Admin), Name: name})()
	c.must(err)
	csr, key, err := pki.NewCSR(name)
	c.must(err)
	keyPEM, err := pki.EncodeKeyPEM(key)
	c.must(err)
	enrolled, err := rpc.Enrol(c.soon(), c.net.LookupHost, []string{"n1.example:7700"}, token, cluster.EnrolRequest{CSR: csr})
	c.must(err)
	credentials := pki.Credentials{CertPEM: enrolled.CertPEM, KeyPEM: keyPEM, CAPEM: enrolled.CAPEM}
	id, err := credentials.Identity()
	c.must(err)

	client := rpc.NewClient(rpc.Options{Servers: []string{server}, Credentials: &credentials, Lookup: c.net.LookupHost})
	c.Cleanup(func() { client.Close() })
	return client, access.Actor{Role: access.Admin, Name: name, Serial: id.Serial}
}

// The leader decides who may admit a node, even if the follower that receives the call would decide otherwise.
func TestAdmitThroughALaggingFollowerIsCheckedByTheLeader(t *testing.T) {
	runSlowCluster(t, node.Config{}, func(c *slowCluster) {
		// n2 gets the log through a relay, so it can still forward calls while the relay is cut off.
		const direct, relayed, moved = "192.0.2.2:7700", "192.0.2.100:7700", "192.0.2.101:7700"
		c.relay("relay", relayed, direct)
		c.relay("other", moved, direct)
		follower, _ := c.join("n2", "n1", node.Config{Advertise: relayed, NonVoter: true, HeartbeatTimeout: time.Minute})
		eveClient, eve := c.logInAdmin("eve", direct)
		c.eventually(func() error { return follower.Node.CheckCertificate(eve) })
		address := func() string {
			roster, err := c.client.Roster(c.soon())
			c.must(err)
			require.Len(c, roster.Members, 2)
			return roster.Members[1].Address
		}

		c.net.Cut("n1", "relay")
		_, err := c.client.Revoke(c.soon(), cluster.RevokeRequest{Serial: eve.Serial})
		c.must(err)
		anaClient, ana := c.logInAdmin("ana", direct)
		require.NoError(c, follower.Node.CheckCertificate(eve), "the follower must not know the revocation")
		require.Error(c, follower.Node.CheckCertificate(ana), "the follower must not know the new certificate")

		move := cluster.AdmitRequest{NodeID: follower.Node.ID(), Address: moved}
		err = eveClient.Admit(c.soon(), move)
		assert.ErrorIs(c, err, store.ErrDenied, "a revoked admin")
		assert.ErrorContains(c, err, "was revoked")
		assert.Equal(c, relayed, address(), "after the call of a revoked admin")

		assert.NoError(c, anaClient.Admit(c.soon(), move), "a new admin")
		assert.Equal(c, moved, address(), "after the call of a new admin")
	})
}
