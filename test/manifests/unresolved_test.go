//go:build integration

package manifests

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/crypto/bcrypt"

	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/plan"
	"github.com/cpctl/cpctl/pkg/rpc"
	"github.com/cpctl/cpctl/pkg/snapshot"
	"github.com/cpctl/cpctl/pkg/store"
)

// The command line stops first, so only other callers meet the leader's check.
func TestUnresolvedSecretIsRejectedByTheLeader(t *testing.T) {
	t.Parallel()
	c := singleNode(t)
	server := c.Nodes[0].Server()
	c.Must(server, "tenant", "create", "acme")
	c.Must(server, "client", "create", "acme/job", "--grant-type", "client_credentials")
	client := rpc.NewClient(rpc.Options{Servers: []string{server}})
	defer client.Close()

	document := []byte(`{"client_id": "new", "grant_types": ["client_credentials"]}`)
	for name, send := range map[string]func(secret *string) error{
		"create": func(secret *string) error {
			_, err := client.Write(t.Context(), &mutation.Request{Op: mutation.OpClientCreate, Tenant: "acme", Name: "new", Patch: document, Secret: secret})
			return err
		},
		"rotate": func(secret *string) error {
			_, err := client.Write(t.Context(), &mutation.Request{Op: mutation.OpClientSecretRotate, Tenant: "acme", Name: "job", Secret: secret})
			return err
		},
		"apply": func(secret *string) error {
			wanted := []plan.Wanted{{Kind: "client", Tenant: "acme", Name: "new", Manifest: document, Secret: secret}}
			_, err := client.Apply(t.Context(), wanted, cluster.ApplyRequest{Options: plan.Options{Owner: "default"}})
			return err
		},
	} {
		assert.ErrorContains(t, send(new("${BATCH_CLIENT_SECRET}")), "unresolved reference", name)
	}
}

// Earlier versions have stored such rules. An edited archive stands in for them.
func TestWildcardThatIsStoredBlocksNothing(t *testing.T) {
	t.Parallel()
	w := newCheckout(t, singleNode(t))
	w.run(t, `set -e
		echo '{kind: tenant, slug: acme, login: {upstream: corp, allow: [{groups: eng}], deny: [{email: "x@a.example"}]}}' >acme.yaml
		cpctl apply -f acme.yaml
		cpctl snapshot save old.tgz
		sed -i 's/x@/*@/' acme.yaml`)
	saved, err := os.ReadFile(filepath.Join(w.dir, "old.tgz"))
	require.NoError(t, err)
	contents, err := snapshot.Read(bytes.NewReader(saved), snapshot.Limits{})
	require.NoError(t, err)
	tx, path := contents.Image.Begin(), store.TenantPath("acme")
	require.NoError(t, tx.Load(path, bytes.Replace(contents.Image.Get(path).Bytes, []byte("x@"), []byte("*@"), 1)))
	img, _ := tx.Freeze(contents.Image.Index, contents.Image.Term)
	var edited bytes.Buffer
	require.NoError(t, snapshot.Write(&edited, img, contents.Manifest.ClusterID))
	require.NoError(t, os.WriteFile(filepath.Join(w.dir, "old.tgz"), edited.Bytes(), 0o600))
	w.run(t, "cpctl restore old.tgz --yes --require-authentic=false --accept tenant/acme")

	w.run(t, `set -e
		sed 's/slug: acme/&, display_name: Acme/' acme.yaml | cpctl apply -f -
		cpctl tenant update acme --add 'login.deny={"email": "ana@a.example"}'
		cpctl undo "$(cpctl tenant update acme --set 'login.deny=[]' -o json | sed -n 's/^  "revision": \([0-9]*\).*/\1/p')" --yes
		cpctl tenant delete acme --yes
		cpctl restore old.tgz -t acme --yes --require-authentic=false
		cpctl apply -f acme.yaml`)
	assert.Contains(t, w.run(t, "cpctl tenant get acme -o json"), "*@a.example")
}

// Earlier versions have stored references as secrets. Commands that send one again store nothing new, so they only warn.
func TestUnresolvedSecretThatIsStoredOnlyWarns(t *testing.T) {
	t.Parallel()
	w := newCheckout(t, singleNode(t))
	reference := "$(BATCH_SECRET)"
	w.env = append(w.env, "CPCTL_TENANT=acme", "S="+reference)
	w.run(t, `set -e
		echo '{kind: client, client_id: job, grant_types: [client_credentials], client_secret: {env: S}}' >job.yaml
		echo '{kind: client, client_id: other, grant_types: [client_credentials]}' >other.yaml
		cpctl tenant create acme`)
	wantWarning := func(command string) {
		t.Helper()
		if out := w.run(t, command+" --quiet"); !strings.Contains(out, "looks like an unresolved reference") || strings.Contains(out, reference) {
			t.Errorf("%s printed %q, want a warning without the value", command, out)
		}
	}

	// 1. Store the reference as a hash, which the leader cannot check.
	hash, err := bcrypt.GenerateFromPassword([]byte(reference), bcrypt.MinCost)
	require.NoError(t, err)
	w.run(t, `sed "s|env: S|hashes: ['$1']|" job.yaml | cpctl apply -f -`, string(hash))

	// 2. It blocks no change while it is active, but cannot become active again.
	const rotate = `echo "$S" | cpctl client secret rotate job --secret-file -`
	wantWarning(rotate)
	w.run(t, "sed -i 's/client_id: job/&, description: edited/' job.yaml")
	wantWarning("cpctl apply -f job.yaml --request-id edit")
	for range 2 {
		wantWarning("cpctl apply -f job.yaml -f other.yaml --secrets-out out --request-id both")
	}
	w.run(t, "cpctl client get other && cpctl client secret rotate job")
	for _, command := range []string{"cpctl apply -f job.yaml", rotate} {
		if out := w.run(t, command+"; echo exit $?"); !strings.Contains(out, "but got an unresolved reference") || !strings.Contains(out, "exit 2") {
			t.Errorf("%s printed %q, want a refusal of the retiring reference", command, out)
		}
	}

	// 3. A replay succeeds even if the secret is gone.
	w.run(t, "cpctl client delete job --yes")
	wantWarning("cpctl apply -f job.yaml --request-id edit")
}
