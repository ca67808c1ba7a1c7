package cmd

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/command/credentials"
	"github.com/cpctl/cpctl/cmd/internal/flaghelp"
	"github.com/cpctl/cpctl/cmd/internal/misuse"
	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/pkg/store"
)

// pipeWidth is the width at which the help wraps its prose when it is not written to a terminal.
const pipeWidth = 80

// helpText returns the output of --help: what the command does, its usage, examples and flags, and then the
// details. It wraps lines at width. In a pipe, width is 0: each example and flag then stays on one line, where
// grep finds it. Global flags are omitted unless a flag group names them; "cpctl help flags" lists them.
func helpText(cmd *cobra.Command, width int) string {
	proseWidth := cmp.Or(width, pipeWidth)
	summary, details := splitDescription(cmd)
	var b strings.Builder
	b.WriteString(output.Paragraphs(summary, proseWidth) + "\n\nUsage:\n")
	if cmd.Runnable() {
		b.WriteString("  " + cmd.UseLine() + "\n")
	}
	if cmd.HasAvailableSubCommands() {
		b.WriteString("  " + cmd.CommandPath() + " [command]\n")
	}
	if len(cmd.Aliases) > 0 {
		b.WriteString("\nAliases:\n  " + cmd.NameAndAliases() + "\n")
	}
	if !cmd.HasParent() {
		// The main commands fit on the first screen, and the examples remain on the last.
		writeCommands(&b, cmd, proseWidth)
		writeFlagGroups(&b, cmd, width)
		writeExamples(&b, cmd, width)
		writeLearnMore(&b, proseWidth)
		return b.String()
	}

	writeExamples(&b, cmd, width)
	writeCommands(&b, cmd, proseWidth)
	writeFlagGroups(&b, cmd, width)
	if details != "" {
		b.WriteString("\nDetails:\n\n" + output.Paragraphs(details, proseWidth) + "\n")
	}
	b.WriteString("\n" + output.Paragraphs("For global flags such as -o and --server: cpctl help flags", width) + "\n")
	if cmd.HasAvailableSubCommands() {
		fmt.Fprintf(&b, "For command help: %s [command] --help\n", cmd.CommandPath())
	}
	return b.String()
}

// splitDescription divides a command's description after its first paragraph, which includes the tables and
// commands that directly follow it. The description of cpctl itself is all summary.
func splitDescription(cmd *cobra.Command) (summary, details string) {
	paragraphs := strings.Split(strings.Trim(cmp.Or(cmd.Long, cmd.Short), "\n"), "\n\n")
	end := 1
	for end < len(paragraphs) && (strings.HasPrefix(paragraphs[end], " ") || !cmd.HasParent()) {
		end++
	}
	return strings.Join(paragraphs[:end], "\n\n"), strings.Join(paragraphs[end:], "\n\n")
}

func writeExamples(b *strings.Builder, cmd *cobra.Command, width int) {
	if !cmd.HasExample() {
		return
	}
	b.WriteString("\nExamples:\n")
	for line := range strings.Lines(strings.Trim(cmd.Example, "\n")) {
		b.WriteString(output.FoldCommand(strings.TrimSuffix(line, "\n"), width) + "\n")
	}
}

// writeLearnMore ends the top-level help with the help topics and the location of the tutorial.
func writeLearnMore(b *strings.Builder, width int) {
	lines := []output.Pair{{"  cpctl COMMAND --help", "Flags and examples of a command"}}
	for _, name := range topicNames() {
		lines = append(lines, output.Pair{"  cpctl help " + store.ShellWord(name), topics[name].short})
	}
	b.WriteString("\nLearn more:\n" + output.Columns(lines, len("  cpctl help exit-codes"), width, nil) + `
  New to cpctl? Start with the tutorial:
    /usr/share/doc/cpctl/docs/tutorial.md (in the package)
    docs/tutorial.md (in a clone of the repository)
`)
}

// writeCommands lists the subcommands by group.
func writeCommands(b *strings.Builder, cmd *cobra.Command, width int) {
	room := 0
	for _, c := range cmd.Commands() {
		room = max(room, len("  "+c.Name()))
	}
	for _, group := range commandGroups(cmd) {
		var lines []output.Pair
		for _, c := range group.commands {
			lines = append(lines, output.Pair{"  " + c.Name(), c.Short})
		}
		b.WriteString("\n" + cmp.Or(group.title, "Available Commands") + ":\n" + output.Columns(lines, room, width, nil))
	}
}

// commandGroup is a section in a list of subcommands.
type commandGroup struct {
	title    string // empty for the commands that belong to no group
	commands []*cobra.Command
}

// commandGroups returns the subcommands that the help and the manual page of cmd list.
func commandGroups(cmd *cobra.Command) (groups []commandGroup) {
	for _, group := range append(slices.Clip(cmd.Groups()), &cobra.Group{}) {
		var commands []*cobra.Command
		for _, c := range cmd.Commands() {
			if c.GroupID == group.ID && (c.IsAvailableCommand() || c.Name() == "help") {
				commands = append(commands, c)
			}
		}
		if len(commands) > 0 {
			groups = append(groups, commandGroup{group.Title, commands})
		}
	}
	return groups
}

// ownFlags returns the flags of cmd, excluding global flags.
func ownFlags(cmd *cobra.Command) *pflag.FlagSet {
	own := pflag.NewFlagSet(cmd.Name(), pflag.ContinueOnError)
	global := cmd.Root().PersistentFlags()
	add := func(f *pflag.Flag) {
		if global.Lookup(f.Name) != f {
			own.AddFlag(f)
		}
	}
	cmd.LocalFlags().VisitAll(add)
	cmd.InheritedFlags().VisitAll(add)
	return own
}

// flagsText formats the help for flags. On a terminal, a long flag name gets its own line, which
// leaves more room for descriptions. In a pipe, width is 0, and each flag has one line.
func flagsText(flags *pflag.FlagSet, width int) string {
	const widest = 30
	rows, room := flaghelp.Rows(flags)
	var lines []output.Pair
	for _, row := range rows {
		lines = append(lines, output.Pair{row.Name, row.Description})
	}
	if width == 0 {
		return output.Columns(lines, room, math.MaxInt, nil)
	}
	return output.Columns(lines, min(room, widest), width, nil)
}

// helpFlags prints the help for the global flags.
func helpFlags(e *cli.Env) error {
	e.Skimmable = true
	width := e.ReadingWidth()
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	new(cli.Env).AddFlags(flags)
	details := fmt.Sprintf(globalFlagsDetails,
		commandsWith(misuse.TenantLimits), commandsWith(misuse.TenantDefaults),
		commandsWith(misuse.TenantIgnored), commandsWith(misuse.TenantIgnoredInView))
	wrap := func(text string) string { return output.Paragraphs(text, cmp.Or(width, pipeWidth)) }
	_, err := fmt.Fprintf(e.Out, "%s\n\n%s\n%s\n", wrap(globalFlagsIntro), flagsText(flags, width), wrap(details))
	return err
}

// commandsWith lists the commands on which -t has the given effect.
func commandsWith(effect misuse.TenantEffect) string {
	var names []string
	for _, rule := range misuse.TenantRules {
		if rule.Effect == effect {
			names = append(names, rule.Commands...)
		}
	}
	slices.Sort(names)
	return strings.Join(names, ", ")
}

const globalFlagsIntro = `Every command accepts these flags, before or after its name. Most can also be set with an
environment variable, such as CPCTL_SERVER for --server. A flag takes precedence over the
variable.`

const globalFlagsDetails = `A duration without a unit is in seconds. Where hours or days are likely, as in --overlap 24, the unit
is required.

If you repeat a flag that takes one value, the last one wins. Arguments and -t accept the names that
-o name prints, such as node/n3 and tenant/acme. You can shorten the ID of a key, token or
certificate to a unique prefix of at least four characters.

A terminal may omit columns of a table unless you pass -o wide, and uses color unless NO_COLOR is set.
In a pipe, each row is one line. If a column and a JSON field have the same name, uppercase selects
the column in --sort, --columns and --field-selector. Empty values sort last.

Each address of a host name counts as a server, in --server, --join and "login".

The first of these that is set selects the cluster:

  1. --server
  2. --context
  3. --data-dir
  4. CPCTL_SERVER
  5. CPCTL_CONTEXT, or else the current context
  6. CPCTL_DATA_DIR, or else the default data directory

A command stops if one of these is empty, if CPCTL_SERVER contradicts CPCTL_CONTEXT, or if
CPCTL_DATA_DIR has a node of another cluster than the context that takes precedence. It also
stops if a variable is one typo away from one of these three, CPCTL_CONFIG or CPCTL_TENANT,
unless that makes no difference. For other settings, a variable takes precedence over the context.

CPCTL_TENANT and a context's tenant are defaults for commands that need a tenant. Only -t
limits these commands, which otherwise cover all tenants: %s. While a default tenant is set, those
of them that have -A need either flag to reach other tenants.

For manifests, -t only supplies a missing tenant. This applies to %s and "lint -f".

These commands cannot be limited to a tenant, so -t stops them: %s.

These commands ignore -t, with a warning: %s.

A repeated -t stops a command. The exceptions are "export" and the tokens and trusts of mirrors and
gates, which take all the tenants that you name.

If an argument or an input file looks like a mistake, a command changes nothing and exits with 8. With
--stop-on-warning=false, it prints a warning and continues. Dry runs and "diff" print their result before
they fail for their input. Warnings about a change's effect never stop it, and servers ignore the flag.

With -o json, the stderr of a failed command has only JSON errors, one for each failure. Notes and
warnings are part of a hint, or are printed at the end if there is no error. This does not apply to a
terminal, to --verbose, to prompts, or to commands that run until they are interrupted.`

// helpExitCodes prints the table of exit codes.
func helpExitCodes(e *cli.Env) error {
	e.Skimmable = true
	width := cmp.Or(e.ReadingWidth(), pipeWidth)
	table := output.Columns(exitCodes(), len("130"), width, nil)
	_, err := io.WriteString(e.Out, table+"\n"+output.Paragraphs(exitCodesNote, width)+"\n")
	return err
}

// exitCodes returns each exit code with its meaning, for the help, the man page and the list of commands.
func exitCodes() (rows []output.Pair) {
	for _, e := range cli.ExitCodes {
		if e.Meaning != "" {
			rows = append(rows, output.Pair{strconv.Itoa(e.Exit), e.Meaning})
		}
	}
	return rows
}

const exitCodesNote = "A command given several names tries all of them and exits with the code of the first failure. " +
	"The changes that succeed stay in effect."

// newHelp replaces cobra's help command, which accepts unknown words.
func newHelp(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:     "help [COMMAND]...",
		Short:   "Show help for a command or topic",
		Example: "  cpctl help client create\n  cpctl help roles",
		RunE: func(cmd *cobra.Command, args []string) error {
			at := cmd.Root()
			if len(args) == 1 && topics[args[0]].text != nil {
				return topics[args[0]].text(env)
			}

			for _, word := range args {
				next := cli.Subcommand(at, word)
				if topic := store.Suggest(word, topicNames()); next == nil && at == cmd.Root() && topic != "" {
					return cli.Usagef("unknown help topic %q", word).
						WithHint("did you mean %q? see: cpctl help %[1]s", store.ShellWord(topic))
				}
				if next == nil {
					return cli.UnknownCommand(at, word)
				}
				at = next
			}

			at.InitDefaultHelpFlag()
			return at.Help()
		},
		ValidArgsFunction: func(cmd *cobra.Command, args []string, to string) ([]string, cobra.ShellCompDirective) {
			at := cmd.Root()
			for _, word := range args {
				at = cli.Subcommand(at, word)
				if at == nil {
					return nil, cobra.ShellCompDirectiveNoFileComp
				}
			}

			var words []cobra.Completion
			for _, c := range at.Commands() {
				if c.IsAvailableCommand() && strings.HasPrefix(c.Name(), to) {
					words = append(words, cobra.CompletionWithDesc(c.Name(), c.Short))
				}
			}
			for _, name := range topicNames() {
				if len(args) == 0 && strings.HasPrefix(name, to) {
					words = append(words, cobra.CompletionWithDesc(name, topics[name].short))
				}
			}

			return words, cobra.ShellCompDirectiveNoFileComp
		},
	}
}

// topics are the help topics that are not commands.
var topics = map[string]struct {
	short string
	text  func(*cli.Env) error
}{
	"exit-codes": {"Exit codes and their meanings", helpExitCodes},
	"flags":      {"Global flags, such as -o and --server", helpFlags},
	"roles":      {"Roles and their permissions", credentials.HelpRoles},
}

func topicNames() []string { return slices.Sorted(maps.Keys(topics)) }
