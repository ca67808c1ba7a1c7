package cli

import (
	"fmt"
	"strings"
	"sync"

	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/pkg/store"
)

// Stopping says whether --stop-on-warning turns a warning into an error.
type Stopping int

const (
	// NoStop is for a warning about a command's effect, which includes all of the leader's warnings. If
	// those stopped a command, they would block lockouts, undos and restores.
	NoStop Stopping = iota

	// Stop is for a doubtful command line.
	Stop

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

// Warn prints a warning on stderr, or returns it as an error if it stops the command. The caller must
// return that error before it changes, writes or prints anything. With [NoStop], the result is always nil.
//
// Programs parse stderr for a JSON error. With JSON output, a warning is therefore held until the command
// ends. If there is an error, its hint has the warnings about effects, and those that survive --quiet.
func Warn(e *Env, stopping Stopping, visibility Visibility, format string, args ...any) error {
	text := fmt.Sprintf(format, args...)
	if e.stopsFor(stopping) {
		e.stopped = store.Errorf(store.CodeRefused, "stopped by a warning: %s; nothing was changed", text).
			WithHint("if this is intended, pass --%s=false", stopFlag)
		return e.stopped
	}

	if e.Flags.quiet && visibility == UnlessQuiet {
		return nil
	}

	isEvent := stopping == NoStop && runsUntilInterrupted(e.command) // it cannot wait for the end
	if e.wantsJSON() && e.held != nil && !isEvent {
		e.held.add(heldWarning{text: "warning: " + text, inHint: stopping == NoStop || visibility == EvenIfQuiet})
		return nil
	}
	e.printWarning("warning: " + text)
	return nil
}

// StopsOnWarning reports whether --stop-on-warning is in effect.
func StopsOnWarning(e *Env) bool { return e.Flags.stopOnWarning }

// Stopped reports whether a warning has stopped the command.
func Stopped(e *Env) bool { return e.stopped != nil }

func (e *Env) stopsFor(stopping Stopping) bool {
	if !e.Flags.stopOnWarning || stopping == NoStop {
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

// printWarning prints a warning, whose further lines are commands to run.
func (e *Env) printWarning(text string) {
	for line := range strings.SplitSeq(text, "\n") {
		PrintStderr(e, line)
	}
}

// printHeldWarnings prints the warnings that [Warn] has held so far.
func (e *Env) printHeldWarnings() {
	for _, warning := range e.held.take() {
		e.printWarning(warning.text)
	}
}

type heldWarning struct {
	text   string
	inHint bool // an error includes it, because the command may have failed after its change took effect
}

// heldWarnings has the warnings that wait for the end of a command. It is safe for concurrent use, because
// certificates are renewed in the background.
type heldWarnings struct {
	mu       sync.Mutex
	warnings []heldWarning
}

func (h *heldWarnings) add(warning heldWarning) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.warnings = append(h.warnings, warning)
}

// take removes and returns the held warnings.
func (h *heldWarnings) take() []heldWarning {
	if h == nil { // the Env is not that of an invocation
		return nil
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	warnings := h.warnings
	h.warnings = nil
	return warnings
}
