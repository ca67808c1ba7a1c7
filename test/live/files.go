package live

import (
	"bytes"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/cpctl/cpctl/pkg/cluster"
)

// Tree returns the contents of the files below dir by path, except .applied. It
// fails the test if a mode is wrong or a directory contains no file.
func Tree(t testing.TB, dir string) map[string][]byte {
	t.Helper()
	files := map[string][]byte{}
	filled := map[string]bool{".": true} // directories that hold a file
	var dirs []string
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		name, err := filepath.Rel(dir, path)
		if err != nil || name == ".applied" {
			return err
		}
		info, err := d.Info()
		if err != nil {
			return err
		}
		switch {
		case d.IsDir():
			if info.Mode().Perm() != 0o700 {
				t.Errorf("%s has mode %v", path, info.Mode())
			}
			dirs = append(dirs, name)
			return nil
		case info.Mode() != 0o600: // also rejects links and devices
			t.Errorf("%s has mode %v", path, info.Mode())
		}
		for up := filepath.Dir(name); !filled[up]; up = filepath.Dir(up) {
			filled[up] = true
		}
		files[name], err = os.ReadFile(path)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, d := range dirs {
		if !filled[d] {
			t.Errorf("the directory %s of %s holds no file", d, dir)
		}
	}
	return files
}

// SameTree reports every path in which two trees differ.
func SameTree(t testing.TB, what string, got, want map[string][]byte) {
	t.Helper()
	for _, name := range slices.Sorted(maps.Keys(want)) {
		switch b, there := got[name]; {
		case !there:
			t.Errorf("%s: %s is missing", what, name)
		case !bytes.Equal(b, want[name]):
			t.Errorf("%s: %s differs:\n%s\nwant\n%s", what, name, clip(b), clip(want[name]))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(got)) {
		if _, wanted := want[name]; !wanted {
			t.Errorf("%s: %s should not be there", what, name)
		}
	}
}

func clip(b []byte) string { return fmt.Sprintf("%.400s", b) }

// Identical waits until the cluster has settled, checks that all nodes have the
// same state and files, and returns the files.
func (c *Cluster) Identical() map[string][]byte {
	c.t.Helper()
	files, _ := c.Still()
	return files
}

// Still is like [Cluster.Identical], and also returns the status that matches
// the files. An abandoned write that was delayed on a slow link can still
// commit, so Still retries if the revision changes while it reads.
func (c *Cluster) Still() (map[string][]byte, *cluster.Status) {
	c.t.Helper()
	st := c.Settled()
	for range 10 {
		trees := make([]map[string][]byte, len(c.Nodes))
		for i, n := range c.Nodes {
			trees[i] = Tree(c.t, n.Data())
		}
		before := st
		if st = c.Settled(); st.Nodes[0].Revision != before.Nodes[0].Revision {
			continue
		}
		for _, m := range st.Nodes {
			first := st.Nodes[0]
			if m.Revision != first.Revision {
				c.t.Errorf("node %s has revision %d, want %d like node %s",
					m.Name, m.Revision, first.Revision, first.Name)
			}
			if m.Digest != first.Digest {
				c.t.Errorf("node %s has digest %s, want %s like node %s", m.Name, m.Digest, first.Digest, first.Name)
			}
			if m.StateDigest != first.StateDigest {
				c.t.Errorf("node %s has state digest %s, want %s like node %s",
					m.Name, m.StateDigest, first.StateDigest, first.Name)
			}
		}
		for i, n := range c.Nodes[1:] {
			SameTree(c.t, "node "+n.Name+" against "+c.Nodes[0].Name, trees[i+1], trees[0])
		}
		return trees[0], st
	}
	c.t.Fatal("the state keeps changing although no client writes")
	return nil, nil
}

// NewestSnapshot returns the log index of the node's latest Raft snapshot, or
// 0.
func (n *Node) NewestSnapshot() (newest uint64) {
	all, _ := filepath.Glob(filepath.Join(n.Dir, "raft", "snapshots", "*-*-*[0-9]")) // names have the form TERM-INDEX-TIME, plus .tmp while being written
	for _, path := range all {
		var term, index uint64
		if _, err := fmt.Sscanf(filepath.Base(path), "%d-%d-", &term, &index); err == nil {
			newest = max(newest, index)
		}
	}
	return newest
}
