package importing

import "github.com/cpctl/cpctl/internal/lazy"

var placeholder = lazy.Regexp(`\{\{.*\}\}|[$#]\{.*\}|\$\(.*\)|\(\(\S+\)\)|##\w+##|@@\w+@@|^![\w/]+ `)

// hasPlaceholder reports whether a part of text is meant to be filled in by a program.
func hasPlaceholder(text string) bool { return placeholder().MatchString(text) }
