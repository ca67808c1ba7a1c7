package misuse

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/cpctl/cpctl/cmd/internal/cli"
)

// CheckSwallowedFlags stops at a flag that has taken the next flag as its value, as happens in
// "--out $FILE --yes" if the variable is empty. If the lost flag would have prevented a change, there is no
// override.
func CheckSwallowedFlags(e *cli.Env, cmd *cobra.Command) error {
	if cmd.DisableFlagParsing { // as in shell completion
		return nil
	}

	var warnings []string
	for _, typed := range cli.TypedFlags(cmd, e.Args) {
		if !typed.Separate {
			continue
		}
		if err := checkSwallowedDamagedFlag(e, cmd, typed); err != nil {
			return err
		}
		lost, _, _ := cli.ParseFlag(cmd, typed.Value)
		if lost == nil || !strings.HasPrefix(typed.Value, "--") {
			continue
		}
		problem, advice := describeSwallowed(typed.Flag, lost)
		if preventsChange(lost) {
			return cli.Usagef("%s; nothing was changed", problem).WithHint("%s", advice)
		}
		warnings = append(warnings, problem+"\n"+advice)
	}
	for _, warning := range warnings {
		if err := cli.WarnOrStop(e, cli.Stop, cli.UnlessQuiet, "%s", warning); err != nil {
			return err
		}
	}
	return nil
}

// checkSwallowedDamagedFlag is [CheckSwallowedFlags] for a value that is a flag with typographic hyphens. Ordinary
// text can begin with one long dash, so the user can always override the error for such a value.
func checkSwallowedDamagedFlag(e *cli.Env, cmd *cobra.Command, typed cli.TypedFlag) error {
	lost, dashes := damagedFlag(cmd, typed.Value)
	if lost == nil {
		return nil
	}
	problem, advice := describeSwallowed(typed.Flag, lost)
	if dashes > 1 && preventsChange(lost) {
		return cli.Usagef("%s; nothing was changed", problem).WithHint("%s\ntype --%s again instead of pasting it", advice, lost.Name)
	}
	return cli.WarnOrStop(e, cli.Stop, cli.UnlessQuiet, "%s\n%s", problem, advice)
}

// describeSwallowed returns the message and the hint for a flag that has taken the flag lost as its value.
func describeSwallowed(flag, lost *pflag.Flag) (problem, advice string) {
	return fmt.Sprintf("--%s takes the flag --%s as its value", flag.Name, lost.Name),
		fmt.Sprintf("check for an unset variable, or write --%s=VALUE if you mean that value", flag.Name)
}

// preventsChange reports whether a command could make an unwanted change without the flag f.
func preventsChange(f *pflag.Flag) bool { return f.Name == "dry-run" || f.Name == cli.StopFlag }
