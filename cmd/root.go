package cmd

import (
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/command/apply"
	"github.com/cpctl/cpctl/cmd/internal/command/archive"
	"github.com/cpctl/cpctl/cmd/internal/command/audit"
	"github.com/cpctl/cpctl/cmd/internal/command/changes"
	"github.com/cpctl/cpctl/cmd/internal/command/demo"
	"github.com/cpctl/cpctl/cmd/internal/command/documents"
	"github.com/cpctl/cpctl/cmd/internal/command/keys"
	"github.com/cpctl/cpctl/cmd/internal/command/members"
	"github.com/cpctl/cpctl/cmd/internal/command/people"
	"github.com/cpctl/cpctl/cmd/internal/writing"
)

// newRoot returns the command tree. It does no I/O; the commands use env only when they run.
func newRoot(env *cli.Env) *cobra.Command {
	root := cli.Group(&cobra.Command{
		Use:   "cpctl",
		Short: "Replicate the configuration of a multi-tenant identity platform",
		Long: `Replicate the configuration of a multi-tenant identity platform: tenants, OAuth
clients, scopes and signing keys.

"cpctl node" runs a member of the cluster. The other commands are for operators. They connect
to the servers of the current context (see "cpctl login"), or to the node on this machine if
there is no context. "cpctl help roles" lists the permissions of each role.`,
		Example: `  cpctl node                 # in one terminal
  cpctl tenant create acme   # in another
  cpctl client create web -t acme --public --redirect-uri https://app.acme.example/cb
  cpctl key rotate -t acme
  cpctl client list -t acme -o json | jq -r '.items[].client_id'`,
		Version:       versionText(),
		SilenceUsage:  true, // Env.End prints errors, without the usage text
		SilenceErrors: true,
		PersistentPreRunE: func(cmd *cobra.Command, names []string) error {
			if err := cli.CheckSwitches(cmd, env.Args, len(names)); err != nil {
				return err
			}
			return env.CompleteFlags(cmd)
		},
		CompletionOptions: cobra.CompletionOptions{DisableDefaultCmd: true},
	})
	root.Args = func(cmd *cobra.Command, words []string) error {
		if len(words) == 0 {
			return nil
		}
		return env.UnknownCommand(cmd, words[0])
	}
	root.SetIn(env.In)
	root.SetOut(env.Out)
	root.SetErr(env.Err)
	root.SetFlagErrorFunc(env.FlagError)
	root.SetHelpFunc(func(cmd *cobra.Command, args []string) {
		if words := cmd.Flags().Args(); cmd.HasSubCommands() && len(words) > 0 { // an unknown command, as in "cpctl nosuch --help"
			env.HelpError = env.UnknownCommand(cmd, words[0])
			return
		}
		env.Skimmable = true
		io.WriteString(cmd.OutOrStdout(), helpText(cmd, env.ReadingWidth()))
	})
	env.Flags.Add(root.PersistentFlags())
	root.AddGroup(
		&cobra.Group{ID: "objects", Title: "Object Commands:"},
		&cobra.Group{ID: "cluster", Title: "Cluster Commands:"})
	for _, c := range commandsFor(env.Args) {
		built := c.build(env)
		built.GroupID = c.group
		writing.EnableWait(env, built)
		root.AddCommand(built)
	}
	root.SetHelpCommand(newHelp(env))
	completeGlobals(env, root)
	return root
}

// topCommand is a direct subcommand of cpctl.
type topCommand struct {
	name, group string
	build       func(*cli.Env) *cobra.Command
}

// commandsFor returns the command that args begins with, or all commands if there is no match. It
// avoids building every command, which would take an eighth of the run time of a short command.
func commandsFor(args []string) []topCommand {
	all := []topCommand{
		{"tenant", "objects", documents.NewTenant},
		{"client", "objects", documents.NewClient},
		{"scope", "objects", documents.NewScope},
		{"key", "objects", keys.NewKey},
		{"export", "objects", apply.NewExport},
		{"import", "objects", apply.NewImport},
		{"diff", "objects", apply.NewDiff},
		{"apply", "objects", apply.NewApply},
		{"lint", "objects", apply.NewLint},
		{"history", "objects", changes.NewHistory},
		{"undo", "objects", changes.NewUndo},
		{"watch", "objects", changes.NewWatch},
		{"node", "cluster", newNode},
		{"mirror", "cluster", newMirror},
		{"demo", "cluster", newDemo},
		{"cluster", "cluster", members.NewCluster},
		{"token", "cluster", members.NewToken},
		{"trust", "cluster", members.NewTrust},
		{"cert", "cluster", members.NewCert},
		{"login", "cluster", people.NewLogin},
		{"context", "cluster", people.NewContext},
		{"logout", "cluster", people.NewLogout},
		{"whoami", "cluster", people.NewWhoami},
		{"snapshot", "cluster", archive.NewSnapshot},
		{"restore", "cluster", archive.NewRestore},
		{"recover", "cluster", newRecover},
		{"request", "cluster", changes.NewRequest},
		{"audit", "cluster", audit.NewAudit},
		{"bench", "cluster", demo.NewBench},
		{"explain", "", documents.NewExplain},
		{"schema", "", documents.NewSchema},
		{"version", "", newVersion},
	}
	if len(args) > 0 {
		if i := slices.IndexFunc(all, func(c topCommand) bool { return c.name == args[0] }); i >= 0 {
			return all[i : i+1]
		}
	}
	return append(all, // these need the whole command tree
		topCommand{"completion", "", newCompletion}, topCommand{"docs", "", func(*cli.Env) *cobra.Command { return newDocs() }})
}
