//go:build integration

package cluster

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"

	messages "github.com/cpctl/cpctl/pkg/cluster"
	files "github.com/cpctl/cpctl/pkg/reader"
	"github.com/cpctl/cpctl/pkg/snapshot"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
)

// A node starts from a snapshot that was altered but has valid checksums. It
// detects that its state differs from the majority's, and rejects requests
// until it is repaired.
func TestDivergedNodeStopsServingUntilRepaired(t *testing.T) {
	t.Parallel()
	c := found(t, 3, "--snapshot-threshold", "8", "--snapshot-interval", "200ms")
	c.Must(c.Nodes[0].Server(), "tenant", "create", "acme", "--display-name", "Sunday")
	c.Flood(live.FewCallers, "acme", 0, 30)
	c.Settled()
	affected := c.Followers()[0]
	healthy := c.Leader()
	poll.Until(t, live.Patience, "the node has a snapshot with all voters", func() bool { return affected.NewestSnapshot() > 20 })
	archive := filepath.Join(c.Dir, "a.tgz")
	c.Must(healthy.Server(), "snapshot", "save", archive)
	affected.Stop()
	plantSnapshot(t, affected, archive, "Sunday", "Monday")
	affected.Start()
	diverged := func() bool {
		for _, n := range c.StatusAt(healthy).Nodes {
			if n.Name == affected.Name {
				return n.State == "degraded" && n.Reason == "drift"
			}
		}
		return false
	}
	poll.Until(t, live.Patience, "the node has found out", diverged)
	c.wantNotServing(affected, healthy)
	affected.Kill()
	affected.Start()
	poll.Until(t, live.Patience, "the node is back", func() bool { return c.Cpctl(affected.Server(), nil, "cluster", "status").Exit == 0 })
	c.wantNotServing(affected, healthy)

	r := c.Cpctl(healthy.Server(), nil, "cluster", "check", "-o", "json")
	report := live.Decode[messages.CheckReport](t, r)
	for _, n := range report.Nodes {
		if wrong := n.Name == affected.Name; (n.Drift != nil) != wrong || (len(n.Faults) > 0) != wrong {
			t.Errorf("check of %s: %+v, drift %+v", n.Name, n, n.Drift)
		}
	}
	if r.Exit != 11 || !strings.Contains(r.Stderr, " cluster check --repair") {
		t.Errorf("check: exit %d\n%s", r.Exit, r.Stderr)
	}
	r = c.Must(healthy.Server(), "cluster", "check", "--repair")
	if !strings.Contains(string(r.Stdout), affected.Name+"     (state)   this node's state differs from the majority") || !strings.Contains(string(r.Stdout), ", repaired") {
		t.Errorf("repair says\n%s", r.Stdout)
	}
	c.Await(affected)
	c.Must(affected.Server(), "tenant", "update", "acme", "--display-name", "Tuesday")
	c.Identical()
	if a, err := readerOf(t, affected).Tenant("acme"); err != nil || a.DisplayName != "Tuesday" {
		t.Errorf("a reader beside the repaired node: %+v, %v", a, err)
	}
	trail := string(c.Must(affected.Server(), "audit", "-o", "json").Stdout)
	for _, want := range []string{`"state.drift"`, `"state.give"`, `"state.repair"`, `"check.repair"`} {
		if !strings.Contains(trail, want) {
			t.Errorf("%s is not in the audit log", want)
		}
	}
	affected.Kill() // the repaired state must survive a restart
	affected.Start()
	c.Await(affected)
	c.Identical()
}

func readerOf(t *testing.T, n *live.Node) *files.Reader {
	t.Helper()
	r, err := files.Open(n.Dir)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// wantNotServing checks that a diverged node serves nothing from its state, and
// that clients fail over to a healthy node.
func (c *cluster) wantNotServing(affected, healthy *live.Node) {
	c.t.Helper()
	for _, args := range [][]string{{"tenant", "get", "acme"}, {"tenant", "get", "acme", "--stale"}, {"tenant", "create", "new"},
		{"client", "list", "-t", "acme"}, {"snapshot", "save", filepath.Join(c.Dir, "b.tgz")}, {"token", "list"}} {
		r := c.Cpctl(affected.Server(), nil, args...)
		assert.Equal(c.t, 11, r.Exit, "exit code of cpctl %s\n%s%s", args, r.Stdout, r.Stderr)
		reason := `the state of node "` + affected.Name + `" differs from the majority`
		assert.Contains(c.t, r.Stderr, reason, "cpctl %s", args)
		assert.Contains(c.t, r.Stderr, " cluster check --repair", "cpctl %s", args)
		if args[1] == "create" {
			continue
		}
		if r := c.Cpctl(affected.Server()+","+healthy.Server(), nil, args...); r.Exit != 0 {
			c.t.Errorf("cpctl %s, with another server: exit %d\n%s%s", strings.Join(args, " "), r.Exit, r.Stdout, r.Stderr)
		}
	}
	if r := c.Cpctl(affected.Server(), nil, "cluster", "health"); r.Exit != 10 || !strings.Contains(r.Stderr, "differs from the majority") {
		c.t.Errorf("health: exit %d\n%s", r.Exit, r.Stderr)
	}
	if a, err := readerOf(c.t, affected).Tenant("acme"); !errors.Is(err, files.ErrWithdrawn) || !errors.Is(err, files.ErrNotReady) {
		c.t.Errorf("a reader beside the node: %+v, %v", a, err)
	}
}

// plantSnapshot gives a stopped node a Raft snapshot with valid checksums. It
// is a copy of the archive with one string replaced in the tenant acme.
func plantSnapshot(t *testing.T, n *live.Node, archive, was, now string) {
	t.Helper()
	f, err := os.Open(archive)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	content, err := snapshot.Read(f, snapshot.Limits{})
	if err != nil {
		t.Fatal(err)
	}
	tx, path := content.Image.Begin(), store.TenantPath("acme")
	if err := tx.Load(path, bytes.ReplaceAll(tx.Get(path).Bytes, []byte(was), []byte(now))); err != nil {
		t.Fatal(err)
	}
	img, _ := tx.Freeze(content.Image.Index, content.Image.Term)
	var state bytes.Buffer
	if err := snapshot.Write(&state, img, content.Manifest.ClusterID); err != nil {
		t.Fatal(err)
	}
	snaps := filepath.Join(n.Dir, "raft", "snapshots")
	old, err := filepath.Glob(filepath.Join(snaps, fmt.Sprintf("*-%d-*", n.NewestSnapshot()), "meta.json"))
	if err != nil || len(old) == 0 {
		t.Fatalf("%d snapshots, %v", len(old), err)
	}
	var meta struct {
		Meta  raft.SnapshotMeta `json:"meta"`
		State string            `json:"state_sha256"`
		Sum   string            `json:"sum"`
	}
	b, err := os.ReadFile(old[0]) // the new snapshot reuses this one's Raft configuration
	if err == nil {
		err = json.Unmarshal(b, &meta)
	}
	if err != nil {
		t.Fatal(err)
	}
	sum := sha256.Sum256(state.Bytes())
	meta.Meta.ID = fmt.Sprintf("%d-%d-9999999999999", img.Term, img.Index)
	meta.Meta.Index, meta.Meta.Term, meta.Meta.Size = img.Index, img.Term, int64(state.Len())
	meta.State, meta.Sum = hex.EncodeToString(sum[:]), ""
	if b, err = json.Marshal(meta); err != nil {
		t.Fatal(err)
	}
	sum = sha256.Sum256(b)
	meta.Sum = hex.EncodeToString(sum[:])
	if b, err = json.MarshalIndent(meta, "", "  "); err != nil {
		t.Fatal(err)
	}
	dir := filepath.Join(snaps, meta.Meta.ID)
	err = errors.Join(os.Mkdir(dir, 0o700), os.WriteFile(filepath.Join(dir, "meta.json"), append(b, '\n'), 0o600),
		os.WriteFile(filepath.Join(dir, "state.bin"), state.Bytes(), 0o600))
	if err != nil {
		t.Fatal(err)
	}
}
