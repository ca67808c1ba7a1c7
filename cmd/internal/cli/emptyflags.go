package cli

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/cpctl/cpctl/pkg/store"
)

// An empty value usually comes from an unset shell variable. Most commands treat it like an omitted flag,
// and so do more than the user meant.

// doubtfulIfEmpty lists the flags without which a command does more, or checks less.
var doubtfulIfEmpty = []string{
	"tenant", "only", "by", "type", "since", "until", "from", "kid", "alg", "node", "client-id", "out", "secret-file",
	"issuer", "request-id", "cluster-key-file",
}

// refusedIfEmpty lists, by flag, the commands in which an empty value does lasting harm. The others only
// warn, because scripts may rely on it. Whether an empty --secret-out does harm depends on the client.
var refusedIfEmpty = map[string][]string{
	"tenant": {"restore", "snapshot restore", "token create", "trust create"},
	"only":   {"restore", "snapshot restore"},
}

// CheckEmptyFlags refuses or warns about flags with an empty value.
func CheckEmptyFlags(e *Env, cmd *cobra.Command) error {
	for _, name := range doubtfulIfEmpty {
		removesDefault := name == "tenant" && isAmong(cmd, configCommands)
		if !IsEmptyFlag(cmd, name) || removesDefault {
			continue
		}
		if err := e.checkEmptyFlag(cmd, name); err != nil {
			return err
		}
	}
	if isSet(cmd, "offline") && IsEmptyFlag(cmd, "data-dir") { // other commands warn when they connect
		if err := e.checkEmptyFlag(cmd, "data-dir"); err != nil {
			return err
		}
	}
	return e.checkEmptyPairs(cmd)
}

// emptyIssuerWarning is for a flag that sets a tenant's issuer to "".
const emptyIssuerWarning = "%s is empty, so the tenant has no issuer; check for an unset variable, or pass --set issuer=null"

// checkEmptyPairs warns about the empty values of flags that take KEY=VALUE.
func (e *Env) checkEmptyPairs(cmd *cobra.Command) error {
	if isAmong(cmd, []string{"tenant"}) && slices.Contains(flagValues(cmd, "set"), "issuer=") {
		return WarnOrStop(e, Stop, UnlessQuiet, emptyIssuerWarning, "--set issuer=")
	}
	if label := emptyPair(cmd, "selector"); label != "" {
		return WarnOrStop(e, Stop, UnlessQuiet, "-l %s has an empty value; check for an unset variable", store.ShellWord(label))
	}
	if label := emptyPair(cmd, "label"); label != "" {
		return WarnOrStop(e, Stop, UnlessQuiet, "--label %s has an empty value; check for an unset variable, or pass --set %s",
			store.ShellWord(label), store.ShellWord("labels."+label))
	}
	return nil
}

// emptyPair returns the first value of a repeatable flag that has the form KEY=, or "".
func emptyPair(cmd *cobra.Command, flag string) string {
	for _, pair := range flagValues(cmd, flag) {
		if key, value, found := strings.Cut(pair, "="); found && key != "" && value == "" {
			return pair
		}
	}
	return ""
}

// flagValues returns the values of a repeatable flag, or nil if cmd has no such flag.
func flagValues(cmd *cobra.Command, name string) []string {
	if f := cmd.Flags().Lookup(name); f != nil {
		if list, ok := f.Value.(pflag.SliceValue); ok {
			return list.GetSlice()
		}
	}
	return nil
}

// checkEmptyFlag refuses or warns about one flag that is empty.
func (e *Env) checkEmptyFlag(cmd *cobra.Command, name string) error {
	earlier := slices.DeleteFunc(slices.Clone(e.Flags.Tenants), func(slug string) bool { return slug == "" })
	switch {
	case name == "tenant" && len(earlier) > 0:
		return WarnOrStop(e, Stop, UnlessQuiet, "--tenant is empty, which cancels the earlier selection of tenant %q", earlier[len(earlier)-1])
	case isAmong(cmd, refusedIfEmpty[name]):
		return Usagef("--%s is empty; nothing was changed", name).
			WithHint("check for an unset variable, or omit the flag if you do not want to limit the command")
	case name == "issuer" && isAmong(cmd, []string{"tenant"}):
		return WarnOrStop(e, Stop, UnlessQuiet, emptyIssuerWarning, "--issuer")
	case name == "tenant" && commandName(cmd) == "undo":
		return WarnOrStop(e, Stop, EvenIfQuiet, "--tenant is empty, so the undo covers every tenant; check for an unset variable")
	}
	return WarnOrStop(e, Stop, UnlessQuiet, "--%s is empty; check for an unset variable", name)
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
