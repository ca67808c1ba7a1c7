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

// StopFlag is the name of the flag that turns warnings into errors.
const StopFlag = "stop-on-warning"

// serverCommands ignore --stop-on-warning, so that a job's variable cannot keep a server from starting.
var serverCommands = []string{"node", "mirror", "gate", "dev", "demo"}

// IsServer reports whether the running command is one of the [serverCommands].
func IsServer(e *Env) bool { return IsAmong(e.command, serverCommands) }

// IsService reports whether cmd is one of the servers that run in production. Its warnings are log records.
func IsService(cmd *cobra.Command) bool { return IsAmong(cmd, []string{"node", "mirror", "gate"}) }

// Warn prints a warning on stderr, and never stops the command. It is for a command's effect, which includes all
// of the leader's warnings, and for anything that a working job may do on purpose. If those stopped a command,
// they would block lockouts, undos and restores. Lines after the first are commands to run.
func Warn(e *Env, visibility Visibility, format string, args ...any) {
	if e.Flags.quiet && visibility == UnlessQuiet {
		return
	}
	text, commands, _ := strings.Cut(fmt.Sprintf(format, args...), "\n")
	PrintStderr(e, "warning: "+text)
	for line := range strings.Lines(commands) { // not wrapped, so that they can be copied
		writeLine(e.Err, 0, 0, strings.TrimSpace(RepeatSelection(e, line)))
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
		WithHint("if this is intended, pass --%s=false", StopFlag)
	return e.stopped
}

// WarnOfTenantVariable warns if CPCTL_TENANT seems to limit a command that only -t limits. It is for a command
// that is about to change, print or grant access to all tenants, or to at least one besides that variable's.
//
// A login that is bound to a tenant cannot reach the others, so it gets no warning. The login is known only
// after [Env.ClientOptions].
func WarnOfTenantVariable(e *Env) error {
	slug := tenantSlug(e.getenv(EnvVariable("tenant"))) // e.Flags lacks it for export, which has its own flag
	if slug == "" || e.Flags.TenantGiven || e.BoundTo() != "" {
		return nil
	}
	return WarnOrStop(e, StopUnlessPreview, UnlessQuiet, `CPCTL_TENANT does not limit %q; pass -t %s, or for all tenants, run it as "CPCTL_TENANT= cpctl ..."`,
		CommandName(e.command), store.ShellWord(slug))
}

// WarnOfPrunedTenants is for a command that prunes tenants. It warns if -t seems to limit that.
func WarnOfPrunedTenants(e *Env) error {
	if e.Flags.TenantGiven && e.Flags.Tenant != "" {
		return WarnOrStop(e, Stop, UnlessQuiet, "-t does not limit --prune-tenants: it deletes any of this owner's tenants that the manifests lack; "+
			"to delete only clients and scopes, use --prune")
	}
	return nil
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
func isPreview(cmd *cobra.Command) bool { return IsSet(cmd, "dry-run") || CommandName(cmd) == "diff" }

// runsUntilInterrupted reports whether cmd is a server or follows changes.
func runsUntilInterrupted(cmd *cobra.Command) bool {
	return IsAmong(cmd, serverCommands) || IsAmong(cmd, []string{"watch"}) || IsSet(cmd, "follow") || IsSet(cmd, "watch")
}

// IsSet reports whether cmd has a boolean flag that is true.
func IsSet(cmd *cobra.Command, flag string) bool {
	if cmd == nil {
		return false
	}
	value, _ := cmd.Flags().GetBool(flag) // false without such a flag
	return value
}
