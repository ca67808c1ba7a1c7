package fsm

import (
	"bytes"
	"errors"
	"fmt"
	"testing"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/pkg/snapshot"
	"github.com/cpctl/cpctl/pkg/store"
)

// Raft keeps applying entries during Persist, which must write the state as of
// Snapshot. With -race, this test also shows that the two share no mutable data.
func TestPersistIsUnaffectedByConcurrentApplies(t *testing.T) {
	log := releasedLog(t)
	f, _ := start(t, store.NewImage())
	half := len(log) / 2
	f.ApplyBatch(log[:half])
	want := archive(t, f.Image())
	frozen, err := f.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	f.Apply(log[half])           // Raft also applies entries before Persist starts
	more := make(chan *raft.Log) // one entry is applied per write to the sink
	applied := make(chan struct{})
	go func() {
		defer close(applied)
		for e := range more {
			f.Apply(e)
		}
	}()
	rest := log[half+1:]
	s := sink{before: func(int) error {
		if len(rest) > 0 {
			more <- rest[0]
			rest = rest[1:]
		}
		return nil
	}}
	err = frozen.Persist(&s)
	written := s.writes
	for _, e := range rest {
		more <- e
	}
	close(more)
	<-applied
	frozen.Release()
	if err != nil || !bytes.Equal(s.Bytes(), want) {
		t.Errorf("persisted beside %d entries: %v, %d bytes, want %d, the same as at rest",
			len(log)-half-len(rest), err, s.Len(), len(want))
	}
	if written < 2 || bytes.Equal(archive(t, f.Image()), want) {
		t.Errorf("%d writes: nothing was applied meanwhile", written)
	}
	c, err := snapshot.Read(&s, snapshot.Limits{})
	require.NoError(t, err)
	assert.Equal(t, log[half-1].Index, c.Image.Index, "index of the archive")
	assert.Equal(t, log[half-1].Term, c.Manifest.Term, "term of the archive")
}

// Raft labels a snapshot with the last index that it has delivered. That label is
// wrong while the state is ahead of it.
func TestSnapshotWaitsUntilRaftHasCaughtUp(t *testing.T) {
	log := []*raft.Log{tenantEntry(t, 1, "a"), configurationEntry(2), tenantEntry(t, 4, "b"), epochEntry(t, 5)}
	refused := func(f *FSM, fact string) {
		t.Helper()
		_, err := f.Snapshot()
		assert.ErrorContains(t, err, "catching up after startup", fact)
		assert.ErrorContains(t, err, " of 5", fact)
	}
	redeliver := func(f *FSM, from int) {
		t.Helper()
		for _, e := range log[from : len(log)-1] {
			f.Apply(e)
			refused(f, "delivered again in part")
		}
		f.Apply(log[len(log)-1])
		c, err := snapshot.Read(bytes.NewReader(persisted(t, f)), snapshot.Limits{})
		if err != nil || c.Image.Index != 5 {
			t.Errorf("the archive is of index %d, %v, want 5", c.Image.Index, err)
		}
	}
	f, _ := start(t, store.NewImage())
	if err := f.Replay(log); err != nil {
		t.Fatal(err)
	}
	refused(f, "replayed before raft started")
	redeliver(f, 0)

	f.Restarted()
	refused(f, "between two rafts")
	redeliver(f, 0)

	whole := f.Image()
	f, _ = start(t, whole)
	refused(f, "started from a snapshot with a log behind it")
	f.Apply(configurationEntry(5))
	persisted(t, f)

	older, _ := start(t, store.NewImage())
	older.ApplyBatch(log[:2])
	if err := restore(f, archive(t, older.Image())); err != nil {
		t.Fatal(err)
	}
	refused(f, "given an older archive")
	redeliver(f, 2)
}

func TestPersistCancelsTheSinkOnWriteErrors(t *testing.T) {
	f, _ := start(t, store.NewImage())
	f.ApplyBatch(releasedLog(t))
	full := errors.New("no space left on device")
	whole := sink{}
	frozen, err := f.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	if err := frozen.Persist(&whole); err != nil {
		t.Fatal(err)
	}
	for n := 1; n <= whole.writes; n++ {
		s := sink{before: func(i int) error {
			if i >= n {
				return full
			}
			return nil
		}}
		err := frozen.Persist(&s)
		when := fmt.Sprintf("write %d of %d fails", n, whole.writes)
		require.ErrorIs(t, err, full, when)
		require.ErrorContains(t, err, s.ID(), when)
		require.Equal(t, 1, s.cancelled, "%s: calls of Cancel", when)
		require.Zero(t, s.closed, "%s: calls of Close", when)
	}
	s := sink{closeFail: full}
	if err := frozen.Persist(&s); !errors.Is(err, full) || s.cancelled != 0 {
		t.Errorf("the last step fails: %v, cancelled %d times", err, s.cancelled)
	}
	if got := persisted(t, f); !bytes.Equal(got, whole.Bytes()) {
		t.Error("after the failures the archive is another")
	}
}

func TestSnapshotIsDueAfterManyChanges(t *testing.T) {
	due := func(f *FSM, fact string, want bool) {
		t.Helper()
		if f.SnapshotDue(false) != want {
			t.Errorf("%s: a snapshot is due: %t, want %t", fact, !want, want)
		}
	}
	log := releasedLog(t)
	f, _ := start(t, store.NewImage())
	f.cfg.Replayed = 5
	due(f, "an empty state", false)
	f.ApplyBatch(log[:len(log)-1])
	due(f, "after the changes", true)

	frozen, err := f.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	if err := frozen.Persist(&sink{closeFail: errors.New("no space left on device")}); err == nil {
		t.Fatal("it was written on a full disk")
	}
	due(f, "after one that failed", true)
	f.Apply(log[len(log)-1]) // this entry comes after the snapshot was taken
	if err := frozen.Persist(&sink{}); err != nil {
		t.Fatal(err)
	}
	due(f, "after one that was written", false)
	f.cfg.Replayed = 0
	f.unsaved.Store(quietReplayed + 1)
	due(f, "after some changes, in the midst of others", false)
	if !f.SnapshotDue(true) {
		t.Error("after some changes, and in a quiet moment, no snapshot is due")
	}

	other, _ := start(t, store.NewImage())
	other.cfg.Replayed = 5
	other.ApplyBatch(log[:len(log)-1])
	if err := other.Adopt(f.Image()); err != nil {
		t.Fatal(err)
	}
	due(other, "with a state from elsewhere", false)

	restarted, _ := start(t, store.NewImage())
	restarted.cfg.Replayed = 5
	if err := restarted.Replay(log); err != nil {
		t.Fatal(err)
	}
	due(restarted, "before raft has delivered it again", false)
	restarted.ApplyBatch(log)
	due(restarted, "after a start that did all of it again", true)
	restarted.cfg.Hold = func() error { return errors.New("the state is wrong") }
	due(restarted, "while none may be taken", false)
}

func TestIdleSnapshotThresholdGrowsWithTheState(t *testing.T) {
	const clients = 16_000
	tx := store.NewImage().Begin()
	for i := range clients {
		id := fmt.Sprint("c", i)
		doc := fmt.Appendf(nil, "{\n  \"client_id\": %q,\n  \"tenant\": \"acme\"\n}\n", id)
		if err := tx.Load(store.ClientPath("acme", id), doc); err != nil {
			t.Fatal(err)
		}
	}
	img, _ := tx.Freeze(0, 0)
	f, _ := start(t, img)

	for changes, want := range map[int64]bool{quietReplayed + 1: false, clients / 8: false, clients/8 + 1: true} {
		f.unsaved.Store(changes)
		if got := f.SnapshotDue(true); got != want {
			t.Errorf("SnapshotDue(true) after %d changes to %d clients = %t, want %t", changes, clients, got, want)
		}
	}
}

func TestHoldPreventsSnapshots(t *testing.T) {
	for _, want := range []error{nil, errors.New("the state has diverged")} {
		f := New(Config{Replayed: 1, Hold: func() error { return want }})
		f.ApplyBatch([]*raft.Log{tenantEntry(t, 1, "acme"), tenantEntry(t, 2, "globex")})
		if _, err := f.Snapshot(); err != want {
			t.Errorf("Snapshot = %v, want %v", err, want)
		}
		if got := f.SnapshotDue(false); got != (want == nil) {
			t.Errorf("Hold returns %v: SnapshotDue = %t, want %t", want, got, want == nil)
		}
	}
}
