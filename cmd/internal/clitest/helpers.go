package clitest

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/snapshot"
	"github.com/cpctl/cpctl/pkg/store"
)

// Words splits a command line into words. A trailing space adds an empty word, as in
// shell completion.
func Words(line string) []string {
	all := strings.Fields(line)
	if strings.HasSuffix(line, " ") {
		all = append(all, "")
	}
	return all
}

func SaveFile(t *testing.T, name, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func UTF16LE(s string) string {
	var b strings.Builder
	for _, r := range s { // assumes no surrogate pairs are needed
		b.WriteByte(byte(r))
		b.WriteByte(byte(r >> 8))
	}
	return b.String()
}

func CompactText(s string) string { return strings.NewReplacer(" ", "", "\n", "", "\t", "").Replace(s) }

var ThreeNodes = &cluster.Status{
	FormatVersion: "1.0", Kind: "cluster_status", ClusterID: "c1", Leader: "n1", Term: 4, CommitIndex: 10482, CanLose: 1,
	Counts: store.Counts{Tenants: 128, Clients: 1904, Scopes: 700, Keys: 256},
	Nodes: []cluster.NodeStatus{
		{Name: "n1", ID: "id1", Address: "10.0.0.1:7700", Role: "leader", State: "alive", AppliedIndex: 10482},
		{Name: "n3", ID: "id3", Address: "10.0.0.3:7700", Role: "follower", State: "lost", Lag: 312, LastContactMS: 41_000},
	},
}

func WantFile(t *testing.T, path, text string) {
	t.Helper()
	b, err := os.ReadFile(path)
	st, serr := os.Stat(path)
	if err != nil {
		t.Fatal(err)
	}
	if serr != nil {
		t.Fatal(serr)
	}
	if string(b) != text || st.Mode().Perm() != 0o600 {
		t.Errorf("%s: %q, mode %o; want %q, mode 600", path, b, st.Mode().Perm(), text)
	}
	if left, _ := filepath.Glob(filepath.Join(filepath.Dir(path), ".cpctl-*")); len(left) != 0 {
		t.Errorf("left behind: %v", left)
	}
}

func WantEmpty(t *testing.T, dir string) {
	t.Helper()
	if entries, err := os.ReadDir(dir); err != nil || len(entries) != 0 {
		t.Errorf("%v, %v; want an empty directory", entries, err)
	}
}

// EmptyArchive returns an archive of an empty state.
func EmptyArchive(t *testing.T) []byte {
	t.Helper()
	var b bytes.Buffer
	if err := snapshot.Write(&b, store.NewImage(), "c1"); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

// AuthenticArchive is like [EmptyArchive], but has an HMAC, which a [Fake] accepts.
func AuthenticArchive(t *testing.T, clusterID string) []byte {
	t.Helper()
	var b bytes.Buffer
	key, err := pki.NewClusterKey()
	if err == nil {
		_, err = snapshot.WriteAuthenticated(&b, store.NewImage(), clusterID, key)
	}
	if err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}
