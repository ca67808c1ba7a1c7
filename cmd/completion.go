package cmd

import (
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/command/login"
	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/internal/base/lazy"
	"github.com/cpctl/cpctl/pkg/store"
)

var shells = []string{"bash", "zsh", "fish", "powershell"}

func newCompletion(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use: "completion SHELL", Short: "Generate a shell completion script",
		Long: "Generate the script that completes commands, flags and names for " +
			strings.Join(shells, ", ") + ".\n\n" +
			"Bash also needs the package bash-completion.",
		Example: `  source <(cpctl completion bash)
  cpctl completion zsh > "${fpath[1]}/_cpctl"
  cpctl completion fish > ~/.config/fish/completions/cpctl.fish
  cpctl completion powershell | Out-String | Invoke-Expression`,
		Args: cli.ExactArgs("SHELL"), ValidArgs: shells,
		RunE: func(cmd *cobra.Command, args []string) error { return writeCompletion(cmd.Root(), args[0], env) },
	}
}

func writeCompletion(root *cobra.Command, shell string, env *cli.Env) error {
	switch shell {
	case "bash":
		return root.GenBashCompletionV2(env.Out, true)
	case "zsh":
		return root.GenZshCompletion(env.Out)
	case "fish":
		return root.GenFishCompletion(env.Out, true)
	case "powershell":
		return root.GenPowerShellCompletionWithDesc(env.Out)
	}

	err := cli.Usagef("unsupported shell %q", shell)
	if near := store.Suggest(shell, shells); near != "" {
		return err.WithHint("did you mean %q?", near)
	}
	return err.WithHint("supported shells: %s", strings.Join(shells, ", "))
}

// isCompletionRequest reports whether a shell runs cpctl to complete a word.
func isCompletionRequest(args []string) bool {
	return len(args) > 0 && args[0] == cobra.ShellCompRequestCmd
}

// fileName matches the placeholders that stand for a file or a directory.
var fileName = lazy.Regexp(`\b(FILE|DIR|SOURCE)\b`)

// prepareCompletion makes cobra offer file names only where the help asks for one. It also removes the
// backticks that mark a flag's value, because cobra offers the usage texts as they are.
func prepareCompletion(cmd *cobra.Command) {
	if cmd.ValidArgsFunction == nil && !cmd.HasSubCommands() && !fileName().MatchString(cmd.Use) {
		cmd.ValidArgsFunction = cobra.NoFileCompletions
	}
	cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
		var placeholder string
		placeholder, f.Usage = pflag.UnquoteUsage(f)
		_, hasCompletion := cmd.GetFlagCompletionFunc(f.Name)
		takesFile := placeholder == "PATH" || fileName().MatchString(placeholder)
		if !hasCompletion && !takesFile {
			cli.CompleteFlag(cmd, f.Name, cobra.NoFileCompletions)
		}
	})
	for _, sub := range cmd.Commands() {
		prepareCompletion(sub)
	}
}

func completeGlobals(env *cli.Env, root *cobra.Command) {
	completeFormats := func(cmd *cobra.Command, args []string, to string) ([]string, cobra.ShellCompDirective) {
		return cli.CompleteWords(cli.FormatsOf(cmd)...)(cmd, args, to)
	}
	cli.CompleteFlag(root, "output", completeFormats)
	cli.CompleteFlag(root, "color", cli.CompleteWords(cli.Colors...))
	cli.CompleteFlag(root, "tenant", cli.CompleteNames(env, kinds.Tenant, 0))
	cli.CompleteFlag(root, "context", login.CompleteContexts(env, 0))
}
