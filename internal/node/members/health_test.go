package members

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/pkg/cluster"
)

// A member's health is based only on what the leader has observed without
// interruption in its current term.
func TestHealthCountsOnlyContinuousObservation(t *testing.T) {
	all := []cluster.Member{{ID: "a"}, {ID: "b"}}
	begun := time.Now()
	at := func(ms int) time.Time { return begun.Add(time.Duration(ms) * time.Millisecond) }
	first, second := make(chan struct{}), make(chan struct{})
	both, alone := map[string]bool{"a": true, "b": true}, map[string]bool{"a": true}
	type want struct{ well, silent time.Duration } // how long member b has been healthy and how long silent
	var h memberHealth
	for _, tt := range []struct {
		what           string
		term           chan struct{}
		at             int
		answered, well map[string]bool
		want           want
		watched        time.Duration
	}{
		{"the first check", first, 0, both, both, want{}, 0},
		{"it keeps up", first, 500, both, both, want{well: 500 * time.Millisecond}, 500 * time.Millisecond},
		{"it falls behind", first, 1000, both, alone, want{}, time.Second},
		{"it keeps up again", first, 1500, both, both, want{}, 1500 * time.Millisecond},
		{"it does not answer", first, 2000, alone, alone, want{}, 2 * time.Second},
		{"it still does not answer", first, 6900, alone, alone, want{silent: 4900 * time.Millisecond}, 6900 * time.Millisecond},
		{"the leader was not running", first, 60_000, alone, alone, want{}, 0},
		{"it does not answer after the pause", first, 61_000, alone, alone, want{silent: time.Second}, time.Second},
		{"a new term", second, 61_500, alone, alone, want{}, 0},
		{"it answers", second, 62_000, both, alone, want{}, 500 * time.Millisecond},
		{"it is gone again", second, 62_500, alone, alone, want{}, time.Second},
	} {
		h.NoteHealth(tt.term, at(tt.at), all, tt.answered, tt.well)
		if got := (want{h.KeptUpFor(tt.term, "b"), h.SilentFor(tt.term, "b")}); got != tt.want {
			t.Errorf("%s: %+v, want %+v", tt.what, got, tt.want)
		}
		if got := h.watched(tt.term); got != tt.watched {
			t.Errorf("%s: watched for %s, want %s", tt.what, got, tt.watched)
		}
	}
	// Silence that was not observed is not reported.
	assert.Zero(t, h.SilentFor(first, "b"), "SilentFor(first, b)")
	assert.Zero(t, h.SilentFor(nil, "b"), "SilentFor(nil, b)")
	assert.Zero(t, h.SilentFor(second, "nobody"), "SilentFor(second, nobody)")
}
