package cli

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// unknownFlag returns the error for an unknown flag.
func unknownFlag(cmd *cobra.Command, unknown *pflag.NotExistError) error {
	if shorts := unknown.GetSpecifiedShortnames(); shorts != "" {
		hint := "see: " + cmd.CommandPath() + " --help"
		if shorts == "y" {
			hint = strings.TrimSpace(ForeignFlagHint(cmd, "yes") + " " + hint)
		}
		return Usagef("unknown flag -%s", unknown.GetSpecifiedName()).WithHint("%s", hint)
	}

	var names []string
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if !f.Hidden && !slices.Contains(neverSuggested, f.Name) {
			names = append(names, f.Name)
		}
	})
	name := unknown.GetSpecifiedName()
	if hint := ForeignFlagHint(cmd, name); hint != "" {
		return Usagef("unknown flag --%s", name).WithHint("%s see: %s --help", hint, cmd.CommandPath())
	}
	if longer := completions(name, names); longer != nil {
		return Usagef("unknown flag --%s", name).
			WithHint("did you mean %s? see: %s --help", strings.Join(longer, " or "), cmd.CommandPath())
	}
	if near := guess(name, names); near != "" {
		return Usagef("unknown flag --%s", name).WithHint("did you mean --%s? see: %s --help", near, cmd.CommandPath())
	}
	return Usagef("unknown flag --%s", name).WithHint("see: %s --help", cmd.CommandPath())
}

// completions returns the flags whose names begin with name, such as --grant-type for "grant". It returns nil if
// name is too vague.
func completions(name string, names []string) (flags []string) {
	for _, other := range names {
		if strings.HasPrefix(other, name) {
			flags = append(flags, "--"+other)
		}
	}
	if len(name) < 3 || len(flags) > 4 {
		return nil
	}
	return flags
}

// misplacedFlag returns the error for a flag that precedes its command, as in "cpctl --yes client delete web". The
// parser takes the next word for the flag's value, and so does not find the command. misplacedFlag returns nil if
// the command does not have the flag either.
func misplacedFlag(group *cobra.Command, words []string, unknown *pflag.NotExistError) error {
	cmd := group.Root()
	for _, at := range argumentsIn(group, words) {
		if sub := Subcommand(cmd, words[at]); sub != nil {
			cmd = sub
		}
	}
	flag := "--" + unknown.GetSpecifiedName()
	if unknown.GetSpecifiedShortnames() != "" {
		flag = flag[1:]
	}
	if f, _, _ := ParseFlag(cmd, flag); f == nil {
		return nil
	}
	return Usagef("unknown flag %s", flag).WithHint("put %s after %q", flag, CommandName(cmd))
}

// emergencyHint states the risk, because a guess must not lead to an outage.
const emergencyHint = "--emergency rotates at once, but APIs may reject new tokens until their cached keys expire;"

// foreignFlags has hints for the flags of other tools. The first entry that fits the command applies.
var foreignFlags = []struct {
	theirs  string
	ours    string // a flag that the command must have, if any
	command string // a command or group to which the hint is limited, if any
	hint    string
}{
	{theirs: "json", hint: "did you mean -o json?"},
	{theirs: "yaml", hint: "did you mean -o yaml?"},
	{theirs: "format", hint: "did you mean --output, as in -o json?"},
	{theirs: "endpoints", hint: "did you mean --server?"},
	{theirs: "addr", command: "node", hint: "did you mean --listen?"},
	{theirs: "addr", hint: "did you mean --server?"},
	{theirs: "force", command: "key rotate", hint: emergencyHint},
	{theirs: "now", command: "key rotate", hint: emergencyHint},
	{theirs: "force", ours: "yes", hint: "did you mean --yes, which skips the confirmation?"},
	{theirs: "grace", ours: "overlap", hint: "did you mean --overlap?"},
	{theirs: "name", ours: "display-name", hint: "did you mean --display-name?"},
	{theirs: "display-name", ours: "name", command: "client", hint: "did you mean --name?"},
	{theirs: "sort-by", ours: "sort", hint: "did you mean --sort?"},
	{theirs: "show-labels", ours: "field-selector", hint: "did you mean -o wide, which shows the labels?"},
	{theirs: "token", ours: "token-file", hint: "did you mean --token-file?"},
	{theirs: "token", hint: `to use a token, first run "cpctl login" with --token-file;`},
	{theirs: "id", command: "tenant", hint: "pass the tenant's slug as an argument, without a flag;"},
	{theirs: "id", command: "client", hint: "pass the client's ID as an argument, without a flag;"},
	{theirs: "id", command: "scope", hint: "pass the scope's name as an argument, without a flag;"},
	{theirs: "id", ours: "name", hint: "did you mean --name?"},
	{theirs: "bind", ours: "listen", hint: "did you mean --listen?"},
	{theirs: "bootstrap", ours: "join", hint: "omit it, because a new node without --join creates a cluster;"},
	{theirs: "retry-join", ours: "join", hint: "did you mean --join?"},
	{theirs: "watch", ours: "follow", hint: "did you mean --follow?"},
	{theirs: "watch", command: "cluster", hint: `did you mean "cpctl cluster status --watch"?`},
	{theirs: "watch", hint: `to follow changes, run "cpctl watch";`},
	{theirs: "all", command: "key rotate", hint: `run the command with -t for each tenant that "cpctl tenant list -o name" prints;`},
}

// ForeignFlagHint returns the hint for a flag that is known from another tool, or "".
func ForeignFlagHint(cmd *cobra.Command, name string) string {
	if name == "yes" {
		return yesHint(cmd)
	}
	for _, f := range foreignFlags {
		hasFlag := f.ours == "" || cmd.Flags().Lookup(f.ours) != nil
		isCommand := f.command == "" || IsAmong(cmd, []string{f.command})
		if f.theirs == name && hasFlag && isCommand {
			return f.hint
		}
	}
	return ""
}

// yesHint explains why a command has no --yes.
func yesHint(cmd *cobra.Command) string {
	switch {
	case cmd.HasSubCommands():
		return "only commands that ask for confirmation have this flag;"
	case cmd.Name() == "edit":
		return `this command always asks for confirmation; in a script, use "update" instead;`
	}
	return "this command never asks for confirmation, so omit the flag;"
}
