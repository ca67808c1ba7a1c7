package members

import (
	"testing"
	"time"
)

func TestMembersThatStayBehindAreFlaggedAsLagging(t *testing.T) {
	type sample struct {
		after            time.Duration // time since the previous sample
		applied, highest uint64
		lags             bool
	}
	const sec = time.Second
	for fact, samples := range map[string][]sample{
		"up to date":             {{0, 9, 9, false}, {5 * sec, 9, 9, false}, {6 * sec, 9, 9, false}},
		"no progress":            {{0, 5, 9, false}, {5 * sec, 5, 9, false}, {6 * sec, 5, 9, true}, {5 * sec, 5, 9, true}},
		"catching up":            {{0, 5, 900, false}, {6 * sec, 300, 900, false}, {6 * sec, 600, 900, false}, {6 * sec, 900, 900, false}},
		"keeping up under load":  {{0, 95, 100, false}, {6 * sec, 1090, 1100, false}, {6 * sec, 2080, 2100, false}},
		"falling further behind": {{0, 50, 100, false}, {6 * sec, 90, 200, false}, {6 * sec, 95, 300, true}},
		"catching up late":       {{0, 5, 9, false}, {6 * sec, 5, 9, false}, {6 * sec, 5, 9, true}, {sec, 9, 9, false}},
		"back after an absence":  {{0, 5, 9, false}, {time.Hour, 5, 900, false}, {6 * sec, 100, 900, false}},
	} {
		w, now := lagWatch{patience: 10 * sec}, time.Unix(1_000_000, 0)
		for i, l := range samples {
			now = now.Add(l.after)
			if got := w.stays("n2", now, l.applied, l.highest); got != l.lags {
				t.Errorf("%s: sample %d: lags is %v, want %v", fact, i, got, l.lags)
			}
		}
	}
}
