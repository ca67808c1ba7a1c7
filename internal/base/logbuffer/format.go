package logbuffer

import (
	"bytes"
	"context"
	"io"
	"log/slog"
)

// NewLogger returns a logger for a value of --log-format, which is "json" or "text".
func NewLogger(w io.Writer, format string, level slog.Level) *slog.Logger {
	options := &slog.HandlerOptions{Level: level}
	if format == "json" {
		return slog.New(slog.NewJSONHandler(w, options))
	}
	return slog.New(slog.NewTextHandler(w, options))
}

// NewStderr returns a Writer for a server's stderr. It reports dropped lines with a log message of the
// given format and level.
func NewStderr(stderr io.Writer, format string, level slog.Level) *Writer {
	return New(stderr, DefaultSize, func(lines int) []byte {
		var notice bytes.Buffer
		NewLogger(&notice, format, level).Log(context.Background(), level, "log lines were dropped because stderr was blocked or failed", "lines", lines)
		return notice.Bytes()
	})
}
