package console

import (
	"fmt"
	"io"
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/output"
)

// Note prints additional information on stderr. --quiet hides it. For a warning, use cli.Warn.
func (c *Console) Note(format string, args ...any) {
	if !c.Flags.Quiet {
		c.PrintStderr(fmt.Sprintf(format, args...))
	}
}

// Remind is like [Console.Note], but prints only to a terminal. It is for advice that does not depend on the
// result, which would be noise in the log of a job that runs every day.
func (c *Console) Remind(format string, args ...any) {
	if c.ErrTerminal {
		c.Note(format, args...)
	}
}

// PrintStderr prints a line even with --quiet. It is for a part of the result that stdout has no room for.
func (c *Console) PrintStderr(line string) {
	var b strings.Builder
	output.WriteLine(&b, c.ErrWidth(), 0, output.OneLine(c.amend(line)))
	io.WriteString(c.Err, c.ErrStyle().Message(b.String()))
}

// NoteLines is like [Console.Note] for several lines, whose indentation it preserves.
func (c *Console) NoteLines(text string) {
	if c.Flags.Quiet {
		return
	}
	for line := range strings.Lines(c.amend(text)) {
		content := strings.TrimLeft(line, " ")
		output.WriteLine(c.Err, c.ErrWidth(), len(line)-len(content), strings.TrimSuffix(content, "\n"))
	}
}

// PrintWarning prints a warning even with --quiet. Lines after the first are commands to run. Commands call
// cli.Warn instead.
func (c *Console) PrintWarning(format string, args ...any) {
	text, commands, _ := strings.Cut(fmt.Sprintf(format, args...), "\n")
	c.PrintStderr("warning: " + text)
	for line := range strings.Lines(commands) { // not wrapped, so that they can be copied
		output.WriteLine(c.Err, 0, 0, strings.TrimSpace(c.amend(line)))
	}
}

// amend applies [Console.Amend] to a message.
func (c *Console) amend(message string) string {
	if c.Amend == nil {
		return message
	}
	return c.Amend(message)
}
