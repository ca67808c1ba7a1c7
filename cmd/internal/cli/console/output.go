package console

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/pkg/store"
)

// Show prints the result of a command in the requested format. It prints name for -o name, and calls
// the function people for the human-readable formats (table and wide). If printing fails, the error
// states that the command itself succeeded.
func (c *Console) Show(doc any, name string, people func() error) error {
	if err := c.Print(doc, name, people); err != nil {
		return &UnprintedError{name, err}
	}
	return nil
}

// ShowUnless prints the result of a command that supports --dry-run. It uses [Console.View] for a dry
// run, which changes nothing, and [Console.Show] otherwise.
func (c *Console) ShowUnless(dryRun bool, doc any, name string, people func() error) error {
	if dryRun {
		return c.View(doc, name, people)
	}
	return c.Show(doc, name, people)
}

// ShowObjects is like [Console.ShowUnless] for several objects. With -o name it prints one line per
// object.
func (c *Console) ShowObjects(dryRun bool, doc any, summary string, names []string, people func() error) error {
	if c.Flags.Output != output.FormatName {
		return c.ShowUnless(dryRun, doc, summary, people)
	}

	c.Skimmable = dryRun
	c.NoteDryRun()
	for _, name := range names {
		err := c.Line(name)
		if err != nil && !dryRun {
			return &UnprintedError{summary, err}
		}
		if err != nil {
			return c.DeferClosedPipe(err)
		}
	}
	return nil
}

// UnprintedError is the error of a command that has succeeded but could not print its
// result.
type UnprintedError struct {
	name string // the affected object
	Err  error
}

func (e *UnprintedError) Error() string {
	return fmt.Sprintf("%s: the command succeeded, but its result could not be printed: %v", e.name, e.Err)
}

func (e *UnprintedError) Unwrap() error { return e.Err }

// View is like [Console.Show] for a read-only command. It tolerates a broken pipe, as caused by head or
// grep -q, except for JSON and YAML, which are useless when truncated. In either case, it leaves
// that error to [Console.StdoutResult]; see [Console.DeferClosedPipe]. A command that prints in a loop must check [Console.StdoutError].
func (c *Console) View(doc any, name string, people func() error) error {
	c.Skimmable = !c.PrintsDocuments()
	return c.DeferClosedPipe(c.Print(doc, name, people))
}

// Print prints a document in the requested format. Commands should normally call [Console.Show] or
// [Console.View] instead, which also handle a failure to print.
func (c *Console) Print(doc any, name string, people func() error) error {
	switch c.Flags.Output {
	case output.FormatJSON, output.FormatYAML:
		return c.Document(doc)
	case output.FormatName:
		c.NoteDryRun()
		return c.Line(name)
	}
	return people()
}

// PrintsDocuments reports whether the output format is JSON or YAML.
func (c *Console) PrintsDocuments() bool {
	return c.Flags.Output == output.FormatJSON || c.Flags.Output == output.FormatYAML
}

// PrintsTable reports whether the output is for people: a table, which may be wide.
func (c *Console) PrintsTable() bool {
	return c.Flags.Output == output.FormatTable || c.Flags.Output == output.FormatWide
}

// NoteDryRun prints a note if --dry-run is set, at most once for each command. Call it if the result looks
// the same with and without that flag.
func (c *Console) NoteDryRun() {
	if IsSet(c.Command, "dry-run") && !c.dryRunNoted {
		c.dryRunNoted = true
		c.Note("dry run: nothing was changed")
	}
}

// Document prints v as JSON or YAML. Consecutive YAML documents are separated by "---".
func (c *Console) Document(v any) error {
	b, err := output.JSON(v)
	if err == nil {
		b, err = c.repeatInWarnings(b)
	}
	if err != nil {
		return err
	}
	if c.Flags.Output == output.FormatYAML {
		b, err = output.YAML(b)
		if err != nil {
			return err
		}
		c.documents++
		if c.documents > 1 {
			b = append([]byte("---\n"), b...)
		}
	}

	_, err = c.Out.Write(b)
	return err
}

// Line prints a line of text.
func (c *Console) Line(s string) error {
	if c.ForReading() && c.PrintsTable() {
		s = output.ShortenTimes(s)
	}
	_, err := fmt.Fprintln(c.Wrapped(), output.Clean(s))
	return err
}

// Wrapped returns a writer for Out that wraps lines to the terminal width. Each write must consist
// of whole lines.
func (c *Console) Wrapped() io.Writer { return output.Wrapper{To: c.Out, Columns: c.Width()} }

// WrappedNotes is like [Console.Wrapped], but writes to stderr. Like [Console.Note], it respects --quiet.
func (c *Console) WrappedNotes() io.Writer {
	if c.Flags.Quiet {
		return io.Discard
	}
	return output.Wrapper{To: c.Err, Columns: c.ErrWidth()}
}

// Pairs prints lines of the form "key value", with "-" for an empty value. A person gets times to the second.
func (c *Console) Pairs(lines []output.Pair) error {
	if !c.ForReading() {
		return c.exactPairs(lines)
	}
	short := make([]output.Pair, len(lines))
	for i, line := range lines {
		short[i] = output.Pair{line[0], output.ShortenTimes(fmt.Sprint(line[1]))}
	}
	return c.exactPairs(short)
}

// Description prints the fields of a document, with their exact values. An empty line separates documents.
func (c *Console) Description(lines []output.Pair) error {
	c.documents++
	if c.documents > 1 {
		if err := c.Line(""); err != nil {
			return err
		}
	}
	return c.exactPairs(lines)
}

// exactPairs is like [Console.Pairs], but shortens no value.
func (c *Console) exactPairs(lines []output.Pair) error {
	text := output.Aligned
	if c.OutTerminal {
		text = c.Style().Fields
	}
	_, err := io.WriteString(c.Out, text(lines, c.Width()))
	return err
}

// colored reports whether to use color on a stream. --color and CPCTL_COLOR take precedence,
// followed by NO_COLOR (https://no-color.org) and CLICOLOR_FORCE. Otherwise color is used on
// terminals that support it, except in CI.
func (c *Console) colored(terminal bool) bool {
	switch {
	case c.Flags.Color == "always":
		return true
	case c.Flags.Color == "never", c.Variable("NO_COLOR") != "":
		return false
	case c.Variable("CLICOLOR_FORCE") != "" && c.Variable("CLICOLOR_FORCE") != "0":
		return true
	}

	return terminal && c.Variable("TERM") != "dumb" && c.CIVariable() == "" && c.Variable("CLICOLOR") != "0"
}

// Painter returns the painter for stdout.
func (c *Console) Painter() output.Painter { return output.NewPainter(c.colored(c.OutTerminal)) }

// Style is like [Console.Painter], but never colors a pipe. It is for headers and states, which scripts
// may match even if they run with CLICOLOR_FORCE.
func (c *Console) Style() output.Painter { return c.styleOf(c.OutTerminal) }

// ErrStyle is like [Console.Style], but for stderr.
func (c *Console) ErrStyle() output.Painter { return c.styleOf(c.ErrTerminal) }

func (c *Console) styleOf(terminal bool) output.Painter {
	return output.NewPainter(terminal && c.colored(terminal))
}

// ForReading reports whether a table is for a person to read, so that its form may change. Scripts parse the output
// in a pipe, and with --no-headers also on a terminal.
func (c *Console) ForReading() bool { return c.OutTerminal && !c.Flags.NoHeaders }

// WideForReading reports whether a person has asked for the details of a table with -o wide.
func (c *Console) WideForReading() bool { return c.ForReading() && c.Flags.Output == output.FormatWide }

// Table prints a table.
func (c *Console) Table(t output.Table) error {
	t.Style = c.Style()
	if c.ForReading() {
		t.Shorten()
		t.Blocks = c.WideForReading() // people scan a default list, so it keeps its rows
	}
	return t.Write(c.Out, !c.Flags.NoHeaders, c.Width())
}

// CanRedraw reports whether stdout is a terminal that supports cursor movement.
func (c *Console) CanRedraw() bool { return c.OutTerminal && c.Variable("TERM") != "dumb" }

// LocalTime formats t in the local time zone, in a form that people read easily.
func (c *Console) LocalTime(t store.Time) string {
	return t.Std().In(c.CurrentTime().Location()).Format("2006-01-02 15:04:05 MST")
}

// When formats t as an age, or as a timestamp in the wide format. It returns "" for the zero time
// and a value such as "in 3h" for a future time.
func (c *Console) When(t store.Time) string {
	if t == 0 || c.Flags.Output == output.FormatWide {
		return t.String()
	}
	age := c.CurrentTime().Sub(t.Std())
	if age < 0 {
		return "in " + output.Span(-age)
	}
	return output.Span(age)
}

// Deadline is like [Console.When] for a time that may be past or future. For a person, it adds "ago" to a past time.
func (c *Console) Deadline(t store.Time) string {
	if t == 0 || !c.ForReading() {
		return c.When(t)
	}
	return c.Ago(t)
}

// Progress starts a progress line on stderr, truncated to the terminal width. The caller must call
// Stop.
func (c *Console) Progress(text func() string) *output.Progress {
	shown := c.ErrTerminal && !c.Flags.Quiet && c.Variable("TERM") != "dumb"
	return output.StartProgress(c.Err, shown, func() string {
		line, _, _ := strings.Cut(output.Indented(text(), c.ErrWidth(), 0), "\n")
		return line
	})
}

// Ago returns a relative time, such as "3h ago" or "in 5d", or the timestamp in the wide
// format.
func (c *Console) Ago(t store.Time) string {
	s := c.When(t)
	if c.Flags.Output == output.FormatWide || strings.HasPrefix(s, "in ") {
		return s
	}
	return s + " ago"
}

// repeatInWarnings applies [Console.Amend] to the top-level field "warnings" of indented JSON.
func (c *Console) repeatInWarnings(doc []byte) ([]byte, error) {
	if !bytes.Contains(doc, []byte("\n  \"warnings\": [\n")) {
		return doc, nil
	}
	fields, err := output.Members(doc)
	if err != nil {
		return nil, err
	}
	for i, field := range fields {
		var warnings []string
		if field.Name != "warnings" || json.Unmarshal(field.Value, &warnings) != nil {
			continue
		}
		for j, warning := range warnings {
			warnings[j] = c.amend(warning)
		}
		if fields[i].Value, err = output.JSON(warnings); err != nil {
			return nil, err
		}
	}
	return output.JSON(output.Object(fields))
}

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
