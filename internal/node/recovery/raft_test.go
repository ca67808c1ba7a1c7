package recovery

import (
	"path/filepath"
	"testing"

	"github.com/cpctl/cpctl/internal/node/logtest"
	"github.com/cpctl/cpctl/internal/node/raftlog"
	"github.com/cpctl/cpctl/internal/node/raftsnap"
	"github.com/cpctl/cpctl/pkg/store"
)

// Entries that a deposed leader appended do not continue a snapshot from a later term.
func TestRecoveryIgnoresALogThatContradictsTheSnapshot(t *testing.T) {
	t.Parallel()
	dir := newDir(t)
	logtest.AppendEpoch(t, dir, 1)
	good, err := raftsnap.OpenReadOnly(filepath.Join(dir, "raft", "snapshots")).List()
	if err != nil || len(good) == 0 {
		t.Fatal(err)
	}
	r := &raftState{image: store.NewImage()}
	r.snapshot = raftlog.SnapshotMark{Index: good[0].Index, Term: good[0].Term + 1}
	logs, err := raftlog.OpenReadOnly(filepath.Join(dir, "raft", "raft.db"))
	if err != nil {
		t.Fatal(err)
	}
	defer logs.Close()
	first, last, err := logs.Bounds()
	if err != nil {
		t.Fatal(err)
	}
	if from, err := r.nextEntry(logs, first, last); from != 0 || err != nil {
		t.Errorf("a log of an earlier term goes on at %d, %v", from, err)
	}
	r.snapshot.Term--
	if from, err := r.nextEntry(logs, first, last); from != r.snapshot.Index+1 || err != nil {
		t.Errorf("the log goes on at %d, %v, want %d", from, err, r.snapshot.Index+1)
	}
}
