package api

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cpctl/cpctl/test/live"
)

// The clients in examples/http work over both the socket and TLS.
func TestTheExamplesRun(t *testing.T) {
	t.Parallel()
	c := live.Found(t, 1)
	c.Must(c.Servers(0), "tenant", "create", "acme")
	pem := export(t, c, "admin", "")
	at := address(c)
	for _, example := range []struct{ program, file string }{{"python3", "client.py"}, {"node", "client.mjs"}} {
		path := filepath.Join("..", "..", "examples", "http", example.file)
		if _, err := exec.LookPath(example.program); err != nil {
			t.Logf("%s is not tested: %v", path, err)
			continue
		}
		for _, args := range [][]string{{c.Nodes[0].Server()}, {at, pem}} {
			out, err := exec.Command(example.program, append([]string{path}, args...)...).CombinedOutput()
			said := strings.ToLower(string(out))
			c.Must(c.Servers(0), "client", "delete", "reports", "-t", "acme", "--yes", "--ignore-not-found") // it may have two secrets
			if err != nil || !strings.Contains(said, "reports may use") || !strings.HasSuffix(said, "true\nfalse\n") {
				t.Errorf("%s %s: %v\n%s", path, args, err, out)
			}
		}
	}

	if _, err := exec.LookPath("curl"); err != nil {
		t.Skipf("curl is not tested: %v", err)
	}
	for _, args := range [][]string{
		{"--unix-socket", strings.TrimPrefix(c.Nodes[0].Server(), "unix:"), "http://node/v1/tenants"},
		{"--cacert", pem, "--cert", pem, "--connect-to", "::" + at, "https://n1/v1/tenants"},
	} {
		out, err := exec.Command("curl", append([]string{"--silent", "--show-error", "--fail"}, args...)...).CombinedOutput()
		if err != nil || !strings.Contains(string(out), `"kind": "tenant_list"`) {
			t.Errorf("curl %s: %v\n%s", strings.Join(args, " "), err, out)
		}
	}
}
