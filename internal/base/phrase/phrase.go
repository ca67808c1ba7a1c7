// Package phrase formats values for messages, such as lists of names.
package phrase

import (
	"fmt"
	"strings"
)

// Some joins the first few names and counts the others, as in "a, b and 3 more".
func Some(names []string, most int) string { return SomeOf(names[:min(len(names), most)], len(names)) }

// SomeOf is like [Some] for names that are already a selection from a larger total.
func SomeOf(names []string, total int) string {
	text := strings.Join(names, ", ")
	if more := total - len(names); more > 0 {
		text += fmt.Sprintf(" and %d more", more)
	}
	return text
}
