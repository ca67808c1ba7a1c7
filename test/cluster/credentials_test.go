//go:build integration

package cluster

import (
	"context"
	"crypto/tls"
	"errors"
	"os"
	"strings"
	"time"

	"github.com/stretchr/testify/require"

	messages "github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/rpc"
	"github.com/cpctl/cpctl/test/live"
)

// certs returns the certificates issued to name, oldest first.
func (c *cluster) certs(name string) (out []messages.CertInfo) {
	c.t.Helper()
	conn := rpc.NewClient(rpc.Options{Servers: strings.Split(c.Servers(0), ",")})
	defer conn.Close()
	ctx, cancel := context.WithTimeout(context.Background(), live.Patience)
	defer cancel()
	list, err := conn.Certs(ctx, messages.ReadOptions{})
	if err != nil {
		c.t.Fatalf("the certificates of %s: %v", name, err)
	}
	for _, i := range list.Items {
		if i.Name == name {
			out = append(out, i)
		}
	}
	return out
}

func (c *cluster) address(n *live.Node) string {
	c.t.Helper()
	for _, m := range c.Status().Nodes {
		if m.Name == n.Name {
			return m.Address
		}
	}
	c.t.Fatalf("%s is no member", n.Name)
	return ""
}

// login creates a token and exchanges it for a certificate.
func (c *cluster) login(role, name string) *pki.Credentials {
	c.t.Helper()
	return c.loginWith(c.token(role, name), name)
}

func (c *cluster) token(role, name string) pki.Token {
	c.t.Helper()
	r := c.Must(c.Servers(0), "token", "create", "--role", role, "--name", name)
	token, err := pki.ParseToken([]byte(strings.TrimSpace(string(r.Stdout))))
	require.NoError(c.t, err, "token create printed:\n%s", r.Stdout)
	return token
}

func (c *cluster) loginWith(token pki.Token, name string) *pki.Credentials {
	c.t.Helper()
	own, err := c.tryLogin(token, name)
	if err != nil {
		c.t.Fatal(err)
	}
	return own
}

func (c *cluster) tryLogin(token pki.Token, name string) (*pki.Credentials, error) {
	c.t.Helper()
	csr, signer, err := pki.NewCSR(name)
	if err != nil {
		c.t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), live.Patience)
	defer cancel()
	e, err := rpc.Enrol(ctx, nil, []string{c.address(c.Leader())}, token, messages.EnrolRequest{CSR: csr})
	if err != nil {
		return nil, err
	}
	key, err := pki.EncodeKeyPEM(signer)
	return &pki.Credentials{CertPEM: e.CertPEM, KeyPEM: key, CAPEM: e.CAPEM}, err
}

// client returns a client for one node that uses the given credentials.
func (c *cluster) client(own *pki.Credentials, n *live.Node) *rpc.Client {
	c.t.Helper()
	client := rpc.NewClient(rpc.Options{Servers: []string{c.address(n)}, Credentials: own})
	c.t.Cleanup(func() { client.Close() })
	return client
}

// open returns an idle TLS connection to a node.
func (c *cluster) open(own *pki.Credentials, n *live.Node, protocol string) *tls.Conn {
	c.t.Helper()
	return c.openAt(own, c.address(n), protocol)
}

func (c *cluster) openAt(own *pki.Credentials, address, protocol string) *tls.Conn {
	c.t.Helper()
	id, err := own.Identity()
	if err != nil {
		c.t.Fatal(err)
	}
	cfg, err := pki.ClientTLS(*own, id.ClusterID, id.Generation, nil, protocol, "")
	if err != nil {
		c.t.Fatal(err)
	}
	conn, err := tls.Dial("tcp", address, cfg)
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() { conn.Close() })
	conn.SetDeadline(time.Now().Add(100 * time.Millisecond)) // the server checks the certificate after the handshake
	if _, err := conn.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
		c.t.Fatalf("a connection of %s does not stay open: %v", id, err)
	}
	return conn
}
