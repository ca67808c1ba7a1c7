//go:build integration

package daemon

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
)

// After a rotation, "key export --follow" writes the new key without operator action.
func TestKeyExportFollowsRotations(t *testing.T) {
	t.Parallel()
	c := live.Found(t, 1, "--election-timeout", "1h")
	server := c.Nodes[0].Server()
	c.Must(server, "tenant", "create", "acme")
	c.Must(server, "key", "rotate", "-t", "acme")

	home := t.TempDir()
	file, hookLog := filepath.Join(home, "acme.jwk"), filepath.Join(home, "told")
	command := "test -e " + home + "/fails && exit 1; echo new >>" + hookLog
	follower := exec.Command(live.Self(), "key", "export", "-t", "acme", "--follow", "--out", file, "--exec", command, "-s", server)
	follower.Env = live.Environ(home)
	follower.Stderr = os.Stderr
	follower.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // on the test's terminal, SIGINT would count as Ctrl-C
	if err := follower.Start(); err != nil {
		t.Fatal(err)
	}
	defer follower.Process.Kill()

	follows := func(times int) {
		t.Helper()
		active := strings.Fields(string(c.Must(server, "key", "list", "-t", "acme", "-o", "name").Stdout))[0]
		poll.Until(t, live.Patience, "the file has "+active, func() bool {
			b, err := os.ReadFile(file)
			var key struct{ KID, D string }
			if err != nil || json.Unmarshal(b, &key) != nil || !strings.HasSuffix(active, "/"+key.KID) || key.D == "" {
				return false
			}
			output, err := os.ReadFile(hookLog)
			return err == nil && strings.Count(string(output), "new") == times
		})
	}
	follows(1)
	c.Must(server, "key", "rotate", "-t", "acme", "--emergency", "--reason", "test")
	follows(2)

	// The node's status reports a failing --exec hook, which takes precedence over its long timeout.
	awaitReason(t, c, c.Nodes[0], "timeouts")
	if err := os.WriteFile(filepath.Join(home, "fails"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	c.Must(server, "key", "rotate", "-t", "acme", "--emergency", "--reason", "test")
	awaitReason(t, c, c.Nodes[0], "key_exec")
	if err := os.Remove(filepath.Join(home, "fails")); err != nil {
		t.Fatal(err)
	}
	follows(3)

	if err := follower.Process.Signal(syscall.SIGINT); err != nil {
		t.Fatal(err)
	}
	if err := follower.Wait(); err == nil || follower.ProcessState.ExitCode() != 130 {
		t.Errorf("after Ctrl-C: %v", err)
	}
}
