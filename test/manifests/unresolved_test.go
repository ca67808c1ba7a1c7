//go:build integration

package manifests

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/plan"
	"github.com/cpctl/cpctl/pkg/rpc"
	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/support/earlier"
	"github.com/cpctl/cpctl/test/support/long"
)

// previousRelease starts a node of the previous release. upgrade restarts it with this version.
func previousRelease(t *testing.T) (c *live.Cluster, upgrade func()) {
	t.Helper()
	c = live.New(t)
	n := c.Add()
	n.Wrap = earlier.Wrap(earlier.Cpctl(t))
	n.Start()
	c.Await(n)
	return c, func() {
		n.Stop()
		n.Wrap = nil
		n.Start()
		c.Await(n)
	}
}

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

func TestWildcardThatIsStoredBlocksNothing(t *testing.T) {
	long.Test(t) // it builds the previous release
	t.Parallel()
	c, upgrade := previousRelease(t)
	w := newCheckout(t, c)
	w.run(t, `set -e
		echo '{kind: tenant, slug: acme, login: {upstream: corp, allow: [{groups: eng}], deny: [{email: "*@a.example"}]}}' >acme.yaml
		cpctl apply -f acme.yaml --stop-on-warning=false
		cpctl snapshot save old.tgz`)
	upgrade()

	w.run(t, `set -e
		sed 's/slug: acme/&, display_name: Acme/' acme.yaml | cpctl apply -f -
		cpctl tenant update acme --add 'login.deny={"email": "ana@a.example"}'
		cpctl tenant update acme --set 'login.deny=[]'
		cpctl undo 4 --yes
		cpctl tenant delete acme --yes
		cpctl restore old.tgz -t acme --yes
		cpctl apply -f acme.yaml`)
	assert.Contains(t, w.run(t, "cpctl tenant get acme -o json"), "*@a.example")
}

// The previous release's leader has stored references as secrets. Commands that send one again store nothing new,
// so they only warn.
func TestUnresolvedSecretThatIsStoredOnlyWarns(t *testing.T) {
	long.Test(t) // it builds the previous release
	t.Parallel()
	c, upgrade := previousRelease(t)
	w := newCheckout(t, c)
	reference := "$(BATCH_SECRET)"
	w.env = append(w.env, "CPCTL_TENANT=acme", "S="+reference)
	w.run(t, `set -e
		echo '{kind: client, client_id: job, grant_types: [client_credentials], client_secret: {env: S}}' >job.yaml
		echo '{kind: client, client_id: other, grant_types: [client_credentials]}' >other.yaml
		cpctl tenant create acme
		S=a-real-secret-0123456789 cpctl diff -f job.yaml --out plan.json`)
	wantWarning := func(command string) {
		t.Helper()
		if out := w.run(t, command+" --quiet"); !strings.Contains(out, "looks like an unresolved reference") || strings.Contains(out, reference) {
			t.Errorf("%s printed %q, want a warning without the value", command, out)
		}
	}

	// 1. Store the reference with the requests that the commands would send.
	var saved struct {
		Wanted  []plan.Wanted
		Options plan.Options
	}
	if err := json.Unmarshal([]byte(w.run(t, "cat plan.json")), &saved); err != nil {
		t.Fatal(err)
	}
	saved.Wanted[0].Secret = &reference
	client := rpc.NewClient(rpc.Options{Servers: []string{c.Nodes[0].Server()}})
	defer client.Close()
	if _, err := client.Apply(t.Context(), saved.Wanted, cluster.ApplyRequest{RequestID: "apply", Options: saved.Options}); err != nil {
		t.Fatal(err)
	}
	rotation := &mutation.Request{ID: "rotate", Op: mutation.OpClientSecretRotate, Tenant: "acme", Name: "job", Secret: &reference, Differ: true}
	if _, err := client.Write(t.Context(), rotation); err != nil {
		t.Fatal(err)
	}

	upgrade()

	// 2. It blocks no change while it is active, but cannot become active again.
	const rotate = `echo "$S" | cpctl client secret rotate job --secret-file -`
	wantWarning(rotate)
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
	wantWarning("cpctl apply -f job.yaml --request-id apply")
	wantWarning(rotate + " --request-id rotate")
}
