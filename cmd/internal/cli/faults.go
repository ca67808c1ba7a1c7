package cli

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/internal/base/credential"
	"github.com/cpctl/cpctl/pkg/store"
)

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
			output.WriteLine(w, width, 0, f.String())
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
	output.WriteLine(w, width, 0, fmt.Sprintf("%s (%d times)", what, len(faults)))
	for _, f := range faults[:min(len(faults), maxFaults)] {
		f.Path, f.Message = "", ""
		if where := f.String(); where != "" {
			output.WriteLine(w, width, 2, where)
		}
	}
	if more := len(faults) - maxFaults; more > 0 {
		fmt.Fprintf(w, "  and %d more\n", more)
	}
}

// faultsOf returns the field errors of err for JSON output.
func faultsOf(err error) []Fault {
	if list, ok := errors.AsType[*FaultList](err); ok {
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
