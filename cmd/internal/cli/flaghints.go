package cli

import (
	"errors"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/cpctl/cpctl/pkg/store"
)

// unknownFlag returns the error for an unknown flag.
func unknownFlag(cmd *cobra.Command, unknown *pflag.NotExistError) error {
	if shorts := unknown.GetSpecifiedShortnames(); shorts != "" {
		return Usagef("unknown flag -%s", unknown.GetSpecifiedName()).WithHint("see: %s --help", cmd.CommandPath())
	}

	var names []string
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if !f.Hidden && !slices.Contains(neverSuggested, f.Name) {
			names = append(names, f.Name)
		}
	})
	name := unknown.GetSpecifiedName()
	if hint := foreignFlagHint(cmd, name); hint != "" {
		return Usagef("unknown flag --%s", name).WithHint("%s see: %s --help", hint, cmd.CommandPath())
	}
	if near := guess(name, names); near != "" {
		return Usagef("unknown flag --%s", name).WithHint("did you mean --%s? see: %s --help", near, cmd.CommandPath())
	}
	return Usagef("unknown flag --%s", name).WithHint("see: %s --help", cmd.CommandPath())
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
	if f, _, _ := parseFlag(cmd, flag); f == nil {
		return nil
	}
	return Usagef("unknown flag %s", flag).WithHint("put %s after %q", flag, commandName(cmd))
}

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
	{theirs: "force", ours: "yes", hint: "did you mean --yes, which skips the confirmation?"},
	{theirs: "grace", ours: "overlap", hint: "did you mean --overlap?"},
	{theirs: "name", ours: "display-name", hint: "did you mean --display-name?"},
	{theirs: "display-name", ours: "name", command: "client", hint: "did you mean --name?"},
	{theirs: "sort-by", ours: "sort", hint: "did you mean --sort?"},
	{theirs: "show-labels", ours: "selector", hint: "did you mean -o wide, which shows the labels?"},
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

func foreignFlagHint(cmd *cobra.Command, name string) string {
	for _, f := range foreignFlags {
		hasFlag := f.ours == "" || cmd.Flags().Lookup(f.ours) != nil
		isCommand := f.command == "" || isAmong(cmd, []string{f.command})
		if f.theirs == name && hasFlag && isCommand {
			return f.hint
		}
	}
	return ""
}

// ExplainSingleDash replaces a usage error if the command line has a long flag with one dash, as Vault and
// Consul write them. The parser reads -tenant=acme as "-t enant=acme", so the error can come from anywhere.
func ExplainSingleDash(e *Env, cmd *cobra.Command, err error) error {
	_, reported := errors.AsType[*exitError](err)
	isUsage := CodeOf(err) == CodeUsage || CodeOf(err) == store.CodeInvalid
	if reported || !isUsage {
		return err
	}
	if damaged := CheckDamagedFlags(cmd); damaged != nil { // the command may have rejected it as an extra argument
		return damaged
	}

	for i := 0; i < len(e.Args) && e.Args[i] != "--"; i++ {
		word, _, _ := strings.Cut(e.Args[i], "=")
		if name, isFlag := strings.CutPrefix(word, "-"); isFlag {
			hint := foreignFlagHint(cmd, name)
			if cmd.Flags().Lookup(name) != nil {
				hint = "did you mean --" + name + "?"
			}
			if hint != "" {
				return store.Errorf(CodeOf(err), "unknown flag %s", word).WithHint("%s see: %s --help", hint, cmd.CommandPath())
			}
		}
		if f := flagInWord(cmd, e.Args[i]); f != nil && f.NoOptDefVal == "" {
			i++ // skip the flag's value, as in "--sort -tenant"
		}
	}
	return err
}
