package cli

import (
	"fmt"
	"io"
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/output"
)

// Note prints additional information on stderr. --quiet hides it. For a warning, use [Warn].
func (e *Env) Note(format string, args ...any) {
	if !e.Flags.quiet {
		PrintStderr(e, fmt.Sprintf(format, args...))
	}
}

// Remind is like [Env.Note], but prints only to a terminal. It is for advice that does not depend on the
// result, which would be noise in the log of a job that runs every day.
func Remind(e *Env, format string, args ...any) {
	if e.ErrTerminal {
		e.Note(format, args...)
	}
}

// PrintStderr prints a line even with --quiet. It is for a part of the result that stdout has no room for.
func PrintStderr(e *Env, line string) {
	var b strings.Builder
	writeLine(&b, e.errWidth(), 0, output.OneLine(RepeatSelection(e, line)))
	io.WriteString(e.Err, e.styleOf(e.ErrTerminal).Message(b.String()))
}

// NoteLines is like [Env.Note] for several lines, whose indentation it preserves.
func (e *Env) NoteLines(text string) {
	if e.Flags.quiet {
		return
	}
	for line := range strings.Lines(RepeatSelection(e, text)) {
		content := strings.TrimLeft(line, " ")
		writeLine(e.Err, e.errWidth(), len(line)-len(content), strings.TrimSuffix(content, "\n"))
	}
}
