package output

import (
	"fmt"
	"testing"
	"time"
)

func TestSpanFormatsDurations(t *testing.T) {
	for want, d := range map[string]time.Duration{
		"0s": 999 * time.Millisecond, "59s": 59 * time.Second, "1m": time.Minute, "59m": time.Hour - 1, "1h": time.Hour,
		"23h": 24*time.Hour - 1, "1d": 24 * time.Hour, "729d": 729 * 24 * time.Hour, "2y": 730 * 24 * time.Hour,
	} {
		if got := Span(d); got != want {
			t.Errorf("%v: %s, want %s", d, got, want)
		}
	}
}

func TestSizeFormatsBytes(t *testing.T) {
	for want, n := range map[string]int64{"0 B": 0, "999 B": 999, "1.0 kB": 1000, "1.2 MB": 1_234_567, "1.0 GB": 999_999_999, "2.5 TB": 2_500_000_000_000} {
		if got := Size(n); got != want {
			t.Errorf("%d: %s, want %s", n, got, want)
		}
	}
}

func TestShortenTimes(t *testing.T) {
	const precise, short = "2026-02-10T21:00:00.923456Z", "2026-02-10T21:00:00Z"
	for format, want := range map[string]string{
		"%s":                               short,
		"it expired at %s; renew it":       short,
		"the last change (%s)  is old":     short,
		"from %[1]s to %[1]s.":             short,
		`invalid value "%s"`:               precise,
		"pass --since %s":                  precise,
		"labels.built: %[1]s -> %[1]s":     precise,
		"saved as %s.tgz":                  precise,
		"to restore it: cpctl restore %s":  precise,
		"  cpctl client delete %s -t acme": precise,
	} {
		text, want := fmt.Sprintf(format, precise), fmt.Sprintf(format, want)
		if got := ShortenTimes(text); got != want {
			t.Errorf("ShortenTimes(%q) = %q, want %q", text, got, want)
		}
	}
}
