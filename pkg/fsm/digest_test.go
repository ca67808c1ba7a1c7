package fsm

import (
	"bytes"
	"slices"
	"testing"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/pkg/publish"
	"github.com/cpctl/cpctl/pkg/snapshot"
	"github.com/cpctl/cpctl/pkg/store"
)

// The digests of about the last thousand indexes are kept, and do not depend on how
// the entries were batched.
func TestStateDigestsOfRecentIndexesAreKept(t *testing.T) {
	log := releasedLog(t)
	var want map[uint64]string
	for _, size := range []int{1, 7, 64} {
		f, _ := start(t, store.NewImage())
		got := map[uint64]string{}
		for batch := range slices.Chunk(log, size) {
			f.ApplyBatch(batch)
			if d, ok := f.DigestAt(f.Image().Index); !ok || d != f.Image().StateDigest() {
				t.Fatalf("in batches of %d, at index %d: %q, want %q",
					size, f.Image().Index, d, f.Image().StateDigest())
			}
			for _, e := range batch {
				got[e.Index], _ = f.DigestAt(e.Index)
			}
		}
		if want == nil {
			want = got
		}
		for _, e := range log {
			if got[e.Index] != want[e.Index] || got[e.Index] == "" {
				t.Errorf("in batches of %d, index %d: %q, want %q", size, e.Index, got[e.Index], want[e.Index])
			}
		}
	}

	f, _ := start(t, store.NewImage())
	for i := uint64(1); i <= 3*recentLength; i += 2 { // leave gaps, as Raft's internal entries do
		f.Apply(configurationEntry(i))
	}
	last := f.Image().Index
	for _, c := range []struct {
		index uint64
		known bool
	}{
		{index: last, known: true},
		{index: last - 1, known: false},
		{index: last - recentLength + 2, known: true},
		{index: last - recentLength, known: false},
		{index: last + 2, known: false},
		{index: 0, known: false},
	} {
		if _, ok := f.DigestAt(c.index); ok != c.known {
			t.Errorf("index %d of %d is known: %v, want %v", c.index, last, ok, c.known)
		}
	}
}

// Digests from before the state was replaced do not describe the new state's history.
func TestReplacingTheStateClearsOldDigests(t *testing.T) {
	log := releasedLog(t)
	whole, _ := start(t, store.NewImage())
	whole.ApplyBatch(log)
	for fact, other := range map[string]func(f *FSM) error{
		"installed": func(f *FSM) error { return restore(f, archive(t, whole.Image())) },
		"adopted":   func(f *FSM) error { return f.Adopt(reread(t, whole.Image())) },
	} {
		f, o := start(t, store.NewImage())
		f.ApplyBatch(log[:10])
		o.events = nil
		if err := other(f); err != nil {
			t.Fatal(err)
		}
		d, ok := f.DigestAt(whole.Image().Index)
		assert.True(t, ok, "%s: the digest must be known", fact)
		assert.Equal(t, whole.Image().StateDigest(), d, fact)
		if _, ok := f.DigestAt(log[9].Index); ok {
			t.Errorf("%s: the digest of index %d is still known", fact, log[9].Index)
		}
		if len(o.events) != 2 {
			t.Errorf("%s: told %v", fact, o.events)
		}
	}
}

// Adopt also accepts an older state, and later entries are then applied on top of it.
func TestStateCanBeReplacedByAnOlderOne(t *testing.T) {
	log := releasedLog(t)
	whole, _ := start(t, store.NewImage())
	whole.ApplyBatch(log)
	half, _ := start(t, store.NewImage())
	half.ApplyBatch(log[:len(log)/2])

	f := New(Config{Image: store.NewImage(), ClusterID: func() string { return cluster }, Files: nowhere{},
		Commit: func(publish.Committed) error { return nil }, Stop: func(err error) { t.Error(err) }})
	f.ApplyBatch(append(slices.Clone(log[:5]), tenantEntry(t, log[5].Index, "wrong")))
	f.ApplyBatch(log[6:])
	if err := f.Adopt(reread(t, half.Image())); err != nil {
		t.Fatal(err)
	}
	if f.Image().Index != half.Image().Index {
		t.Errorf("at index %d, want %d", f.Image().Index, half.Image().Index)
	}
	for _, e := range log[len(log)/2-3:] { // Raft may redeliver entries that are already applied
		f.Apply(e)
	}
	if got, want := f.Image().StateDigest(), whole.Image().StateDigest(); got != want {
		t.Errorf("the state is %s, want %s", got, want)
	}
}

// reread returns an independent copy of img.
func reread(t *testing.T, img *store.Image) *store.Image {
	t.Helper()
	c, err := snapshot.Read(bytes.NewReader(archive(t, img)), snapshot.Limits{})
	if err != nil {
		t.Fatal(err)
	}
	return c.Image
}

// BenchmarkRecordDigest measures the cost of recording the digest for each entry.
func BenchmarkRecordDigest(b *testing.B) {
	f := New(Config{Image: store.NewImage()})
	f.tx.SetCounters(store.Counters{Revision: 1})
	var e raft.Log
	for b.Loop() {
		e.Index++
		f.recent.record(e.Index, f.tx.StateSum())
	}
}
