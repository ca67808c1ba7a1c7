package applier

import (
	"reflect"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// again returns a retry of c: the same request, rebuilt at a later time.
func (w *world) again(c *mutation.Command, ms ...mutation.Mutation) *mutation.Command {
	retry := w.command(ms...)
	retry.ID, retry.Digest, retry.Op, retry.Asked = c.ID, c.Digest, c.Op, c.Asked
	return retry
}

// wantNothing applies a command and checks that only the state's timestamp
// changes.
func wantNothing(t *testing.T, w *world, fact string, c *mutation.Command) Result {
	t.Helper()
	before := w.image()
	res := w.apply(c)
	after, touched := w.tx.Freeze(w.index, 1)
	want := before.Overlay()
	want.Touch(c.Time)
	if after.StateDigest() != want.StateDigest() || len(touched) > 0 {
		t.Errorf("%s: it changed %v %v", fact, touched, differing(before, after))
	}
	return res
}

func TestRetryGetsTheFirstResult(t *testing.T) {
	w := populated(t)
	for _, c := range []struct {
		fact  string
		first []mutation.Mutation
		retry func() []mutation.Mutation // the mutations as rebuilt from the newer state
	}{
		{
			fact:  "a creation",
			first: one(w.createClient("acme", "app", machine)),
			retry: func() []mutation.Mutation { return one(w.createClient("acme", "app", machine)) },
		},
		{
			fact:  "an update",
			first: one(w.updateClient("acme", "web", `{"description":"x"}`)),
			retry: func() []mutation.Mutation {
				return one(w.updateClient("acme", "web", `{"description":"x"}`))
			},
		},
		{
			fact:  "a rotation",
			first: one(w.rotate("acme", rotatedKeys(w)...)),
			retry: func() []mutation.Mutation { return one(w.rotate("acme", rotatedKeys(w)...)) },
		},
		{
			fact:  "a deletion",
			first: one(w.delete(mutation.ClientDelete, "acme", "api", 0)),
			retry: func() []mutation.Mutation {
				return one(mutation.Mutation{Kind: mutation.ClientDelete, Tenant: "acme", Name: "api"})
			},
		},
		{
			fact:  "a refusal",
			first: one(w.createClient("acme", "web", machine)),
			retry: func() []mutation.Mutation { return one(w.createClient("acme", "web2", machine)) },
		},
	} {
		first := w.command(c.first...)
		want := w.apply(first)
		for range 2 {
			got := wantNothing(t, w, c.fact, w.again(first, c.retry()...))
			if assert.NotNil(t, got.Replayed, "%s: the retry must be replayed", c.fact) {
				assert.NotZero(t, got.Replayed.Index, "%s: index of the first attempt", c.fact)
			}
			assert.Equal(t, want.Revision, got.Revision, "%s: revision of the retry", c.fact)
			assert.Equal(t, want.Names, got.Names, "%s: names of the retry", c.fact)
			assert.False(t, got.Stale, "%s: Stale of the retry", c.fact)
			if want.Refusal != nil {
				short := *want.Refusal
				short.Fields = nil
				if got.Refusal == nil || !reflect.DeepEqual(*got.Refusal, short) {
					t.Errorf("%s: refused with %v, want %v", c.fact, got.Refusal, want.Refusal)
				}
			} else if got.Refusal != nil {
				t.Errorf("%s: refused with %v", c.fact, got.Refusal)
			}
			w.restart() // the second retry comes after a restart
		}
	}
}

func TestRequestIDCannotBeReused(t *testing.T) {
	w := populated(t)
	first := w.command(w.createClient("acme", "app", machine))
	w.apply(first)
	other := w.again(first, w.createClient("acme", "app2", machine))
	other.Digest[0]++
	res := wantNothing(t, w, "another request", other)
	wantResult(t, "another request under the same ID", res, store.CodeRequestReused, "")
	assert.Nil(t, res.Replayed)
	if res := wantNothing(t, w, "the first once more", w.again(first)); res.Replayed == nil {
		t.Errorf("the first request once more: %+v, want it replayed", res)
	}
}

// The leader rebuilds a stale command under the same ID, so the first attempt must not
// be stored.
func TestStaleCommandIsNotStoredForDeduplication(t *testing.T) {
	w := populated(t)
	m := w.updateClient("acme", "web", `{"description":"first"}`)
	w.must(w.updateClient("acme", "web", `{"description":"second"}`))
	first := w.command(m)
	if res := wantNothing(t, w, "a stale completion", first); !res.Stale || w.tx.Request(first.ID) != nil {
		t.Fatalf("a completion of an older document: %+v, want it stale and not remembered", res)
	}
	res := w.apply(w.again(first, w.updateClient("acme", "web", `{"description":"first"}`)))
	require.Nil(t, res.Refusal, "completed again")
	assert.NotNil(t, w.tx.Request(first.ID), "record of the request")
	assert.Contains(t, string(w.tx.Get(clientAt("acme", "web")).Bytes), `"description": "first"`)
}

// System commands have no ID, and may be applied any number of times.
func TestCommandWithoutAnIDIsNotDeduplicated(t *testing.T) {
	w := populated(t)
	records := func() (n int) {
		for range w.tx.Requests() {
			n++
		}
		return n
	}
	before := records()
	for term := range uint64(3) {
		c := w.command(w.system(mutation.SysEpoch, mutation.Epoch{Node: "id1", Term: term}))
		c.ID = ""
		if res := w.apply(c); res.Refusal != nil || res.Replayed != nil {
			t.Errorf("epoch %d: %+v", term, res)
		}
	}
	if got := records(); got != before {
		t.Errorf("%d requests are remembered, want %d", got, before)
	}
}

// A request older than the deduplication table may already have been executed.
// The table covers ten minutes, measured by command timestamps, or less if it
// overflowed.
func TestRetryThatIsTooOldIsNeverExecuted(t *testing.T) {
	const memory = store.RequestMemory
	for _, c := range []struct {
		fact    string
		horizon store.Time // how long before the retry the table last overflowed; 0 means never
		asked   store.Time // age of the request; 0 means unknown
		taken   bool
	}{
		{"asked just now", 0, 1, true},
		{"asked ten minutes ago", 0, memory, true},
		{"asked a microsecond earlier", 0, memory + 1, false},
		{"asked an hour ago", 0, hour, false},
		{"of unknown age", 0, 0, true},
		{"asked after the table overflowed", minute, minute - 1, true},
		{"asked when the table overflowed", minute, minute, false},
		{"asked before the table overflowed", minute, minute + 1, false},
		{"of unknown age, after the table overflowed", minute, 0, true},
	} {
		for _, restarted := range []bool{false, true} {
			w := populated(t)
			w.now += hour
			w.must(w.updateTenant("acme", `{"display_name":"an hour later"}`))
			retry := w.command(w.createClient("acme", "app", machine))
			if c.horizon != 0 {
				counters := w.tx.Counters()
				counters.Horizon = retry.Time - c.horizon
				w.tx.SetCounters(counters)
			}
			if c.asked != 0 {
				retry.Asked = retry.Time - c.asked
			}
			if restarted {
				w.restart()
			}
			if c.taken {
				if res := w.apply(retry); res.Refusal != nil {
					t.Errorf("%s: refused: %v", c.fact, res.Refusal)
				}
				continue
			}
			res := wantNothing(t, w, c.fact, retry)
			wantResult(t, c.fact, res, store.CodeRequestReused, "")
			assert.Nil(t, res.Replayed, c.fact)
		}
	}
}

// As a request ages out of the table, there is no moment at which its retry would be
// executed again.
func TestRetryOfAnyAgeIsNeverExecutedTwice(t *testing.T) {
	const kept = 2 * store.RequestMemory
	for _, later := range []store.Time{0, store.RequestMemory - 1, store.RequestMemory, store.RequestMemory + second,
		kept - 3*second, kept - 2*second, kept - second - 1, kept - second, kept - second + 1, kept, kept + hour} {
		w := populated(t)
		first := w.command(w.createClient("acme", "app", machine))
		first.Asked = first.Time // sent and committed within a microsecond
		w.apply(first)
		w.now += later
		w.must(w.delete(mutation.ClientDelete, "acme", "app", 0)) // evicts expired requests
		retry := w.again(first, w.createClient("acme", "app", machine))
		res := wantNothing(t, w, "a retry after "+later.Std().Sub(store.Time(0).Std()).String(), retry)
		remembered := w.tx.Request(first.ID) != nil
		assert.Equal(t, remembered, res.Replayed != nil, "%d us later: whether the retry is replayed", later)
		if !remembered {
			assert.NotNil(t, res.Refusal, "%d us later: a forgotten request must be refused", later)
		}
	}
}

// A command with an older timestamp does not move the state's time backward.
func TestOlderCommandDoesNotMoveTheClockBack(t *testing.T) {
	w := populated(t)
	last := w.tx.Counters().Time
	for _, ms := range [][]mutation.Mutation{
		one(w.createClient("acme", "app", machine)),
		one(w.createClient("acme", "web", machine)),
	} {
		c := w.command(ms...)
		c.Time = begin
		w.apply(c)
		w.apply(c) // apply the same command again
		if got := w.tx.Counters().Time; got != last {
			t.Errorf("the time of the state is %s, want %s", got, last)
		}
	}
}

// Setting the time back clears the deduplication table, so retries of earlier requests
// are rejected.
func TestSettingTheTimeBackClearsStoredResponses(t *testing.T) {
	w := populated(t)
	w.must(w.system(mutation.SysLevel, mutation.Raise{Level: 3}))
	done := w.command(w.createTenant("initech", "")...)
	w.apply(done)
	was := w.tx.Counters().Time
	back := func(to store.Time) Result {
		c := w.command(w.system(mutation.SysTime, mutation.TimeSet{Time: to, Was: was}))
		c.ID, c.Time = "", to
		return w.apply(c)
	}

	if r := back(was + 1); r.Refusal == nil {
		t.Error("the time was set ahead")
	}
	to := was - 90*24*hour
	require.Nil(t, back(to).Refusal, "set the time back")
	c := w.tx.Counters()
	assert.Equal(t, to, c.Time, "time")
	assert.GreaterOrEqual(t, c.Horizon, to, "horizon")
	assert.Nil(t, w.tx.Request(done.ID), "the request must be forgotten")
	assert.Empty(t, inconsistent(w.image()), "inconsistency of the state")

	retry := *done
	retry.Time, retry.Asked = to+minute, to
	if r := w.apply(&retry); r.Refusal == nil || r.Refusal.Code != store.CodeRequestReused {
		t.Errorf("a retry: %+v, want a refusal", r)
	}
	w.now = to + minute
	w.must(w.updateTenant("acme", `{"display_name": "Acme"}`))
}
