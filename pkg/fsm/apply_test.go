package fsm

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

func TestApplyBatchReturnsAResultPerEntry(t *testing.T) {
	f, o := start(t, store.NewImage())
	twice := entry(5)
	globex, acme := tenantEntry(t, 5, "globex").Data[2:], tenantEntry(t, 6, "acme").Data[2:]
	twice.Data = slices.Concat([]byte{1, 2}, globex, acme)
	out := f.ApplyBatch([]*raft.Log{tenantEntry(t, 2, "acme"), configurationEntry(3), entry(4), twice})
	require.Len(t, out, 4)
	if out[1] != nil {
		t.Fatalf("the configuration entry has the result %#v, want none", out[1])
	}
	first := out[0].(*Outcome)
	assert.Equal(t, uint64(2), first.Index)
	require.Len(t, first.Results, 1)
	assert.Nil(t, first.Results[0].Refusal)
	if a := out[2].(*Outcome); a.Index != 4 || len(a.Results) != 0 {
		t.Errorf("an entry without commands: %+v", a)
	}
	a := out[3].(*Outcome)
	assert.Equal(t, uint64(5), a.Index)
	require.Len(t, a.Results, 2)
	assert.Nil(t, a.Results[0].Refusal, "the first of two commands")
	require.NotNil(t, a.Results[1].Refusal, "the second of two commands must be refused")
	assert.Equal(t, store.CodeExists, a.Results[1].Refusal.Code)
	img := f.Image()
	assert.Equal(t, uint64(5), img.Index, "index")
	assert.Equal(t, uint64(2), img.Term, "term")
	assert.Equal(t, uint64(2), img.Revision(), "revision")
	assert.NotNil(t, img.Get(store.TenantPath("globex")), "tenant globex")
	if want := []string{"commit 2.5", "publish 5"}; !slices.Equal(o.events, want) || len(o.stops) > 0 {
		t.Errorf("outside: %v, stops %v, want %v", o.events, o.stops, want)
	}
}

func TestApplyBatchRecordsTheIndexAndPublishes(t *testing.T) {
	f, o := start(t, store.NewImage())
	for _, c := range []struct {
		fact  string
		batch []*raft.Log
		want  string
	}{
		{fact: "a change is published", batch: []*raft.Log{tenantEntry(t, 1, "acme")}, want: "commit 2.1 publish 1"},
		{
			fact:  "a configuration moves the index",
			batch: []*raft.Log{configurationEntry(2)},
			want:  "commit 2.2 idle 2",
		},
		{
			fact:  "a refusal publishes nothing",
			batch: []*raft.Log{tenantEntry(t, 3, "acme")},
			want:  "commit 2.3 idle 3",
		},
		{
			fact:  "what is below system/ is not published",
			batch: []*raft.Log{epochEntry(t, 7)},
			want:  "commit 2.7 idle 7",
		},
		{
			fact:  "redelivered entries cause no calls",
			batch: []*raft.Log{epochEntry(t, 7), configurationEntry(2)},
			want:  "",
		},
		{fact: "an empty batch", batch: nil, want: ""},
		{
			fact:  "a batch is published once",
			batch: []*raft.Log{tenantEntry(t, 9, "a"), tenantEntry(t, 10, "b"), configurationEntry(12)},
			want:  "commit 2.12 publish 12",
		},
	} {
		o.events = nil
		if out := f.ApplyBatch(c.batch); len(out) != len(c.batch) {
			t.Errorf("%s: %d answers for %d entries", c.fact, len(out), len(c.batch))
		}
		if got := strings.Join(o.events, " "); got != c.want {
			t.Errorf("%s: %s, want %s", c.fact, got, c.want)
		}
	}
	if out := f.Apply(tenantEntry(t, 20, "c")); out.(*Outcome).Index != 20 {
		t.Errorf("Apply = %+v", out)
	}
}

// Raft batches entries arbitrarily.
func TestStateIsIndependentOfBatchSize(t *testing.T) {
	log := releasedLog(t)
	var want []byte
	for _, size := range []int{1, 3, 64, len(log)} {
		f, o := start(t, store.NewImage())
		for batch := range slices.Chunk(log, size) {
			f.ApplyBatch(batch)
		}
		got := persisted(t, f)
		if want == nil {
			want = got
		}
		if !bytes.Equal(got, want) || len(o.stops) > 0 {
			t.Errorf("in batches of %d the archive differs (stops %v)", size, o.stops)
		}
	}
}

// After a start, Raft redelivers the entries that were already replayed. They must
// have no effect and cause no notifications.
func TestRedeliveredEntriesAreSkipped(t *testing.T) {
	log := releasedLog(t)
	steady, _ := start(t, store.NewImage())
	steady.ApplyBatch(log)
	for _, replayed := range []int{1, 30, len(log) - 1, len(log)} {
		f, o := start(t, store.NewImage())
		if err := f.Replay(log[:replayed]); err != nil {
			t.Fatal(err)
		}
		if len(o.events) > 0 || f.Image().Index != log[replayed-1].Index {
			t.Errorf("replaying %d entries caused %v and reached index %d", replayed, o.events, f.Image().Index)
		}
		for i, e := range log {
			out := f.Apply(e)
			if i < replayed {
				if out != nil {
					t.Errorf("redelivered entry %d has the result %#v, want none", e.Index, out)
				}
				assert.Empty(t, o.events, "calls caused by redelivered entry %d", e.Index)
			} else if e.Type == raft.LogCommand {
				assert.NotNil(t, out, "result of entry %d", e.Index)
			}
		}
		if got, want := f.Image().StateDigest(), steady.Image().StateDigest(); got != want {
			t.Errorf("%d entries replayed: the state is %s, want %s", replayed, got, want)
		}
	}
}

func TestWaitReturnsAtTheIndexOrOnCancel(t *testing.T) {
	f, _ := start(t, store.NewImage())
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	if err := f.Wait(ctx, 0); err != nil {
		t.Errorf("waiting for what is there: %v", err)
	}
	done := make(chan error, 20)
	for range 10 {
		go func() { done <- f.Wait(ctx, 3) }()
		go func() { done <- f.Wait(ctx, 7) }()
	}
	entries := []*raft.Log{tenantEntry(t, 1, "a"), configurationEntry(3), epochEntry(t, 6), tenantEntry(t, 8, "b")}
	for _, e := range entries {
		f.Apply(e)
	}
	for range 20 {
		if err := <-done; err != nil {
			t.Error(err)
		}
	}
	over, end := context.WithCancel(ctx)
	end()
	if err := f.Wait(over, 9); !errors.Is(err, context.Canceled) {
		t.Errorf("waiting with a context that is over: %v", err)
	}
}

// A node closes the connections of revoked certificates when Config.Trust is called.
func TestObserveAndTrustAreNotified(t *testing.T) {
	var got []string
	f := New(Config{
		Observe: func(img *store.Image, changed []string, replaced bool) {
			got = append(got, fmt.Sprint(img.Index, changed, replaced))
		},
		Trust: func() { got = append(got, "trust") },
	})
	revoke := mutation.Mutation{Kind: mutation.SysRevoke, Payload: []byte(`{"line": "a1"}`)}
	f.Apply(tenantEntry(t, 1, "acme"))
	revocation := entry(2, mutation.Command{Level: 1, Mutations: []mutation.Mutation{revoke}})
	f.ApplyBatch([]*raft.Log{revocation, epochEntry(t, 3)})
	f.Apply(epochEntry(t, 4))
	if err := f.Adopt(f.Image()); err != nil {
		t.Fatal(err)
	}

	want := []string{"1 [tenants/acme/tenant.json] false", "3 [] false", "trust", "4 [] false", "4 [] true", "trust"}
	if !slices.Equal(got, want) {
		t.Errorf("got the calls %q, want %q", got, want)
	}
}
