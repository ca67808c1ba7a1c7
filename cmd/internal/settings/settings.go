// Package settings finds values that a flag accepts, but that probably mean something else than their author
// intended. It treats flags and variables alike, because a service is configured with variables. Start reading at
// [Doubts].
//
// A doubt stops a command, but a server only logs it, so that it still restarts. No value is expanded or trimmed,
// so that none changes its meaning, and only a doubtful --history-keep is ignored. A doubt says what to write instead.
// It never repeats a path, URL or command, which can hold a secret.
//
// The package does not import cli, so that cpctl-provider can use it.
package settings

import (
	"log/slog"
	"os"
	"path/filepath"
	"slices"

	"github.com/spf13/pflag"
)

// Value is a value for a flag, as its author wrote it.
type Value struct {
	Flag *pflag.Flag
	// Variable is the environment variable that has the value, or "" if it is on the command line.
	Variable string
	Text     string
}

// source returns the name under which the value was given, such as --data-dir or CPCTL_DATA_DIR.
func (v Value) source() string {
	if v.Variable != "" {
		return v.Variable
	}
	return "--" + v.Flag.Name
}

// FlagNames returns the name of each value's flag.
func FlagNames(values []Value) (names []string) {
	for _, v := range values {
		names = append(names, v.Flag.Name)
	}
	return names
}

// Doubt is a reason to think that a value is a mistake.
type Doubt struct {
	Problem string
	Advice  string
	// Harmless is true if a command should only warn, because it still does what was asked.
	Harmless bool
}

func (d Doubt) String() string { return d.Problem + "; " + d.Advice }

// Doubts returns a doubt for each value that is probably a mistake. The variables must come first in values,
// followed by the flags in the order of the command line.
func Doubts(values []Value) (doubts []Doubt) {
	for i, v := range values {
		var doubt Doubt
		switch winner, replaced := replacement(v, values[i+1:]); {
		case replaced:
			doubt = doubtLostValue(v, winner)
		case isPath(v.Flag):
			doubt = doubtPath(v)
			doubt.Harmless = isNodeDir(v)
		case v.Flag.Name == "backup-exec": // the other hooks show their stderr
			doubt = doubtBackupCommand(v.Text)
		default:
			doubt = doubtDuration(v)
		}
		if doubt.Problem != "" {
			doubt.Problem = v.source() + " " + doubt.Problem
			doubts = append(doubts, doubt)
		}
	}
	return slices.Compact(doubts)
}

// LogDoubts logs the [Doubts] of a server.
func LogDoubts(log *slog.Logger, values []Value) {
	for _, doubt := range Doubts(values) {
		log.Warn(doubt.String())
	}
}

// isNodeDir reports whether v is the data directory of an existing node, which commands must reach whatever its name.
func isNodeDir(v Value) bool {
	if v.Flag.Name != "data-dir" {
		return false
	}
	_, err := os.Stat(filepath.Join(v.Text, "node.json"))
	return err == nil
}

// replacement returns the one of the later values that counts instead of v, if there is one.
func replacement(v Value, later []Value) (_ Value, found bool) {
	if _, repeatable := v.Flag.Value.(pflag.SliceValue); repeatable && v.Variable == "" {
		return Value{}, false
	}
	for _, other := range slices.Backward(later) {
		if other.Flag == v.Flag {
			return other, true
		}
	}
	return Value{}, false
}

// addressLists are the flags that take several addresses in one value, although other programs repeat such flags.
var addressLists = []string{"join", "server", "public-proxy"}

// doubtLostValue accepts most overrides, because wrappers, shells and the container image supply defaults.
func doubtLostValue(lost, winner Value) Doubt {
	if lost.Text == "" || filepath.Clean(lost.Text) == filepath.Clean(winner.Text) {
		return Doubt{}
	}
	if lost.Variable == "" && slices.Contains(addressLists, lost.Flag.Name) {
		return Doubt{
			Problem:  "is repeated, but only the last value counts",
			Advice:   "pass it once, and separate the addresses with commas",
			Harmless: true,
		}
	}

	// systemd starts a service with a clean environment, so a variable there was written for that service.
	setByUnit := slices.Contains(filepath.SplitList(os.Getenv("STATE_DIRECTORY")), winner.Text)
	if lost.Variable != "" && lost.Flag.Name == "data-dir" && setByUnit {
		return Doubt{
			Problem: "is ignored, because the unit's --data-dir takes precedence",
			Advice: "remove the variable. To use another disk, stop the service, move the files to the disk, " +
				"and mount it at the unit's directory through /etc/fstab",
			Harmless: true,
		}
	}
	return Doubt{}
}
