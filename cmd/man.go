package cmd

import (
	"bytes"
	"cmp"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/command/members"
)

// This file writes the pages of the manual. cobra's own generator would be part of every
// start of the program: the tables that it initializes take a millisecond.

// manPages returns the pages of a command and of all below it.
func manPages(cmd *cobra.Command) []generatedFile {
	files := []generatedFile{{"man/" + manName(cmd) + ".1", []byte(manPage(cmd))}}
	for _, c := range pagesBelow(cmd) {
		files = append(files, manPages(c)...)
	}
	return files
}

func manName(cmd *cobra.Command) string { return strings.ReplaceAll(cmd.CommandPath(), " ", "-") }

// pagesBelow returns the subcommands that have a page.
func pagesBelow(cmd *cobra.Command) (below []*cobra.Command) {
	for _, c := range cmd.Commands() {
		if c.IsAvailableCommand() && c.Name() != "help" {
			below = append(below, c)
		}
	}
	return below
}

// manPage returns the page of a command. The date on it is fixed, so that all builds are equal.
func manPage(cmd *cobra.Command) string {
	name := manName(cmd)
	usage := cmd.UseLine()
	if !cmd.Runnable() {
		usage = cmd.CommandPath() + " COMMAND"
	}

	var b strings.Builder
	fmt.Fprintf(&b, ".TH %s 1 \"January 2026\" cpctl \"User Commands\"\n.nh\n", strings.ToUpper(name))
	fmt.Fprintf(&b, ".SH NAME\n%s \\- %s\n", roff(name), roff(cmd.Short))
	fmt.Fprintf(&b, ".SH SYNOPSIS\n\\fB%s\\fP\n", roff(usage))

	b.WriteString(".SH DESCRIPTION\n" + roffText(cmp.Or(cmd.Long, cmd.Short)))
	if cmd.HasExample() {
		b.WriteString(".SH EXAMPLES\n" + roffBlock(cmd.Example))
	}
	b.WriteString(roffFlags("OPTIONS", cmd.NonInheritedFlags()))
	b.WriteString(roffFlags("OPTIONS OF ALL COMMANDS", cmd.InheritedFlags()))

	if !cmd.HasParent() {
		b.WriteString(manual())
	}

	related := pagesBelow(cmd)
	if cmd.HasParent() {
		related = append([]*cobra.Command{cmd.Parent()}, related...)
	}
	names := make([]string, len(related))
	for i, c := range related {
		names[i] = `\fB` + roff(manName(c)) + `\fP(1)`
	}
	return b.String() + ".SH SEE ALSO\n" + strings.Join(names, ",\n") + "\n"
}

// roffFlags returns a section about flags, "" if there are none.
func roffFlags(title string, flags *pflag.FlagSet) string {
	if !flags.HasAvailableFlags() {
		return ""
	}
	var b strings.Builder
	b.WriteString(".SH " + title + "\n")
	flags.VisitAll(func(f *pflag.Flag) {
		if f.Hidden || f.Deprecated != "" {
			return
		}
		value, usage := pflag.UnquoteUsage(f)
		b.WriteString(".TP\n")
		if f.Shorthand != "" {
			b.WriteString(`\fB` + roff("-"+f.Shorthand) + `\fP, `)
		}
		b.WriteString(`\fB` + roff("--"+f.Name) + `\fP`)
		if value != "" {
			b.WriteString(` \fI` + roff(value) + `\fP`)
		}
		b.WriteString("\n" + roff(usage) + roff(shownDefault(f)) + "\n")
	})
	return b.String()
}

// shownDefault returns what help says of a default, "" if it is none.
func shownDefault(f *pflag.Flag) string {
	switch f.DefValue {
	case "", "0", "0s", "false", "[]":
		return ""
	}
	return " (default " + f.DefValue + ")"
}

// roffText returns the paragraphs of a help text. One that is indented keeps its lines.
func roffText(text string) string {
	var b strings.Builder
	for i, paragraph := range strings.Split(strings.Trim(text, "\n"), "\n\n") {
		if strings.HasPrefix(paragraph, "  ") {
			b.WriteString(roffBlock(paragraph))
			continue
		}
		if i > 0 {
			b.WriteString(".PP\n")
		}
		b.WriteString(roffLines(paragraph) + "\n")
	}
	return b.String()
}

// roffBlock returns lines that stay as they are.
func roffBlock(text string) string {
	return ".PP\n.nf\n" + roffLines(strings.Trim(text, "\n")) + "\n.fi\n"
}

// roffLines escapes text and keeps its lines.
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

// rolesManual returns the table of "cpctl help roles" for the manual.
func rolesManual() string {
	var b bytes.Buffer
	e := &cli.Env{Out: &b}
	if err := members.HelpRoles(e); err != nil {
		panic(err) // impossible: writing to a buffer never fails
	}
	return ".SH ROLES\n.nf\n" + roffLines(b.String()) + ".fi\n"
}
