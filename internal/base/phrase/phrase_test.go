package phrase

import (
	"strings"
	"testing"
)

func TestSome(t *testing.T) {
	for names, want := range map[string]string{
		"":          "",
		"a":         "a",
		"a b":       "a, b",
		"a b c":     "a, b and 1 more",
		"a b c d e": "a, b and 3 more",
	} {
		if got := Some(strings.Fields(names), 2); got != want {
			t.Errorf("Some(%q, 2) = %q, want %q", names, got, want)
		}
	}
}

func TestSomeOf(t *testing.T) {
	for total, want := range map[int]string{0: "a, b", 2: "a, b", 7: "a, b and 5 more"} {
		if got := SomeOf([]string{"a", "b"}, total); got != want {
			t.Errorf("SomeOf(a b, %d) = %q, want %q", total, got, want)
		}
	}
}
