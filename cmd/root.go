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
	"github.com/cpctl/cpctl/cmd/internal/command/login"
	"github.com/cpctl/cpctl/cmd/internal/command/members"
	"github.com/cpctl/cpctl/cmd/internal/command/session"
	"github.com/cpctl/cpctl/cmd/internal/misuse"
	"github.com/cpctl/cpctl/cmd/internal/writing"
)

// The help lists commands in the order in which they are added, with the common ones first.
func init() { cobra.EnableCommandSorting = false }

// newRoot returns the command tree. It does no I/O; the commands use env only when they run.
func newRoot(env *cli.Env) *cobra.Command {
	root := cli.Group(&cobra.Command{
		Use:   "cpctl",
		Short: "Manage the configuration of a multi-tenant identity platform",
		Long: `Manage OAuth clients, scopes and signing keys for a platform with many
tenants. The token server, cpctl-provider, issues tokens for them.

Commands connect to the cluster that you logged in to, or else to the node on this machine.`,
		Example: `  cpctl node >node.log 2>&1 &
  cpctl cluster health --wait
  cpctl tenant create acme
  cpctl client create web -t acme --public --redirect-uri https://app.example/cb
  cpctl client list -t acme -o json | jq -r '.items[].client_id'`,
		Version:       versionText(),
		SilenceUsage:  true, // Env.End prints errors, without the usage text
		SilenceErrors: true,
		PersistentPreRunE: func(cmd *cobra.Command, names []string) error {
			if err := misuse.CheckDamagedFlags(cmd); err != nil {
				return err
			}
			if err := misuse.CheckSwitches(cmd, env.Args, len(names)); err != nil {
				return err
			}
			if err := env.CompleteFlags(cmd); err != nil {
				return err
			}
			cli.HoldStderr(env)
			if err := misuse.CheckSwallowedFlags(env, cmd); err != nil {
				return err
			}
			misuse.WarnOfBareNumbers(env, cmd)
			if err := cli.AcceptPrintedNames(cmd, names); err != nil {
				return err
			}
			if err := misuse.WarnOfTenantFlag(env, cmd); err != nil {
				return err
			}
			return misuse.CheckEmptyFlags(env, cmd)
		},
		CompletionOptions: cobra.CompletionOptions{DisableDefaultCmd: true},
	})
	root.Args = func(cmd *cobra.Command, words []string) error {
		if len(words) == 0 {
			return nil
		}
		return env.UnknownCommand(cmd, words[0])
	}
	cli.SetCommands(env, func() *cobra.Command { return newRoot(new(cli.Env)) })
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
	for _, c := range commandsFor(env.Args) {
		if !root.ContainsGroup(c.group) {
			root.AddGroup(&cobra.Group{ID: c.group, Title: c.group})
		}
		built := c.build(env)
		built.GroupID = c.group
		writing.EnableWait(env, built)
		root.AddCommand(built)
	}
	root.SetHelpCommand(newHelp(env))
	if root.ContainsGroup(groupOther) {
		root.SetHelpCommandGroupID(groupOther)
	}
	completeGlobals(env, root)
	if isCompletionRequest(env.Args) {
		unquoteUsages(root)
	}
	return root
}

// These are the headings under which the help lists the top-level commands.
const (
	groupRun       = "Run a cluster"
	groupConfigure = "Configure tenants"
	groupGit       = "Keep tenants in Git"
	groupAccess    = "Log in and grant access"
	groupChanges   = "Review and undo changes"
	groupBackup    = "Back up and recover"
	groupOther     = "Other commands"
)

// topCommand is a direct subcommand of cpctl.
type topCommand struct {
	name, group string
	build       func(*cli.Env) *cobra.Command
}

// commandsFor returns the command that args begins with, or all commands if there is no match. It
// avoids building every command, which would take an eighth of the run time of a short command.
func commandsFor(args []string) []topCommand {
	all := []topCommand{
		{"dev", groupRun, newDev},
		{"demo", groupRun, newDemo},
		{"node", groupRun, newNode},
		{"mirror", groupRun, newMirror},
		{"gate", groupRun, newGate},
		{"cluster", groupRun, members.NewCluster},
		{"tenant", groupConfigure, documents.NewTenant},
		{"client", groupConfigure, documents.NewClient},
		{"scope", groupConfigure, documents.NewScope},
		{"key", groupConfigure, keys.NewKey},
		{"session", groupConfigure, session.NewSession},
		{"explain", groupConfigure, documents.NewExplain},
		{"export", groupGit, apply.NewExport},
		{"diff", groupGit, apply.NewDiff},
		{"apply", groupGit, apply.NewApply},
		{"lint", groupGit, apply.NewLint},
		{"import", groupGit, apply.NewImport},
		{"schema", groupGit, documents.NewSchema},
		{"login", groupAccess, login.NewLogin},
		{"whoami", groupAccess, login.NewWhoami},
		{"context", groupAccess, login.NewContext},
		{"logout", groupAccess, login.NewLogout},
		{"token", groupAccess, members.NewToken},
		{"trust", groupAccess, members.NewTrust},
		{"cert", groupAccess, members.NewCert},
		{"history", groupChanges, changes.NewHistory},
		{"undo", groupChanges, changes.NewUndo},
		{"audit", groupChanges, audit.NewAudit},
		{"watch", groupChanges, changes.NewWatch},
		{"request", groupChanges, changes.NewRequest},
		{"snapshot", groupBackup, archive.NewSnapshot},
		{"restore", groupBackup, archive.NewRestore},
		{"recover", groupBackup, newRecover},
		{"version", groupOther, newVersion},
		{"bench", groupOther, demo.NewBench},
	}
	if len(args) > 0 {
		if i := slices.IndexFunc(all, func(c topCommand) bool { return c.name == args[0] }); i >= 0 {
			return all[i : i+1]
		}
	}
	return append(all, // these need the whole command tree
		topCommand{"completion", groupOther, newCompletion},
		topCommand{"docs", groupOther, newDocs})
}
