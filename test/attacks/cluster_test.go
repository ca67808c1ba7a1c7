//go:build integration

package attacks

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/applier"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/rpc"
	"github.com/cpctl/cpctl/pkg/snapshot"
	"github.com/cpctl/cpctl/test/live"
)

// target is the cluster under attack, with its CA and its users' credentials.
type target struct {
	*live.Cluster
	t       *testing.T
	ca      *pki.Authority
	key     pki.ClusterKey
	caKey   []byte // PKCS#8
	id      string // cluster ID
	address map[string]string
	clients []*rpc.Client
	people  map[string]pki.Credentials // latest credentials, by role/name
}

// found starts a cluster of n nodes with the tenants acme and globex. Unlike an
// attacker, the test can read the first node's files, so it can sign
// certificates itself.
func found(t *testing.T, n int, flags ...string) *target {
	t.Helper()
	c := &target{Cluster: live.Found(t, n, flags...), t: t, address: map[string]string{}}
	c.loadCA()
	for _, slug := range []string{"acme", "globex"} {
		c.Must(c.Servers(0), "tenant", "create", slug)
		c.Must(c.Servers(0), "key", "rotate", "-t", slug, "--alg", "EdDSA")
	}
	return c
}

// loadCA decrypts the CA's key with the first node's cluster.key.
func (c *target) loadCA() {
	c.t.Helper()
	b, err := os.ReadFile(filepath.Join(c.Nodes[0].Dir, "cluster.key"))
	if err != nil {
		c.t.Fatal(err)
	}
	if c.key, err = pki.ParseClusterKey(b); err != nil {
		c.t.Fatal(err)
	}
	var archive bytes.Buffer
	admin := rpc.NewClient(rpc.Options{Servers: []string{c.Nodes[0].Server()}})
	defer admin.Close()
	if _, err := admin.Snapshot(c.t.Context(), &archive); err != nil {
		c.t.Fatal(err)
	}
	contents, err := snapshot.Read(&archive, snapshot.Limits{})
	if err != nil {
		c.t.Fatal(err)
	}
	var f mutation.Found
	if !contents.Image.System(applier.ClusterPath, &f) {
		c.t.Fatal("the archive does not say who the cluster is")
	}
	if c.caKey, err = c.key.Open(f.CAKey, "cpctl ca private key", f.ClusterID); err != nil {
		c.t.Fatal(err)
	}
	if c.ca, err = pki.LoadAuthority([]byte(f.CA), c.caKey); err != nil {
		c.t.Fatal(err)
	}
	c.id = f.ClusterID
	for _, m := range c.Status().Nodes {
		c.address[m.Name] = m.Address
	}
}

// at returns the address of the node with index n.
func (c *target) at(n int) string { return c.address[c.Nodes[n].Name] }

// user enrolls a user with a new token. For a user who is already enrolled, it
// renews the certificate.
func (c *target) user(role access.Role, name, tenant string) pki.Credentials {
	c.t.Helper()
	if tenant != "" {
		name += "-of-" + tenant // names are unique within a role
	}
	who := string(role) + "/" + name
	csr, key, err := pki.NewCSR(name)
	if err != nil {
		c.t.Fatal(err)
	}
	var e *cluster.Enrolment
	if known, ok := c.people[who]; ok {
		client := rpc.NewClient(rpc.Options{Servers: []string{c.at(0)}, Credentials: &known})
		defer client.Close()
		e, err = client.Renew(c.t.Context(), csr)
	} else {
		args := []string{"token", "create", "--role", string(role), "--name", name}
		if tenant != "" {
			args = append(args, "--tenant", tenant)
		}
		var token pki.Token
		if token, err = pki.ParseToken(c.Must(c.Nodes[0].Server(), args...).Stdout); err == nil {
			e, err = rpc.Enrol(c.t.Context(), nil, []string{c.at(0)}, token, cluster.EnrolRequest{CSR: csr})
		}
	}
	if err != nil {
		c.t.Fatal(err)
	}
	keyPEM, err := pki.EncodeKeyPEM(key)
	if err != nil {
		c.t.Fatal(err)
	}
	cred := pki.Credentials{CertPEM: e.CertPEM, KeyPEM: keyPEM, CAPEM: e.CAPEM}
	if c.people == nil {
		c.people = map[string]pki.Credentials{}
	}
	c.people[who] = cred
	return cred
}

// certify issues a certificate that is valid for one hour from the given time.
func certify(t *testing.T, ca *pki.Authority, id pki.Identity, from time.Time) pki.Credentials {
	t.Helper()
	csr, key, err := pki.NewCSR(id.Name)
	if err != nil {
		t.Fatal(err)
	}
	keyPEM, err := pki.EncodeKeyPEM(key)
	if err != nil {
		t.Fatal(err)
	}
	cert, _, err := ca.Sign(csr, id, time.Hour, from)
	if err != nil {
		t.Fatal(err)
	}
	return pki.Credentials{CertPEM: cert, KeyPEM: keyPEM, CAPEM: ca.CertPEM()}
}

// client returns a TLS client for all nodes, starting at index n.
func (c *target) client(who pki.Credentials, n int) *rpc.Client {
	servers := []string{}
	for i := range c.Nodes {
		servers = append(servers, c.at((n+i)%len(c.Nodes)))
	}
	client := rpc.NewClient(rpc.Options{Servers: servers, Credentials: &who})
	c.clients = append(c.clients, client)
	c.t.Cleanup(func() { client.Close() })
	return client
}
