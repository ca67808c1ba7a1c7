package cli

import (
	"strings"

	"github.com/spf13/cobra"
)

// FlagGroup is a set of flags that a command's help lists under one heading.
type FlagGroup struct {
	Title string
	Flags []string // flag names, in the order in which they are listed
}

// flagGroupsAnnotation is the command annotation that stores flag groups. Each line of its value has
// a title, a tab, and space-separated flag names.
const flagGroupsAnnotation = "flag_groups"

// AddFlagGroup adds a heading to the help of cmd and lists the named flags under it. Groups appear in
// the order in which they are added.
func AddFlagGroup(cmd *cobra.Command, title string, flags ...string) {
	if cmd.Annotations == nil {
		cmd.Annotations = map[string]string{}
	}
	cmd.Annotations[flagGroupsAnnotation] += title + "\t" + strings.Join(flags, " ") + "\n"
}

// FlagGroups returns the groups added by [AddFlagGroup].
func FlagGroups(cmd *cobra.Command) []FlagGroup {
	var groups []FlagGroup
	for line := range strings.Lines(cmd.Annotations[flagGroupsAnnotation]) {
		title, flags, _ := strings.Cut(line, "\t")
		groups = append(groups, FlagGroup{Title: title, Flags: strings.Fields(flags)})
	}
	return groups
}
