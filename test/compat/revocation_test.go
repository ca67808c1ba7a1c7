//go:build integration

package compat

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cpctl/cpctl/pkg/reader"
	"github.com/cpctl/cpctl/test/live"
)

// endedSecretsLevel is the first feature level at which a client document lists its revoked
// secrets.
const endedSecretsLevel = 3

// What an earlier version revoked stays revoked after an upgrade, even if an archive from
// before the revocation is restored.
func TestRevocationsOfAnEarlierVersionSurviveARestore(t *testing.T) {
	eachRecorded(t, func(t *testing.T, r *recorded) {
		if r.version == "d98ca37" {
			t.Skip("this recording has no archive from before its revocation")
		}
		n := r.start("node")
		kid := strings.TrimSpace(string(r.file("revoked/kid")))
		secret := filepath.Join(r.Dir, "revoked", "secret")
		if isPublished(t, n, "acme", kid) || acceptsSecret(t, n, "acme", "leaky", secret) {
			t.Fatal("the revoked key or secret is valid after the upgrade")
		}

		r.Must(n.Server(), "restore", filepath.Join(r.Dir, "before.tgz"), "--yes")

		if isPublished(t, n, "acme", kid) {
			t.Error("the restore published the revoked key")
		}
		if r.level() >= endedSecretsLevel && acceptsSecret(t, n, "acme", "leaky", secret) {
			t.Error("the restore made the revoked secret valid")
		}
		imported := r.Cpctl(n.Server(), nil, "key", "import", filepath.Join(r.Dir, "revoked", "key"), "-t", "acme", "--kid", "again", "--active")
		if imported.Exit == 0 || !strings.Contains(imported.Stderr, "revoked") {
			t.Errorf("import of the revoked key: exit %d\n%s", imported.Exit, imported.Stderr)
		}
	})
}

// isPublished reports whether a key is in a tenant's JWKS file on a node.
func isPublished(t *testing.T, n *live.Node, tenant, kid string) bool {
	t.Helper()
	jwks, err := os.ReadFile(filepath.Join(n.Data(), "keys", tenant, "jwks.json"))
	if err != nil {
		t.Fatal(err)
	}
	return strings.Contains(string(jwks), `"`+kid+`"`)
}

// acceptsSecret reports whether the files of a node accept the secret in a file.
func acceptsSecret(t *testing.T, n *live.Node, tenant, id, file string) bool {
	t.Helper()
	secret, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	files, err := reader.Open(n.Dir)
	if err != nil {
		t.Fatal(err)
	}
	client, err := files.Client(tenant, id)
	if err != nil {
		t.Fatal(err)
	}
	return client.CheckSecret([]byte(strings.TrimSpace(string(secret))), time.Now().Add(n.Clock))
}

// leak is a tenant whose active key and first client secret are to be revoked.
type leak struct {
	tenant, kid string
	secret      string // path of the secret's file
	archive     string // archive that was saved before the key and the secret were revoked
}

// prepareLeak creates a tenant with a key and a secret to revoke, through node i. The client
// already has a second secret.
func (p *pair) prepareLeak(i int, tenant string) leak {
	p.t.Helper()
	l := leak{tenant: tenant, secret: filepath.Join(p.Dir, tenant+".secret"), archive: filepath.Join(p.Dir, tenant+".tgz")}
	p.must(i, "tenant", "create", tenant)
	p.must(i, "key", "rotate", "-t", tenant, "--alg", "ES256")
	p.must(i, "client", "create", "batch", "-t", tenant, "--grant-type", "client_credentials", "--secret-out", l.secret)
	p.must(i, "snapshot", "save", l.archive)
	p.must(i, "client", "secret", "rotate", "batch", "-t", tenant, "--secret-out", l.secret+".new")

	keys := live.Decode[struct{ Items []struct{ KID, State string } }](p.t, p.must(i, "key", "list", "-t", tenant, "-o", "json"))
	for _, key := range keys.Items {
		if key.State == "active" {
			l.kid = key.KID
		}
	}
	if !isPublished(p.t, p.Nodes[i], tenant, l.kid) || !acceptsSecret(p.t, p.Nodes[i], tenant, "batch", l.secret) {
		p.t.Fatal("the key or the secret is not valid before its revocation")
	}
	return l
}

func (l leak) revokeKey() []string {
	return []string{"key", "revoke", l.kid, "-t", l.tenant, "--reason", "leaked", "--yes"}
}

func (l leak) revokeSecret() []string {
	return []string{"client", "secret", "revoke", "batch", "s1", "-t", l.tenant, "--yes"}
}

// wantRevoked checks that all nodes have the same digest and files, and that the key and
// optionally the secret are not valid on any of them.
func (p *pair) wantRevoked(when string, l leak, secret bool) {
	p.t.Helper()
	p.Identical()
	for _, n := range p.Nodes {
		if isPublished(p.t, n, l.tenant, l.kid) {
			p.t.Errorf("%s: %s publishes the revoked key", when, n.Name)
		}
		if secret && acceptsSecret(p.t, n, l.tenant, "batch", l.secret) {
			p.t.Errorf("%s: %s accepts the revoked secret", when, n.Name)
		}
	}
}

// revokeWithOldMembers revokes and restores under an upgraded leader, while old nodes hold
// back the feature level. Below level 4, revocations are recorded only in the documents
// themselves.
func (p *pair) revokeWithOldMembers(old version) {
	p.t.Helper()
	current := slices.Index(p.versions, today)
	p.lead(current)
	l := p.prepareLeak(current, "mixed")

	p.must(current, l.revokeKey()...)
	p.must(current, l.revokeSecret()...)
	p.wantRevoked("after the revocation", l, true)

	for _, i := range []int{current, slices.Index(p.versions, old)} {
		p.must(i, "restore", l.archive, "--yes")
		p.wantRevoked("after a restore through "+p.versions[i].name, l, levels[old.name] >= endedSecretsLevel)
	}
	if got := p.Settled().Level; got > levels[old.name] {
		p.t.Errorf("the cluster is at level %d, and %s knows only %d", got, old.name, levels[old.name])
	}
}

// revokeAfterUpgrade upgrades the old nodes, and checks that the first revocation raises the
// cluster to feature level 4 and reports that.
func (p *pair) revokeAfterUpgrade() {
	p.t.Helper()
	l := p.prepareLeak(slices.Index(p.versions, today), "upgraded")
	for i, v := range p.versions {
		if v != today {
			p.upgradeNode(i)
		}
	}

	p.must(0, append(l.revokeSecret(), "--dry-run")...)
	if level := p.Settled().Level; level >= 4 {
		p.t.Errorf("after a dry run, the level is %d, want less than 4", level)
	}
	p.must(0, l.revokeSecret()...)
	if level := p.Settled().Level; level != 4 {
		p.t.Errorf("after a revocation, the level is %d, want 4", level)
	}

	p.must(1, l.revokeKey()...)
	p.must(1, "tenant", "delete", l.tenant, "--yes") // now only the cluster's revocation list remembers the key and the secret
	p.must(2, "restore", l.archive, "--yes")
	p.wantRevoked("after a restore at level 4", l, true)
}
