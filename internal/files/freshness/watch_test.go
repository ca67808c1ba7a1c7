package freshness

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestWatchWarnsLongBeforeTheLimit(t *testing.T) {
	logAfter := func(outage, maxAge time.Duration) string {
		var logged strings.Builder
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), outage)
			defer cancel()
			start := time.Now()
			Watch(ctx, slog.New(slog.NewTextHandler(&logged, nil)), maxAge, func() time.Duration { return time.Since(start) })
		})
		return logged.String()
	}
	assert.Empty(t, logAfter(5*time.Minute, DefaultMaxAge), "a short outage")
	assert.Empty(t, logAfter(100*time.Hour, 0), "without a limit")

	early := logAfter(3*time.Hour, DefaultMaxAge)
	assert.Equal(t, 3, strings.Count(early, "level=WARN"), early)
	assert.NotContains(t, early, "level=ERROR")
	assert.Regexp(t, `level=ERROR msg="refusing all requests.* age=72h0m0s .*--max-age 0`, logAfter(DefaultMaxAge+90*time.Second, DefaultMaxAge))
}
