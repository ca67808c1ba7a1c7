package output

import (
	"fmt"
	"strings"
	"time"

	"github.com/cpctl/cpctl/internal/base/lazy"
)

const day = 24 * time.Hour

// Span formats a duration in its largest whole unit, such as 45s, 12m, 3h, 41d or 2y.
func Span(d time.Duration) string {
	switch {
	case d < time.Second:
		return "0s"
	case d < time.Minute:
		return fmt.Sprintf("%ds", d/time.Second)
	case d < time.Hour:
		return fmt.Sprintf("%dm", d/time.Minute)
	case d < day:
		return fmt.Sprintf("%dh", d/time.Hour)
	case d < 2*365*day:
		return fmt.Sprintf("%dd", d/day)
	}

	return fmt.Sprintf("%dy", d/(365*day))
}

var (
	// preciseTime matches a timestamp with a fraction of a second, and its punctuation. The groups surround the fraction.
	preciseTime = lazy.Regexp(`^(\(?\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d)\.\d+(Z[).,;:]*)$`)
	plainWord   = lazy.Regexp(`^\(?[a-z]+$`)
)

// ShortenTimes cuts the times in a sentence to the second. It works on text, because many sentences come from
// nodes, and also appear in JSON. A time stays exact in a suggested command, in quotes, and as the value of a
// flag or field.
func ShortenTimes(text string) string {
	if !strings.Contains(text, "Z") || strings.HasPrefix(strings.TrimSpace(text), "cpctl ") {
		return text
	}
	words := joinCommands(strings.Split(text, " "))
	for i, word := range words {
		if i == 0 || plainWord().MatchString(words[i-1]) {
			words[i] = shortenTime(word)
		}
	}
	return strings.Join(words, " ")
}

// shortenTime cuts s to the second if it is a timestamp.
func shortenTime(s string) string { return preciseTime().ReplaceAllString(s, "$1$2") }

// Days formats a duration of whole days, such as 30d. It reports false for any other duration.
func Days(d time.Duration) (string, bool) {
	return fmt.Sprintf("%dd", d/day), d > 0 && d%day == 0
}

// Size formats a byte count in decimal units, such as 812 B or 1.2 MB.
func Size(n int64) string {
	if n < 1000 {
		return fmt.Sprintf("%d B", n)
	}
	f, unit := float64(n), 0
	for f >= 999.95 && unit < 4 {
		f, unit = f/1000, unit+1
	}
	return fmt.Sprintf("%.1f %cB", f, " kMGT"[unit])
}

// Plural formats a count with a noun, such as "1 voter" or "3 voters".
func Plural(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// YesNo formats a boolean as "yes" or "no".
func YesNo(b bool) string {
	if b {
		return "yes"
	}
	return "no"
}
