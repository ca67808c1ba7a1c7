package recovery

import (
	"errors"
	"testing"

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
		{"before the rekey", older, mutation.Rollover{}},
		{"before the switch", older, mutation.Rollover{Next: newer}},
		{"after the new key was lost", older, mutation.Rollover{Past: []mutation.PastKey{{KeyName: newer, Replaced: true}}}},
		{"after the switch", newer, mutation.Rollover{Old: older}},
		{"after the rekey", newer, mutation.Rollover{Past: []mutation.PastKey{{KeyName: older}}}},
	} {
		tx := store.NewImage().Begin()
		err := errors.Join(tx.PutSystem(applier.ClusterPath, mutation.Found{KeyCheck: tt.active.Check}), tx.PutSystem(applier.RekeyPath, tt.roll))
		if err != nil {
			t.Fatal(err)
		}
		archive, _ := tx.Freeze(1, 1)
		if !isOlderKey(archive, older.Check, newer.Check) {
			t.Errorf("%s: isOlderKey(older, newer) = false", tt.name)
		}
		if isOlderKey(archive, newer.Check, older.Check) {
			t.Errorf("%s: isOlderKey(newer, older) = true", tt.name)
		}
	}
}
