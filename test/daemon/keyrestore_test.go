//go:build integration

package daemon

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/cpctl/cpctl/pkg/reader"
	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
)

func TestKeyExportFollowRestoresLostFiles(t *testing.T) {
	t.Parallel()
	c := live.Found(t, 1)
	d := &keyDir{t, filepath.Join(t.TempDir(), "keys"), c.Nodes[0].Server(), c}
	c.Must(d.server, "tenant", "create", "acme", "globex", "--set", "key_policy.alg=EdDSA")
	c.Must(d.server, "key", "rotate", "-t", "acme")
	c.Must(d.server, "key", "rotate", "-t", "globex")

	defer d.follow()()
	single := filepath.Join(t.TempDir(), "single.jwk")
	follower := exec.Command(live.Self(), "key", "export", "-t", "acme", "--follow", "--out", single, "-s", d.server)
	follower.Env = live.Environ(t.TempDir())
	if err := follower.Start(); err != nil {
		t.Fatal(err)
	}
	defer follower.Wait()
	defer follower.Process.Kill()

	removed, emptied := filepath.Join(d.path, "acme.jwk"), filepath.Join(d.path, "globex.jwk")
	awaitKeys := func() {
		t.Helper()
		for _, file := range []string{removed, emptied, single} {
			poll.Until(t, live.Patience, file+" has a key", func() bool {
				b, _ := os.ReadFile(file)
				_, err := reader.ParseSigningKey(b)
				return err == nil
			})
		}
	}
	awaitKeys()
	for _, err := range []error{os.Remove(removed), os.Truncate(emptied, 0), os.Truncate(single, 0)} {
		if err != nil {
			t.Fatal(err)
		}
	}
	awaitKeys()
}

// A non-voter restarts while the only voter is down.
func TestKeyExportAndDataAgeWithoutALeader(t *testing.T) {
	t.Parallel()
	c := live.Found(t, 1)
	voter, node := c.Nodes[0], c.Add("--non-voter", "--join", c.Nodes[0].Server())
	node.Start()
	server := node.Server()
	file := filepath.Join(t.TempDir(), "key.jwk")
	c.Must(server, "tenant", "create", "acme", "globex", "--set", "key_policy.alg=EdDSA")
	c.Must(server, "key", "rotate", "-t", "acme")
	c.Must(server, "key", "rotate", "-t", "globex")
	keys := live.Decode[struct{ Items []struct{ KID, State string } }](t, c.Must(server, "key", "list", "-t", "acme", "-o", "json")).Items
	next := "--kid=" + keys[1].KID
	c.Must(voter.Server(), "key", "export", "-t", "globex", "--out", file+".globex")
	c.Must(server, "key", "export", "-t", "acme", next, "--out", file)
	c.Must(server, "key", "export", "-t", "acme", "--out", file)
	want, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}

	files, err := reader.Open(node.Dir)
	if err != nil {
		t.Fatal(err)
	}
	poll.Until(t, live.Patience, "the follower's files are current", func() bool {
		age, err := files.Age()
		return err == nil && age < time.Second
	})
	voter.Stop()
	lost := time.Now()
	node.Stop()
	node.Start()

	for _, flags := range [][]string{nil, {"--alg", "EdDSA"}} {
		again := filepath.Join(t.TempDir(), "again.jwk")
		c.Must(server, append([]string{"key", "export", "-t", "acme", "--out", again}, flags...)...)
		if got, err := os.ReadFile(again); err != nil || !bytes.Equal(got, want) {
			t.Errorf("with flags %q, the export was not repeated: %v", flags, err)
		}
	}
	for name, flags := range map[string][]string{
		"a key that only another node has exported": {"-t", "globex", "--timeout", "1s"},
		"a key that is not active":                  {"-t", "acme", next, "--timeout", "3s"},
	} {
		r, err := live.Run(t.TempDir(), nil, append([]string{"key", "export", "--out", file + ".new", "-s", server}, flags...)...)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := os.Stat(file + ".new"); r.Exit == 0 || err == nil {
			t.Errorf("%s was exported without a leader", name)
		}
	}

	outage := time.Since(lost)
	if age, err := files.Age(); err != nil || age < outage {
		t.Errorf("Age() = %v, %v after an outage of %v", age, err, outage)
	}
}
