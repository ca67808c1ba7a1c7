package node

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/internal/node/nodedir"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/test/support/files"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// found formats the problems that a check reported, one per line.
func found(c *cluster.SelfCheck) (lines []string) {
	for _, f := range c.Faults {
		line := f.Path + ": " + f.Problem
		if f.Repaired {
			line += " (repaired)"
		}
		lines = append(lines, line)
	}
	return lines
}

// wantFound checks that the reported problems contain the given strings, in order.
func wantFound(t *testing.T, c *cluster.SelfCheck, want ...string) {
	t.Helper()
	got := found(c)
	if c.Unchecked != "" || !slices.EqualFunc(got, want, func(g, w string) bool { return strings.Contains(g, w) }) {
		t.Errorf("unchecked %q, found\n  %s\nwant\n  %s",
			c.Unchecked, strings.Join(got, "\n  "), strings.Join(want, "\n  "))
	}
}

func TestCheckFindsAndRepairsModifiedFiles(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1")
		c.must(tenantNamed("acme"))
		c.must(clientNamed("acme", "web"))
		c.agree()
		n, dir := c.leader(), c.dirs["n1"]
		ctx := context.Background()
		wantFound(t, n.Check(ctx, false))
		wantFound(t, n.Check(ctx, true))

		web := filepath.Join(dir, "data/tenants/acme/clients/web.json")
		err := errors.Join(
			os.WriteFile(web, []byte(`{"client_id":"web"}`), 0o600),
			os.Remove(filepath.Join(dir, "data/tenants/acme/tenant.json")),
			os.WriteFile(filepath.Join(dir, "data/tenants/acme/clients/evil.json"), []byte("{}"), 0o600),
		)
		if err != nil {
			t.Fatal(err)
		}
		files.FlipBit(t, filepath.Join(dir, "raft/committed"), 8*700)
		files.FlipBit(t, filepath.Join(dir, "raft/tail"), 8*100)
		files.FlipBit(t, filepath.Join(dir, "data/.applied"), 8*100)
		want := []string{
			"data/.applied: changed",
			"data/tenants/acme/clients/evil.json: foreign",
			"data/tenants/acme/clients/web.json: changed",
			"data/tenants/acme/tenant.json: missing",
			"raft/committed: one of its two records is damaged",
			"raft/tail: one of its two records is damaged",
		}
		for range 2 {
			wantFound(t, n.Check(ctx, false), want...) // a check without repair changes nothing
		}
		repaired := slices.Clone(want)
		for i := range repaired {
			repaired[i] += " (repaired)"
		}
		got := n.Check(ctx, true)
		wantFound(t, got, repaired...)
		if got.Hint != "" {
			t.Errorf("all is repaired, and the hint is %q", got.Hint)
		}
		wantFound(t, n.Check(ctx, false))
		c.agree()
		c.must(tenantNamed("globex"))
		c.agree()
		wantFound(t, n.Check(ctx, false))
	})
}

// Damage that the node cannot repair is reported with a hint.
func TestCheckReportsWhatItCannotRepair(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1")
		c.must(tenantNamed("acme"))
		n, dir := c.leader(), c.dirs["n1"]
		c.until("the end of the bootstrap phase in node.json", func() error {
			id := files.Read(t, filepath.Join(dir, "node.json"))
			if strings.Contains(string(id), nodedir.PhaseFounding) {
				return errors.New(string(id))
			}
			return nil
		})
		var e raft.Log
		if err := n.logs.GetLog(3, &e); err != nil {
			t.Fatal(err)
		}
		wantFound(t, n.Check(context.Background(), false)) // the check moves the entry into raft.db
		damageInPlace(t, filepath.Join(dir, "raft/raft.db"), e.Data)
		if err := errors.Join(os.Remove(filepath.Join(dir, "tls/ca.crt")), os.Chmod(dir, 0o700)); err != nil {
			t.Fatal(err)
		}
		files.FlipBit(t, filepath.Join(dir, "node.json"), 200)
		files.FlipBit(t, filepath.Join(dir, "cluster.key"), 300)
		for _, repair := range []bool{false, true} {
			got := n.Check(context.Background(), repair)
			damagedLog := "raft/raft.db: raft log " + filepath.Join(dir, "raft/raft.db") +
				" is damaged: checksum mismatch in entry 3"
			wantFound(t, got, "node.json: ", "cluster.key: changed", "tls/ca.crt: missing", damagedLog)
			if !strings.Contains(got.Hint, aloneHint) {
				t.Errorf("hint %q", got.Hint)
			}
		}
		if len(c.stops["n1"]) > 0 {
			t.Errorf("the check stopped the node: %v", c.stops["n1"])
		}
	})
}

// damageInPlace flips a bit in every occurrence of what in a file that a node has
// open. A log may hold stale copies of a page.
func damageInPlace(t *testing.T, path string, what []byte) {
	t.Helper()
	file, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()

	b := files.Read(t, path)
	damaged := bytes.Clone(what)
	damaged[len(damaged)/2] ^= 1
	found := 0
	for from := 0; ; found++ {
		at := bytes.Index(b[from:], what)
		if at < 0 {
			break
		}
		if _, err := file.WriteAt(damaged, int64(from+at)); err != nil {
			t.Fatal(err)
		}
		from += at + len(what)
	}
	if found == 0 {
		t.Fatalf("%s does not hold %q", path, what)
	}
}

// A repair takes a new snapshot before it sets the damaged one aside, even if Raft
// sees no need for one. The node can then start from the new snapshot.
func TestCheckReplacesADamagedSnapshot(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"state.bin", "meta.json"} {
		t.Run(name, func(t *testing.T) {
			simnet.Run(t, func(t *testing.T) {
				c := newTrio(t, "n1")
				c.must(tenantNamed("acme"))
				n := c.leader()
				if err := n.raft().Snapshot().Error(); err != nil {
					t.Fatal(err)
				}
				if err := n.logs.DeleteRange(1, 2); err != nil { // simulates log compaction
					t.Fatal(err)
				}
				states, err := filepath.Glob(filepath.Join(c.dirs["n1"], "raft/snapshots/*", name))
				if err != nil || len(states) != 1 {
					t.Fatalf("snapshots: %q, %v", states, err)
				}
				synctest.Wait() // the node's own check after its start must not replace the snapshot
				files.FlipBit(t, states[0], 8*100)
				id := filepath.Base(filepath.Dir(states[0]))
				wantFound(t, n.Check(context.Background(), false), "raft/snapshots/"+id+": ")
				wantFound(t, n.Check(context.Background(), true), "(repaired)")
				wantFound(t, n.Check(context.Background(), false))
				shown := n.Image()
				c.close("n1")
				wantSettled(t, c.dirs["n1"], shown)
				wantMembers(t, c.open("n1", false), 1)
				aside, err := filepath.Glob(filepath.Join(c.dirs["n1"], "raft/bad-*"))
				if err != nil || len(aside) != 1 {
					t.Errorf("put aside: %q, %v", aside, err)
				}
			})
		})
	}
}

// wantMembers checks that the newest snapshot has the Raft configuration and its
// index. Membership changes need that index.
func wantMembers(t *testing.T, n *Node, voters int) {
	t.Helper()
	snaps, err := n.snapshots()
	if err != nil {
		t.Fatal(err)
	}
	metas, err := snaps.List()
	if err != nil || len(metas) == 0 {
		t.Fatalf("%d snapshots, %v", len(metas), err)
	}
	meta := metas[0]
	assert.NotZero(t, meta.ConfigurationIndex, "the snapshot's configuration index")
	assert.LessOrEqual(t, meta.ConfigurationIndex, meta.Index, "the snapshot's configuration index")
	assert.Len(t, meta.Configuration.Servers, voters)
	all, index, err := host{n}.Configuration()
	require.NoError(t, err)
	assert.Len(t, all, voters)
	assert.NotZero(t, index, "the configuration index")
}

// If the marker file is deleted, the running node keeps writing to the unlinked file
// without any error.
func TestCheckFindsADeletedCommitMarkerFile(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1")
		c.must(tenantNamed("acme"))
		n, path := c.leader(), filepath.Join(c.dirs["n1"], "raft/committed")
		shown := n.Image()
		if err := os.Remove(path); err != nil {
			t.Fatal(err)
		}
		checked := n.Check(context.Background(), true)
		wantFound(t, checked, "raft/committed: it was removed or replaced while the node was running")
		c.close("n1")
		wantSettled(t, c.dirs["n1"], shown)
	})
}
