package dev

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"github.com/cpctl/cpctl/cmd/internal/cli"
)

// A node decides how many slow hashes to run when it opens, so the limit must be set by then.
func TestPlatformFollowsTheMemoryLimitBeforeItsNodeOpens(t *testing.T) {
	p := newPlatform(t.Context(), "test")
	defer p.stop()
	starting, cancel := context.WithCancel(t.Context())
	cancel() // the rest of the startup does not matter

	calls := 0
	env := &cli.Env{FollowMemoryLimit: func(context.Context, *slog.Logger) {
		calls++
		if _, err := os.Stat(filepath.Dir(p.socket())); err == nil {
			t.Error("FollowMemoryLimit was called after the node had opened, want before")
		}
	}}
	p.start(starting, env, manifests{}, users{})
	if calls != 1 {
		t.Errorf("FollowMemoryLimit was called %d times, want 1", calls)
	}
}
