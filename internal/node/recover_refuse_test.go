package node

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/internal/base/disk"
	"github.com/cpctl/cpctl/internal/node/nodedir"
	"github.com/cpctl/cpctl/internal/node/recovery"
	"github.com/cpctl/cpctl/pkg/store"
)

func TestRecoverRejectsAFormerMember(t *testing.T) {
	t.Parallel()
	whole, _ := aloneNode(t)
	for phase, says := range map[string]string{
		nodedir.PhaseLeft:    "it has left the cluster: as ana asked",
		nodedir.PhaseRemoved: "it was removed from the cluster: as ana asked",
	} {
		dir := copyDir(t, whole)
		d := &nodedir.Dir{Path: dir, Disk: disk.Real{}}
		id, err := d.Load()
		if err != nil {
			t.Fatal(err)
		}
		if err := d.SaveGone(id, phase, "as ana asked"); err != nil {
			t.Fatal(err)
		}
		before := dirContents(t, dir)
		s := survey(t, dir)
		assert.False(t, s.Intact(), "%s: Whole", phase)
		assert.Equal(t, says, s.Gone, phase)
		assert.Equal(t, []string{says}, s.Faults, phase)
		if o, err := recovery.ChooseSurvivor([]*recovery.Survivor{s}); assert.NoError(t, err, phase) {
			assert.Nil(t, o.Best, "%s: Best", phase)
		}
		if _, err := s.Recover(time.Now()); !errors.Is(err, store.ErrRefused) || !strings.Contains(err.Error(), says) {
			t.Errorf("%s: recovered: %v", phase, err)
		}
		if dirContents(t, dir) != before {
			t.Errorf("%s: the directory was changed", phase)
		}
	}
}

func TestRecoverRejectsTwoUnfinishedRecoveries(t *testing.T) {
	t.Parallel()
	whole, _ := aloneNode(t)
	all := make([]*recovery.Survivor, 3)
	for i := range all {
		all[i] = survey(t, copyDir(t, whole))
	}
	all[1].Begun = 2
	if o, err := recovery.ChooseSurvivor(all); err != nil || o.Best != all[1] {
		t.Errorf("one: %+v, %v", o, err)
	}
	all[2].Begun, all[2].Generation = 2, 2 // simulates a recovery that was interrupted during its last steps
	_, err := recovery.ChooseSurvivor(all)
	assert.ErrorIs(t, err, store.ErrRefused, "two interrupted recoveries")
	assert.ErrorContains(t, err, all[1].Dir, "two interrupted recoveries")
	assert.ErrorContains(t, err, all[2].Dir, "two interrupted recoveries")
}

// Logs that end at the same entry must yield the same state. Otherwise one of them is
// wrong.
func TestRecoverReportsDivergedStates(t *testing.T) {
	t.Parallel()
	whole, _ := aloneNode(t)
	a, b, c := survey(t, copyDir(t, whole)), survey(t, copyDir(t, whole)), survey(t, copyDir(t, whole))
	if o, err := recovery.ChooseSurvivor([]*recovery.Survivor{a, b}); err != nil || len(o.Differ) > 0 {
		t.Errorf("two that are alike: %+v, %v", o, err)
	}
	tx := b.Image.Begin()
	counters := b.Image.Counters()
	counters.Time++
	tx.SetCounters(counters)
	b.Image, _ = tx.Freeze(b.Image.Index, b.Image.Term)
	o, err := recovery.ChooseSurvivor([]*recovery.Survivor{a, b, c})
	require.NoError(t, err)
	require.Len(t, o.Differ, 1)
	assert.Same(t, a, o.Differ[0][0])
	assert.Same(t, b, o.Differ[0][1])
	assert.Contains(t, o.Why, "their states differ")
	b.LastIndex++ // logs of different lengths may yield different states
	if o, err := recovery.ChooseSurvivor([]*recovery.Survivor{a, b, c}); err != nil || len(o.Differ) > 0 {
		t.Errorf("with another end: %+v, %v", o, err)
	}
}
