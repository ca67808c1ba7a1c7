//go:build integration

package owners

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/embedded"
	"github.com/cpctl/cpctl/pkg/embedded/embeddedtest"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/rpc"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/issuer"
	"github.com/cpctl/cpctl/test/support/trustlogin"
)

// A node is a cluster of one member, which runs in the test's process.
type node struct {
	t       *testing.T
	member  *embedded.Member
	admin   *rpc.Client
	signer  *issuer.Issuer
	archive []byte
}

// staffIssuer is the issuer of a trust, on the host of the tenants' issuers.
const staffIssuer = "https://id.example/staff"

func newNode(t *testing.T, signer *issuer.Issuer) *node {
	member, _ := embeddedtest.Start(t)
	n := &node{t: t, member: member, admin: member.Client(), signer: signer}
	_, err := n.admin.Write(t.Context(), &mutation.Request{Op: mutation.OpTenantCreate, Name: anchor, Patch: issuerPatch(issuerOf(anchor))})
	require.NoError(t, err)
	return n
}

func (n *node) login(trust mutation.Trust) *rpc.Client {
	return n.connect(trustlogin.New(n.t, n.admin, n.member.Address(), n.signer, trust))
}

// loginWithToken logs in as a team, and renews the certificate.
func (n *node) loginWithToken(t team) *rpc.Client {
	first := trustlogin.WithToken(n.t, n.admin, n.member.Address(), t.name, t.owner)
	return n.connect(trustlogin.Renew(n.t, first, n.member.Address()))
}

func (n *node) connect(credentials pki.Credentials) *rpc.Client {
	c := rpc.NewClient(rpc.Options{Servers: []string{n.member.Address()}, Credentials: &credentials})
	n.t.Cleanup(func() { c.Close() })
	return c
}

func (n *node) save() {
	var archive bytes.Buffer
	_, err := n.admin.Snapshot(n.t.Context(), &archive)
	require.NoError(n.t, err)
	n.archive = archive.Bytes()
}

// document has the fields that the steps change, and that do not differ between twins.
type document struct {
	Slug     string
	ClientID string `json:"client_id"`
	Name     string
	Revision uint64
	Issuer   string
	Enabled  bool
	Labels   map[string]string
	Applied  store.Ownership
	Secrets  []struct{ ID, State string }
}

// content is what a node has stored. Its revision also counts the changes of keys and sessions.
type content struct {
	revision  uint64
	owners    tenants
	documents []string
}

func (n *node) observe() content {
	c := content{owners: tenants{}}
	list := func(kind, tenant string) (docs []document) {
		page, err := n.admin.List(n.t.Context(), cluster.ListRequest{Kind: kind, Tenant: tenant})
		require.NoError(n.t, err)
		c.revision = page.Revision
		docs = make([]document, len(page.Items))
		for i, item := range page.Items {
			require.NoError(n.t, json.Unmarshal(item, &docs[i]))
			c.documents = append(c.documents, fmt.Sprintf("%s in %q: %+v", kind, tenant, docs[i]))
		}
		return docs
	}
	for _, tenant := range list("tenant", "") {
		c.owners[tenant.Slug] = tenant.Applied.Owner
		list("client", tenant.Slug)
	}
	return c
}

// An outcome is the part of a response that does not differ between twins.
type outcome struct {
	code   store.Code // "" for a success
	result string
}

func outcomeOf(result string, err error) outcome {
	if err == nil {
		return outcome{result: result}
	}
	if refusal, ok := errors.AsType[*store.Error](err); ok {
		return outcome{code: refusal.Code}
	}
	return outcome{code: store.CodeInternal, result: err.Error()}
}
