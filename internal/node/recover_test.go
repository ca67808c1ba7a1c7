package node

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/internal/base/disk"
	"github.com/cpctl/cpctl/internal/node/check"
	"github.com/cpctl/cpctl/internal/node/nodedir"
	"github.com/cpctl/cpctl/internal/node/port"
	"github.com/cpctl/cpctl/internal/node/raftlog"
	"github.com/cpctl/cpctl/internal/node/recovery"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// survey calls Survey and closes the result when the test ends.
func survey(t *testing.T, dir string) *recovery.Survivor {
	t.Helper()
	s, err := recovery.Survey(dir, nil)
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
		require.Empty(t, s.Faults)
		require.True(t, s.Intact(), "Whole; sealed: %q", s.Sealed)
		require.Equal(t, shown.DataDigest(), s.Image.DataDigest())
		require.GreaterOrEqual(t, s.Shown, shown.Index, "Shown")
		require.Equal(t, uint64(1), s.Generation, "Generation")
		require.Len(t, s.Members, 3)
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
		assert.Equal(t, uint64(2), r.Generation, "Generation")
		assert.Equal(t, []string{"n1", "n2"}, r.Behind)
		assert.Equal(t, shown.Revision(), r.Revision, "Revision")
		if _, err := os.Stat(filepath.Join(r.Aside, "raft.db")); err != nil {
			t.Errorf("the old log was not kept: %v", err)
		}

		n := c.open("n3", false)
		recovered := n.Image()
		assert.Equal(t, shown.DataDigest(), recovered.DataDigest())
		assert.GreaterOrEqual(t, recovered.Index, shown.Index, "Index")
		assert.Equal(t, uint64(2), n.self.Generation, "Generation")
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
		_, err := recovery.ChooseSurvivor([]*recovery.Survivor{survey(t, copyDir(t, c.dirs["n2"])), survey(t, copyDir(t, c.dirs["n3"]))})
		assert.ErrorIs(t, err, store.ErrInvalid, "comparing both directories")
		assert.ErrorContains(t, err, "come from two separate recoveries of the same cluster (both are generation 2)")
		a, b := c.open("n2", false), c.open("n3", false)
		_, err = a.Dial(t.Context(), cluster.Member{ID: b.ID(), Address: b.Address()}, port.ProtocolRPC)
		var other *pki.OtherGeneration
		require.ErrorAs(t, err, &other, "one node dials the other")
		assert.False(t, other.Later(), "Later")
		assert.ErrorContains(t, err, "this cluster was recovered twice")
		assert.ErrorContains(t, err, "belongs to generation 2")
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
		for _, all := range [][]*recovery.Survivor{{a, b}, {b, a}} {
			o, err := recovery.ChooseSurvivor(all)
			require.NoError(t, err)
			order := "starting with " + all[0].Dir
			require.Same(t, b, o.Best, order)
			require.False(t, o.Majority, "Majority, %s", order)
			require.Equal(t, 5, o.Voters, "Voters, %s", order)
			require.Len(t, o.Missing, 3, order)
			require.Empty(t, o.Lost, order)
			require.False(t, o.Costs(), "Costs, %s", order)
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
		o, err := recovery.ChooseSurvivor([]*recovery.Survivor{a, d})
		require.NoError(t, err)
		require.Same(t, a, o.Best)
		require.False(t, d.Intact(), "Whole of the damaged directory")
		require.True(t, o.Costs(), "Costs; faults: %q", d.Faults)
		require.Len(t, o.Lost, 1)
		require.Equal(t, a.LastIndex+1, o.Lost[0].From, "the first lost entry")
		require.Equal(t, d.Shown, o.Lost[0].To, "the last lost entry")
		require.GreaterOrEqual(t, d.Shown, shown.Index, "Shown")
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
		_, err := recovery.Survey(c.dirs["n1"], nil)
		assert.ErrorIs(t, err, store.ErrRefused, "a running node")
		assert.ErrorContains(t, err, fmt.Sprintf("is in use by process %d", os.Getpid()), "a running node")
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
			if s, err := recovery.Survey(dir, nil); err == nil || !strings.Contains(err.Error(), says) {
				t.Errorf("%s: %+v, %v, want %q", dir, s, err, says)
			}
		}
		a, b := survey(t, c.dirs["n1"]), survey(t, other.dirs["n1"])
		_, err = recovery.ChooseSurvivor([]*recovery.Survivor{a, b})
		assert.ErrorIs(t, err, store.ErrInvalid, "directories of two clusters")
		assert.ErrorContains(t, err, a.ClusterID, "directories of two clusters")
		assert.ErrorContains(t, err, b.ClusterID, "directories of two clusters")
		assert.ErrorContains(t, err, b.Dir, "directories of two clusters")
		if o, err := recovery.ChooseSurvivor([]*recovery.Survivor{a}); err != nil || !o.Majority {
			t.Errorf("the only voter: %+v, %v", o, err)
		}
		a.Close()

		for _, tt := range []struct {
			fact   string
			damage func(dir string) error
			says   string // text expected in the reported problems (Faults or Sealed)
		}{
			{
				fact:   "no log",
				damage: func(d string) error { return os.Remove(filepath.Join(d, "raft", "raft.db")) },
				says:   "raft/raft.db: no such file",
			},
			{
				fact:   "no node.json",
				damage: func(d string) error { return os.Remove(filepath.Join(d, "node.json")) },
				says:   "node.json is missing, but a Raft log exists",
			},
			{
				fact:   "a log cut short",
				damage: func(d string) error { return os.Truncate(filepath.Join(d, "raft", "raft.db"), 8192) },
				says:   "raft log raft/raft.db is damaged",
			},
			{
				fact:   "a flipped bit in the log",
				damage: func(d string) error { return flipIn(filepath.Join(d, "raft", "raft.db"), "sys.found") },
				says:   "raft log raft/raft.db is damaged",
			},
			{
				fact:   "a flipped bit in node.json",
				damage: func(d string) error { return flipIn(filepath.Join(d, "node.json"), "n1") },
				says:   "node.json is damaged",
			},
			{
				fact:   "no cluster key",
				damage: func(d string) error { return os.Remove(filepath.Join(d, "cluster.key")) },
				says:   "cluster.key is missing",
			},
			{
				fact: "the key of another cluster",
				damage: func(d string) error {
					b, err := os.ReadFile(filepath.Join(other.dirs["n1"], "cluster.key"))
					return errors.Join(err, os.WriteFile(filepath.Join(d, "cluster.key"), b, 0o600))
				},
				says: "encrypted with cluster key",
			},
			{
				fact: "a diverged state",
				damage: func(d string) error {
					dir := &nodedir.Dir{Path: d, Disk: disk.Real{}}
					return dir.SaveRecord(check.File, cluster.Drift{Index: 7, Digest: "a", Right: "b"})
				},
				says: "differed from the majority at index 7",
			},
			{
				fact: "a flipped bit in the divergence marker",
				damage: func(d string) error {
					err := (&nodedir.Dir{Path: d, Disk: disk.Real{}}).SaveRecord(check.File, cluster.Drift{Index: 7})
					return errors.Join(err, flipIn(filepath.Join(d, check.File), "index"))
				},
				says: "drift.json is damaged",
			},
		} {
			dir := copyDir(t, c.dirs["n1"])
			if err := tt.damage(dir); err != nil {
				t.Fatal(err)
			}
			before := dirContents(t, dir)
			s := survey(t, dir)
			if s.Intact() || !strings.Contains(strings.Join(append(s.Faults, s.Sealed), "\n"), tt.says) {
				t.Errorf("%s: faults %q, sealed %q, want %q", tt.fact, s.Faults, s.Sealed, tt.says)
			}
			if o, err := recovery.ChooseSurvivor([]*recovery.Survivor{s}); err != nil || o.Best != nil {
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
		unreadable := &raft.Log{Index: last + 1, Term: 9, Data: []byte{99, 1, 2, 3}}
		if err := errors.Join(logs.StoreLog(unreadable), logs.Close()); err != nil {
			t.Fatal(err)
		}
		_, err = recovery.Survey(dir, nil)
		assert.Equal(t, 12, ExitCode(err), "exit code of %v", err)
		assert.ErrorContains(t, err, fmt.Sprintf("log entry %d", last+1))
	})
}
