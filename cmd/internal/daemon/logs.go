package daemon

import (
	"errors"
	"log/slog"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/envvars"
	"github.com/cpctl/cpctl/cmd/internal/settings"
	"github.com/cpctl/cpctl/internal/base/logbuffer"
	"github.com/cpctl/cpctl/pkg/store"
)

// NewLogger returns the logger for --log-level and --log-format.
func NewLogger(env *cli.Env, levelName, format string) (*slog.Logger, error) {
	var level slog.Level
	if err := level.UnmarshalText([]byte(levelName)); err != nil {
		return nil, cli.Usagef("invalid value %q for --log-level", levelName).WithHint("use debug, info, warn or error")
	}
	if format != "text" && format != "json" {
		return nil, cli.Usagef("invalid value %q for --log-format", format).WithHint("use text or json")
	}

	return logbuffer.NewLogger(env.Err, format, level), nil
}

// CheckSettings logs the variables and values that are probably mistakes. It runs before they are validated,
// because they may explain an error.
func CheckSettings(env *cli.Env, log *slog.Logger, variableFlags []string) {
	envvars.LogUnknown(log, variableFlags)
	settings.LogDoubts(log, cli.GivenValues(env, variableFlags))
}

// LogFailure adds a record to a JSON log for an error that ends the process. The caller then prints the
// error as any command does, but a log collector may drop that line, because it has no level.
func LogFailure(env *cli.Env, format, message string, err error) {
	code := cli.ExitCode(err)
	if format != "json" || code == 0 {
		return
	}

	attrs := []any{"error", err, "exit_code", code}
	if e, ok := errors.AsType[*store.Error](err); ok && e.Hint != "" {
		attrs = append(attrs, "hint", e.Hint)
	}
	logbuffer.NewLogger(env.Err, format, slog.LevelError).Error(message, attrs...)
}
