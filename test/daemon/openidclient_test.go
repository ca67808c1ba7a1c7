//go:build integration

package daemon

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/test/support/long"
)

// The Node.js library openid-client discovers a tenant, registers, and verifies a
// token signed with an exported key.
func TestOpenIDClientRegisters(t *testing.T) {
	long.Test(t)
	t.Parallel()
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS("testdata/openid-client")); err != nil {
		t.Fatal(err)
	}
	install := exec.Command("npm", "install", "--no-audit", "--no-fund", "--ignore-scripts")
	install.Dir = dir
	if out, err := install.CombinedOutput(); err != nil {
		t.Skipf("openid-client cannot be installed here: %v\n%s", err, out)
	}

	c, n := start(t, "--public", "127.0.0.1:0")
	issuer := "http://" + n.HTTP("public HTTP") + "/t/acme"
	c.Must(n.Server(), "tenant", "create", "acme", "--set", "issuer="+issuer, "--set", "registration=open", "--set", `registration_scopes=["openid"]`,
		"--set", "endpoints.authorization_endpoint="+issuer+"/authorize", "--set", "endpoints.token_endpoint="+issuer+"/token")
	c.Must(n.Server(), "key", "rotate", "-t", "acme")
	key := filepath.Join(dir, "key.jwk")
	c.Must(n.Server(), "key", "export", "-t", "acme", "--out", key)

	program := exec.Command("node", "register.js", issuer, key)
	program.Dir = dir
	out, err := program.CombinedOutput()
	require.NoError(t, err, "register.js:\n%s", out)
	clients := string(c.Must(n.Server(), "client", "list", "-t", "acme", "-o", "name").Stdout)
	for _, id := range strings.Fields(string(out)) {
		if !strings.Contains(clients, "client/acme/"+id+"\n") {
			t.Errorf("%s was registered, and the clients are\n%s", id, clients)
		}
	}
}
