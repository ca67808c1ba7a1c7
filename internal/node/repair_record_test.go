package node

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/cpctl/cpctl/internal/node/founding"
	"github.com/cpctl/cpctl/internal/node/raftlog"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/publish"
	"github.com/cpctl/cpctl/pkg/snapshot"
	"github.com/cpctl/cpctl/test/support/crash"
)

// divergenceNoted marks the point in a recording at which the node has recorded on
// disk that its state diverged.
type divergenceNoted struct{}

func (divergenceNoted) String() string { return "the divergence is noted" }

// recordRepair records a node that applies "Monday" instead of "Sunday", detects the
// divergence and is repaired. It also returns an archive of the correct state for each
// index.
func recordRepair(t *testing.T) (*recording, []*crash.Op, [][]byte) {
	base := memoryDir(t)
	r := &recording{t: t, dir: filepath.Join(base, "n1"), boot: "boot-1"}
	err := os.Mkdir(r.dir, 0o700)
	if err == nil {
		r.disk, err = crash.NewRecorder(r.dir)
	}
	if err != nil {
		t.Fatal(err)
	}
	r.start()
	r.published()
	r.disk.ReleaseDatasync()
	other := filepath.Join(base, "script")
	copyTo(t, other, r.dir)
	for _, name := range []string{"raft", "data", "lock"} {
		if err := os.RemoveAll(filepath.Join(other, name)); err != nil {
			t.Fatal(err)
		}
	}
	r.script = sundayScript(t, other)
	s, n := r.script, r.node
	mentionsSunday := func(e *raft.Log) bool { return e != nil && bytes.Contains(e.Data, []byte("Sunday")) }
	wrong := uint64(slices.IndexFunc(s.entries, mentionsSunday))
	archives := make([][]byte, len(s.entries))
	for i, img := range s.images {
		var b bytes.Buffer
		if img.Index > 0 {
			if err := snapshot.Write(&b, img, s.clusterID); err != nil {
				t.Fatal(err)
			}
		}
		archives[i] = b.Bytes()
	}

	r.apply(1, wrong-1)
	if err := founding.End(n.dir, n.self); err != nil {
		t.Fatal(err)
	}
	r.snapshot()
	entries := s.entries[wrong : wrong+2]
	r.log(&logBegins{entries: entries}, func() error { return n.logs.StoreLogs(entries) })
	heard := *entries[0]
	heard.Data = bytes.ReplaceAll(heard.Data, []byte("Sunday"), []byte("Monday"))
	deliverTo(n, []*raft.Log{&heard, entries[1]})
	r.published()
	r.snapshot() // captures the diverged state
	if n.Image().StateDigest() == s.images[wrong+1].StateDigest() {
		t.Fatal("the state is right")
	}

	n.divergence.Report(cluster.Drift{Index: wrong, Digest: "x", Right: "y"})
	r.disk.Note(divergenceNoted{})
	trioIn(t, "").until("its files to be withdrawn", func() error {
		if got := appliedState(r.dir); got != publish.StateWithdrawn+" true <nil>" {
			return errors.New(got)
		}
		return nil
	})
	at := wrong + 4
	for !delivered(s.entries[at]) {
		at++
	}
	r.apply(wrong+2, at+2)                     // more entries arrive while the archive is being fetched
	if err := n.committed.Sync(); err != nil { // the background sync would do this shortly
		t.Fatal(err)
	}
	if err := n.divergence.RequestRepair(); err != nil {
		t.Fatal(err)
	}
	if err := replaceBy(n, archives[at]); err != nil {
		t.Fatal(err)
	}
	r.published()
	deliverTo(n, s.entries[at+1:at+3]) // Raft redelivers these entries
	r.published()
	r.apply(at+3, s.last())
	r.published()
	if err := stopState(n); err != nil {
		t.Fatal(err)
	}
	ops, err := r.disk.Ops()
	if err != nil {
		t.Fatal(err)
	}
	return r, ops, archives
}

// replaceBy replaces a node's state with an archive, as a repair does, without Raft.
func replaceBy(n *Node, archive []byte) error {
	c, err := snapshot.Read(bytes.NewReader(archive), snapshot.Limits{})
	if err != nil {
		return err
	}
	r, err := n.divergence.Stage(c.Image, raftlog.Membership{Index: 1, Configuration: onlyMember(n)})
	if err != nil {
		return err
	}
	err = r.Replace()
	n.fsm.Restarted()
	return err
}

func sundayScript(t *testing.T, dir string) *script {
	t.Helper()
	c := trioIn(t, dir)
	c.open("n1", false)
	defer c.close("n1")
	n := c.leader()
	c.must(tenantNamed("acme"))
	c.must(clientNamed("acme", "before"))
	c.must(described("Sunday"))
	for i := range 8 {
		c.must(clientNamed("acme", fmt.Sprintf("c%d", i)))
	}
	last, err := n.logs.LastIndex()
	if err != nil {
		t.Fatal(err)
	}
	s := &script{clusterID: n.ClusterID(), entries: []*raft.Log{nil}, chapters: []chapter{{"all", last}}, bulk: 1 << 62}
	c.close("n1")
	s.read(t, filepath.Join(dir, "raft", "raft.db"))
	return s
}
