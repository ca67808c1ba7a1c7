package limit

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestOnceSuppressesRepeatedEvents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var o Once
		for _, c := range []struct {
			fact      string
			key, kind string
			after     time.Duration
			first     bool
			skipped   int
		}{
			{"the first one", "a", "x", 0, true, 0},
			{"a repetition", "a", "x", 30 * time.Second, false, 0},
			{"another key", "b", "x", 0, true, 0},
			{"a repetition a little later", "a", "x", 29 * time.Second, false, 0},
			{"the same after a minute", "a", "x", time.Second, true, 2},
			{"a repetition of that", "a", "x", 0, false, 0},
			{"another kind", "a", "y", 0, true, 1},
		} {
			time.Sleep(c.after)
			if first, skipped := o.First(c.key, c.kind); first != c.first || skipped != c.skipped {
				t.Errorf("%s: %v, %d skipped; want %v, %d", c.fact, first, skipped, c.first, c.skipped)
			}
		}

		if !o.Seen("a") || o.Seen("c") {
			t.Error("want a seen, and c not")
		}
		o.Forget("a")
		if o.Seen("a") {
			t.Error("a is not forgotten")
		}
		time.Sleep(time.Minute)
		if o.Seen("b") {
			t.Error("b is still seen after a minute")
		}
	})
}

func TestOnceReportsAnErrorWhenItChanges(t *testing.T) {
	var o Once
	for n, c := range []struct {
		err  string
		want bool
	}{{"no route", true}, {"no route", false}, {"refused", true}, {"no route", true}} {
		if got := o.Changed(errors.New(c.err)); got != c.want {
			t.Errorf("%d, %s: %v, want %v", n, c.err, got, c.want)
		}
	}
}

func TestOnceRemembersABoundedNumberOfEvents(t *testing.T) {
	o := Once{Max: 10}
	for n := range 3 * o.Max {
		o.First(fmt.Sprint(n), "")
	}
	if len(o.seen) > o.Max {
		t.Errorf("%d events are remembered, want at most %d", len(o.seen), o.Max)
	}
}

func TestOnceWarnsOncePerMinuteForEachKeyAndMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var o Once
		var out strings.Builder
		log := slog.New(slog.NewTextHandler(&out, &slog.HandlerOptions{Level: slog.LevelDebug}))
		warn := func(key, message string) string {
			out.Reset()
			o.Warn(log, key, message, "n", 1)
			_, line, _ := strings.Cut(strings.TrimSpace(out.String()), " ") // without the time
			return line
		}

		assert.Equal(t, "level=WARN msg=refused n=1", warn("a", "refused"))
		assert.Equal(t, "level=WARN msg=refused n=1", warn("b", "refused"))
		assert.Equal(t, "level=WARN msg=closed n=1", warn("a", "closed"))
		assert.Equal(t, "level=DEBUG msg=refused n=1", warn("a", "refused"))
		time.Sleep(time.Minute)
		assert.Equal(t, "level=WARN msg=refused n=1 left_out=1", warn("a", "refused"))
	})
}
