package cmd

import (
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/cpctl/cpctl/cmd/internal/cli"
)

// writeFlagGroups lists flags under the headings of their groups, followed by the ungrouped flags.
func writeFlagGroups(b *strings.Builder, cmd *cobra.Command, width int) {
	groups := cli.FlagGroups(cmd)
	grouped := map[string]bool{}
	for _, group := range groups {
		set := pflag.NewFlagSet(group.Title, pflag.ContinueOnError)
		set.SortFlags = false
		for _, name := range group.Flags {
			set.AddFlag(cmd.Flag(name))
			grouped[name] = true
		}
		b.WriteString("\n" + group.Title + ":\n" + flagsText(set, width))
	}

	title := "Flags"
	if len(groups) > 0 {
		title = "Other Flags"
	}
	others := pflag.NewFlagSet(title, pflag.ContinueOnError)
	ownFlags(cmd).VisitAll(func(f *pflag.Flag) {
		if !grouped[f.Name] {
			others.AddFlag(f)
		}
	})
	if others.HasAvailableFlags() {
		b.WriteString("\n" + title + ":\n" + flagsText(others, width))
	}
}
