package clustertime

import (
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/pkg/cluster"
)

func TestClusterTimeIsTheMedianOfTheClocks(t *testing.T) {
	t.Parallel()
	at := func(seconds ...int) (out []time.Time) {
		for _, s := range seconds {
			out = append(out, time.Unix(int64(s), 0))
		}
		return out
	}
	for _, tt := range []struct {
		name   string
		shown  []time.Time
		voters int
		want   int64
		known  bool
	}{
		{"three that agree", at(100, 101, 99), 3, 100, true},
		{"one far ahead", at(100, 9_000_000, 99), 3, 100, true},
		{"one far behind", at(-9_000_000, 100, 101), 3, 100, true},
		{"two of three, the earlier", at(9_000_000, 100), 3, 100, true},
		{"four of five, the lower median", at(1, 9_000_000, 100, 104), 5, 100, true},
		{"two of four are no majority", at(100, 101), 4, 0, false},
		{"one of three", at(100), 3, 0, false},
		{"a single voter", at(100), 1, 0, false},
	} {
		got, known := medianOf(tt.shown, tt.voters)
		assert.Equal(t, tt.known, known, "%s: known", tt.name)
		if known {
			assert.Equal(t, tt.want, got.Unix(), tt.name)
		}
	}
}

func TestClockReadingAddsHalfTheRoundTrip(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var c clocks
		shown := time.Now().Add(time.Hour).Truncate(time.Microsecond) // the precision on the wire
		c.read("a", shown.UnixMicro(), time.Now().Add(-800*time.Millisecond))
		r, ok := c.of("a")
		require.True(t, ok, "the clock of a is known")
		advance := r.now().Sub(shown)
		assert.GreaterOrEqual(t, advance, 400*time.Millisecond, "a clock read in 800 ms advances by half of that")
		assert.LessOrEqual(t, advance, 500*time.Millisecond, "a clock read in 800 ms advances by half of that")
		c.read("b", shown.UnixMicro(), time.Now().Add(-1100*time.Millisecond))
		if _, ok := c.of("b"); ok {
			t.Error("accepted a reading with a round trip of more than a second")
		}
		c.m["a"] = reading{shown, time.Now().Add(-2 * clockMemory)}
		if _, ok := c.of("a"); ok {
			t.Error("a stale reading still counts")
		}
	})
}

// A new leader waits for the clocks of a majority, and not for a voter that hangs.
func TestNewLeaderWaitsOnlyForAMajorityOfClocks(t *testing.T) {
	t.Parallel()
	c := New(Options{
		ID:  "n1",
		Now: time.Now,
		Members: func() []cluster.Member {
			return []cluster.Member{{ID: "n1", Voter: true}, {ID: "n2", Voter: true}, {ID: "n3", Voter: true}}
		},
		Leads: func() bool { return true },
		Asks:  true,
		Go:    func(f func()) { go f() },
		Log:   slog.New(slog.DiscardHandler),
	})
	hangs := make(chan struct{})
	defer close(hangs)
	c.AwaitOthers(func() {
		c.Heard("n2", time.Now().UnixMicro(), time.Now())
		<-hangs // n3 never responds
	}, nil)
	if !c.Known() {
		t.Error("the time of the cluster is not known with two of three clocks")
	}
}
