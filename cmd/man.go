package cmd

import (
	"bytes"
	"cmp"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/command/credentials"
	"github.com/cpctl/cpctl/cmd/internal/flaghelp"
	"github.com/cpctl/cpctl/cmd/internal/manpage"
	"github.com/cpctl/cpctl/internal/base/lazy"
)

// manPages returns the manual pages of cmd and its subcommands. It rewrites their help texts as
// Markdown, so the commands must not be used afterward.
func manPages(cmd *cobra.Command) ([]generatedFile, error) {
	commands := commandsSection(cmd) // before cobra/doc sorts the subcommands by name
	convertHelpToMarkdown(cmd)
	text, err := manpage.Generate(cmd)
	if err != nil {
		return nil, err
	}

	if commands != "" {
		synopsis := ".br\n\\fB" + cmd.CommandPath() + " [command]\\fP\n"
		text = strings.Replace(text, "\n\n.SH DESCRIPTION", synopsis+"\n\n.SH DESCRIPTION", 1)
		text = strings.Replace(text, ".SH OPTIONS", commands+".SH OPTIONS", 1)
	}
	if !cmd.HasParent() {
		text = strings.Replace(text, ".SH SEE ALSO", manual()+".SH SEE ALSO", 1)
	}
	files := []generatedFile{{"man/" + strings.ReplaceAll(cmd.CommandPath(), " ", "-") + ".1", []byte(text)}}

	for _, sub := range cmd.Commands() {
		if !sub.IsAvailableCommand() {
			continue
		}
		pages, err := manPages(sub)
		if err != nil {
			return nil, err
		}
		files = append(files, pages...)
	}
	return files, nil
}

// commandsSection lists the subcommands of cmd with their summaries, as its help does. It returns ""
// if there are none.
func commandsSection(cmd *cobra.Command) string {
	if !cmd.HasAvailableSubCommands() {
		return ""
	}
	var b strings.Builder
	b.WriteString(".SH COMMANDS\n")
	for _, group := range commandGroups(cmd) {
		if group.title != "" {
			fmt.Fprintf(&b, ".SS %s\n", roff(group.title))
		}
		for _, c := range group.commands {
			fmt.Fprintf(&b, ".TP\n\\fB%s\\fP\n%s\n", roff(c.CommandPath()), roff(c.Short))
		}
	}
	return b.String()
}

// convertHelpToMarkdown prepares the plain-text help of cmd and of its own flags for cobra/doc,
// which reads it as Markdown.
func convertHelpToMarkdown(cmd *cobra.Command) {
	paragraphs := strings.Split(strings.Trim(cmp.Or(cmd.Long, cmd.Short), "\n"), "\n\n")
	for i, p := range paragraphs {
		switch {
		case tableRow().MatchString(p):
			paragraphs[i] = definitionList(p)
		case strings.HasPrefix(p, "  "):
			paragraphs[i] = "```\n" + p + "\n```" // keep the line breaks
		default:
			paragraphs[i] = manpage.Escape(p)
		}
	}
	cmd.Long = strings.Join(paragraphs, "\n\n")
	cmd.Short = manpage.Escape(cmd.Short)

	// cobra/doc prints each flag as --flag=DEFAULT. Replace DEFAULT with the flag's placeholder, and
	// mention the default in the description instead.
	cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
		placeholder, usage := pflag.UnquoteUsage(f)
		f.Usage = manpage.Escape(usage + flaghelp.Default(f))
		if placeholder != "" {
			f.DefValue = placeholder // unescaped, because cobra/doc would double the backslashes
		}
	})
}

// tableRow matches the first line of a row in an indented table of two columns, and captures both cells.
var tableRow = lazy.Regexp(`^ +(\S.*?)  +(\S.*)`)

// definitionList converts a table to a Markdown list of terms, which man wraps to the terminal's width.
func definitionList(table string) string {
	var b strings.Builder
	for line := range strings.SplitSeq(table, "\n") {
		if cells := tableRow().FindStringSubmatch(line); cells != nil {
			b.WriteString("\n\n" + manpage.Escape(cells[1]) + "\n: " + manpage.Escape(cells[2]))
		} else { // the row continues
			b.WriteString(" " + manpage.Escape(strings.TrimSpace(line)))
		}
	}
	return strings.TrimSpace(b.String())
}

// roffLines escapes each line of s for a manual page.
func roffLines(s string) string {
	var b strings.Builder
	for line := range strings.Lines(s) {
		b.WriteString(roff(line))
	}
	return b.String()
}

// roff escapes text for a manual page.
func roff(s string) string {
	s = strings.ReplaceAll(s, `\`, `\e`)
	s = strings.ReplaceAll(s, "-", `\-`)
	if strings.HasPrefix(s, ".") || strings.HasPrefix(s, "'") {
		s = `\&` + s
	}
	return s
}

// rolesManual returns the text of "cpctl help roles" for the manual.
func rolesManual() string {
	var b bytes.Buffer
	e := &cli.Env{Out: &b}
	if err := credentials.HelpRoles(e); err != nil {
		panic(err) // impossible: writing to a buffer never fails
	}
	section := ".SH ROLES\n"
	for paragraph := range strings.SplitSeq(strings.TrimSpace(b.String()), "\n\n") {
		if list, isList := strings.CutPrefix(paragraph, "  "); isList { // the page has an indentation of its own
			section += ".PP\n.nf\n" + roffLines(strings.ReplaceAll(list, "\n  ", "\n")) + "\n.fi\n"
		} else {
			section += ".PP\n" + roffLines(paragraph) + "\n"
		}
	}
	return section
}
