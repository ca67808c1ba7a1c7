//go:build integration

package daemon

import (
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/support/long"
)

// One DNS name resolves to all nodes, like a headless service, and the joining node's
// own address comes first. The node still joins, and users can log in and work through
// the name whichever nodes are up.
func TestJoinAndLoginThroughASharedDNSName(t *testing.T) {
	t.Parallel()
	long.Test(t)
	c, _ := start(t)
	n1 := c.Nodes[0]
	first, port, err := net.SplitHostPort(address(t, c, n1))
	if err != nil {
		t.Fatal(err)
	}
	const own, nobody = "127.0.0.2", "127.0.0.3"
	service := "nodes.example:" + port
	file := filepath.Join(c.Dir, "hosts")
	known := live.Hosts(file)
	resolveTo := func(addresses ...string) {
		t.Helper()
		if err := os.WriteFile(file, []byte("nodes.example "+strings.Join(addresses, " ")), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	resolveTo(own, first)
	n2 := c.Add("--listen", net.JoinHostPort(own, port), "--join", service, "--token-file", token(t, c, n1, "node", "n2"))
	n2.Env = []string{known}
	n2.Start()
	c.Await(n2)
	c.Voting()

	cpctl := func(args ...string) string {
		t.Helper()
		cmd := exec.Command(live.Self(), append(args, "--timeout", live.Patience.String())...)
		cmd.Env = live.Environ(c.Dir, known)
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("cpctl %s: %v\n%s", strings.Join(args, " "), err, out)
		}
		return string(out)
	}
	resolveTo(nobody, own, first)
	cpctl("login", service, "--token-file", token(t, c, n1, "admin", "ana"), "--name", "prod")
	cpctl("tenant", "create", "acme")
	if out := cpctl("context", "show"); !strings.Contains(out, service) {
		t.Errorf("the context has not kept the name:\n%s", out)
	}

	n1.Stop()
	resolveTo(first, own)
	if out := cpctl("tenant", "list", "--stale", "-o", "name"); !strings.Contains(out, "tenant/acme\n") {
		t.Errorf("with one node left: %q", out)
	}
}
