package cli

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/internal/base/credential"
	"github.com/cpctl/cpctl/internal/base/stall"
	"github.com/cpctl/cpctl/pkg/store"
)

// problem is an error in its printed form.
type problem struct {
	Code      store.Code `json:"code"`
	Message   string     `json:"message"`
	Hint      string     `json:"hint,omitempty"`
	Fields    []Fault    `json:"fields,omitempty"`
	Retryable bool       `json:"retryable"`

	// The remaining fields are for text output only: an excerpt of the input file, the field errors
	// without a position, and the field errors with a position.
	excerpt string
	rest    []store.Field
	located []Fault
}

// ReportError prints an error to stderr as text or JSON, even with --quiet.
func (e *Env) ReportError(err error, interrupted bool) {
	var own *exitError
	if errors.As(err, &own) && own.err == nil {
		return // the error has already been printed
	}

	p := e.withTimeoutHint(problemOf(e.timeoutError(err)))
	if interrupted && p.Code != store.CodeUnknown { // if the outcome of a write is unknown, report that instead of the interrupt
		p = problem{Code: store.CodeUnavailable, Message: "interrupted", Retryable: true}
	} else if more := e.variableHint(p); more != "" {
		p.Hint = strings.TrimPrefix(p.Hint+"\n"+more, "\n")
	}
	p = e.withSelection(p)
	if held, ok := e.Err.(*heldStderr); ok {
		held.report(p)
		return
	}
	if e.wantsJSON() {
		e.Err.Write(p.json())
		return
	}

	io.WriteString(e.Err, e.styleOf(e.ErrTerminal).Message(e.text("cpctl: ", p, e.errWidth())))
}

// ErrorJSON returns an error in the format of -o json, with at most 100 field errors.
func ErrorJSON(err error) []byte {
	const most = 100
	p := problemOf(err)
	p.Fields = p.Fields[:min(len(p.Fields), most)]
	return p.json()
}

func (p problem) json() []byte {
	doc, _ := output.JSON(struct {
		Error problem `json:"error"`
	}{p}) // cannot fail: the struct holds only plain values
	return doc
}

// Explain formats an error like the text output of [Env.ReportError].
func (e *Env) Explain(err error) string {
	return e.text("", e.withSelection(problemOf(e.timeoutError(err))), 0)
}

// withSelection applies [RepeatSelection] to the messages and hints of p.
func (e *Env) withSelection(p problem) problem {
	p.Message, p.Hint = RepeatSelection(e, p.Message), RepeatSelection(e, p.Hint)
	for i, f := range p.Fields { // p.located shares these
		p.Fields[i].Message, p.Fields[i].Hint = RepeatSelection(e, f.Message), RepeatSelection(e, f.Hint)
	}
	for i, f := range p.rest {
		p.rest[i].Message = RepeatSelection(e, f.Message)
	}
	return p
}

// text formats a problem, wrapped to width. A width of 0 disables wrapping.
func (e *Env) text(before string, p problem, width int) string {
	var b bytes.Buffer
	writeLine(&b, width, 0, before+p.Message)
	b.WriteString(p.excerpt)
	writeFaults(&b, width, p.located)
	for _, f := range p.rest {
		if f.Path != "" {
			f.Message = f.Path + ": " + f.Message + e.flagFor(f)
		}
		if f.Object != "" {
			f.Message = f.Object + ": " + f.Message
		}
		writeLine(&b, width, 2, f.Message)
	}
	writeHint(&b, width, p.Hint)
	return b.String()
}

// writeLine writes an indented line. If the line exceeds width, it is wrapped and the continuation
// lines are indented by two more spaces.
func writeLine(w io.Writer, width, indent int, text string) {
	text = strings.Repeat(" ", indent) + output.ShortenTimes(output.Clean(credential.Hide(text)))
	fmt.Fprintln(w, output.Indented(text, width, indent+2))
}

// writeHint writes a hint. Lines that are indented or start with "cpctl" are commands, and are not
// wrapped so that they can be copied.
func writeHint(w io.Writer, width int, hint string) {
	for line := range strings.Lines(hint) {
		most := width
		if strings.HasPrefix(line, "cpctl ") || strings.HasPrefix(line, "  ") {
			most = 0
		}
		writeLine(w, most, 2, strings.TrimRight(line, "\n"))
	}
}

// flagFor returns a suffix such as " (--name)" with the flag that sets the field. It returns "" if
// there is no such flag or the message already mentions a flag.
func (e *Env) flagFor(f store.Field) string {
	name := f.Path
	if end := strings.IndexAny(name, ".["); end >= 0 {
		name = name[:end]
	}

	flags := e.FieldFlags[name]
	if len(flags) == 0 || strings.Contains(f.Message, "--") {
		return ""
	}
	return " (--" + flags[0] + ")"
}

// problemOf converts an error to its printed form.
func problemOf(err error) problem {
	p := problem{Code: CodeOf(err), Message: err.Error(), Fields: faultsOf(err)}
	var typed *store.Error
	if errors.As(err, &typed) {
		// Keep any prefix added by wrapping, but drop the field errors, which get their own lines.
		p.Message = strings.Replace(p.Message, typed.Error(), typed.Message, 1)
		p.Hint = typed.Hint
		p.rest = typed.Fields
	}

	var located *LocatedError
	if errors.As(err, &located) {
		p.Message = located.Error()
		p.excerpt = located.Excerpt
		p.rest = located.Rest
	}

	if credential.In(p.Message) {
		p.Hint = strings.TrimSuffix(misplacedCredentialHint+"\n"+p.Hint, "\n")
	}
	p.Message = printable(strings.TrimSpace(strings.ReplaceAll(p.Message, "\n", " ")))
	p.Hint, p.excerpt = credential.Hide(p.Hint), credential.Hide(p.excerpt)
	p.Fields = slices.Clone(p.Fields)
	for i := range p.Fields {
		p.Fields[i].Path = printable(p.Fields[i].Path)
		p.Fields[i].Message = printable(p.Fields[i].Message)
		p.Fields[i].Object = credential.Hide(p.Fields[i].Object)
		p.Fields[i].File = credential.Hide(p.Fields[i].File)
		p.Fields[i].Hint = credential.Hide(p.Fields[i].Hint)
	}
	if errors.As(err, new(*FaultList)) {
		p.located = p.Fields
	}
	p.rest = slices.Clone(p.rest)
	for i := range p.rest {
		p.rest[i].Path = printable(p.rest[i].Path)
		p.rest[i].Message = printable(p.rest[i].Message)
	}
	p.Retryable = p.Code == store.CodeUnavailable || p.Code == store.CodeUnknown
	return p
}

const misplacedCredentialHint = "a credential was given where a file name, an ID or another value is expected"

// printable prepares a message that may quote input. It hides credentials, and removes the middle of a long message.
func printable(message string) string {
	const head, tail = 600, 200 // bytes
	message = credential.Hide(message)
	if len(message) <= head+tail {
		return message
	}
	return strings.ToValidUTF8(message[:head], "") + " ... " + strings.ToValidUTF8(message[len(message)-tail:], "")
}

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

// Each calls work for every name, printing errors and continuing until ctx expires. A completed name
// counts as progress. The returned error has the exit code of the first failure.
func Each[T any](ctx context.Context, e *Env, names []T, work func(T) error) error {
	e.Names = len(names)
	if len(names) == 1 {
		return work(names[0])
	}

	first := 0
	usageErrors := map[string]bool{} // a mistake such as a missing tenant applies to every name
	for i, name := range names {
		err := work(name)
		if err != nil && ctx.Err() == context.Canceled { // the caller reports the interrupt
			return fmt.Errorf("%v: %w", name, err)
		}
		if err == nil {
			e.FoundTarget()
		}
		unanswered := err != nil && problemOf(err).Retryable
		if !unanswered {
			stall.Progress(ctx)
		}
		expired := stall.Expired(ctx)
		if expired && unanswered {
			e.timedOut = true
			err = fmt.Errorf("%v: %w", name, e.timeoutError(err))
		}

		isRepeat := false
		if plain, ok := err.(*store.Error); ok && plain.Code == CodeUsage { // a wrapper may add details
			isRepeat = usageErrors[err.Error()]
			usageErrors[err.Error()] = true
		}
		if err != nil && !isRepeat && !e.stoppedByReader(err) {
			e.ReportError(err, false)
			first = cmp.Or(first, ExitCode(err))
		}
		if rest := names[i+1:]; expired && len(rest) > 0 {
			first = cmp.Or(first, ExitCode(ReportUnattempted(e, rest, "")))
			break
		}
	}

	if first != 0 {
		return Exit(first, nil)
	}

	return nil
}

// maxFaults is the maximum number of input errors in text output.
const maxFaults = 20

// LocatedError is an error at a position in an input file.
type LocatedError struct {
	Where   string        // file:line:column
	Message string        // the error message, without the position
	Excerpt string        // the source line, with a caret
	Rest    []store.Field // errors in other fields
	Err     *store.Error  // the original error
}

func (e *LocatedError) Error() string { return e.Where + ": " + e.Message }

func (e *LocatedError) Unwrap() error { return e.Err }

// Fault is one error in an input file. In JSON output it is an element of error.fields.
type Fault struct {
	Path    string `json:"path"` // field path, such as redirect_uris[0]; may be empty
	Message string `json:"message"`

	Object string `json:"object,omitempty"` // the object's name, such as client/acme/web, if known
	File   string `json:"file,omitempty"`
	Line   int    `json:"line,omitempty"`   // 1-based; 0 if the position is unknown
	Column int    `json:"column,omitempty"` // 1-based, in characters
	Hint   string `json:"hint,omitempty"`   // how to fix the error

	Excerpt func() string `json:"-"` // returns the source line with a caret; may be nil
}

// where returns the position as file:line:column.
func (f Fault) where() string {
	if f.Line == 0 {
		return f.File
	}
	return fmt.Sprintf("%s:%d:%d", f.File, f.Line, f.Column)
}

func (f Fault) excerpt() string {
	if f.Excerpt == nil {
		return ""
	}
	return credential.Hide(f.Excerpt())
}

func (f Fault) String() string {
	var parts []string
	for _, part := range []string{f.where(), f.Object, f.Path, f.Message} {
		if part != "" {
			parts = append(parts, part)
		}
	}
	return strings.Join(parts, ": ")
}

// FaultList is an error that holds several input errors with their positions.
type FaultList struct {
	Faults []Fault
	err    *store.Error
}

func (e *FaultList) Error() string { return e.err.Message }

func (e *FaultList) Unwrap() error { return e.err }

// FaultsError combines faults into one error, or returns nil if there are none. A single fault with
// a position becomes a [LocatedError].
func FaultsError(code store.Code, faults []Fault) error {
	if len(faults) == 0 {
		return nil
	}

	if len(faults) == 1 {
		f := faults[0]
		err := store.Errorf(code, "%s", f.Message)
		err.Hint = f.Hint
		if f.Path != "" {
			err.Fields = []store.Field{{Path: f.Path, Message: f.Message}}
		}
		if f.Line == 0 {
			err.Message = f.String()
			err.Fields = nil
			return err
		}

		where := f.where()
		return &LocatedError{Where: where, Message: strings.TrimPrefix(f.String(), where+": "), Excerpt: f.excerpt(), Err: err}
	}

	files := map[string]bool{}
	for _, f := range faults {
		if f.File != "" {
			files[f.File] = true
		}
	}

	message := output.Plural(len(faults), "error")
	if len(files) > 0 {
		message += " in " + output.Plural(len(files), "file")
	}
	return &FaultList{Faults: faults, err: store.Errorf(code, "%s", message)}
}

// minGroupSize is how many identical errors it takes for them to be printed as one group.
const minGroupSize = 3

// writeFaults prints up to maxFaults messages and the number of remaining errors. An error that
// many objects share is printed once, with a list of positions.
func writeFaults(w io.Writer, width int, faults []Fault) {
	type kind struct{ path, message, hint string }
	groups := map[kind][]Fault{}
	for _, f := range faults {
		k := kind{f.Path, f.Message, f.Hint}
		groups[k] = append(groups[k], f)
	}

	messages, printed := 0, 0
	for _, f := range faults {
		k := kind{f.Path, f.Message, f.Hint}
		equal := groups[k]
		if equal == nil || messages == maxFaults { // already printed in a group, or over the limit
			continue
		}
		messages++
		if len(equal) < minGroupSize {
			printed++
			writeLine(w, width, 0, f.String())
			io.WriteString(w, f.excerpt())
		} else {
			printed += len(equal)
			groups[k] = nil
			writeFaultGroup(w, width, equal)
		}
		writeHint(w, width, f.Hint)
	}
	if more := len(faults) - printed; more > 0 {
		fmt.Fprintf(w, "and %s\n", output.Plural(more, "more error"))
	}
}

// writeFaultGroup prints identical errors as one message with up to maxFaults positions.
func writeFaultGroup(w io.Writer, width int, faults []Fault) {
	what := Fault{Path: faults[0].Path, Message: faults[0].Message}
	writeLine(w, width, 0, fmt.Sprintf("%s (%d times)", what, len(faults)))
	for _, f := range faults[:min(len(faults), maxFaults)] {
		f.Path, f.Message = "", ""
		if where := f.String(); where != "" {
			writeLine(w, width, 2, where)
		}
	}
	if more := len(faults) - maxFaults; more > 0 {
		fmt.Fprintf(w, "  and %d more\n", more)
	}
}

// faultsOf returns the field errors of err for JSON output.
func faultsOf(err error) []Fault {
	var list *FaultList
	if errors.As(err, &list) {
		return list.Faults
	}

	var typed *store.Error
	if !errors.As(err, &typed) {
		return nil
	}

	var all []Fault
	for _, f := range typed.Fields {
		all = append(all, Fault{Object: f.Object, Path: f.Path, Message: f.Message})
	}
	return all
}
