package fsm

import (
	"bytes"
	"context"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/pkg/publish"
	"github.com/cpctl/cpctl/pkg/snapshot"
	"github.com/cpctl/cpctl/pkg/store"
)

// Nothing of the old state remains, and later entries apply on top of the archive.
func TestRestoreReplacesTheState(t *testing.T) {
	log := releasedLog(t)
	steady, _ := start(t, store.NewImage())
	for _, at := range []int{20, len(log) / 2, len(log) - 1} {
		leader, _ := start(t, store.NewImage())
		leader.ApplyBatch(log[:at])
		b := archive(t, leader.Image())

		f, o := start(t, store.NewImage())
		f.ApplyBatch([]*raft.Log{tenantEntry(t, 1, "stale"), epochEntry(t, 2), tenantEntry(t, 3, "initech")})
		old := f.Image()
		before := old.StateDigest()
		o.events = nil
		waited := make(chan error, 1)
		ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
		go func() { waited <- f.Wait(ctx, log[at-1].Index) }()
		if err := restore(f, b); err != nil {
			t.Fatal(err)
		}
		if err := <-waited; err != nil {
			t.Errorf("waiting for what the archive brought: %v", err)
		}
		cancel()
		img := f.Image()
		assert.Equal(t, log[at-1].Index, img.Index, "index restored at %d", at)
		assert.Equal(t, log[at-1].Term, img.Term, "term restored at %d", at)
		assert.Equal(t, leader.Image().StateDigest(), img.StateDigest(), "digest restored at %d", at)
		assert.Nil(t, img.Get(store.TenantPath("stale")), "stale tenant after the restore at %d", at)
		if assert.Len(t, o.events, 2, "calls of the restore at %d", at) {
			assert.Regexp(t, "^commit", o.events[0], "the restore at %d must first write the marker", at)
			assert.Regexp(t, "^replace", o.events[1], "the restore at %d must then replace all files", at)
		}
		if old.StateDigest() != before || old.Get(store.TenantPath("stale")) == nil {
			t.Error("the image that readers held changed")
		}
		if !bytes.Equal(persisted(t, f), b) {
			t.Error("the archive of the restored state is another")
		}
		f.ApplyBatch(log[at:])
		if steady.Image().Index == 0 {
			steady.ApplyBatch(log)
		}
		if got, want := f.Image().StateDigest(), steady.Image().StateDigest(); got != want {
			t.Errorf("after the rest of the log the state is %s, want %s", got, want)
		}
	}
}

// The state never moves backward. Raft continues from the archive's index, and entries
// that are already applied are skipped.
func TestRestoreIgnoresAnArchiveThatIsNotNewer(t *testing.T) {
	log := releasedLog(t)
	for _, at := range []int{10, len(log) - 1, len(log)} {
		leader, _ := start(t, store.NewImage())
		leader.ApplyBatch(log[:at])
		f, o := start(t, store.NewImage())
		f.ApplyBatch(log)
		shown := f.Image()
		o.events = nil
		if err := restore(f, archive(t, leader.Image())); err != nil {
			t.Fatal(err)
		}
		for _, e := range log[at:] {
			if out := f.Apply(e); out != nil {
				t.Errorf("entry %d was known and is answered with %v", e.Index, out)
			}
		}
		if f.Image() != shown || len(o.events) > 0 {
			t.Errorf("an archive of index %d moved index %d to %d, and caused %v",
				leader.Image().Index, shown.Index, f.Image().Index, o.events)
		}
		next := tenantEntry(t, shown.Index+1, "after")
		out, ok := f.Apply(next).(*Outcome)
		require.True(t, ok, "the next entry must have an outcome")
		assert.Nil(t, out.Results[0].Refusal)
		assert.NotNil(t, f.Image().Get(store.TenantPath("after")), "tenant of the next entry")
	}
}

// An archive is restored completely or not at all, and the state machine stays usable.
func TestRestoreOfADamagedArchiveChangesNothing(t *testing.T) {
	leader, _ := start(t, store.NewImage())
	leader.ApplyBatch([]*raft.Log{tenantEntry(t, 8, "acme"), epochEntry(t, 9)})
	good := archive(t, leader.Image())
	flipped := slices.Clone(good)
	flipped[len(flipped)/2] ^= 1
	var foreign bytes.Buffer
	if err := snapshot.Write(&foreign, leader.Image(), "0198f0c2-0000-7000-8000-000000000000"); err != nil {
		t.Fatal(err)
	}
	for fact, c := range map[string]struct {
		b    []byte
		want error
	}{
		"empty":               {nil, store.ErrIntegrity},
		"a text file":         {[]byte("tenants:\n- acme\n"), store.ErrIntegrity},
		"cut short":           {good[:len(good)-20], store.ErrIntegrity},
		"cut in the middle":   {good[:len(good)/2], store.ErrIntegrity},
		"with a flipped bit":  {flipped, store.ErrIntegrity},
		"with trailing bytes": {append(slices.Clone(good), 0), store.ErrIntegrity},
		"of another cluster":  {foreign.Bytes(), nil},
	} {
		f, o := start(t, store.NewImage())
		f.Apply(tenantEntry(t, 1, "mine"))
		shown := f.Image()
		o.events = nil
		if err := restore(f, c.b); c.want != nil {
			assert.ErrorIs(t, err, c.want, "an archive %s", fact)
		} else {
			assert.Error(t, err, "an archive %s", fact)
		}
		assert.Same(t, shown, f.Image(), "visible image after an archive %s", fact)
		assert.Empty(t, o.events, "calls after an archive %s", fact)
		assert.Empty(t, o.stops, "stops after an archive %s", fact)
		if _, err := f.Snapshot(); err != nil {
			t.Errorf("after an archive %s: %v", fact, err)
		}
		out, ok := f.Apply(tenantEntry(t, 2, "next")).(*Outcome)
		if assert.True(t, ok, "the entry after an archive %s must have an outcome", fact) {
			assert.Nil(t, out.Results[0].Refusal, "the entry after an archive %s", fact)
			assert.Equal(t, 2, f.Image().Counts().Tenants, "tenants after an archive %s", fact)
		}
	}
}

// One replica only applies entries. The other is rebuilt every few entries,
// alternately from an archive and from its log.
func TestReplicasAgreeAfterRestoreAndReplay(t *testing.T) {
	log := releasedLog(t)
	steady, _ := start(t, store.NewImage())
	restarted, _ := start(t, store.NewImage())
	for i, e := range log {
		steady.Apply(e)
		restarted.Apply(e)
		if i%8 != 0 {
			continue
		}
		b := persisted(t, restarted)
		if restarted, _ = start(t, store.NewImage()); i%16 == 0 {
			if err := restore(restarted, b); err != nil {
				t.Fatalf("entry %d: %v", e.Index, err)
			}
		} else if err := restarted.Replay(log[:i+1]); err != nil {
			t.Fatalf("entry %d: %v", e.Index, err)
		} else {
			restarted.Apply(e) // Raft may deliver an entry twice
		}
		got, want := restarted.Image(), steady.Image()
		require.Equal(t, want.StateDigest(), got.StateDigest(), "digest after entry %d", e.Index)
		require.Equal(t, want.Index, got.Index, "index after entry %d", e.Index)
		require.Equal(t, want.Term, got.Term, "term after entry %d", e.Index)
	}
	if !bytes.Equal(persisted(t, restarted), persisted(t, steady)) {
		t.Error("their archives differ")
	}
}

// Only a state machine that cannot be ahead of Raft goes back to an older archive.
func TestRestoreOfAnOlderArchive(t *testing.T) {
	leader, _ := start(t, store.NewImage())
	leader.Apply(tenantEntry(t, 1, "acme"))
	older := archive(t, leader.Image())
	for _, c := range []struct {
		name      string
		config    Config
		prepare   func(*FSM) error
		wantIndex uint64
	}{
		{name: "plain", wantIndex: 1},
		{name: "Image", config: Config{Image: store.NewImage()}, wantIndex: 2},
		{name: "Commit", config: Config{Commit: func(publish.Committed) error { return nil }}, wantIndex: 2},
		{name: "Replay", prepare: func(f *FSM) error { return f.Replay(nil) }, wantIndex: 2},
		{name: "Adopt", prepare: func(f *FSM) error { return f.Adopt(store.NewImage()) }, wantIndex: 2},
		{name: "Restarted", prepare: func(f *FSM) error { f.Restarted(); return nil }, wantIndex: 2},
	} {
		t.Run(c.name, func(t *testing.T) {
			c.config.ClusterID = func() string { return cluster }
			f := New(c.config)
			if c.prepare != nil {
				if err := c.prepare(f); err != nil {
					t.Fatal(err)
				}
			}
			f.ApplyBatch([]*raft.Log{tenantEntry(t, 1, "acme"), tenantEntry(t, 2, "mistake")})
			if err := restore(f, older); err != nil || f.Image().Index != c.wantIndex {
				t.Errorf("Restore = %v at index %d, want nil at index %d", err, f.Image().Index, c.wantIndex)
			}
		})
	}
}
