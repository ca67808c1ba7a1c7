package clitest

import "strings"

// Words splits a command line into words. A trailing space adds an empty word, as in
// shell completion.
func Words(line string) []string {
	all := strings.Fields(line)
	if strings.HasSuffix(line, " ") {
		all = append(all, "")
	}
	return all
}

// UTF16LE encodes s without a byte order mark.
func UTF16LE(s string) string {
	var b strings.Builder
	for _, r := range s { // assumes no surrogate pairs are needed
		b.WriteByte(byte(r))
		b.WriteByte(byte(r >> 8))
	}
	return b.String()
}

// CompactText removes spaces, tabs and line breaks.
func CompactText(s string) string { return strings.NewReplacer(" ", "", "\n", "", "\t", "").Replace(s) }
