package compat

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/cpctl/cpctl/pkg/reader"
	"github.com/cpctl/cpctl/pkg/snapshot"
	"github.com/cpctl/cpctl/test/live"
)

// A node of today starts on the data directory of an earlier version. It shows
// the same files, gives the same answers, knows the requests that it was sent,
// and opens every secret and every key.
func TestADataDirectoryOfAnEarlierVersionOpensWhole(t *testing.T) {
	eachRecorded(t, func(t *testing.T, r *recorded) {
		files := live.Tree(t, filepath.Join(r.Dir, "node", "data"))
		n := r.start("node")

		if got, want := r.Status().Level, r.level(); got != want {
			t.Errorf("the cluster is at level %d, want %d", got, want)
		}
		live.SameTree(t, "the files", live.Tree(t, n.Data()), files)
		for _, line := range r.lines("writes") {
			r.repeated(n, line)
		}
		for _, line := range r.lines("reads") {
			r.same(n, line)
		}
		r.clientSecrets(n)
		r.privateKeys(n)
	})
}

// A roll-over of the cluster key that an earlier version has begun comes to its
// end, and every key opens before it and after it.
func TestARollOverOfAnEarlierVersionComesToItsEnd(t *testing.T) {
	eachRecorded(t, func(t *testing.T, r *recorded) {
		n := r.start("rekey")
		if got := r.Status().Rekey; got != "begun" {
			t.Fatalf("the roll-over is %q", got)
		}
		r.privateKeys(n)

		r.Must(n.Server(), "cluster", "rekey")

		if got := r.Status().Rekey; got != "" {
			t.Errorf("the roll-over is %q", got)
		}
		r.privateKeys(n)
		r.clientSecrets(n)
	})
}

// An archive of an earlier version is restored in a new cluster that was given
// the old cluster.key.
func TestAnArchiveOfAnEarlierVersionIsRestored(t *testing.T) {
	eachRecorded(t, func(t *testing.T, r *recorded) {
		dir := filepath.Join(r.Dir, "new")
		if err := os.Mkdir(dir, 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, "cluster.key"), r.file("node/cluster.key"), 0o600); err != nil {
			t.Fatal(err)
		}
		n := r.start("new")
		archive := filepath.Join(r.Dir, "state.tgz")
		info, err := snapshot.Verify(archive)
		if err != nil {
			t.Fatal(err)
		}

		r.Must(n.Server(), "restore", archive, "--yes")

		if got := r.Settled().Nodes[0].Digest; got != info.Digest {
			t.Errorf("the digest is %s, that of the archive %s", got, info.Digest)
		}
		r.clientSecrets(n)
		r.privateKeys(n)
	})
}

// clientSecrets checks every client secret against the files, as an authorization
// server does.
func (r *recorded) clientSecrets(n *live.Node) {
	r.t.Helper()
	files, err := reader.Open(n.Dir)
	if err != nil {
		r.t.Fatal(err)
	}
	for _, s := range r.secrets() {
		client, err := files.Client(s[0], s[1])
		if err != nil {
			r.t.Fatal(err)
		}
		if !client.CheckSecret([]byte(s[2]), time.Now().Add(n.Clock)) {
			r.t.Errorf("a secret of the client %s/%s is not good any more", s[0], s[1])
		}
	}
}
