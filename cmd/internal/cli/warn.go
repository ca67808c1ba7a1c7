package cli

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/pkg/store"
)

// Stopping says when --stop-on-warning turns a warning into an error.
type Stopping int

const (
	// Stop is for a doubtful command line.
	Stop Stopping = iota

	// StopUnlessPreview is for doubtful input. A preview continues, so that a reviewer sees its effect.
	StopUnlessPreview
)

// Visibility says whether --quiet hides a warning.
type Visibility int

const (
	UnlessQuiet Visibility = iota
	EvenIfQuiet
)

// stopFlag is the name of the flag that turns warnings into errors.
const stopFlag = "stop-on-warning"

// serverCommands ignore --stop-on-warning, so that a job's variable cannot keep a server from starting.
var serverCommands = []string{"node", "mirror", "gate", "dev", "demo"}

// Warn prints a warning on stderr, and never stops the command. It is for a command's effect, which includes all
// of the leader's warnings, and for anything that a working job may do on purpose. If those stopped a command,
// they would block lockouts, undos and restores.
func Warn(e *Env, visibility Visibility, format string, args ...any) {
	if e.Flags.quiet && visibility == UnlessQuiet {
		return
	}
	text := fmt.Sprintf(format, args...)
	for line := range strings.SplitSeq("warning: "+text, "\n") { // further lines are commands to run
		PrintStderr(e, line)
	}
}

// WarnOrStop is like [Warn], but returns the warning as an error if --stop-on-warning stops the command. It is
// for a command line that is almost certainly not what its author meant.
//
// The caller must return the error before it changes, writes or prints anything. test/layers checks that the
// result is used, also that of any other function whose name starts with "warn".
func WarnOrStop(e *Env, stopping Stopping, visibility Visibility, format string, args ...any) error {
	if !e.stopsFor(stopping) {
		Warn(e, visibility, format, args...)
		return nil
	}
	e.stopped = store.Errorf(store.CodeRefused, "stopped by a warning: %s; nothing was changed", fmt.Sprintf(format, args...)).
		WithHint("if this is intended, pass --%s=false", stopFlag)
	return e.stopped
}

// StopsOnWarning reports whether --stop-on-warning is in effect.
func StopsOnWarning(e *Env) bool { return e.Flags.stopOnWarning }

// Stopped reports whether a warning has stopped the command.
func Stopped(e *Env) bool { return e.stopped != nil }

func (e *Env) stopsFor(stopping Stopping) bool {
	if !e.Flags.stopOnWarning {
		return false
	}
	return stopping == Stop || !isPreview(e.command)
}

// isPreview reports whether cmd only shows what a change would do.
func isPreview(cmd *cobra.Command) bool { return isSet(cmd, "dry-run") || commandName(cmd) == "diff" }

// runsUntilInterrupted reports whether cmd is a server or follows changes.
func runsUntilInterrupted(cmd *cobra.Command) bool {
	return isAmong(cmd, serverCommands) || isAmong(cmd, []string{"watch"}) || isSet(cmd, "follow") || isSet(cmd, "watch")
}

// isSet reports whether cmd has a boolean flag that is true.
func isSet(cmd *cobra.Command, flag string) bool {
	if cmd == nil {
		return false
	}
	value, _ := cmd.Flags().GetBool(flag) // false without such a flag
	return value
}
