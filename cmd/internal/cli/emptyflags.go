package cli

import (
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// An empty value usually comes from an unset shell variable. Most commands treat it like an omitted flag,
// and so do more than the user meant.

// narrowingFlags limit what a command reads, changes or prints.
var narrowingFlags = []string{"tenant", "only", "by", "type", "since", "until", "from", "kid", "alg", "node", "client-id", "out", "secret-file"}

// refusedIfEmpty lists, by flag, the commands in which an empty value does lasting harm. The others only
// warn, because scripts may rely on it. Whether an empty --secret-out does harm depends on the client.
var refusedIfEmpty = map[string][]string{
	"tenant": {"restore", "snapshot restore", "token create", "trust create"},
	"only":   {"restore", "snapshot restore"},
}

// CheckEmptyFlags refuses or warns about narrowing flags with an empty value.
func CheckEmptyFlags(e *Env, cmd *cobra.Command) error {
	for _, name := range narrowingFlags {
		removesDefault := name == "tenant" && isAmong(cmd, configCommands)
		if !IsEmptyFlag(cmd, name) || removesDefault {
			continue
		}
		if err := e.checkEmptyFlag(cmd, name); err != nil {
			return err
		}
	}
	return nil
}

// checkEmptyFlag refuses or warns about one flag that is empty.
func (e *Env) checkEmptyFlag(cmd *cobra.Command, name string) error {
	earlier := slices.DeleteFunc(slices.Clone(e.Flags.Tenants), func(slug string) bool { return slug == "" })
	switch {
	case name == "tenant" && len(earlier) > 0:
		return Warn(e, Stop, UnlessQuiet, "--tenant is empty, which cancels the earlier selection of tenant %q", earlier[len(earlier)-1])
	case isAmong(cmd, refusedIfEmpty[name]):
		return Usagef("--%s is empty; nothing was changed", name).
			WithHint("check for an unset variable, or omit the flag if you do not want to limit the command")
	case name == "tenant" && commandName(cmd) == "undo":
		return Warn(e, Stop, EvenIfQuiet, "--tenant is empty, so the undo covers every tenant; check for an unset variable")
	}
	return Warn(e, Stop, UnlessQuiet, "--%s is empty; check for an unset variable", name)
}

// IsEmptyFlag reports whether a flag is on the command line with an empty value.
func IsEmptyFlag(cmd *cobra.Command, name string) bool {
	f := cmd.Flags().Lookup(name)
	if f == nil || !f.Changed {
		return false
	}
	if list, ok := f.Value.(pflag.SliceValue); ok {
		return !slices.ContainsFunc(list.GetSlice(), func(value string) bool { return value != "" })
	}
	return f.Value.String() == ""
}
