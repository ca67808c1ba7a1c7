package restore

import (
	"errors"
	"strings"
	"testing"

	"github.com/cpctl/cpctl/internal/node/diskspace"
	"github.com/cpctl/cpctl/pkg/store"
)

// hugeDisk reports unlimited disk space.
func hugeDisk() (diskspace.Voter, bool) { return diskspace.Voter{}, true }

func TestRestoreRejectsAnArchiveOverTheSizeLimit(t *testing.T) {
	r := New(Options{LeastRoom: hugeDisk})
	if err := r.checkRoom(spaceNeeded{staged: store.MaxStage}); err != nil {
		t.Errorf("as much as a stage may hold: %v", err)
	}
	err := r.checkRoom(spaceNeeded{staged: store.MaxStage + 1<<20})
	if !errors.Is(err, store.ErrRefused) || !strings.Contains(err.Error(), "513.0 MiB of objects, but the limit for a running cluster is 512.0 MiB") {
		t.Errorf("more: %v", err)
	}
}
