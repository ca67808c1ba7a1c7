package node

import (
	"bytes"
	"errors"
	"io"
	"log/slog"
	"path/filepath"
	"testing"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/internal/base/disk"
	"github.com/cpctl/cpctl/internal/node/raftlog"
	"github.com/cpctl/cpctl/internal/node/raftsnap"
	"github.com/cpctl/cpctl/pkg/fsm"
	"github.com/cpctl/cpctl/pkg/publish"
	"github.com/cpctl/cpctl/pkg/store"
)

// Goroutines left over from a stopped Raft instance must not change the log, the
// snapshots or the state machine.
func TestStoppedRaftInstanceCannotWrite(t *testing.T) {
	dir := t.TempDir()
	stop := func(err error) { t.Errorf("the process is stopped: %v", err) }
	logs, err := raftlog.Open(nil, filepath.Join(dir, "raft.db"), stop)
	if err != nil {
		t.Fatal(err)
	}
	defer logs.Close()
	entry := func(index uint64) *raft.Log { return &raft.Log{Index: index, Term: 1} }
	err = errors.Join(logs.StoreLogs([]*raft.Log{entry(1), entry(2)}), logs.SetUint64(raftlog.KeyTerm, 1))
	if err != nil {
		t.Fatal(err)
	}
	snaps, err := raftsnap.Open(disk.Real{}, filepath.Join(dir, "snapshots"), slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	state := fsm.New(fsm.Config{Image: store.NewImage(), ClusterID: func() string { return "c" },
		Commit: func(publish.Committed) error { return nil }, Files: noFiles{}, Stop: func(err error) { t.Error(err) }})

	f := new(fence)
	log := f.Log(logs)
	machine := f.Machine(state)
	snapshots := f.Snapshots(snaps)
	begun, err := snapshots.Create(1, 2, 1, raft.Configuration{}, 1, nil)
	if err != nil {
		t.Fatal(err)
	}
	f.Close()

	_, late := snapshots.Create(1, 2, 1, raft.Configuration{}, 1, nil)
	_, written := begun.Write([]byte("more"))
	for what, err := range map[string]error{
		"an append":                 log.StoreLogs([]*raft.Log{entry(3)}),
		"an append of one":          log.StoreLog(entry(3)),
		"a deletion":                log.DeleteRange(1, 2),
		"a vote":                    log.Set(raftlog.KeyVote, []byte("b")),
		"a term":                    log.SetUint64(raftlog.KeyTerm, 2),
		"a new snapshot":            late,
		"more of a snapshot":        written,
		"the end of a snapshot":     begun.Close(),
		"the install of a snapshot": machine.Restore(io.NopCloser(new(bytes.Buffer))),
	} {
		assert.ErrorIs(t, err, raftlog.ErrClosed, what)
	}
	command := &raft.Log{Index: 3, Term: 1, Type: raft.LogConfiguration}
	if got := machine.Apply(command); got != fsm.ErrStopped || state.Image().Index != 0 {
		t.Errorf("an entry is applied: %v, the state is at index %d", got, state.Image().Index)
	}

	first, last, err := logs.Bounds()
	assert.NoError(t, err)
	assert.Equal(t, uint64(1), first, "first index of the log")
	assert.Equal(t, uint64(2), last, "last index of the log")
	if term, err := logs.GetUint64(raftlog.KeyTerm); err != nil || term != 1 {
		t.Errorf("the term is %d, %v", term, err)
	}
	if left, err := filepath.Glob(filepath.Join(dir, "snapshots", "*")); err != nil || len(left) > 0 {
		t.Errorf("snapshots: %q, %v", left, err)
	}
}
