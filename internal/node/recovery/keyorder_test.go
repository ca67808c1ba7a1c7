package recovery

import (
	"errors"
	"testing"

	"github.com/cpctl/cpctl/internal/node/clusterinfo"
	"github.com/cpctl/cpctl/pkg/applier"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

func TestArchiveOfAnyPhaseShowsTheOlderKey(t *testing.T) {
	older, newer := mutation.KeyName{Check: "older"}, mutation.KeyName{Check: "newer"}
	for _, tt := range []struct {
		name   string
		active mutation.KeyName
		roll   mutation.Rollover
	}{
		{"before the switch", older, mutation.Rollover{Next: newer}},
		{"after the new key was lost", older, mutation.Rollover{Past: []mutation.PastKey{{KeyName: newer, Replaced: true}}}},
		{"after the switch", newer, mutation.Rollover{Old: older}},
		{"after the rekey", newer, mutation.Rollover{Past: []mutation.PastKey{{KeyName: older}}}},
	} {
		archive := archiveWithKeys(t, tt.active, tt.roll)
		if !isOlderKey(archive, older.Check, newer.Check) {
			t.Errorf("%s: isOlderKey(older, newer) = false", tt.name)
		}
		if isOlderKey(archive, newer.Check, older.Check) {
			t.Errorf("%s: isOlderKey(newer, older) = true", tt.name)
		}
	}
}

func TestArchiveOfARebuiltClusterShowsNoOrderOfItsInheritedKeys(t *testing.T) {
	first, second, own := mutation.KeyName{Check: "first"}, mutation.KeyName{Check: "second"}, mutation.KeyName{Check: "own"}
	finished := []mutation.PastKey{{KeyName: second, Roll: clusterinfo.InheritedRoll}}
	for name, roll := range map[string]mutation.Rollover{
		"rebuilt with only one of them": {},
		"before a rekey":                {Roll: clusterinfo.InheritedRoll, Old: second},
		"after the inherited rotation":  {Past: finished},
		"in its own rotation":           {Roll: "r", Next: own, Past: finished},
	} {
		archive := archiveWithKeys(t, first, roll)
		if isOlderKey(archive, first.Check, second.Check) || isOlderKey(archive, second.Check, first.Check) {
			t.Errorf("%s: isOlderKey = true for an inherited key", name)
		}
	}

	// The cluster's own rotation is an ordinary one, which a rekey resumes.
	archive := archiveWithKeys(t, own, mutation.Rollover{Roll: "r", Old: first, Past: finished})
	if !isOlderKey(archive, first.Check, own.Check) {
		t.Error("isOlderKey(first, own) = false")
	}
}

func archiveWithKeys(t *testing.T, active mutation.KeyName, roll mutation.Rollover) *store.Image {
	t.Helper()
	tx := store.NewImage().Begin()
	err := errors.Join(tx.PutSystem(applier.ClusterPath, mutation.Found{KeyCheck: active.Check}), tx.PutSystem(applier.RekeyPath, roll))
	if err != nil {
		t.Fatal(err)
	}
	archive, _ := tx.Freeze(1, 1)
	return archive
}
