//go:build integration

package cluster

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/rpc"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/files"
	"github.com/cpctl/cpctl/test/support/load"
)

var rekeyedLine = regexp.MustCompile(`^cluster rekeyed: re-encrypted [0-9]+ secrets with the new key ([0-9a-f]{16}) and retired the old key ([0-9a-f]{16})\n$`)

// The cluster key is replaced through a follower while clients write and rotate
// keys. Afterward nothing is encrypted with the old key, no node has it, and
// the private keys are unchanged.
func TestRekeyUnderLoad(t *testing.T) {
	t.Parallel()
	c := found(t, 3, "--snapshot-interval", "1s", "--snapshot-threshold", "8")
	away := c.Add("--join", c.Nodes[0].Server(), "--non-voter", "--snapshot-interval", "1s", "--snapshot-threshold", "8")
	away.Start()
	c.Await(away)
	for i := range 6 {
		c.Must(c.Nodes[0].Server(), "tenant", "create", tenantOf(i))
		c.Must(c.Nodes[0].Server(), "key", "rotate", "-t", tenantOf(i), "--alg", "ES256")
	}
	c.Must(c.Nodes[0].Server(), "key", "rotate", "--global", "--alg", "EdDSA")
	before := c.export(c.Nodes[1], tenantOf(5))
	archive := filepath.Join(c.Dir, "before.tgz")
	c.save(archive)
	old := c.clusterKey(c.Nodes[0])
	away.Stop()

	stop := c.clientsAndKeys(4)
	var calls sync.WaitGroup
	said := make([]string, 2) // the second call joins the rekey in progress
	for i, n := range c.Followers()[:2] {
		calls.Go(func() { said[i] = string(c.Must(n.Server(), "cluster", "rekey", "-q").Stdout) })
	}
	calls.Wait()
	stop()
	m := rekeyedLine.FindStringSubmatch(said[0])
	require.NotNil(t, m, "rekey printed %q, want a match for %s", said[0], rekeyedLine)
	require.Equal(t, old.ID(), m[2], "the ID of the old key")
	require.Equal(t, said[0], said[1], "the output of the second call")
	away.Start()
	c.Await(away)
	c.wantOneKey(m[1])
	now := c.clusterKey(away)
	for _, n := range c.Nodes {
		if got := c.export(n, tenantOf(5)); !bytes.Equal(got, before) {
			t.Errorf("through node %s the private key is another one", n.Name)
		}
	}
	after := filepath.Join(c.Dir, "after.tgz")
	if ids := c.save(after).SealKeyIDs; len(ids) != 1 || ids[0] != m[1] {
		t.Errorf("a new archive is sealed under %v", ids)
	}
	r := c.Cpctl(c.Nodes[0].Server(), nil, "restore", archive, "--yes", "--require-authentic=false")
	assert.Equal(t, 11, r.Exit, "exit code for an archive of the old key\n%s", r.Stderr)
	assert.Contains(t, r.Stderr, "encrypted with cluster key "+m[2])
	assert.Contains(t, r.Stderr, "the old cluster.key with ID "+m[2]+" is required")
	c.wrongKey(c.Nodes[2])
	c.Identical()
	for _, n := range c.Nodes {
		poll.Until(t, live.Patience, "node "+n.Name+" has a snapshot", func() bool { return n.NewestSnapshot() > 0 })
	}
	c.wantNowhere(old, now)
}

func tenantOf(i int) string { return fmt.Sprintf("tenant-%d", i) }

// clientsAndKeys creates clients and rotates keys in the first tenants until
// stop is called. Any error fails the test.
func (c *cluster) clientsAndKeys(tenants int) (stop func()) {
	w := load.NewWriters(c.t, load.NewLedger(0, nil)) // never checked, because the ledger cannot replay a rekey
	for i := range tenants {
		w.Go(load.Writer{Name: tenantOf(i), Client: rpc.NewClient(rpc.Options{Servers: strings.Split(c.Servers(i), ",")}),
			Next: func(n int) *mutation.Request {
				if n%2 == 1 && n < 100 { // a keyset has at most 64 live keys
					return &mutation.Request{Op: mutation.OpKeyRotate, Emergency: true, Tenant: tenantOf(i)}
				}
				id, patch := live.Flooded(tenantOf(i), n)
				return &mutation.Request{Op: mutation.OpClientCreate, Tenant: tenantOf(i), Name: id, Patch: patch}
			}})
	}
	return w.Stop
}

func (c *cluster) clusterKey(n *live.Node) pki.ClusterKey {
	c.t.Helper()
	b, err := os.ReadFile(filepath.Join(n.Dir, "cluster.key"))
	if err != nil {
		c.t.Fatal(err)
	}
	key, err := pki.ParseClusterKey(b)
	if err != nil {
		c.t.Fatalf("cluster.key of node %s: %v", n.Name, err)
	}
	return key
}

func (c *cluster) export(n *live.Node, tenant string) []byte {
	c.t.Helper()
	file := filepath.Join(c.Dir, "exported.jwk")
	c.Must(n.Server(), "key", "export", "-t", tenant, "--out", file)
	b, err := os.ReadFile(file)
	if err != nil {
		c.t.Fatal(err)
	}
	return b
}

// wantOneKey waits until the given cluster key is the only one on every node,
// and checks that all private keys are encrypted with it.
func (c *cluster) wantOneKey(id string) {
	c.t.Helper()
	poll.Until(c.t, live.Patience, "every node has the new key alone", func() bool {
		for _, n := range c.Nodes {
			b, err := os.ReadFile(filepath.Join(n.Dir, "cluster.key"))
			if err != nil || bytes.Count(b, []byte("\n")) != 1 || !bytes.HasSuffix(b, []byte(":"+id+"\n")) {
				return false
			}
		}
		return true
	})
	sealed := 0
	for path, b := range c.Identical() {
		if filepath.Base(path) != "keyset.json" {
			continue
		}
		var ks store.Keyset
		if err := json.Unmarshal(b, &ks); err != nil {
			c.t.Fatal(err)
		}
		for _, k := range ks.Keys {
			if k.PrivateKey == nil {
				continue
			}
			if sealed++; k.PrivateKey.KeyID != id {
				c.t.Errorf("%s: key %s is sealed under %s", path, k.KID, k.PrivateKey.KeyID)
			}
		}
	}
	if sealed != 14 {
		c.t.Errorf("%d keys are sealed, want 14", sealed)
	}
}

// wrongKey checks that a node exits with an error if it has another cluster's
// key, and starts again with its own.
func (c *cluster) wrongKey(n *live.Node) {
	c.t.Helper()
	n.Stop()
	path := filepath.Join(n.Dir, "cluster.key")
	own, err := os.ReadFile(path)
	if err != nil {
		c.t.Fatal(err)
	}
	foreign, err := pki.NewClusterKey()
	if err != nil {
		c.t.Fatal(err)
	}
	for _, b := range [][]byte{foreign.Encode(), own} {
		if err := os.WriteFile(path, b, 0o600); err != nil {
			c.t.Fatal(err)
		}
		n.Start()
		if !bytes.Equal(b, own) {
			n.Ends(11)
			if !strings.Contains(n.LogTail(), "belongs to another cluster: its key ID is "+foreign.ID()) {
				c.t.Errorf("it says\n%s", n.LogTail())
			}
		}
	}
	c.Await(n)
}

// wantNowhere checks that no file other than cluster.key contains the keys, in
// raw, hex or base64 form.
func (c *cluster) wantNowhere(keys ...pki.ClusterKey) {
	c.t.Helper()
	var spellings [][]byte
	for _, k := range keys {
		spellings = append(spellings, files.Encodings(k[:])...)
	}
	searched, snapshots := 0, 0
	err := filepath.WalkDir(c.Dir, func(path string, d fs.DirEntry, err error) error {
		if os.IsNotExist(err) { // a node has removed a temporary directory
			return nil
		}
		if err != nil || !d.Type().IsRegular() || d.Name() == "cluster.key" {
			return err
		}
		b, err := os.ReadFile(path)
		if os.IsNotExist(err) {
			return nil
		}
		searched++
		if strings.Contains(path, "/snapshots/") {
			snapshots++
		}
		for _, s := range spellings {
			if bytes.Contains(b, s) {
				c.t.Errorf("%s holds a cluster key", path)
			}
		}
		return err
	})
	assert.NoError(c.t, err)
	assert.GreaterOrEqual(c.t, searched, 50, "files searched")
	assert.NotZero(c.t, snapshots, "snapshot files searched")
}

// The leader is killed during a rekey, three times. The command continues with
// the next leader, and every node ends up with the key that it reports.
func TestRekeySurvivesLeaderKill(t *testing.T) {
	t.Parallel()
	c := found(t, 3, quickElections...)
	for i := range 4 {
		c.Must(c.Nodes[0].Server(), "tenant", "create", tenantOf(i))
		c.Must(c.Nodes[0].Server(), "key", "rotate", "-t", tenantOf(i), "--alg", "ES256")
	}
	before := c.export(c.Nodes[0], tenantOf(0))
	for range 3 {
		done := make(chan *live.Result, 1)
		go func() {
			r, err := live.Run(c.Dir, nil, "cluster", "rekey", "-q", "-s", c.Servers(0), "--timeout", live.Patience.String())
			if err != nil {
				t.Error(err)
			}
			done <- r
		}()
		leader := c.Leader()
		leader.Kill()
		leader.Start()
		r := <-done
		m := rekeyedLine.FindSubmatch(r.Stdout)
		if r.Exit != 0 || m == nil {
			t.Fatalf("exit %d\n%s%s", r.Exit, r.Stdout, r.Stderr)
		}
		c.Await(c.Nodes...)
		poll.Until(t, live.Patience, "every node has the new key alone", func() bool {
			for _, n := range c.Nodes {
				b, err := os.ReadFile(filepath.Join(n.Dir, "cluster.key"))
				if err != nil || !bytes.HasPrefix(b, []byte("cpctl-cluster-key-1:")) || !bytes.HasSuffix(b, append([]byte(":"), append(m[1], '\n')...)) || bytes.Count(b, []byte("\n")) != 1 {
					return false
				}
			}
			return true
		})
		for _, n := range c.Nodes {
			if got := c.export(n, tenantOf(0)); !bytes.Equal(got, before) {
				t.Errorf("through node %s the private key is another one", n.Name)
			}
		}
	}
	c.Identical()
}
