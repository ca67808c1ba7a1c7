package node

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/bbolt"

	"github.com/cpctl/cpctl/internal/base/disk"
	"github.com/cpctl/cpctl/internal/node/founding"
	"github.com/cpctl/cpctl/internal/node/nodedir"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/files"
	"github.com/cpctl/cpctl/test/support/long"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// moveAside is the hint for a node that has to rejoin. Its data directory may hold backups.
const moveAside = "move the contents of its data directory aside"

// refuses checks that a node fails to start on dir, with an error that names the
// damaged file and has the given hint.
func refuses(t *testing.T, dir, file, hint string) {
	t.Helper()
	stopped := 0
	n, err := Open(context.Background(), Config{
		Dir:    dir,
		Listen: "127.0.0.1:0",
		Log:    slog.New(slog.DiscardHandler),
		Stop:   func(error) { stopped++ },
	})
	if err == nil {
		n.Close()
		t.Fatalf("a node starts on damage to %s", file)
	}
	var e *store.Error
	if assert.ErrorAs(t, err, &e, "damage to %s", file) {
		assert.Equal(t, store.CodeIntegrity, e.Code, "code of %v", err)
		assert.Equal(t, 11, ExitCode(err), "exit code of %v", err)
		assert.Contains(t, e.Message, filepath.Join(dir, file))
		assert.Contains(t, e.Hint, hint, "damage to %s", file)
	}
	if stopped > 0 {
		t.Errorf("Stop was called %d times by a node that did not start", stopped)
	}
}

const (
	rejoinHint = "cpctl cluster remove n1"
	aloneHint  = "there is no other member to copy from"
)

// aloneNode returns the directory of a stopped single-node cluster, with a snapshot
// and a compacted log that continues after it.
func aloneNode(t *testing.T) (dir string, shown *store.Image) {
	t.Helper()
	c := newTrio(t, "n1")
	c.must(tenantNamed("acme"))
	n := c.leader()
	if err := n.raft().Snapshot().Error(); err != nil {
		t.Fatal(err)
	}
	if err := n.logs.DeleteRange(1, 2); err != nil { // simulates log compaction
		t.Fatal(err)
	}
	c.must(tenantNamed("globex"))
	shown = n.Image()
	c.close("n1")
	return c.dirs["n1"], shown
}

// copyDir gives each case a directory of its own.
func copyDir(t *testing.T, dir string) string {
	t.Helper()
	to := filepath.Join(t.TempDir(), "n1")
	copyTo(t, to, dir)
	return to
}

// copyTo copies a data directory, preserving file modes, which a node checks. It does not run cp,
// because a child process holds the ports of all other tests until it calls exec.
func copyTo(t *testing.T, to, dir string) {
	t.Helper()
	if err := files.CopyDir(dir, to); err != nil {
		t.Fatalf("copying %s: %v", dir, err)
	}
}

func TestStartNamesMissingOrDamagedFiles(t *testing.T) {
	t.Parallel()
	whole, _ := aloneNode(t)
	remove := func(name string) func(string) error {
		return func(d string) error { return os.RemoveAll(filepath.Join(d, name)) }
	}
	cut := func(name string, size int64) func(string) error {
		return func(d string) error { return os.Truncate(filepath.Join(d, name), size) }
	}
	write := func(name, text string) func(string) error {
		return func(d string) error { return os.WriteFile(filepath.Join(d, name), []byte(text), 0o600) }
	}
	garbage := strings.Repeat("x", 1024)
	for _, c := range []struct {
		fact       string
		damage     func(dir string) error
		file, hint string
	}{
		{"no log", remove("raft/raft.db"), "raft/raft.db", moveAside},
		{"an empty log file", cut("raft/raft.db", 0), "raft/raft.db", moveAside},
		{"a log cut in half", cut("raft/raft.db", 16<<10), "raft/raft.db", moveAside},
		{"another file in its place", write("raft/raft.db", "hello"), "raft/raft.db", moveAside},
		{"no snapshot for a compacted log", remove("raft/snapshots"), "raft/raft.db", moveAside},
		{"both records in committed damaged", write("raft/committed", garbage), "raft/committed", moveAside},
		{"both records in tail damaged", write("raft/tail", garbage), "raft/tail", moveAside},
		{"no node.json", remove("node.json"), "node.json", moveAside},
		{"an empty node.json", cut("node.json", 0), "node.json", moveAside},
		{"no cluster key", remove("cluster.key"), "cluster.key", moveAside},
		{"no private key", remove("tls/node.key"), "tls/node.key", moveAside},
		{"an empty certificate", cut("tls/node.crt", 0), "tls/node.crt", moveAside},
		{"no CA certificate", remove("tls/ca.crt"), "tls/ca.crt", moveAside},
		{"a truncated CA certificate", cut("tls/ca.crt", 100), "tls/ca.crt", moveAside},
	} {
		t.Run(c.fact, func(t *testing.T) {
			dir := copyDir(t, whole)
			if err := c.damage(dir); err != nil {
				t.Fatal(err)
			}
			refuses(t, dir, c.file, c.hint)
			refuses(t, dir, c.file, c.hint) // a second start fails in the same way
		})
	}
}

func TestStartToleratesMissingDerivedFiles(t *testing.T) {
	t.Parallel()
	whole, shown := aloneNode(t)
	for _, c := range []struct {
		fact   string
		damage func(dir string) error
	}{
		{"nothing", func(string) error { return nil }},
		{"no data/", func(d string) error { return os.RemoveAll(filepath.Join(d, "data")) }},
		{"no raft/committed", func(d string) error { return os.Remove(filepath.Join(d, "raft/committed")) }},
		{"no raft/tail", func(d string) error { return os.Remove(filepath.Join(d, "raft/tail")) }},
	} {
		t.Run(c.fact, func(t *testing.T) {
			dir := copyDir(t, whole)
			if err := c.damage(dir); err != nil {
				t.Fatal(err)
			}
			wantSettled(t, dir, shown)
		})
	}
}

// wantSettled starts a single-node cluster and checks that it serves the state that it
// had before.
func wantSettled(t *testing.T, dir string, shown *store.Image) {
	t.Helper()
	c := trioIn(t, dir)
	n := c.open("n1", false)
	defer c.close("n1")
	if n.Readable() == nil && n.Image().Index < shown.Index {
		t.Errorf("it serves index %d, but served %d before", n.Image().Index, shown.Index)
	}
	c.until("it can be read", n.Readable)
	if img := n.Image(); img.Index < shown.Index || img.DataDigest() != shown.DataDigest() {
		t.Errorf("index %d, digest %.8s; it has shown %d, %.8s",
			img.Index, img.DataDigest(), shown.Index, shown.DataDigest())
	}
	c.agree()
}

// raft/committed holds two records. A damaged one may be the newer, so the node must
// not serve or publish an older state. If the intact record covers the whole log, the
// node is current either way.
func TestDamagedCommitMarkerNeverRollsBackTheState(t *testing.T) {
	long.Test(t)
	t.Parallel()
	c := newTrio(t, "n1", "n2", "n3")
	c.must(tenantNamed("acme"))
	c.must(tenantNamed("globex"))
	c.agree()
	shown := c.leader().Image()
	for name := range c.dirs {
		c.close(name)
	}
	dir := c.dirs["n2"]
	path := filepath.Join(dir, "raft", "committed")
	whole := files.Read(t, path)
	before := tree(t, dir)
	hidden := 0
	for _, at := range []int{3, 12, 40, 300, 511, 512 + 3, 512 + 12, 512 + 40, 512 + 300, 512 + 511} {
		files.FlipBit(t, path, 8*at+1)
		n := c.open("n2", false)
		switch err, ready := n.Readable(), n.files.Status().Ready; {
		case err == nil && n.Image().Index < shown.Index:
			t.Errorf("byte %d: it can be read at index %d; it has shown %d", at, n.Image().Index, shown.Index)
		case err != nil && ready:
			t.Errorf("byte %d: its files count, and it cannot be read: %v", at, err)
		case err != nil:
			hidden++
		}
		c.close("n2")
		if after := tree(t, dir); after != before {
			t.Fatalf("byte %d: its files are\n%s\nand were\n%s", at, after, before)
		}
		if err := os.WriteFile(path, whole, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if hidden == 0 {
		t.Error("no flip made the node unreadable, but flips in the newer record should")
	}
	files.FlipBit(t, path, 8*600)
	for name := range c.dirs {
		c.open(name, false)
	}
	c.until("it can be read again", c.nodes["n2"].Readable)
	c.must(tenantNamed("initech"))
	c.agree()
	c.close("n2")
	n := c.open("n2", false)
	if err := n.Readable(); err != nil {
		t.Errorf("the record was not written anew: %v", err)
	}
}

func TestStartRejectsAFlippedBitInIdentityFiles(t *testing.T) {
	long.Test(t)
	t.Parallel()
	whole, _ := aloneNode(t)
	d := &nodedir.Dir{Path: whole, Disk: disk.Real{}}
	self, err := d.Load()
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"node.json", "cluster.key", "tls/node.key", "tls/node.crt", "tls/ca.crt"} {
		path := d.File(name)
		b := files.Read(t, path)
		for i := range b {
			for bit := range 8 {
				if name != "node.json" && (bit != i%8 || i%2 > 0) {
					continue // test only a sample of the bits, because verifying signatures is slow
				}
				bad := bytes.Clone(b)
				bad[i] ^= 1 << bit
				if err := os.WriteFile(path, bad, 0o600); err != nil {
					t.Fatal(err)
				}
				if _, err = d.Load(); err == nil {
					_, _, err = d.LoadSecrets(self)
				}
				if !errors.Is(err, store.ErrIntegrity) || !strings.Contains(err.Error(), path) {
					t.Errorf("%s, byte %d, bit %d: err = %v", name, i, bit, err)
				}
			}
		}
		if err := os.WriteFile(path, b, 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

// founding.json holds the contents of a new cluster's first command.
func TestStartRejectsACorruptBootstrapFile(t *testing.T) {
	long.Test(t)
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "n1")
	d := &nodedir.Dir{Path: dir, Disk: disk.Real{}}
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	if _, _, err := founding.Begin(d, "n1", mutation.Level, founding.DefaultCertTTL, time.Now()); err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(dir, "founding.json")
	size := len(files.Read(t, path))
	for bit := 0; bit < 8*size; bit += 7 {
		restore := files.FlipBit(t, path, bit)
		if _, err := d.LoadRecord(founding.File, new(founding.Record)); !errors.Is(err, store.ErrIntegrity) {
			t.Fatalf("bit %d: err = %v", bit, err)
		}
		restore()
	}
	files.FlipBit(t, path, 999)
	refuses(t, dir, "founding.json", "into an empty one as a new cluster")
}

func TestStartRejectsAnotherClustersKey(t *testing.T) {
	t.Parallel()
	one, _ := aloneNode(t)
	other, _ := aloneNode(t)
	dir := copyDir(t, one)
	otherKey := files.Read(t, filepath.Join(other, "cluster.key"))
	if err := os.WriteFile(filepath.Join(dir, "cluster.key"), otherKey, 0o600); err != nil {
		t.Fatal(err)
	}
	refuses(t, dir, "cluster.key", aloneHint)
}

// In a cluster with other members, the error explains how to rejoin.
func TestStartWithADamagedLogExplainsHowToRejoin(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1", "n2")
		c.must(tenantNamed("acme"))
		c.agree()
		c.close("n1")
		dir := c.dirs["n1"]
		log := filepath.Join(dir, "raft", "raft.db")
		whole := files.Read(t, log)
		if err := os.Truncate(log, 8192); err != nil {
			t.Fatal(err)
		}
		refuses(t, dir, "raft/raft.db", rejoinHint)
		// The log has a gap, but its pages and remaining entries are intact.
		if err := os.WriteFile(log, whole, 0o600); err != nil {
			t.Fatal(err)
		}
		db, err := raftboltdb.New(raftboltdb.Options{Path: log, BoltOptions: &bbolt.Options{NoFreelistSync: true}})
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(db.DeleteRange(3, 3), db.Close()); err != nil {
			t.Fatal(err)
		}
		refuses(t, dir, "raft/raft.db", rejoinHint)
		if err := os.Remove(log); err != nil {
			t.Fatal(err)
		}
		refuses(t, dir, "raft/raft.db", rejoinHint)
	})
}

func TestLogDamageStopsARunningNode(t *testing.T) {
	t.Parallel()
	c := newTrio(t, "n1")
	c.must(tenantNamed("acme"))
	n := c.leader()
	if err := os.Truncate(filepath.Join(c.dirs["n1"], "raft", "raft.db"), 0); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	lost := tenantNamed("globex")
	lost.ID, lost.Seed = "lost", make([]byte, 32)
	if _, err := n.Writer.Write(ctx, lost, access.Local("0")); err == nil {
		t.Error("a write without a log was acknowledged")
	}
	c.until("the end of the node", func() error {
		c.mu.Lock()
		defer c.mu.Unlock()
		if len(c.stops["n1"]) == 0 {
			return fmt.Errorf("it goes on")
		}
		return nil
	})
	err := c.stops["n1"][0]
	var e *store.Error
	assert.Equal(t, 11, ExitCode(err), "exit code of %v", err)
	require.ErrorAs(t, err, &e)
	assert.Contains(t, e.Message, "raft.db")
	assert.Contains(t, e.Hint, aloneHint)
}

// The log also holds the node's votes, so it is required even if the snapshot has the
// whole state.
func TestStartRejectsASnapshotWithoutALog(t *testing.T) {
	t.Parallel()
	c := newTrio(t, "n1")
	c.must(tenantNamed("acme"))
	if err := c.leader().raft().Snapshot().Error(); err != nil {
		t.Fatal(err)
	}
	c.close("n1")
	dir := c.dirs["n1"]
	err := errors.Join(os.Remove(filepath.Join(dir, "raft/raft.db")), os.Remove(filepath.Join(dir, "raft/tail")))
	if err != nil {
		t.Fatal(err)
	}
	refuses(t, dir, "raft/raft.db", moveAside)
}
