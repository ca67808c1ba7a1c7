package store

import "strings"

// ShellWord quotes a word for sh if necessary, so that a suggested command can be
// copied into a shell. Every value in a suggested command must pass through it,
// which test/layers checks.
func ShellWord(s string) string {
	needsQuotes := func(r rune) bool { return !strings.ContainsRune(lower+upper+digits+"-_./:=@%+,", r) }
	if s != "" && !strings.ContainsFunc(s, needsQuotes) {
		return s
	}
	return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
}
