package recovery

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/internal/base/disk"
	"github.com/cpctl/cpctl/internal/node/logtest"
)

// takeSnapshot gives a directory a snapshot of its whole log.
func takeSnapshot(t *testing.T, dir string) {
	t.Helper()
	s := survey(t, dir)
	require.NoError(t, s.Close())
	state := &initialState{clusterID: s.ClusterID, image: s.Image, self: s.raft.members.Servers[0]}
	require.NoError(t, state.writeSnapshot(disk.Real{}, filepath.Join(dir, "raft", "snapshots")))
}

// markCommitted moves a directory's commit marker to the end of its log.
func markCommitted(t *testing.T, dir string) {
	t.Helper()
	s := survey(t, dir)
	require.NoError(t, s.Close())
	state := &initialState{clusterID: s.ClusterID}
	require.NoError(t, state.writeCommitted(disk.Real{}, filepath.Join(dir, "raft", "committed"), s.Image))
}

// Another node's snapshot may have replaced the last entries of the chosen log, so it proves that they
// were committed only if the terms agree. The chosen log ends with three entries of term 7.
func TestUnsureCountTrustsAnotherSnapshotOnlyIfTheTermsAgree(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name        string
		inSnapshot  []uint64 // the terms of the other node's entries
		inLog       []uint64
		staleMarker bool   // the other node's commit marker has none of its entries
		missing     string // the file without which the other directory is unusable
		unsure      int
	}{
		{name: "same term", inSnapshot: []uint64{7, 7, 7, 7}, missing: "cluster.key", unsure: 0},
		{name: "same term, and no log", inSnapshot: []uint64{7, 7, 7, 7}, missing: "raft/raft.db", unsure: 0},
		{name: "same term, and then a later one", inSnapshot: []uint64{7, 7}, inLog: []uint64{8, 8}, missing: "cluster.key", unsure: 1},
		{name: "later term, beyond the log", inSnapshot: []uint64{8, 8, 8, 8}, missing: "cluster.key", unsure: 3},
		{name: "later term, within the log", inSnapshot: []uint64{8, 8}, missing: "cluster.key", unsure: 3},
		{name: "later term, and a stale marker", inSnapshot: []uint64{8, 8}, staleMarker: true, missing: "cluster.key", unsure: 3},
	} {
		t.Run(tt.name, func(t *testing.T) {
			chosen := newDir(t)
			other := copyOf(t, chosen)
			for range 3 {
				logtest.AppendEpoch(t, chosen, 7)
			}
			for _, term := range tt.inSnapshot {
				logtest.AppendEpoch(t, other, term)
			}
			takeSnapshot(t, other)
			for _, term := range tt.inLog {
				logtest.AppendEpoch(t, other, term)
			}
			if !tt.staleMarker {
				markCommitted(t, other)
			}
			require.NoError(t, os.Remove(filepath.Join(other, tt.missing)))

			o, err := ChooseSurvivor([]*Survivor{survey(t, chosen), survey(t, other)})
			require.NoError(t, err)
			require.Equal(t, chosen, o.Best.Dir)
			assert.Equal(t, tt.unsure, o.Unsure, "Unsure")
			assert.True(t, o.Costs(), "Costs")
		})
	}
}
