package raftsnap

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/cpctl/cpctl/internal/base/disk"
	"github.com/cpctl/cpctl/pkg/snapshot"
	"github.com/cpctl/cpctl/pkg/store"
)

// stateAt writes a valid snapshot of an empty state at index.
func stateAt(t *testing.T, s *Store, index uint64) (id string) {
	t.Helper()
	img, _ := store.NewImage().Begin().Freeze(index, 1)
	var state bytes.Buffer
	if err := snapshot.Write(&state, img, "a-cluster"); err != nil {
		t.Fatal(err)
	}
	id, err := writeSnapshot(s, index, 1, state.Bytes())
	if err != nil {
		t.Fatal(err)
	}
	return id
}

func damage(t *testing.T, file string) {
	t.Helper()
	b, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	b[len(b)/2] ^= 1
	if err := os.WriteFile(file, b, 0o600); err != nil {
		t.Fatal(err)
	}
}

// Loading an older snapshot would revert changes that the node has already served, and
// would leave a gap before the log.
func TestQuarantinedSnapshotIsLoadedOnlyIfNewer(t *testing.T) {
	for fact, c := range map[string]struct {
		kept, aside, damaged []uint64 // snapshot indexes; damaged ones are set aside too
		older                uint64   // a snapshot in the store with damaged metadata
		first                uint64   // first index of the log
		want                 uint64
		missing              []uint64 // snapshots reported as lost
	}{
		"the set-aside snapshot is older":        {kept: []uint64{100}, aside: []uint64{50}, first: 150, want: 100},
		"the set-aside snapshot is newer":        {kept: []uint64{100}, aside: []uint64{200}, first: 150, want: 200},
		"newer, and there is no log":             {kept: []uint64{100}, aside: []uint64{200}, want: 200},
		"the log continues the state":            {kept: []uint64{100}, aside: []uint64{200}, first: 101, want: 100},
		"a still newer one is damaged":           {aside: []uint64{50}, damaged: []uint64{200}, want: 50, missing: []uint64{200}},
		"an older one is damaged, without a log": {kept: []uint64{100}, older: 50, want: 100},
	} {
		t.Run(fact, func(t *testing.T) {
			s := openStore(t, disk.Real{})
			for _, index := range slices.Concat(c.aside, c.damaged) {
				id := stateAt(t, s, index)
				if err := s.PutAside(id, errors.New("it is of another version")); err != nil {
					t.Fatal(err)
				}
				if slices.Contains(c.damaged, index) {
					damage(t, filepath.Join(s.pathAside(id), stateFile))
				}
			}
			if c.older > 0 {
				damage(t, filepath.Join(s.path, stateAt(t, s, c.older), metaFile))
			}
			for _, index := range c.kept {
				stateAt(t, s, index)
			}

			img, lost, err := s.LoadNewest("a-cluster", c.first)
			if err != nil {
				t.Fatal(err)
			}
			var missing []uint64
			for _, path := range lost {
				index, _ := indexOf(filepath.Base(path))
				missing = append(missing, index)
			}
			if img.Index != c.want || !slices.Equal(missing, c.missing) {
				t.Errorf("the state is at index %d, and %d are missing; want %d and %d", img.Index, missing, c.want, c.missing)
			}
			if newest := listed(t, s)[0]; newest != c.want {
				t.Errorf("raft has the snapshot of index %d, and the state is at %d", newest, c.want)
			}
		})
	}
}
