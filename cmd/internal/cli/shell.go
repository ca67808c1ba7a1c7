package cli

import (
	"context"
	"errors"
	"os/exec"
	"slices"

	"github.com/cpctl/cpctl/internal/base/lazy"
)

// Shell returns a command that runs script, with args as $1, $2 and so on. It fails at the first command that
// fails, also within a pipeline. When ctx is done, the shell and its child processes are stopped.
func Shell(ctx context.Context, script string, args ...string) (*exec.Cmd, error) {
	shell, err := shellFor(ctx, script)
	if err != nil {
		return nil, err
	}
	return newChild(ctx, true, slices.Concat(shell, []string{"-e", "-c", script, "sh"}, args)...), nil
}

var (
	pipe = lazy.Regexp(`[^|>]\|[^|]`)

	// literal matches text in which a | is not a pipe. Double quotes can contain a command.
	literal = lazy.Regexp(`\\.|'[^']*'|"(?:\\.|\$[^("]|[^"\\$\x60])*"`)
)

// pipefailShells are the shells for a pipeline, in order of preference. Older versions of dash, which is Debian's sh,
// lack pipefail. In POSIX mode, bash behaves like sh, and keeps -e within $(...).
var pipefailShells = [][]string{{"sh", "-o", "pipefail"}, {"bash", "-o", "posix", "-o", "pipefail"}}

// shellFor returns the shell and its options for a script.
func shellFor(ctx context.Context, script string) ([]string, error) {
	if !pipe().MatchString(script) {
		return []string{"sh"}, nil
	}
	for _, shell := range pipefailShells {
		if newChild(ctx, false, slices.Concat(shell, []string{"-c", ":"})...).Run() == nil {
			return shell, nil
		}
	}
	if !pipe().MatchString(literal().ReplaceAllString(script, "x")) {
		return []string{"sh"}, nil
	}
	return nil, errors.New("a pipeline needs bash, or an sh with pipefail, to detect that one of its commands has failed; " +
		"install bash, or use a temporary file instead of the pipe")
}
