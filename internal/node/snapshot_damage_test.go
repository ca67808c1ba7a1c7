package node

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// damageSnapshots flips a bit in a file of every snapshot that a node keeps.
func damageSnapshots(t *testing.T, dir, file string) {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, "raft", "snapshots", "*", file))
	if err != nil || len(files) == 0 {
		t.Fatalf("no snapshots below %s: %v", dir, err)
	}
	for _, name := range files {
		flip(t, name)
	}
}

// flip flips a bit in the middle of a file.
func flip(t *testing.T, name string) {
	t.Helper()
	b, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	b[len(b)/2] ^= 1
	if err := os.WriteFile(name, b, 0o600); err != nil {
		t.Fatal(err)
	}
}

func TestDamagedSnapshotIsSetAsideAndTheLogReplayed(t *testing.T) {
	for _, file := range []string{"state.bin", "meta.json"} {
		t.Run(file, func(t *testing.T) {
			t.Parallel()
			putAside(t, file)
		})
	}
}

func putAside(t *testing.T, file string) {
	c := newTrio(t, "n1")
	c.must(tenantNamed("acme"))
	if err := c.leader().raft().Snapshot().Error(); err != nil {
		t.Fatal(err)
	}
	c.must(tenantNamed("globex"))
	shown := c.leader().Image()
	c.close("n1")
	damageSnapshots(t, c.dirs["n1"], file)
	n := c.open("n1", false)
	img := n.Image() // the node may already have been elected and appended an entry
	if img.Index < shown.Index {
		t.Errorf("index %d; it showed index %d", img.Index, shown.Index)
	}
	for d := range shown.Scan("tenants/") {
		if got := img.Get(d.Path); got == nil || !bytes.Equal(got.Bytes, d.Bytes) {
			t.Errorf("%s is not as it was shown", d.Path)
		}
	}
	aside, err := filepath.Glob(filepath.Join(c.dirs["n1"], "raft", "bad-*"))
	if err != nil || len(aside) != 1 {
		t.Errorf("put aside: %q, %v", aside, err)
	}
	c.must(tenantNamed("initech"))
	c.agree()
}

func TestDamagedSnapshotWithoutLogFailsWithAHint(t *testing.T) {
	t.Parallel()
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
		c.close("n1")
		damageSnapshots(t, c.dirs["n1"], "state.bin")
		_, err := Open(context.Background(), Config{
			Dir:    c.dirs["n1"],
			Listen: "127.0.0.1:0",
			Log:    slog.New(slog.DiscardHandler),
			Stop:   func(error) {},
		})
		var refusal *store.Error
		require.ErrorAs(t, err, &refusal)
		require.Equal(t, store.CodeIntegrity, refusal.Code, "code of %v", err)
		require.NotEmpty(t, refusal.Hint, "hint of %v", err)
	})
}

// A later version may be able to read a snapshot that an earlier one set aside.
func TestSetAsideSnapshotIsRetriedAtStart(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1")
		c.must(tenantNamed("acme"))
		n := c.leader()
		if err := n.raft().Snapshot().Error(); err != nil {
			t.Fatal(err)
		}
		_, last, err := n.logs.Bounds()
		if err != nil {
			t.Fatal(err)
		}
		if err := n.logs.DeleteRange(1, last-1); err != nil { // simulates log compaction
			t.Fatal(err)
		}
		c.close("n1")

		damageSnapshots(t, c.dirs["n1"], "state.bin")
		for range 2 {
			_, err = Open(context.Background(), Config{
				Dir:    c.dirs["n1"],
				Listen: "127.0.0.1:0",
				Log:    slog.New(slog.DiscardHandler),
				Stop:   func(error) {},
			})
			if !errors.Is(err, store.ErrIntegrity) || !strings.Contains(err.Error(), "is damaged") {
				t.Fatalf("%v, want the snapshot that is damaged", err)
			}
		}

		aside, err := filepath.Glob(filepath.Join(c.dirs["n1"], "raft", "bad-*"))
		if err != nil || len(aside) != 1 {
			t.Fatalf("put aside: %q, %v", aside, err)
		}
		flip(t, filepath.Join(aside[0], "state.bin"))
		n = c.open("n1", false)
		if n.Image().Get(store.TenantPath("acme")) == nil {
			t.Error("the state is not that of the snapshot")
		}
		c.must(tenantNamed("globex"))
	})
}
