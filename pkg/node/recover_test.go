package node

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/disk"
	"github.com/cpctl/cpctl/pkg/node/internal/check"
	"github.com/cpctl/cpctl/pkg/node/internal/nodedir"
	"github.com/cpctl/cpctl/pkg/node/internal/raftlog"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// survey calls Survey and closes the result when the test ends.
func survey(t *testing.T, dir string) *Survivor {
	t.Helper()
	s, err := Survey(dir)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close() })
	return s
}

// dirContents returns the names, modes, modification times and contents of all files in
// dir.
func dirContents(t *testing.T, dir string) string {
	t.Helper()
	var b strings.Builder
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := d.Info()
		if err != nil {
			return err
		}
		fmt.Fprintln(&b, path, info.Mode(), info.Size(), info.ModTime().UnixNano())
		if info.Mode().IsRegular() {
			content, err := os.ReadFile(path)
			fmt.Fprintf(&b, "%x %v\n", content, err)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return b.String()
}

// lostTrio returns a stopped three-node cluster and its last state.
func lostTrio(t *testing.T) (*trio, *store.Image) {
	t.Helper()
	c := newTrio(t, "n1", "n2", "n3")
	c.must(tenantNamed("acme"))
	if err := c.leader().raft().Snapshot().Error(); err != nil {
		t.Fatal(err)
	}
	c.must(clientNamed("acme", "web"))
	c.agree()
	shown := c.leader().Image()
	for _, name := range []string{"n1", "n2", "n3"} {
		c.close(name)
	}
	return c, shown
}

// The surviving member continues as the cluster's next generation, with all
// acknowledged changes. Old members stop when they contact it, and new ones can join.
func TestRecoverRebuildsAClusterFromOneMember(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c, shown := lostTrio(t)
		before := dirContents(t, c.dirs["n3"])
		s := survey(t, c.dirs["n3"])
		if !s.Whole() || s.Image.DataDigest() != shown.DataDigest() || s.Shown < shown.Index || s.Generation != 1 || len(s.Members) != 3 || len(s.Faults) > 0 {
			t.Fatalf("generation %d, digest %.8s, shown %d, members %+v, faults %q, sealed %q", s.Generation, s.Image.DataDigest(), s.Shown, s.Members, s.Faults, s.Sealed)
		}
		if again := dirContents(t, c.dirs["n3"]); again != before {
			t.Error("Survey changed the directory")
		}
		r, err := s.Recover(time.Now())
		if err != nil {
			t.Fatal(err)
		}
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
		if r.Generation != 2 || !slices.Equal(r.Behind, []string{"n1", "n2"}) || r.Revision != shown.Revision() {
			t.Errorf("%+v", r)
		}
		if _, err := os.Stat(filepath.Join(r.Aside, "raft.db")); err != nil {
			t.Errorf("the old log was not kept: %v", err)
		}

		n := c.open("n3", false)
		if img := n.Image(); img.DataDigest() != shown.DataDigest() || img.Index < shown.Index || n.self.Generation != 2 {
			t.Errorf("it is at %d of generation %d, with digest %.8s; it had shown %d, %.8s", img.Index, n.self.Generation, img.DataDigest(), shown.Index, shown.DataDigest())
		}
		c.leader()
		c.must(clientNamed("acme", "after"))

		// An old member comes back and stops. A new node then joins under its name.
		c.open("n2", false)
		var other *pki.OtherGeneration
		c.until("the node that was left behind stops", func() error {
			c.mu.Lock()
			defer c.mu.Unlock()
			if len(c.stops["n2"]) == 0 || !errors.As(c.stops["n2"][0], &other) {
				return fmt.Errorf("it was told %v", c.stops["n2"])
			}
			return nil
		})
		if said := other.Error(); !strings.Contains(said, "this cluster was recovered as generation 2 on 20") {
			t.Errorf("it says %q", said)
		}
		c.close("n2")
		c.dirs["n2"] = filepath.Join(t.TempDir(), "n2")
		c.open("n2", true)
		c.until("a vote for the next n2", func() error {
			if members := c.leader().Members(); len(members) != 2 || !members[0].Voter {
				return fmt.Errorf("%+v", members)
			}
			return nil
		})
		c.agree()
		if n2 := c.nodes["n2"].self; n2.Generation != 2 || n2.Recovery != r.Recovery {
			t.Errorf("the newcomer is of %+v", n2)
		}
		c.close("n3") // the recovered node can be restarted
		c.open("n3", false)
		c.agree()
	})
}

// Recovering two directories separately creates two clusters. They share an ID, but
// must not talk to each other.
func TestSeparatelyRecoveredNodesCannotConnect(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c, _ := lostTrio(t)
		for _, name := range []string{"n2", "n3"} {
			s := survey(t, c.dirs[name])
			if _, err := s.Recover(time.Now()); err != nil {
				t.Fatal(err)
			}
			s.Close()
		}
		if _, err := Judge([]*Survivor{survey(t, copyDir(t, c.dirs["n2"])), survey(t, copyDir(t, c.dirs["n3"]))}); !errors.Is(err, store.ErrInvalid) ||
			!strings.Contains(err.Error(), "come from two separate recoveries of the same cluster (both are generation 2)") {
			t.Errorf("judged together: %v", err)
		}
		a, b := c.open("n2", false), c.open("n3", false)
		_, err := a.Dial(t.Context(), cluster.Member{ID: b.ID(), Address: b.Address()}, ProtocolRPC)
		var other *pki.OtherGeneration
		if !errors.As(err, &other) || other.Later() || !strings.Contains(err.Error(), "this cluster was recovered twice") || !strings.Contains(err.Error(), "belongs to generation 2") {
			t.Errorf("the one dials the other: %v", err)
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		if len(c.stops["n2"])+len(c.stops["n3"]) > 0 {
			t.Errorf("they stopped: %v", c.stops)
		}
	})
}

// Two of five members survive, with logs of different lengths.
func TestRecoverPrefersTheNewestLog(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1", "n2", "n3", "n4", "n5")
		c.must(tenantNamed("acme"))
		c.agree()
		short := "n5"
		if c.leader().Name() == short {
			short = "n4"
		}
		c.close(short)
		c.must(clientNamed("acme", "web"))
		long := c.leader().Name()
		shown := c.leader().Image()
		for _, n := range c.running() {
			c.close(n.Name())
		}
		a, b := survey(t, c.dirs[short]), survey(t, c.dirs[long])
		for _, all := range [][]*Survivor{{a, b}, {b, a}} {
			o, err := Judge(all)
			if err != nil || o.Best != b || o.Majority || o.Voters != 5 || len(o.Missing) != 3 || len(o.Lost) > 0 || o.Costs() {
				t.Fatalf("%+v, %v", o, err)
			}
			if !strings.Contains(o.Why, "it has the latest log entry") {
				t.Errorf("because %s", o.Why)
			}
		}
		if b.Image.DataDigest() != shown.DataDigest() || a.LastIndex >= b.LastIndex {
			t.Errorf("%s ends at %d, %s at %d", short, a.LastIndex, long, b.LastIndex)
		}

		// If the longer log is damaged, it cannot be used, but its commit marker file
		// still shows which entries are lost.
		broken := copyDir(t, c.dirs[long])
		if err := flipIn(filepath.Join(broken, "raft", "raft.db"), "client.create"); err != nil {
			t.Fatal(err)
		}
		d := survey(t, broken)
		o, err := Judge([]*Survivor{a, d})
		if err != nil || o.Best != a || d.Whole() || !o.Costs() || len(o.Lost) != 1 || o.Lost[0].To != d.Shown || d.Shown < shown.Index || o.Lost[0].From != a.LastIndex+1 {
			t.Fatalf("%+v, %v, faults %v", o, err, d.Faults)
		}
		if _, err := d.Recover(time.Now()); !errors.Is(err, store.ErrIntegrity) {
			t.Errorf("recovered from a damaged log: %v", err)
		}
	})
}

// flipIn flips a bit in every occurrence of words in a file.
func flipIn(path, words string) error {
	b, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	if !bytes.Contains(b, []byte(words)) {
		return fmt.Errorf("%s has no %q", path, words)
	}
	flipped := []byte(words)
	flipped[0] ^= 1
	return os.WriteFile(path, bytes.ReplaceAll(b, []byte(words), flipped), 0o600) // includes pages that are now free
}

func TestRecoverRejectsUnusableDirectories(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1")
		if _, err := Survey(c.dirs["n1"]); !errors.Is(err, store.ErrRefused) || !strings.Contains(err.Error(), fmt.Sprintf("is in use by process %d", os.Getpid())) {
			t.Errorf("that of a running node: %v", err)
		}
		c.close("n1")
		other := newTrio(t, "n1")
		other.close("n1")
		file := filepath.Join(t.TempDir(), "file")
		if err := os.WriteFile(file, nil, 0o600); err != nil {
			t.Fatal(err)
		}
		for dir, says := range map[string]string{
			t.TempDir():                "is not the data directory of a node: it has no node.json",
			file:                       "is not a directory",
			filepath.Join(file, "not"): "not a directory",
			file + "-none":             "no such directory",
		} {
			if s, err := Survey(dir); err == nil || !strings.Contains(err.Error(), says) {
				t.Errorf("%s: %+v, %v, want %q", dir, s, err, says)
			}
		}
		a, b := survey(t, c.dirs["n1"]), survey(t, other.dirs["n1"])
		if _, err := Judge([]*Survivor{a, b}); !errors.Is(err, store.ErrInvalid) || !strings.Contains(err.Error(), a.ClusterID) || !strings.Contains(err.Error(), b.ClusterID) || !strings.Contains(err.Error(), b.Dir) {
			t.Errorf("of two clusters: %v", err)
		}
		if o, err := Judge([]*Survivor{a}); err != nil || !o.Majority {
			t.Errorf("the only voter: %+v, %v", o, err)
		}
		a.Close()

		for _, tt := range []struct {
			fact   string
			damage func(dir string) error
			says   string // text expected in the reported problems (Faults or Sealed)
		}{
			{"no log", func(d string) error { return os.Remove(filepath.Join(d, "raft", "raft.db")) }, "raft/raft.db: no such file"},
			{"no node.json", func(d string) error { return os.Remove(filepath.Join(d, "node.json")) }, "node.json is missing, but a Raft log exists"},
			{"a log cut short", func(d string) error { return os.Truncate(filepath.Join(d, "raft", "raft.db"), 8192) }, "raft log raft/raft.db is damaged"},
			{"a flipped bit in the log", func(d string) error { return flipIn(filepath.Join(d, "raft", "raft.db"), "sys.found") }, "raft log raft/raft.db is damaged"},
			{"a flipped bit in node.json", func(d string) error { return flipIn(filepath.Join(d, "node.json"), "n1") }, "node.json is damaged"},
			{"no cluster key", func(d string) error { return os.Remove(filepath.Join(d, "cluster.key")) }, "cluster.key is missing"},
			{"the key of another cluster", func(d string) error {
				b, err := os.ReadFile(filepath.Join(other.dirs["n1"], "cluster.key"))
				return errors.Join(err, os.WriteFile(filepath.Join(d, "cluster.key"), b, 0o600))
			}, "encrypted with cluster key"},
			{"a drifted state", func(d string) error {
				return (&nodedir.Dir{Path: d, Disk: disk.Real{}}).SaveRecord(check.File, cluster.Drift{Index: 7, Digest: "a", Right: "b"})
			}, "differed from the majority at index 7"},
			{"a flipped bit in the drift marker", func(d string) error {
				err := (&nodedir.Dir{Path: d, Disk: disk.Real{}}).SaveRecord(check.File, cluster.Drift{Index: 7})
				return errors.Join(err, flipIn(filepath.Join(d, check.File), "index"))
			}, "drift.json is damaged"},
		} {
			dir := copyDir(t, c.dirs["n1"])
			if err := tt.damage(dir); err != nil {
				t.Fatal(err)
			}
			before := dirContents(t, dir)
			s := survey(t, dir)
			if s.Whole() || !strings.Contains(strings.Join(append(s.Faults, s.Sealed), "\n"), tt.says) {
				t.Errorf("%s: faults %q, sealed %q, want %q", tt.fact, s.Faults, s.Sealed, tt.says)
			}
			if o, err := Judge([]*Survivor{s}); err != nil || o.Best != nil {
				t.Errorf("%s: the best is %+v, %v", tt.fact, o, err)
			}
			if _, err := s.Recover(time.Now()); err == nil {
				t.Errorf("%s: it was recovered", tt.fact)
			}
			if dirContents(t, dir) != before {
				t.Errorf("%s: the directory was changed", tt.fact)
			}
		}
	})
}

// An entry from a newer version stops a recovery, just as it stops a node.
func TestRecoverStopsAtAnUnreadableEntry(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1")
		c.close("n1")
		dir := c.dirs["n1"]
		logs, err := raftlog.Open(nil, filepath.Join(dir, "raft", "raft.db"), func(err error) { t.Error(err) })
		if err != nil {
			t.Fatal(err)
		}
		last, err := logs.LastIndex()
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(logs.StoreLog(&raft.Log{Index: last + 1, Term: 9, Data: []byte{99, 1, 2, 3}}), logs.Close()); err != nil {
			t.Fatal(err)
		}
		if _, err := Survey(dir); ExitCode(err) != 12 || !strings.Contains(err.Error(), fmt.Sprintf("log entry %d", last+1)) {
			t.Errorf("err = %v, exit %d, want 12", err, ExitCode(err))
		}
	})
}
