package recovery

import (
	"slices"
	"strings"
	"testing"

	"github.com/cpctl/cpctl/pkg/node/internal/logtest"
)

// How far another node has shown its state says that an entry was committed, though the
// directory to go on from does not know.
func TestChangesThatAnotherHasShownAreNotUnsure(t *testing.T) {
	t.Parallel()
	early := newDir(t)
	logtest.AppendEpoch(t, early, 7)
	logtest.AppendEpoch(t, early, 7)
	d := survey(t, copyOf(t, early))
	d.raft.shown.Index, d.Shown, d.committed = 1, 1, 1
	e := survey(t, copyOf(t, early))
	if alone, err := Judge([]*Survivor{d}); err != nil || alone.Unsure != 3 {
		t.Errorf("alone: %+v, %v", alone, err)
	}
	if both, err := Judge([]*Survivor{d, e}); err != nil || both.Unsure != 2 {
		t.Errorf("both: %+v, %v", both, err)
	}
}

// A log that goes further than another, and is damaged, has a share in what is
// known to be lost; one that is whole has none, whatever it has shown.
func TestHowFarANodeHasShownItsStateIsNoReasonToTakeIt(t *testing.T) {
	t.Parallel()
	whole := newDir(t)
	behind, ahead := survey(t, copyOf(t, whole)), survey(t, copyOf(t, whole))
	goesOn := copyOf(t, whole)
	logtest.AppendEpoch(t, goesOn, 9)
	longer := survey(t, goesOn)
	longer.raft.shownKnown, longer.Shown = false, 0 // it had shown nothing of late
	if o, err := Judge([]*Survivor{behind, ahead, longer}); err != nil || o.Best != longer || len(o.Lost) > 0 || o.Unsure != 1 {
		t.Errorf("%+v, %v", o, err)
	}
	// Two that are alike: the one that votes goes first.
	behind.Members = nil
	if o, err := Judge([]*Survivor{behind, ahead}); err != nil || o.Best != ahead || !strings.Contains(o.Why, "all intact directories end at the same entry") {
		t.Errorf("%+v, %v", o, err)
	}
}

// Whoever takes another than the best is told what the best has more.
func TestWhatAnotherThanTheBestWouldCost(t *testing.T) {
	t.Parallel()
	whole := newDir(t)
	early, late := copyOf(t, whole), copyOf(t, whole)
	logtest.AppendEpoch(t, early, 7)
	logtest.AppendEpoch(t, early, 7)
	first := logtest.AppendEpoch(t, late, 8)
	last := logtest.AppendEpoch(t, late, 8)
	shorter, a, b := survey(t, whole), survey(t, early), survey(t, late)
	judge := func(chosen *Survivor) *Outlook {
		o, err := Judge([]*Survivor{shorter, a, b})
		if err != nil || o.Best != b || o.From() != b {
			t.Fatalf("%+v, %v", o, err)
		}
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
		{"one that has gone another way", a, []Loss{{Of: b, From: first, To: last}}},
	} {
		if o := judge(tt.taken); !slices.Equal(o.Lost, tt.want) || o.Costs() {
			t.Errorf("%s: lost %+v, want %+v", tt.fact, o.Lost, tt.want)
		}
	}

	// The latest log is in a directory that cannot be used: what it has more than the
	// best may have been committed.
	b.Sealed = "its key is missing"
	if o, err := Judge([]*Survivor{shorter, a, b}); err != nil || o.Best != a || !slices.Equal(o.Lost, []Loss{{Of: b, From: first, To: last}}) || !strings.HasPrefix(o.Why, "it has the latest log entry among the intact directories") {
		t.Errorf("%v: %+v, %s", err, o.Lost, o.Why)
	}
	b.Sealed = ""

	// What the best has shown was acknowledged, and stands where this one went astray.
	b.Shown, b.raft.shown.Index, b.raft.shown.Term = first, first, 8
	if o := judge(a); !o.Costs() || !slices.Equal(o.Lost, []Loss{{Of: b, From: first, To: first, Acknowledged: true}, {Of: b, From: last, To: last}}) {
		t.Errorf("lost %+v", o.Lost)
	}
	b.Shown, b.raft.shown.Index = last, last
	if o := judge(a); !slices.Equal(o.Lost, []Loss{{Of: b, From: first, To: last, Acknowledged: true}}) {
		t.Errorf("lost %+v", o.Lost)
	}
	// All of the shortest is in what the best has shown, if nobody else has shown anything.
	shorter.Shown, shorter.committed, a.Shown, a.committed = 0, 0, 0, 0
	if o := judge(shorter); o.Unsure != 0 {
		t.Errorf("of %d changes it is not known whether they were committed", o.Unsure)
	}
	if o := judge(shorter); !o.Costs() || shorter.LastIndex < 2 || !slices.Equal(o.Lost[1:], []Loss{{Of: b, From: first, To: last, Acknowledged: true}}) {
		t.Errorf("lost %+v", o.Lost)
	}
}
