package logbuffer

import (
	"bytes"
	"context"
	"io"
	"log/slog"

	"github.com/cpctl/cpctl/internal/base/credential"
)

// NewLogger returns a logger for a value of --log-format, which is "json" or "text". It hides credentials.
func NewLogger(w io.Writer, format string, level slog.Level) *slog.Logger {
	w = hidingWriter{w}
	options := &slog.HandlerOptions{Level: level}
	if format == "json" {
		return slog.New(slog.NewJSONHandler(w, options))
	}
	return slog.New(slog.NewTextHandler(w, options))
}

// hidingWriter applies [credential.Hide] to each write. A slog handler writes one whole record at a time.
type hidingWriter struct{ w io.Writer }

func (h hidingWriter) Write(record []byte) (int, error) {
	if _, err := io.WriteString(h.w, credential.Hide(string(record))); err != nil {
		return 0, err
	}
	return len(record), nil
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
