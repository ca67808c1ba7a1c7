//go:build integration

package manifests

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/test/live"
)

// blocks returns the code blocks in the given language under a heading of the page on manifests.
func blocks(t *testing.T, heading, language string) []string {
	t.Helper()
	page, err := os.ReadFile("../../docs/reference/manifests.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "\n## "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n## ")

	var all []string
	for {
		_, code, begins := strings.Cut(section, "\n```"+language+"\n")
		code, rest, ends := strings.Cut(code, "\n```\n")
		if !begins || !ends {
			break
		}
		all = append(all, code+"\n")
		section = "\n" + rest
	}
	if len(all) == 0 {
		t.Fatalf("the manual has no %s block under %q", language, heading)
	}
	return all
}

// block returns the first such code block.
func block(t *testing.T, heading, language string) string {
	t.Helper()
	return blocks(t, heading, language)[0]
}

// checkout is a manifest directory and an environment in which cpctl runs the test
// binary against the cluster.
type checkout struct {
	dir string
	env []string
}

func newCheckout(t *testing.T, c *live.Cluster) *checkout {
	t.Helper()
	w := &checkout{dir: t.TempDir()}
	bin := t.TempDir()
	if err := os.Symlink(live.Self(), filepath.Join(bin, "cpctl")); err != nil {
		t.Fatal(err)
	}
	if err := os.Mkdir(filepath.Join(w.dir, "tenants"), 0o700); err != nil {
		t.Fatal(err)
	}
	writeTenants(t, filepath.Join(w.dir, "tenants"), 1, 2)

	w.env = live.Environ(w.dir, "CPCTL_SERVER="+c.Nodes[0].Server())
	for i, v := range w.env {
		if strings.HasPrefix(v, "PATH=") {
			w.env[i] = "PATH=" + bin + ":" + os.Getenv("PATH")
		}
	}
	return w
}

// run runs a script in the checkout.
func (w *checkout) run(t *testing.T, script string, args ...string) string {
	t.Helper()
	out, err := w.try(t, script, args...)
	require.NoError(t, err, "script:\n%s\noutput:\n%s", script, out)
	return out
}

// try runs a script that may fail.
func (w *checkout) try(t *testing.T, script string, args ...string) (string, error) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "script")
	if err := os.WriteFile(path, []byte(script), 0o700); err != nil {
		t.Fatal(err)
	}
	c := exec.Command("sh", append([]string{path}, args...)...)
	c.Dir, c.Env = w.dir, w.env
	out, err := c.CombinedOutput()
	return string(out), err
}

func singleNode(t *testing.T) *live.Cluster {
	t.Helper()
	c := live.New(t)
	n := c.Add()
	n.Start()
	c.Await(n)
	return c
}

func TestDocumentedShellScriptWorks(t *testing.T) {
	t.Parallel()
	w := newCheckout(t, singleNode(t))
	script := block(t, "In a shell script", "sh")
	if out := w.run(t, script, "plan"); !strings.Contains(out, "3 to add") {
		t.Errorf("the plan says\n%s", out)
	}
	staging := &checkout{dir: w.dir, env: newCheckout(t, singleNode(t)).env}
	if out, err := staging.try(t, script, "apply"); err == nil || !strings.Contains(out, "the plan was saved for another cluster") {
		t.Errorf("with another cluster's plan: %v\n%s", err, out)
	}
	if out := w.run(t, script, "apply"); !strings.Contains(out, "3 added") {
		t.Errorf("applying says\n%s", out)
	}
	w.run(t, script, "apply")

	// A failed plan must not leave an earlier one to apply.
	w.run(t, `echo '{kind: scope, tenant: t00, name: draft}' >tenants/scope.yaml`)
	w.run(t, script, "plan")
	w.run(t, `head -c 100 plan.json >cut.json && echo '{' >tenants/scope.yaml`)
	for _, step := range []string{"plan", "apply"} {
		if out, err := w.try(t, script, step); err == nil {
			t.Errorf("%s succeeds after an invalid manifest:\n%s", step, out)
		}
	}
	if out, err := w.try(t, "mv cut.json plan.json\n"+script, "apply"); err == nil || !strings.Contains(out, "plan.json") {
		t.Errorf("with a truncated plan: %v\n%s", err, out)
	}
}

func TestOneDirectoryAppliesToTwoClusters(t *testing.T) {
	t.Parallel()
	const heading = "One directory for two clusters"
	clusters := map[string]*live.Cluster{"test": singleNode(t), "production": singleNode(t)}
	w := newCheckout(t, clusters["test"])
	w.env = append(w.env, "CPCTL_SERVER=", "CPCTL_CONFIG="+filepath.Join(w.dir, "contexts"))
	for name, c := range clusters {
		token := filepath.Join(w.dir, name+".token")
		c.Must(c.Nodes[0].Server(), "tenant", "create", "acme")
		c.Must(c.Nodes[0].Server(), "token", "create", "--role", "operator", "--name", "ana", "--out", token)
		w.run(t, "cpctl login "+c.StatusAt(c.Nodes[0]).Nodes[0].Address+" --token-file "+token+" --name "+name+"\n")
	}

	// Each YAML block starts with a comment that gives its file name.
	for i, code := range blocks(t, heading, "yaml") {
		_, path, _ := strings.Cut(strings.SplitN(code, "\n", 2)[0], "# ")
		path = filepath.Join(w.dir, path)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(code), 0o600)); err != nil {
			t.Fatalf("file %d: %v", i, err)
		}
	}

	output := w.run(t, block(t, heading, "sh"))
	for _, host := range []string{"https://app.test.acme.example/cb", "https://app.acme.example/cb"} {
		if !strings.Contains(output, host) {
			t.Errorf("no %s in\n%s", host, output)
		}
	}
}
