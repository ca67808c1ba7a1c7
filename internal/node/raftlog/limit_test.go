package raftlog

import (
	"context"
	"log/slog"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// A snapshot taken while the log is idle delays no writes.
func TestLogSizeLimiterDetectsAnIdleLog(t *testing.T) {
	s, _ := testLog(t, filepath.Join(t.TempDir(), "raft.db"))
	synctest.Test(t, func(t *testing.T) {
		var quiet atomic.Bool
		l := Limit{
			Store: s, Kept: DefaultKeptBytes, Log: slog.New(slog.DiscardHandler),
			Due:    func(now bool) bool { quiet.Store(now); return false },
			Paused: func() bool { return false },
		}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go l.Run(ctx)

		for i := range uint64(5) {
			if err := s.StoreLogs(entries(i+1, i+1, 1)); err != nil {
				t.Fatal(err)
			}
			time.Sleep(quietTime - time.Second)
			if quiet.Load() {
				t.Fatal("quiet beside writes")
			}
		}
		time.Sleep(2 * time.Second)
		if !quiet.Load() {
			t.Error("not quiet after a while without writes")
		}
	})
}
