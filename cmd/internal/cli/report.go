package cli

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/pkg/store"
)

// problem is an error in its printed form.
type problem struct {
	Code      store.Code `json:"code"`
	Message   string     `json:"message"`
	Hint      string     `json:"hint,omitempty"`
	Fields    []Fault    `json:"fields,omitempty"`
	Retryable bool       `json:"retryable"`

	// For people: the lines of the input file, the faults without a position, and those with
	// their own positions.
	excerpt string
	rest    []store.Field
	located []Fault
}

// ReportError prints an error on stderr, for people or as JSON. --quiet does not hide
// it.
func (e *Env) ReportError(err error, interrupted bool) {
	var own *exitError
	if errors.As(err, &own) && own.err == nil {
		return // the error has already been printed
	}

	p := problemOf(e.timeoutError(err))
	if interrupted && p.Code != store.CodeUnknown { // an unknown outcome is more important
		p = problem{Code: store.CodeUnavailable, Message: "interrupted", Retryable: true}
	}
	if more := e.variableHint(p); more != "" {
		p.Hint = strings.TrimPrefix(p.Hint+"\n"+more, "\n")
	}
	if e.wantsJSON() {
		e.Err.Write(p.json())
		return
	}

	e.Err.Write([]byte(e.text("cpctl: ", p, e.errWidth())))
}

// ErrorJSON returns an error as commands print it with -o json, with the first faults of many.
func ErrorJSON(err error) []byte {
	const most = 100
	p := problemOf(err)
	p.Fields = p.Fields[:min(len(p.Fields), most)]
	return p.json()
}

func (p problem) json() []byte {
	doc, _ := output.JSON(struct {
		Error problem `json:"error"`
	}{p}) // strings and a bool: cannot fail
	return doc
}

// Explain returns an error as ReportError prints it for people.
func (e *Env) Explain(err error) string { return e.text("", problemOf(e.timeoutError(err)), 0) }

// text writes a problem in lines of a width, 0 for any.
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

// writeLine writes a line of a message, indented. A line that is wider than the terminal is wrapped,
// and indented by two more spaces.
func writeLine(w io.Writer, width, indent int, text string) {
	text = strings.Repeat(" ", indent) + output.Clean(text)
	fmt.Fprintln(w, output.Indented(text, width, indent+2))
}

// writeHint writes the lines of a hint. A command stays one line, so that it can be copied: one of cpctl, or an
// indented one.
func writeHint(w io.Writer, width int, hint string) {
	for line := range strings.Lines(hint) {
		most := width
		if strings.HasPrefix(line, "cpctl ") || strings.HasPrefix(line, "  ") {
			most = 0
		}
		writeLine(w, most, 2, strings.TrimRight(line, "\n"))
	}
}

// flagFor returns the flag that gives a field its value, in parentheses for the end of a
// message; "" if there is none, or the message names one.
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

// problemOf converts an error.
func problemOf(err error) problem {
	p := problem{Code: CodeOf(err), Message: err.Error(), Fields: faultsOf(err)}
	var typed *store.Error
	if errors.As(err, &typed) {
		// Keep the text in front of the message. The fields are printed on their own lines.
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

	p.Message = shorten(strings.TrimSpace(strings.ReplaceAll(p.Message, "\n", " ")))
	p.Fields = slices.Clone(p.Fields)
	for i := range p.Fields {
		p.Fields[i].Path = shorten(p.Fields[i].Path)
		p.Fields[i].Message = shorten(p.Fields[i].Message)
	}
	if errors.As(err, new(*FaultList)) {
		p.located = p.Fields
	}
	p.rest = slices.Clone(p.rest)
	for i := range p.rest {
		p.rest[i].Path = shorten(p.rest[i].Path)
		p.rest[i].Message = shorten(p.rest[i].Message)
	}
	p.Retryable = p.Code == store.CodeUnavailable || p.Code == store.CodeUnknown
	return p
}

// shorten leaves out the middle of a long message, which quotes the input.
func shorten(message string) string {
	const head, tail = 600, 200 // bytes
	if len(message) <= head+tail {
		return message
	}
	return strings.ToValidUTF8(message[:head], "") + " ... " + strings.ToValidUTF8(message[len(message)-tail:], "")
}

// timeoutError converts the error of a context whose deadline has passed. Typed errors
// are returned unchanged.
func (e *Env) timeoutError(err error) error {
	var typed *store.Error
	if errors.As(err, &typed) || !errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	servers, _ := e.Servers() // already checked before the call
	return store.Errorf(store.CodeUnavailable, "no answer from %s after %s",
		strings.Join(servers, ", "), time.Duration(e.Flags.Timeout)).
		WithHint("see: cpctl cluster status; --timeout gives it longer")
}

// Note prints additional information on stderr. --quiet hides it.
func (e *Env) Note(format string, args ...any) {
	if !e.Flags.quiet {
		writeLine(e.Err, e.errWidth(), 0, output.OneLine(fmt.Sprintf(format, args...)))
	}
}

// Each calls work for every name. It continues after an error and prints each one. Its
// result has the exit code of the first.
func Each[T any](ctx context.Context, e *Env, names []T, work func(T) error) error {
	e.Names = len(names)
	if len(names) == 1 {
		return work(names[0])
	}

	first := 0
	for _, name := range names {
		err := work(name)
		if err != nil && ctx.Err() == context.Canceled { // interrupted: the caller says so
			return err
		}
		if err == nil || e.stoppedByReader(err) {
			continue
		}

		e.ReportError(err, false)
		if first == 0 {
			first = ExitCode(err)
		}
	}

	if first != 0 {
		return Exit(first, nil)
	}

	return nil
}

// maxFaults is the number of faults that are printed for people.
const maxFaults = 20

// LocatedError is an error at a position in a file of the user.
type LocatedError struct {
	Where   string        // file:line:column
	Message string        // the fault
	Excerpt string        // the lines around it, with a caret
	Rest    []store.Field // faults at other positions
	Err     *store.Error  // the original error
}

func (e *LocatedError) Error() string { return e.Where + ": " + e.Message }

func (e *LocatedError) Unwrap() error { return e.Err }

// Fault is one fault in the user's files. In JSON it is an element of error.fields.
type Fault struct {
	Path    string `json:"path"` // of the field: redirect_uris[0]; "" if it is no field's
	Message string `json:"message"`

	Object string `json:"object,omitempty"` // client/acme/web, if it is known
	File   string `json:"file,omitempty"`
	Line   int    `json:"line,omitempty"`   // from 1; 0 if the file does not have the place
	Column int    `json:"column,omitempty"` // from 1, in characters
	Hint   string `json:"hint,omitempty"`   // what to do

	Excerpt func() string `json:"-"` // returns the lines around the place, with a caret; may be nil
}

// where returns the position in the form of editors and compilers.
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
	return f.Excerpt()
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

// FaultList is an error with several faults, which are printed with their positions.
type FaultList struct {
	Faults []Fault
	err    *store.Error
}

func (e *FaultList) Error() string { return e.err.Message }

func (e *FaultList) Unwrap() error { return e.err }

// FaultsError returns an error with all faults, or nil if there are none. For a single
// fault it returns a LocatedError.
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

	message := output.Plural(len(faults), "fault")
	if len(files) > 0 {
		message += " in " + output.Plural(len(files), "file")
	}
	return &FaultList{Faults: faults, err: store.Errorf(code, "%s", message)}
}

// many is from how many on equal faults are printed as one.
const many = 3

// writeFaults prints the first maxFaults faults and the number of the others. One that many objects
// have is one message with a list.
func writeFaults(w io.Writer, width int, faults []Fault) {
	type kind struct{ path, message, hint string }
	alike := map[kind][]Fault{}
	for _, f := range faults {
		k := kind{f.Path, f.Message, f.Hint}
		alike[k] = append(alike[k], f)
	}

	messages, told := 0, 0
	for _, f := range faults {
		k := kind{f.Path, f.Message, f.Hint}
		equal := alike[k]
		if equal == nil || messages == maxFaults { // it was told with others
			continue
		}
		messages++
		if len(equal) < many {
			told++
			writeLine(w, width, 0, f.String())
			io.WriteString(w, f.excerpt())
		} else {
			told += len(equal)
			alike[k] = nil
			writeAlike(w, width, equal)
		}
		writeHint(w, width, f.Hint)
	}
	if more := len(faults) - told; more > 0 {
		fmt.Fprintf(w, "and %s\n", output.Plural(more, "more fault"))
	}
}

// writeAlike prints equal faults, with the places of the first maxFaults.
func writeAlike(w io.Writer, width int, faults []Fault) {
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

// faultsOf returns the faults in an error for its JSON.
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
