package cli

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/output"
)

// Question is a confirmation prompt for a destructive command.
type Question struct {
	What    string // such as `delete tenant "acme"`
	Warning string // printed before the prompt
	Type    string // text that the user must type to confirm; if empty, y or yes confirms
	IsName  string // optional description of that text, such as "the name of the context"
	Local   bool   // the action affects local files, so the prompt omits the cluster name
}

// Confirm asks the user to confirm a destructive change to the cluster. The parameter what describes
// the change, such as `delete tenant "acme"`. To confirm, the user must type the value of name, or
// "y" or "yes" if name is empty. If the parameter yes is true, Confirm does not prompt. If it has to
// prompt, it fails without a terminal or with --no-input.
func (e *Env) Confirm(ctx context.Context, yes bool, what, warning, name string) error {
	return e.Ask(ctx, yes, Question{What: what, Warning: warning, Type: name})
}

// Ask is like [Env.Confirm], but takes a [Question].
func (e *Env) Ask(ctx context.Context, yes bool, q Question) error {
	if err := e.CanConfirm(yes, q.What); err != nil || yes {
		return err
	}

	question := q.What + "? [y/N] "
	if q.Type != "" {
		is := ""
		if q.IsName != "" {
			is = ", " + q.IsName + ","
		}
		question = fmt.Sprintf("%s? type %s%s to confirm: ", q.What, q.Type, is)
	}
	if !q.Local {
		name, err := e.ClusterName(ctx, nil)
		if err != nil {
			return err
		}
		question = "on " + name + ": " + question
	}

	for line := range strings.Lines(RepeatSelection(e, q.Warning)) {
		output.WriteLine(e.Err, e.ErrWidth(), 0, strings.TrimSuffix(line, "\n"))
	}
	fmt.Fprint(e.Err, output.Indented(output.Clean(question), e.ErrWidth(), 2))
	answer, err := e.readLine(ctx)
	if err != nil {
		fmt.Fprintln(e.Err)
		return err
	}

	answer = strings.TrimSpace(answer)
	if q.Type != "" && answer == q.Type {
		return nil
	}
	if a := strings.ToLower(answer); q.Type == "" && (a == "y" || a == "yes") {
		return nil
	}

	return Usagef("not confirmed; nothing was changed")
}

// CanConfirm returns an error if confirmation is required but prompting is impossible.
func (e *Env) CanConfirm(yes bool, what string) error {
	interactive := e.InTerminal && e.ErrTerminal && !e.Flags.NoInput
	if yes || interactive {
		return nil
	}
	return Usagef("refusing to %s without confirmation; pass --yes", what)
}

// readLine reads a line from stdin. It returns early if ctx is canceled.
func (e *Env) readLine(ctx context.Context) (string, error) {
	return await(ctx, func() (string, error) {
		line, err := bufio.NewReaderSize(SingleByteReader{e.In}, 16).ReadString('\n')
		if err == io.EOF {
			err = nil // accept an empty or unterminated line
		}
		return line, err
	})
}

// SingleByteReader reads one byte at a time, which keeps a buffering consumer from reading ahead.
type SingleByteReader struct{ In io.Reader }

func (b SingleByteReader) Read(p []byte) (int, error) { return b.In.Read(p[:min(1, len(p))]) }
