package fsm

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// unreadable returns entries that this version must not skip, keyed by the expected
// error text.
func unreadable(index uint64) map[string]*raft.Log {
	command := func(level uint32, kind mutation.Kind) *raft.Log {
		mutations := []mutation.Mutation{{Kind: kind, Tenant: "acme"}}
		return entry(index, mutation.Command{ID: "r", Level: level, Mutations: mutations})
	}
	newer := mutation.Level + 1
	raw := func(b ...byte) *raft.Log { return &raft.Log{Index: index, Term: 2, Type: raft.LogCommand, Data: b} }
	tooNew := fmt.Sprintf("command requires cluster level %d, but this version of cpctl supports up to level %d",
		newer, mutation.Level)
	return map[string]*raft.Log{
		`unknown mutation type "tenant.merge"`: command(1, "tenant.merge"),
		tooNew:                                 command(newer, mutation.TenantDelete),
		"format version 9; this version of cpctl supports up to": raw(9, 1),
		"format version 0; this version of cpctl supports up to": raw(),
		"truncated": raw(1, 1, 40),
	}
}

// wantStopped checks that the state machine has stopped once, for the given reason,
// still serves its earlier state, and rejects further calls.
func wantStopped(t *testing.T, f *FSM, o *recorder, shown *store.Image, reason error, says string) {
	t.Helper()
	require.Len(t, o.stops, 1, "stops for %q", says)
	require.ErrorIs(t, o.stops[0], reason)
	require.ErrorContains(t, o.stops[0], says)
	events := len(o.events)
	out := f.ApplyBatch([]*raft.Log{tenantEntry(t, 1000, "late"), configurationEntry(1001)})
	require.Len(t, out, 2)
	assert.Same(t, ErrStopped, out[0], "result of a command after the stop")
	assert.Same(t, ErrStopped, out[1], "result of a configuration after the stop")
	assert.Same(t, ErrStopped, f.Apply(tenantEntry(t, 1002, "later")), "Apply after the stop")
	if _, err := f.Snapshot(); !errors.Is(err, ErrStopped) {
		t.Errorf("after the stop Snapshot = %v", err)
	}
	other, _ := start(t, store.NewImage())
	other.Apply(tenantEntry(t, 2000, "other"))
	if err := restore(f, archive(t, other.Image())); !errors.Is(err, ErrStopped) {
		t.Errorf("after the stop Restore = %v", err)
	}
	assert.Same(t, shown, f.Image(), "visible image after the stop")
	assert.Len(t, o.events, events, "calls after the stop")
	assert.Len(t, o.stops, 1)
}

// Skipping the entry would make this replica diverge silently. The node exits with
// code 12 on this error.
func TestUnreadableEntryStopsTheFSM(t *testing.T) {
	for says, bad := range unreadable(3) {
		for _, fact := range []string{"alone", "first of a batch", "last of a batch", "amid a batch"} {
			f, o := start(t, store.NewImage())
			f.Apply(tenantEntry(t, 1, "acme"))
			shown := f.Image()
			batch := map[string][]*raft.Log{
				"alone":            {bad},
				"first of a batch": {bad, tenantEntry(t, 4, "b")},
				"last of a batch":  {tenantEntry(t, 2, "a"), bad},
				"amid a batch":     {configurationEntry(2), bad, tenantEntry(t, 4, "b"), bad},
			}[fact]
			out := f.ApplyBatch(batch)
			at := slices.Index(batch, bad)
			for i, a := range out {
				if i >= at && a != ErrStopped {
					t.Errorf("%s, %s: entry %d is answered with %v", says, fact, batch[i].Index, a)
				}
			}
			if f.tx.Get(store.TenantPath("b")) != nil {
				t.Errorf("%s, %s: what came after it was applied", says, fact)
			}
			wantStopped(t, f, o, shown, mutation.ErrUnreadable, "log entry 3 (term 2): unreadable log entry: "+says)
		}
	}
}

// Replay runs before Raft starts, so it returns the error instead of calling Stop.
func TestReplayReturnsAnErrorForAnUnreadableEntry(t *testing.T) {
	for says, bad := range unreadable(2) {
		f, o := start(t, store.NewImage())
		err := f.Replay([]*raft.Log{tenantEntry(t, 1, "acme"), bad, tenantEntry(t, 3, "b")})
		assert.ErrorIs(t, err, mutation.ErrUnreadable, says)
		assert.ErrorContains(t, err, says)
		assert.Empty(t, o.stops, says)
		if f.Image().Index != 1 || f.Image().Get(store.TenantPath("b")) != nil {
			t.Errorf("%s: index %d is shown, want 1", says, f.Image().Index)
		}
	}
}

// The archive is intact, but this version cannot read it. The node exits with
// code 12, as for an unreadable entry.
func TestArchiveOfANewerLevelStopsTheFSM(t *testing.T) {
	tx := store.NewImage().Begin()
	tx.SetCounters(store.Counters{Level: mutation.Level + 1})
	newer, _ := tx.Freeze(20, 2)
	f, o := start(t, store.NewImage())
	f.Apply(tenantEntry(t, 1, "acme"))
	shown := f.Image()
	if err := restore(f, archive(t, newer)); !errors.Is(err, ErrStopped) {
		t.Errorf("Restore = %v, want %v", err, ErrStopped)
	}
	wantStopped(t, f, o, shown, store.ErrNewer, fmt.Sprintf("level %d", mutation.Level+1))
}

// A state becomes visible only after its index is written to the commit marker
// file.
func TestFailureToSaveTheCommitIndexStopsTheFSM(t *testing.T) {
	full := errors.New("no space left on device")
	for fact, do := range map[string]func(f *FSM){
		// The entry stays committed, although it is not visible here.
		"of a change":        func(f *FSM) { f.Apply(tenantEntry(t, 2, "b")) },
		"of a configuration": func(f *FSM) { f.Apply(configurationEntry(2)) },
		"of a restored state": func(f *FSM) {
			other, _ := start(t, store.NewImage())
			other.Apply(tenantEntry(t, 5, "other"))
			if err := restore(f, archive(t, other.Image())); !errors.Is(err, ErrStopped) {
				t.Errorf("Restore = %v, want %v: raft must not take it for installed", err, ErrStopped)
			}
		},
	} {
		f, o := start(t, store.NewImage())
		f.Apply(tenantEntry(t, 1, "acme"))
		shown := f.Image()
		o.commitFail, o.events = full, nil
		do(f)
		if len(o.events) != 1 || !strings.HasPrefix(o.events[0], "commit") {
			t.Errorf("%s: calls %v, want only the marker", fact, o.events)
		}
		wantStopped(t, f, o, shown, full, ErrMarker.Error())
		if !errors.Is(o.stops[0], ErrMarker) {
			t.Errorf("%s: stopped with %v, want %v", fact, o.stops[0], ErrMarker)
		}
	}
}

// Without Config.Stop, nobody would notice that the state machine ignores all later entries.
func TestStopPanicsByDefault(t *testing.T) {
	defer func() {
		if err, _ := recover().(error); err == nil || !strings.Contains(err.Error(), "log entry 1 ") {
			t.Errorf("got the panic %v, want one that names the entry", err)
		}
	}()
	New(Config{}).Apply(&raft.Log{Index: 1, Term: 1, Data: []byte("unreadable")})
}

func TestAdoptFailsIfTheStateCannotBecomeVisible(t *testing.T) {
	img, _ := store.NewImage().Begin().Freeze(5, 2)
	f, o := start(t, store.NewImage())
	shown := f.Image()
	full := errors.New("no space left on device")
	for _, commitErr := range []error{full, nil} { // the state machine stays stopped when the disk recovers
		o.commitFail = commitErr
		if err := f.Adopt(img); !errors.Is(err, ErrStopped) {
			t.Errorf("Commit returns %v: Adopt = %v, want %v", commitErr, err, ErrStopped)
		}
	}
	wantStopped(t, f, o, shown, full, ErrMarker.Error())
}

func TestApplyReportsNoSuccessIfTheCommitIndexIsNotSaved(t *testing.T) {
	f, o := start(t, store.NewImage())
	o.commitFail = errors.New("no space left on device")
	if got := f.Apply(tenantEntry(t, 1, "acme")); got != ErrStopped {
		t.Errorf("Apply = %v, want %v", got, ErrStopped)
	}
}
