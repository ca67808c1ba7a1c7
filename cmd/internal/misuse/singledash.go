package misuse

import (
	"strings"

	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/cli/console"
	"github.com/cpctl/cpctl/pkg/store"
)

// ExplainSingleDash replaces a usage error if the command line has a long flag with one dash, as Vault and
// Consul write them. The parser reads -tenant=acme as "-t enant=acme", so the error can come from anywhere.
// It also explains an unknown flag that only has a typographic hyphen, and so looks correct.
func ExplainSingleDash(e *cli.Env, cmd *cobra.Command, err error) error {
	isUsage := cli.CodeOf(err) == console.CodeUsage || cli.CodeOf(err) == store.CodeInvalid
	if cli.HasOwnExitCode(err) || !isUsage {
		return err
	}
	if damaged := CheckDamagedFlags(cmd); damaged != nil { // the command may have rejected it as an extra argument
		return damaged
	}

	for i := 0; i < len(e.Args) && e.Args[i] != "--"; i++ {
		word, _, _ := strings.Cut(e.Args[i], "=")
		if name, isFlag := strings.CutPrefix(word, "-"); isFlag {
			if f, _ := damagedFlag(cmd, word); f != nil {
				return cli.Usagef("the flag --%s has a typographic hyphen; nothing was changed", f.Name).
					WithHint("type --%s again instead of pasting it", f.Name)
			}
			hint := cli.ForeignFlagHint(cmd, name)
			if cmd.Flags().Lookup(name) != nil {
				hint = "did you mean --" + name + "?"
			}
			if hint != "" {
				return store.Errorf(cli.CodeOf(err), "unknown flag %s", word).WithHint("%s see: %s --help", hint, cmd.CommandPath())
			}
		}
		if f := flagInWord(cmd, e.Args[i]); f != nil && f.NoOptDefVal == "" {
			i++ // skip the flag's value, as in "--sort -tenant"
		}
	}
	return err
}
