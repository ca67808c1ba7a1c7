//go:build integration

package manifests

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/support/issuer"
	"github.com/cpctl/cpctl/test/support/long"
	"github.com/cpctl/cpctl/test/support/providertest"
)

// Without mirrors, --wait needs every node. Each pipeline stores its change and names the node that is down. A
// second run has nothing to change, so only --wait-all still needs that node.
func TestDocumentedPipelinesWhileAMemberIsDown(t *testing.T) {
	long.Soak(t)
	t.Parallel()
	c := live.Found(t, 3)
	down := c.Nodes[2]
	c.Must(c.Nodes[0].Server(), "tenant", "create", "t00")
	w := newCheckout(t, c)
	w.run(t, "cpctl apply -f tenants")
	github, gitlab, script := parseJobs(t, exampleWorkflow(t)), parseGitLabJob(t).Script, block(t, "In a shell script", "sh")
	w.env = append(w.env, "RUNNER_TEMP="+t.TempDir(), "ACCEPT=tenant/t00", "OWNER="+github["apply"].Env["OWNER"])
	impatient := &checkout{dir: w.dir, env: append(slices.Clone(w.env), "CPCTL_TIMEOUT=5s")}

	lastStep := func(j job) string { return "set -e\n" + j.Steps[len(j.Steps)-1].Run }
	pipelines := map[string]string{
		"github":    lastStep(github["apply"]),
		"unguarded": lastStep(github["apply-unguarded"]),
		"gitlab":    gitlab[len(gitlab)-1],
		"script":    "set plan\n" + script + "set apply\n" + script,
	}

	wantFailedWait := func(commands string) {
		t.Helper()
		out, err := impatient.try(t, commands)
		assert.EqualError(t, err, "exit status 10", "%s\n%s", commands, out)
		assert.Contains(t, out, down.Name, commands)
	}

	down.Kill()
	for name, commands := range pipelines {
		w.run(t, `echo "{kind: scope, tenant: t00, name: $1}" >tenants/$1.yaml`, name)
		wantFailedWait(commands)
		c.Must(c.Nodes[0].Server(), "scope", "get", name, "-t", "t00")
		w.run(t, commands)
	}
	confirm := strings.Replace(pipelines["github"], "--wait", "--wait-all", 1)
	wantFailedWait(confirm)
	w.run(t, lastStep(parseJobs(t, block(t, "Find drift", "yaml"))["drift"]))

	down.Start()
	c.Await(down)
	w.run(t, confirm)
}

// A JWT logs in only once, so a pod's second task must use the stored certificate, even while a member is down.
func TestDocumentedPodLoginWhileAMemberIsDown(t *testing.T) {
	long.Soak(t)
	t.Parallel()
	c, kubernetes := live.Found(t, 3), issuer.New(t)
	c.Must(c.Servers(0), "tenant", "create", "acme")
	blocks := providertest.ManualBlocks(t, "reference/access.md", "Log in from a pod", "sh")
	w := newCheckout(t, c)
	const account = "/var/run/secrets/kubernetes.io/serviceaccount/"
	outsideKubernetes := strings.NewReplacer("kubectl exec cpctl-0 -- /", "", "https://kubernetes.default.svc.cluster.local", kubernetes.URL,
		account+"ca.crt", kubernetes.CAFile, account+"token", "$PWD/bearer")
	w.run(t, "umask 077; echo a.b.c >bearer\n"+outsideKubernetes.Replace(blocks[0]))
	w.env = append(w.env, "CPCTL_SERVER=", "CPCTL_DATA_DIR="+filepath.Join(w.dir, "data"), "CA_FINGERPRINT="+c.CAFingerprint(c.Nodes[0]))
	w.run(t, `umask 077; echo "$1" >jwt`, kubernetes.Sign(map[string]any{"sub": "system:serviceaccount:default:deploy", "aud": "cpctl"}))
	local := strings.NewReplacer("cpctl:7700", c.Address(c.Nodes[2]), "=/config/", "=$PWD/", "/token/", "")
	task := "set -e\n" + local.Replace(blocks[1]) + "cpctl tenant get acme"

	w.run(t, task)
	c.Nodes[2].Kill()
	w.run(t, task)
}
