//go:build integration

package cluster

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	messages "github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/snapshot"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/dataset"
)

// The data set is created, saved, deleted and restored. The files are then
// identical.
func TestRestoreReproducesIdenticalFiles(t *testing.T) {
	t.Parallel()
	size := dataset.Full
	if testing.Short() {
		size = dataset.Size{Tenants: 8, Clients: 100, Scopes: 60, Rotations: 2}
	}
	items := dataset.New(size)
	c := found(t, 3)
	c.create(items, 4, nil).Check(t, c.Cluster)
	before := c.Identical()
	archive := filepath.Join(c.Dir, "whole.tgz")
	info := c.save(archive)
	assert.Equal(t, size.Tenants, info.Counts.Tenants, "tenants in the archive")
	assert.Equal(t, size.Clients, info.Counts.Clients, "clients in the archive")
	assert.Equal(t, size.Scopes+6*size.Tenants, info.Counts.Scopes, "scopes in the archive")

	// Every node produces the same archive for the same state.
	first, err := os.ReadFile(archive)
	if err != nil {
		t.Fatal(err)
	}
	for _, n := range c.Nodes {
		again := filepath.Join(c.Dir, "again.tgz")
		c.Must(n.Server(), "snapshot", "save", again)
		if b, err := os.ReadFile(again); err != nil || !bytes.Equal(b, first) {
			t.Errorf("saved through node %s the archive has other bytes (%d, the first one %d): %v", n.Name, len(b), len(first), err)
		}
	}

	c.wantRejectedElsewhere(archive)
	c.deleteEverything(items)
	restored := live.Decode[messages.RestoreAnswer](t, c.Must(c.Followers()[0].Server(), "restore", archive, "--yes", "-o", "json"))
	assert.Equal(t, info.Digest, restored.Digest, "Digest")
	assert.Equal(t, info.Counts, restored.After)
	assert.Zero(t, restored.Before.Tenants, "tenants before the restore")
	// Identical waits until the files are published.
	live.SameTree(t, "restored", c.Identical(), before)
	if st := c.Status(); st.Nodes[0].Digest != info.Digest || st.Nodes[0].Revision <= info.Revision {
		t.Errorf("digest %s at revision %d, the archive has %s at %d", st.Nodes[0].Digest, st.Nodes[0].Revision, info.Digest, info.Revision)
	}
	if again := c.save(filepath.Join(c.Dir, "restored.tgz")); again.Digest != info.Digest || again.Counts != info.Counts {
		t.Errorf("an archive of what was restored has digest %s and %+v; the first one %s and %+v", again.Digest, again.Counts, info.Digest, info.Counts)
	}
}

// save saves an archive and verifies it offline.
func (c *cluster) save(file string) snapshot.Info {
	c.t.Helper()
	c.Must(c.Nodes[0].Server(), "snapshot", "save", file)
	r, err := live.Run(c.Dir, nil, "snapshot", "verify", file, "-o", "json")
	if err != nil || r.Exit != 0 {
		c.t.Fatalf("verify: exit %d, %v\n%s", r.Exit, err, r.Stderr)
	}
	info := live.Decode[snapshot.Info](c.t, r)
	assert.True(c.t, info.Intact, "the archive is not intact: %+v", info)
	assert.Equal(c.t, c.Status().ClusterID, info.ClusterID, "ClusterID")
	return info
}

// wantRejectedElsewhere checks that a cluster with a different key rejects the
// archive with exit code 11, and stays unchanged.
func (c *cluster) wantRejectedElsewhere(archive string) {
	c.t.Helper()
	other := found(c.t, 1)
	server := other.Nodes[0].Server()
	other.Must(server, "tenant", "create", "stays")
	other.Must(server, "key", "rotate", "-t", "stays")
	was, files := other.Settled(), live.Tree(c.t, other.Nodes[0].Data())
	for _, dry := range []string{"--dry-run", "--yes"} {
		r := other.Cpctl(server, nil, "restore", archive, dry, "-o", "json")
		var said struct {
			Error struct {
				Code string `json:"code"`
			} `json:"error"`
		}
		what := fmt.Sprintf("restore %s into another cluster\n%s", dry, r.Stderr)
		assert.Equal(c.t, 11, r.Exit, what)
		assert.NoError(c.t, json.Unmarshal([]byte(r.Stderr), &said), what)
		assert.Equal(c.t, "integrity", said.Error.Code, what)
		assert.Empty(c.t, string(r.Stdout), what)
	}
	is := other.Settled()
	if is.CommitIndex != was.CommitIndex || is.Nodes[0].StateDigest != was.Nodes[0].StateDigest {
		c.t.Errorf("the refused restore changed the state: %+v, it was %+v", is, was)
	}
	live.SameTree(c.t, "after the refused restore", live.Tree(c.t, other.Nodes[0].Data()), files)
	other.Nodes[0].Stop()
}

// deleteEverything deletes all tenants with one command. It rotates the global
// keys, which cannot be deleted.
func (c *cluster) deleteEverything(items []dataset.Item) {
	c.t.Helper()
	args := []string{"tenant", "delete", "--yes", "-o", "name"}
	tenants := 0
	for _, i := range items {
		if i.Ref.Kind == "tenant" {
			args = append(args, i.Ref.Tenant)
			tenants++
		}
	}
	r := c.Must(c.Nodes[1].Server(), args...)
	if got := bytes.Count(r.Stdout, []byte("\n")); got != tenants {
		c.t.Errorf("%d names of deleted tenants, want %d:\n%s", got, tenants, r.Stdout)
	}
	c.Must(c.Nodes[2].Server(), "key", "rotate", "--global")
	left := c.Identical()
	for _, path := range []string{store.KeysetPath(store.GlobalOwner), store.JWKSPath(store.GlobalOwner)} {
		if left[path] == nil {
			c.t.Errorf("%s is gone", path)
		}
		delete(left, path)
	}
	if len(left) > 0 {
		c.t.Errorf("left after everything was deleted: %d files", len(left))
	}
}

// A tenant with 10,000 clients is deleted with one command and then restored,
// with the leader killed during the restore. The clients are created by RPC,
// because that many processes would be slow.
func TestRestoreOfTenantWithTenThousandClients(t *testing.T) {
	t.Parallel()
	count := 10_000 // this is the default client quota of a tenant
	if testing.Short() {
		count = 500
	}
	c := found(t, 3)
	c.Must(c.Nodes[0].Server(), "tenant", "create", "huge", "--display-name", "Huge Retail")
	c.Must(c.Nodes[0].Server(), "key", "rotate", "-t", "huge")
	c.Flood(live.ManyCallers, "huge", 0, count)
	if !testing.Short() {
		r := c.Cpctl(c.Nodes[1].Server(), nil, "client", "create", "one-too-many", "-t", "huge", "--public", "--redirect-uri", "https://one.huge.example/cb")
		if r.Exit != 8 {
			t.Errorf("a client beyond the quota: exit %d\n%s", r.Exit, r.Stderr)
		}
	}
	before := c.Identical()
	if want := 1 + 6 + 2 + count; len(before) != want {
		t.Errorf("%d files, want %d", len(before), want)
	}
	archive := filepath.Join(c.Dir, "huge.tgz")
	info := c.save(archive)

	revision := c.Status().Nodes[0].Revision
	gone := live.Decode[struct {
		Deleted  []string `json:"deleted"`
		Revision uint64   `json:"revision"`
	}](t, c.Must(c.Nodes[2].Server(), "tenant", "delete", "huge", "--yes", "-o", "json"))
	require.NotEmpty(t, gone.Deleted, "deleted objects")
	assert.Equal(t, "tenant/huge", gone.Deleted[0])
	assert.Equal(t, revision+1, gone.Revision, "the revision of the deletion")
	if left := c.Identical(); len(left) > 0 {
		t.Errorf("%d files are left of the tenant", len(left))
	}

	// Kill the leader during the restore. The command uploads the archive again
	// to the next one.
	leader, through := c.Leader(), c.Followers()[0]
	done := make(chan *live.Result, 1)
	go func() {
		r, err := live.Run(c.Dir, nil, "restore", archive, "--yes", "-o", "json", "-s", through.Server(), "--timeout", (2 * live.Patience).String())
		if err != nil {
			t.Error(err)
		}
		done <- r
	}()
	begun := c.Status().CommitIndex + 3
	poll.Until(t, live.Patience, "the restore has begun", func() bool { return c.Status().CommitIndex >= begun })
	leader.Kill()
	c.Leader()
	leader.Start()
	r := <-done
	uploads := 0
	for _, n := range c.Nodes {
		log, err := os.ReadFile(n.Log)
		if err != nil {
			t.Fatal(err)
		}
		uploads += bytes.Count(log, []byte("restore started"))
	}
	t.Logf("the archive was uploaded %d times", uploads)
	if r == nil || r.Exit != 0 {
		t.Fatalf("restore: %+v", r)
	}
	restored := live.Decode[messages.RestoreAnswer](t, r)
	if restored.Replayed {
		assert.Nil(t, restored.Difference, "the difference in a replayed response")
	} else if assert.NotNil(t, restored.Difference, "the difference in the first response") {
		assert.Equal(t, info.Counts, restored.After)
	}
	assert.Equal(t, gone.Revision+1, restored.Revision, "the revision of the restore")
	c.Await(leader)
	live.SameTree(t, "restored", c.Identical(), before)
	if st := c.Status(); st.Nodes[0].Digest != info.Digest || st.Nodes[0].Revision != restored.Revision {
		t.Errorf("revision %d, digest %s; restored at %d, the archive has %s", st.Nodes[0].Revision, st.Nodes[0].Digest, restored.Revision, info.Digest)
	}
}
