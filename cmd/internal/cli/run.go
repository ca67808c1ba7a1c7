package cli

import (
	"context"
	"errors"
	"strings"
)

// Begin returns a copy of the environment for one invocation.
func (e *Env) Begin(args []string) *Env {
	run := *e
	run.Out = &stdoutWriter{w: e.Out}
	run.Args = append([]string{}, args...) // never nil, or cobra would use os.Args
	run.held = new(heldWarnings)
	return &run
}

// End prints the error of the command, if there is one, and returns the exit code.
func (e *Env) End(ctx context.Context, err error) int {
	err = e.stdoutResult(err)
	var own *exitError
	silent := err == nil || (errors.As(err, &own) && own.err == nil) // no error is printed
	if e.lastNote != "" && (silent || !e.wantsJSON()) {
		defer e.Note("%s", e.lastNote)
	}
	if silent {
		e.printHeldWarnings()
	}
	if err == nil {
		return 0
	}

	interrupted := ctx.Err() != nil && !errors.As(err, &own)
	e.ReportError(err, interrupted)
	if interrupted {
		return exitInterrupted
	}
	return ExitCode(err)
}

// wantsJSON reports whether the command line requests JSON. It looks for the flag
// itself, because the error may be that the command line cannot be parsed.
func (e *Env) wantsJSON() bool {
	format := e.getenv("CPCTL_OUTPUT")
	for i, a := range e.Args {
		if a == "--" {
			break
		}
		switch {
		case (a == "-o" || a == "--output") && i+1 < len(e.Args):
			format = e.Args[i+1]
		case strings.HasPrefix(a, "--output="):
			format = a[len("--output="):]
		case strings.HasPrefix(a, "-o") && a != "-o":
			format = strings.TrimPrefix(a[2:], "=")
		}
	}

	return format == "json"
}
