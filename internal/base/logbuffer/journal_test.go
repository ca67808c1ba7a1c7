package logbuffer

import (
	"context"
	"io"
	"log/slog"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestJournalPriorityFollowsTheLevel(t *testing.T) {
	const misleading = "a\nb level=ERROR" + `,"level":"WARN"`
	for _, format := range []string{"text", "json"} {
		for level, want := range map[slog.Level]string{slog.LevelDebug: "", slog.LevelInfo: "", slog.LevelWarn: "<4>", slog.LevelError: "<3>"} {
			var plain, marked strings.Builder
			log := NewLogger(io.MultiWriter(&plain, journal{&marked}), format, slog.LevelDebug)
			log.Log(context.Background(), level, misleading, "level", "ERROR")
			assert.Equal(t, want+plain.String(), marked.String(), "%s at %s", format, level)
		}
	}
}

// A [Writer] may pass on an error and its hint in separate writes.
func TestJournalMarksEachLineOfAnError(t *testing.T) {
	var marked strings.Builder
	for _, lines := range []string{"warning: a\ncpctl: b\n  c\n", "  d\n"} {
		n, err := io.WriteString(journal{&marked}, lines)
		assert.NoError(t, err)
		assert.Equal(t, len(lines), n)
	}
	assert.Equal(t, "<4>warning: a\n<3>cpctl: b\n<3>  c\n<3>  d\n", marked.String())
}
