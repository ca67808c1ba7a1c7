package loop

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestSleep(t *testing.T) {
	for _, c := range []struct {
		name     string
		timeout  time.Duration
		want     bool
		wantTook time.Duration
	}{
		{"the delay elapses", time.Hour, true, time.Minute},
		{"the context ends first", time.Second, false, time.Second},
		{"the context is already done", 0, false, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), c.timeout)
			defer cancel()
			start := time.Now()
			got := Sleep(ctx, time.Minute)
			if took := time.Since(start); got != c.want || took != c.wantTook {
				t.Errorf("%s: Sleep = %t after %s, want %t after %s", c.name, got, took, c.want, c.wantTook)
			}
		})
	}
}

func TestEveryKeepsItsPeriodUntilTheContextEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 35*time.Second)
		defer cancel()
		start := time.Now()
		var got []time.Duration
		for range Every(ctx, 10*time.Second) {
			got = append(got, time.Since(start))
			time.Sleep(3 * time.Second)
		}
		if want := []time.Duration{10 * time.Second, 20 * time.Second, 30 * time.Second}; !slices.Equal(got, want) {
			t.Errorf("the body ran at %v, want %v", got, want)
		}
	})
}

func TestEveryStopsAtABreak(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		for range Every(t.Context(), time.Second) {
			break
		}
		if took := time.Since(start); took != time.Second {
			t.Errorf("the loop ended after %s, want 1s", took)
		}
	})
}

func TestWakeMergesPendingSignals(t *testing.T) {
	c := make(chan struct{}, 1)
	Wake(c)
	Wake(c)
	if len(c) != 1 {
		t.Errorf("%d signals are pending, want 1", len(c))
	}
}
