package recovery

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/internal/node/logtest"
)

// Another node's published index proves that an entry was committed, even if the
// chosen directory does not record that.
func TestEntriesPublishedByAnyNodeCountAsCommitted(t *testing.T) {
	t.Parallel()
	early := newDir(t)
	logtest.AppendEpoch(t, early, 7)
	logtest.AppendEpoch(t, early, 7)
	d := survey(t, copyOf(t, early))
	d.raft.shown.Index, d.Shown, d.committed = 1, 1, 1
	e := survey(t, copyOf(t, early))
	if alone, err := ChooseSurvivor([]*Survivor{d}); err != nil || alone.Unsure != 3 {
		t.Errorf("alone: %+v, %v", alone, err)
	}
	if both, err := ChooseSurvivor([]*Survivor{d, e}); err != nil || both.Unsure != 2 {
		t.Errorf("both: %+v, %v", both, err)
	}
}

// The directory with the longest log is the best, however far the others have
// published their state.
func TestRecoveryPrefersTheDirWithTheLongestLog(t *testing.T) {
	t.Parallel()
	whole := newDir(t)
	behind, ahead := survey(t, copyOf(t, whole)), survey(t, copyOf(t, whole))
	goesOn := copyOf(t, whole)
	logtest.AppendEpoch(t, goesOn, 9)
	longer := survey(t, goesOn)
	longer.raft.shownKnown, longer.Shown = false, 0 // its published index is unknown
	if o, err := ChooseSurvivor([]*Survivor{behind, ahead, longer}); assert.NoError(t, err) {
		assert.Same(t, longer, o.Best)
		assert.Empty(t, o.Lost)
		assert.Equal(t, 1, o.Unsure, "Unsure")
	}
	// In a tie, a voter is preferred.
	behind.Members = nil
	if o, err := ChooseSurvivor([]*Survivor{behind, ahead}); assert.NoError(t, err) {
		assert.Same(t, ahead, o.Best)
		assert.Contains(t, o.Why, "all intact directories end at the same entry")
	}
}

// Choosing a directory other than the best one reports the entries that would be lost.
func TestChoosingAnOlderDirReportsTheLostEntries(t *testing.T) {
	t.Parallel()
	whole := newDir(t)
	early, late := copyOf(t, whole), copyOf(t, whole)
	logtest.AppendEpoch(t, early, 7)
	logtest.AppendEpoch(t, early, 7)
	first := logtest.AppendEpoch(t, late, 8)
	last := logtest.AppendEpoch(t, late, 8)
	shorter, a, b := survey(t, whole), survey(t, early), survey(t, late)
	judge := func(chosen *Survivor) *Outlook {
		o, err := ChooseSurvivor([]*Survivor{shorter, a, b})
		require.NoError(t, err)
		require.Same(t, b, o.Best)
		require.Same(t, b, o.From())
		o.Choose(chosen)
		if o.Best != b || o.From() != chosen {
			t.Errorf("the best is %s, taken is %s", o.Best.Dir, o.From().Dir)
		}
		return o
	}
	for _, tt := range []struct {
		fact  string
		taken *Survivor
		want  []Loss
	}{
		{"the best", b, []Loss{{Of: a, From: first, To: last, Never: true}}},
		{"the shortest", shorter, []Loss{{Of: a, From: first, To: last, Never: true}, {Of: b, From: first, To: last}}},
		{"a diverged log", a, []Loss{{Of: b, From: first, To: last}}},
	} {
		if o := judge(tt.taken); !slices.Equal(o.Lost, tt.want) || o.Costs() {
			t.Errorf("%s: lost %+v, want %+v", tt.fact, o.Lost, tt.want)
		}
	}

	// The newest log is in an unusable directory. Its extra entries may have been
	// committed.
	b.Sealed = "its key is missing"
	if o, err := ChooseSurvivor([]*Survivor{shorter, a, b}); assert.NoError(t, err) {
		assert.Same(t, a, o.Best)
		if want := []Loss{{Of: b, From: first, To: last}}; !slices.Equal(o.Lost, want) {
			t.Errorf("Lost = %+v, want %+v", o.Lost, want)
		}
		assert.Regexp(t, "^it has the latest log entry among the intact directories", o.Why)
	}
	b.Sealed = ""

	// Entries that the best directory has published were acknowledged, and the chosen
	// log diverges from them.
	b.Shown, b.raft.shown.Index, b.raft.shown.Term = first, first, 8
	if o := judge(a); !o.Costs() || !slices.Equal(o.Lost, []Loss{{Of: b, From: first, To: first, Acknowledged: true}, {Of: b, From: last, To: last}}) {
		t.Errorf("lost %+v", o.Lost)
	}
	b.Shown, b.raft.shown.Index = last, last
	if o := judge(a); !slices.Equal(o.Lost, []Loss{{Of: b, From: first, To: last, Acknowledged: true}}) {
		t.Errorf("lost %+v", o.Lost)
	}
	// The best directory's published index covers the whole shortest log, so none of
	// its entries is in doubt.
	shorter.Shown, shorter.committed, a.Shown, a.committed = 0, 0, 0, 0
	if o := judge(shorter); o.Unsure != 0 {
		t.Errorf("of %d changes it is not known whether they were committed", o.Unsure)
	}
	costly := judge(shorter)
	assert.True(t, costly.Costs(), "Costs")
	assert.GreaterOrEqual(t, shorter.LastIndex, uint64(2), "LastIndex")
	if want := []Loss{{Of: b, From: first, To: last, Acknowledged: true}}; !slices.Equal(costly.Lost[1:], want) {
		t.Errorf("Lost[1:] = %+v, want %+v", costly.Lost[1:], want)
	}
}
