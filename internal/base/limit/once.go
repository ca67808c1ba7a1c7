package limit

import (
	"cmp"
	"crypto/sha256"
	"log/slog"
	"slices"
	"sync"
	"time"
)

const (
	onceFor        = time.Minute // how long repeats of an event are suppressed
	defaultOnceMax = 4096        // default for Once.Max; about 500 KB
)

// Once suppresses repeats of an event, so that a log gets one line instead of thousands. The zero
// value is ready to use.
type Once struct {
	Max int // maximum number of remembered events; 0 means 4096

	mu   sync.Mutex // guards seen
	seen map[digest]*event
}

// digest is the SHA-256 of a key. Keys are hashed because callers control them and could make them
// very large.
type digest [sha256.Size]byte

// event is the most recent occurrence of a key that was not suppressed.
type event struct {
	kind    string
	at      time.Time
	skipped int // repeats suppressed since then
}

// First reports whether an event should be logged. It returns true if no event with this key was
// logged in the last minute, or if the last one had a different kind. It then also returns the number
// of repeats that were suppressed since the last logged event.
func (o *Once) First(key, kind string) (first bool, skipped int) {
	id := digest(sha256.Sum256([]byte(key)))
	now := time.Now()

	o.mu.Lock()
	defer o.mu.Unlock()

	before := o.seen[id]
	if before != nil {
		if before.kind == kind && now.Sub(before.at) < onceFor {
			before.skipped++
			return false, 0
		}
		skipped = before.skipped
	}

	if o.seen == nil || len(o.seen) >= cmp.Or(o.Max, defaultOnceMax) {
		o.seen = map[digest]*event{}
	}
	o.seen[id] = &event{kind: kind, at: now}
	return true, skipped
}

// Warn logs a warning, unless it has logged the same message for key in the last minute. It then logs
// at debug level, and the next warning has the number of such repeats in the attribute "left_out".
func (o *Once) Warn(log *slog.Logger, key, message string, args ...any) {
	first, skipped := o.First(message+"\x00"+key, "")
	if !first {
		log.Debug(message, args...)
		return
	}
	if skipped > 0 {
		log.Warn(message, slices.Concat(args, []any{"left_out", skipped})...)
		return
	}
	log.Warn(message, args...)
}

// Changed reports whether err differs from the previous error or was last reported over a minute
// ago. It is intended for retry loops, where every attempt may fail in the same way.
func (o *Once) Changed(err error) bool {
	first, _ := o.First("", err.Error())
	return first
}

// Seen reports whether [Once.First] returned true for key in the last minute. It records nothing.
func (o *Once) Seen(key string) bool {
	id := digest(sha256.Sum256([]byte(key)))

	o.mu.Lock()
	defer o.mu.Unlock()
	before := o.seen[id]
	return before != nil && time.Since(before.at) < onceFor
}

// Forget resets key, so that its next event is not suppressed.
func (o *Once) Forget(key string) {
	id := digest(sha256.Sum256([]byte(key)))

	o.mu.Lock()
	defer o.mu.Unlock()
	delete(o.seen, id)
}
