package node

import (
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestSlowDiskWarning(t *testing.T) {
	const ms = time.Millisecond
	for _, tt := range []struct {
		name    string
		timeout time.Duration
		syncs   int
		writes  []time.Duration
		want    int
	}{
		{"slow appends", 500 * ms, 1, []time.Duration{150 * ms, 150 * ms, 150 * ms, 150 * ms}, 1},
		{"a slow vote", 500 * ms, 2, []time.Duration{300 * ms, 300 * ms, 300 * ms}, 1},
		{"a vote that is fast enough", 500 * ms, 2, []time.Duration{150 * ms, 150 * ms, 150 * ms}, 0},
		{"occasional delays", 500 * ms, 1, []time.Duration{150 * ms, 150 * ms, ms, 150 * ms}, 0},
		{"a longer timeout", 2 * time.Second, 1, []time.Duration{150 * ms, 150 * ms, 150 * ms}, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			var log strings.Builder
			timer := syncTimer{
				electionTimeout: tt.timeout,
				log:             slog.New(slog.NewTextHandler(&log, nil)),
				noteSync:        func(time.Duration) {},
			}
			for period := 1; period <= 2; period++ {
				for _, d := range append(tt.writes, 0) {
					if err := timer.measure(tt.syncs, func() error { time.Sleep(d); return nil }); err != nil {
						t.Fatal(err)
					}
				}
				if got := strings.Count(log.String(), "disk is slow"); got != period*tt.want {
					t.Errorf("%s: %d warnings, want %d:\n%s", tt.name, got, period*tt.want, &log)
				}
				time.Sleep(slowDiskPause)
			}
		})
	}
}
