package limit

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

var start = time.Unix(1_700_000_000, 0)

// taken returns how many requests of cost 1 the bucket admits at the given time, up to a
// maximum.
func taken(b *Bucket, most int, now time.Time) (n int) {
	for n < most {
		ok, _ := b.Take(1, now)
		if !ok {
			break
		}
		n++
	}
	return n
}

func TestBucketEnforcesItsRate(t *testing.T) {
	b := &Bucket{Rate: Rate{PerSecond: 5, AtOnce: 20}}
	for _, c := range []struct {
		fact string
		now  time.Time
		want int
	}{
		{"a new one is empty", start, 20},
		{"then it is full", start, 0},
		{"it empties with time", start.Add(time.Second), 5},
		{"not when the clock is set back", start.Add(-time.Hour), 0},
		{"and to the bottom at most", start.Add(time.Hour), 20},
	} {
		if got := taken(b, 100, c.now); got != c.want {
			t.Errorf("%s: it takes %d, want %d", c.fact, got, c.want)
		}
	}
}

func TestBucketAdmitsACostAboveItsCapacity(t *testing.T) {
	b := &Bucket{Rate: Rate{PerSecond: 10, AtOnce: 20}}
	if ok, _ := b.Take(50, start); !ok {
		t.Error("an empty bucket refuses a large cost")
	}
	if n := taken(b, 1, start.Add(3*time.Second)); n != 0 {
		t.Error("the next cost does not wait longer")
	}
	if n := taken(b, 1, start.Add(4*time.Second)); n != 1 {
		t.Error("the next cost is refused for ever")
	}
}

func TestBucketCountsRejections(t *testing.T) {
	b := &Bucket{Rate: Rate{PerSecond: 1, AtOnce: 1}}
	b.Take(1, start)
	b.Take(1, start)
	if !b.Full(start) {
		t.Error("it is not full")
	}
	for _, want := range []int{2, 0} {
		start := start.Add(time.Duration(3-want) * time.Second)
		if ok, refused := b.Take(1, start); !ok || refused != want {
			t.Errorf("taken %v, %d refused before; want true, %d", ok, refused, want)
		}
	}
}

func TestBucketWaitBlocksUntilTheExcessDrains(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &Bucket{Rate: Rate{PerSecond: 10, AtOnce: 20}}
		began := time.Now()
		if err := b.Wait(t.Context()); err != nil || time.Since(began) != 0 {
			t.Errorf("an empty bucket: waited %s, %v", time.Since(began), err)
		}

		b.Add(24, time.Now())
		if err := b.Wait(t.Context()); err != nil || time.Since(began) != 600*time.Millisecond {
			t.Errorf("six too many: waited %s, %v; want 600ms", time.Since(began), err)
		}

		gone, leave := context.WithCancel(t.Context())
		leave()
		if err := b.Wait(gone); !errors.Is(err, context.Canceled) {
			t.Errorf("a caller that is gone: %v, want %v", err, context.Canceled)
		}
	})
}

func TestBucketsAreSeparatePerCaller(t *testing.T) {
	b := &Buckets{Rate: Rate{PerSecond: 1, AtOnce: 2}, Max: 10}
	for range 3 {
		b.Take("ana", 1, start)
	}
	if !b.Full("ana", start) || b.Full("bob", start) {
		t.Error("want the bucket of ana full, and that of bob not")
	}
	if ok, _ := b.Take("bob", 1, start); !ok {
		t.Error("ana's requests count against bob")
	}
}

func TestBucketsAreBoundedInNumber(t *testing.T) {
	b := &Buckets{Rate: Rate{PerSecond: 1, AtOnce: 2}, Max: 10}
	for n := range 3 * b.Max {
		if ok, _ := b.Take(fmt.Sprint(n), 1, start); !ok && n < b.Max {
			t.Fatalf("caller %d is refused", n)
		}
	}
	if len(b.byCaller) != b.Max {
		t.Errorf("%d buckets, want %d", len(b.byCaller), b.Max)
	}
	if b.shared.Level(start) != 2 {
		t.Errorf("the callers without a bucket of their own have taken %v, want 2", b.shared.Level(start))
	}

	later := start.Add(time.Minute) // all buckets are idle long enough to be removed
	if ok, _ := b.Take("late", 1, later); !ok || len(b.byCaller) != 1 {
		t.Errorf("taken %v with %d buckets, want the empty ones forgotten", ok, len(b.byCaller))
	}
}
