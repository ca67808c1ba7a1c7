package logbuffer

import (
	"errors"
	"log/slog"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestLoggerHidesCredentials(t *testing.T) {
	secret := "cps_" + strings.Repeat("x", 43)
	for _, format := range []string{"text", "json"} {
		var log strings.Builder
		NewLogger(&log, format, slog.LevelInfo).With("file", secret).Warn("cannot read "+secret, "error", errors.New(secret))
		assert.Equal(t, 3, strings.Count(log.String(), "cps_[hidden]"), log.String())
	}
}
