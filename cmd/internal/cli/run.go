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
	return &run
}

// End prints the error of the command, if there is one, and returns the exit code.
func (e *Env) End(ctx context.Context, err error) int {
	if held, ok := e.Err.(*heldStderr); ok {
		defer held.flush()
	}
	if e.lastNote != "" {
		defer e.Note("%s", e.lastNote)
	}
	err = e.stdoutResult(err)
	if err == nil {
		return 0
	}

	var own *exitError
	interrupted := ctx.Err() != nil && !errors.As(err, &own)
	e.ReportError(err, interrupted)
	if interrupted {
		return exitInterrupted
	}
	return ExitCode(err)
}

// wantsJSON reports whether the command line requests JSON.
func (e *Env) wantsJSON() bool {
	if e.Flags.Output == FormatJSON {
		return true
	}

	// The error may be that the command line cannot be parsed, so also look for the flag itself.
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
