//go:build integration

package mirror

import (
	"bytes"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/reader"
	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/long"
)

func TestMain(m *testing.M) {
	if !live.AsCpctl() {
		long.TempInMemory()
		long.Waiting(4)
	}
	live.Main(m)
}

// world is a cluster with the tenants acme and beta. Each has a signing key and the client web.
type world struct {
	*live.Cluster
	t *testing.T
}

// newWorld starts a cluster of one node.
func newWorld(t *testing.T) (world, *live.Node) {
	t.Helper()
	c := live.Found(t, 1, "--heartbeat-timeout", "200ms") // a single node cannot lose an election
	return populate(t, c), c.Nodes[0]
}

func populate(t *testing.T, c *live.Cluster) world {
	t.Helper()
	w := world{c, t}
	for _, tenant := range []string{"acme", "beta"} {
		w.run("tenant create", tenant, "--set key_policy.alg=EdDSA")
		w.run("key rotate -t", tenant)
		w.addClient(tenant, "web")
	}
	return w
}

// run runs a command that must succeed. The words are split at spaces.
func (w world) run(words ...string) *live.Result {
	w.t.Helper()
	return w.Must(w.Servers(0), strings.Fields(strings.Join(words, " "))...)
}

func (w world) addClient(tenant, id string) {
	w.t.Helper()
	w.run("client create", id, "-t", tenant, "--confidential --grant-type client_credentials")
}

func (w world) revoke(tokenFile string) {
	w.t.Helper()
	w.run("token revoke --yes", tokenID(w.t, tokenFile))
}

func tokenID(t *testing.T, tokenFile string) string {
	t.Helper()
	token, err := pki.ParseToken(bytes.TrimSpace(read(t, tokenFile)))
	check(t, err)
	return token.ID
}

// keysDir returns a path for --keys-dir.
func (w world) keysDir() string { return filepath.Join(w.Dir, "keys") }

func until(t *testing.T, description string, cond func() bool) {
	t.Helper()
	poll.Until(t, live.Patience, description, cond)
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func read(t *testing.T, path ...string) []byte {
	t.Helper()
	b, err := os.ReadFile(filepath.Join(path...))
	check(t, err)
	return b
}

func exists(path ...string) bool {
	_, err := os.Lstat(filepath.Join(path...))
	return err == nil
}

// lookup reads a client from a data/ directory, as an authorization server does.
func lookup(dataDir, tenant, id string) error {
	r, err := reader.Open(filepath.Dir(dataDir))
	if err == nil {
		_, err = r.Client(tenant, id)
	}
	return err
}

func serves(t *testing.T, m *live.Mirror, tenant, id string) {
	t.Helper()
	until(t, "mirror "+m.Name+" serves client "+id, func() bool { return lookup(m.Data(), tenant, id) == nil })
}

func withdrawn(m *live.Mirror) bool {
	return errors.Is(lookup(m.Data(), "acme", "web"), reader.ErrWithdrawn)
}

// losePublishedFiles removes the files of a stopped mirror that may not survive
// a power loss.
func losePublishedFiles(t *testing.T, m *live.Mirror) {
	t.Helper()
	for _, name := range []string{"data", "data.changes", "data.fresh"} {
		check(t, os.RemoveAll(filepath.Join(m.Dir, name)))
	}
}

// privateKey is the part of a key file that tests look at.
type privateKey struct{ KID, D string }

// keyIn returns the key in a file, or the zero value if there is none.
func keyIn(path ...string) (key privateKey) {
	if b, err := os.ReadFile(filepath.Join(path...)); err == nil {
		json.Unmarshal(b, &key)
	}
	return key
}
