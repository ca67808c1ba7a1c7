package api

import (
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/test/live"
)

// The clients in examples/http work over both the socket and TLS.
func TestHTTPExamplesRun(t *testing.T) {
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
			out, err := live.LocalCommand(example.program, append([]string{path}, args...)...).CombinedOutput()
			output := strings.ToLower(string(out))
			assert.NoError(t, err, "%s %s\n%s", path, args, out)
			assert.Contains(t, output, "reports may use", "%s %s", path, args)
			assert.Regexp(t, `true\nfalse\n$`, output, "%s %s", path, args)
		}
	}

	t.Run("Go", func(t *testing.T) {
		if _, err := exec.LookPath("go"); err != nil {
			t.Skip(err)
		}
		testProgram(t, "testdata/go/main.go", at, pem, "go", "run")
	})
	t.Run("Python with requests", func(t *testing.T) {
		if err := exec.Command("python3", "-c", "import requests").Run(); err != nil {
			t.Skipf("needs Python with requests: %v", err)
		}
		testProgram(t, "testdata/python/main.py", at, pem, "python3")
	})

	if _, err := exec.LookPath("curl"); err != nil {
		t.Skipf("curl is not tested: %v", err)
	}
	for _, args := range [][]string{
		{"--unix-socket", strings.TrimPrefix(c.Nodes[0].Server(), "unix:"), "http://node/v1/tenants"},
		{"--cacert", pem, "--cert", pem, "--connect-to", "::" + at, "https://n1/v1/tenants"},
	} {
		out, err := live.LocalCommand("curl", append([]string{"--disable", "--silent", "--show-error", "--fail"}, args...)...).CombinedOutput()
		if err != nil || !strings.Contains(string(out), `"kind": "tenant_list"`) {
			t.Errorf("curl %s: %v\n%s", strings.Join(args, " "), err, out)
		}
	}
}

// testProgram runs an example that docs/reference/http.md links to. It must accept the node's
// certificate, and reject that of another server.
func testProgram(t *testing.T, file, node, pem string, command ...string) {
	source, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), filepath.Base(file))
	run := func(address string) (string, error) {
		program := strings.NewReplacer("10.0.0.1:7700", address, "reports.pem", pem).Replace(string(source))
		if !strings.Contains(program, "https://"+address+"/") {
			t.Fatalf("%s does not use the example address", file)
		}
		if err := os.WriteFile(path, []byte(program), 0o600); err != nil {
			t.Fatal(err)
		}
		out, err := live.LocalCommand(command[0], append(command[1:], path)...).CombinedOutput()
		return string(out), err
	}

	printed, err := run(node)
	assert.NoError(t, err, "with the node:\n%s", printed)
	assert.Contains(t, printed, `"slug": "acme"`)
	assert.NotContains(t, printed, "Warning")
	other := httptest.NewUnstartedServer(http.NotFoundHandler())
	other.Config.ErrorLog = log.New(io.Discard, "", 0)
	other.StartTLS()
	defer other.Close()
	if out, err := run(other.Listener.Addr().String()); err == nil || !strings.Contains(out, "certificate") {
		t.Errorf("with another server: %v\n%s", err, out)
	}
}
