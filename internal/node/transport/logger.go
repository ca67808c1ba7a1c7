package transport

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"
)

// NewLogger returns a logger for Raft that writes to log. The Raft logger's name becomes the
// "component" attribute, and log's handler decides which levels are logged. The hclog trace level
// maps to slog.LevelDebug-4.
//
// Raft knows its peers only by ID, so a line about a peer gains the attribute "name". The function
// nameOf returns "" for an unknown node. Raft's goroutines call it, so it must not wait for Raft.
func NewLogger(log *slog.Logger, nameOf func(nodeID string) string) hclog.Logger {
	l := hclog.NewInterceptLogger(&hclog.LoggerOptions{Name: "raft", Level: hclog.Off, Output: io.Discard})
	quiet := newRateLimiter()
	quiet.tolerance = awayAfter
	l.RegisterSink(&slogSink{log.Handler(), quiet, nameOf})
	return l
}

// slogSink passes the lines of an hclog logger to a slog handler.
type slogSink struct {
	h       slog.Handler
	limiter *rateLimiter
	nameOf  func(nodeID string) string
}

// Accept implements hclog.SinkAdapter.
func (s slogSink) Accept(name string, level hclog.Level, msg string, args ...any) {
	ctx, lv := context.Background(), slogLevel(levelOf(level, msg, args))
	if !s.h.Enabled(ctx, lv) {
		return
	}

	left, ok := s.limiter.allow(msg, args)
	if !ok {
		return
	}

	r := slog.NewRecord(time.Now(), lv, msg, 0)
	r.AddAttrs(slog.String("component", name))
	if peer := s.peerName(args); peer != "" {
		r.AddAttrs(slog.String("name", peer))
	}
	for ; len(args) > 1; args = args[2:] {
		r.AddAttrs(slog.Any(fmt.Sprint(args[0]), logValue(args[1])))
	}
	if len(args) == 1 {
		r.AddAttrs(slog.Any(hclog.MissingKey, logValue(args[0])))
	}
	if left > 0 {
		r.AddAttrs(slog.Int("left_out", left))
	}
	_ = s.h.Handle(ctx, r) // a failure to log cannot itself be logged
}

// peerName returns the name of the peer in the arguments of a line, or "" if there is none.
func (s slogSink) peerName(args []any) string {
	peer := cmp.Or(peerIn(args, "peer"), peerIn(args, "target"))
	if peer == "" {
		return ""
	}
	nodeID, _, _ := strings.Cut(peer, "@") // some lines have the ID without the address
	return s.nameOf(nodeID)
}

// slogLevel converts an hclog level to a slog level.
func slogLevel(l hclog.Level) slog.Level {
	switch l {
	case hclog.Trace:
		return slog.LevelDebug - 4
	case hclog.Debug:
		return slog.LevelDebug
	case hclog.Warn:
		return slog.LevelWarn
	case hclog.Error:
		return slog.LevelError
	}

	return slog.LevelInfo
}

// logValue returns v unchanged if slog formats it well, and otherwise converts it to text as hclog
// would.
func logValue(v any) any {
	switch v := v.(type) {
	case nil, string, bool, int, int8, int16, int32, int64, uint, uint8, uint16, uint32, uint64, float32, float64,
		time.Duration, time.Time:
		return v
	case hclog.Format:
		if len(v) == 0 {
			return ""
		}
		return fmt.Sprintf(fmt.Sprint(v[0]), v[1:]...)
	case hclog.Hex:
		return fmt.Sprintf("0x%x", int(v))
	case hclog.Octal:
		return fmt.Sprintf("0%o", int(v))
	case hclog.Binary:
		return fmt.Sprintf("0b%b", int(v))
	case hclog.Quote:
		return string(v)
	}

	return fmt.Sprintf("%+v", v) // errors and Stringers print as their text
}
