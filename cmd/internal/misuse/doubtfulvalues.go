package misuse

import (
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/envvars"
	"github.com/cpctl/cpctl/cmd/internal/settings"
)

// WarnOfDoubtfulValues stops at the [settings.Doubts] of a command, and only warns of the harmless ones.
func WarnOfDoubtfulValues(e *cli.Env, cmd *cobra.Command) error {
	if cli.IsService(cmd) { // it logs them itself
		return checkVariableNames(e, cmd)
	}
	if cli.IsAmong(cmd, []string{"version", "completion", "help"}) { // they open no path, and a shell's profile may run them
		return nil
	}
	for _, doubt := range settings.Doubts(cli.GivenValues(e, nil)) {
		if doubt.Harmless {
			cli.Warn(e, cli.UnlessQuiet, "%s", doubt)
		} else if err := cli.WarnOrStop(e, cli.Stop, cli.UnlessQuiet, "%s\n%s", doubt.Problem, doubt.Advice); err != nil {
			return err
		}
	}
	return nil
}

// usedGlobalFlags lists, by server, the global flags that have an effect on it.
var usedGlobalFlags = map[string][]string{
	"node":   {"data-dir", "unlock-file"},
	"mirror": {"data-dir", "server"},
	"gate":   {"data-dir", "server", "tenant"},
}

// checkVariableNames refuses to start a server if the variable of a setting that it would use is misspelled.
func checkVariableNames(e *cli.Env, cmd *cobra.Command) error {
	flags := slices.Clone(usedGlobalFlags[cli.CommandName(cmd)])
	cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
		if f.Name != "help" && f.Name != "check" { // these have no variable
			flags = append(flags, f.Name)
		}
	})
	given := settings.FlagNames(cli.GivenValues(e, flags))
	if slices.Contains(given, "apis") { // that file names the gate's tenants
		given = append(given, "tenant")
	}
	if err := envvars.CheckTypos(flags, given); err != nil {
		return cli.Usagef("%v", err)
	}
	return nil
}
