package members

import (
	"testing"
	"time"

	"github.com/cpctl/cpctl/pkg/cluster"
)

func TestPruneDropsOnlyRemovedNodesNotSeenRecently(t *testing.T) {
	table := NewTable(time.Minute)
	longAgo := time.Now().Add(-time.Hour)
	for id, seen := range map[string]time.Time{"lost": longAgo, "removed": longAgo, "leaving": time.Now().Add(time.Hour)} {
		table.Set(State{Progress: cluster.Progress{ID: id, Seen: seen}})
	}

	table.Prune([]cluster.Member{{ID: "lost"}})
	for id, want := range map[string]bool{"lost": true, "removed": false, "leaving": true} {
		if _, known := table.Of(id); known != want {
			t.Errorf("%s: known is %v, want %v", id, known, want)
		}
	}
}
