//go:build integration

package manifests

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/plan"
	"github.com/cpctl/cpctl/pkg/rpc"
)

// The Go API, like earlier versions of the command, can store a reference as a secret. Commands that send
// it again store nothing new, so they only warn.
func TestUnresolvedSecretThatIsStoredOnlyWarns(t *testing.T) {
	t.Parallel()
	c := singleNode(t)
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
