// Package manpage formats the manual pages of cpctl and cpctl-provider.
package manpage

import (
	"regexp"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/cobra/doc"
)

// date is on every page. It is fixed so that the pages are reproducible.
var date = time.Date(2027, time.January, 1, 0, 0, 0, 0, time.UTC)

// preamble starts every page, so that flags can be searched for and examples can be pasted. Without it,
// groff 1.23 prints typographic variants of five ASCII characters, and hyphenates words despite cobra's .nh.
// The .cflags line prevents line breaks after the hyphens within a flag.
const preamble = `.char - \-
.char ' \(aq
.char ` + "`" + ` \(ga
.char ^ \(ha
.char ~ \(ti
.nr HY 0
.cflags 0 -
`

// Escape escapes the characters of plain text that Markdown would interpret.
var Escape = strings.NewReplacer(`\`, `\\`, "*", `\*`, "_", `\_`, "`", "\\`", "<", `\<`, "[", `\[`, "#", `\#`, "|", `\|`, "~", `\~`).Replace

// These match the headings of options as cobra/doc writes them: --check[=false] and --ca="FILE".
var (
	boolOption  = optionPattern(`\[=(?:false|true)\]`)
	valueOption = optionPattern(`="?(.*?)"?`)
)

func optionPattern(value string) *regexp.Regexp {
	return regexp.MustCompile(`(?m)(?:^\n\.PP\n)?^(\\fB-[^=\n]*\\fP)` + value + `\n\t`)
}

// Generate returns the page of a command. Its help must be Markdown, and the DefValue of each flag that
// takes a value must be that value's placeholder.
func Generate(cmd *cobra.Command) (string, error) {
	var page strings.Builder
	err := doc.GenMan(cmd, &doc.GenManHeader{Date: &date, Source: "cpctl", Manual: "User Commands"}, &page)
	text := boolOption.ReplaceAllString(page.String(), ".TP\n$1\n\\&")
	return preamble + valueOption.ReplaceAllString(text, ".TP\n$1 \\fI$2\\fP\n\\&"), err
}
