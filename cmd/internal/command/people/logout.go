package people

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/cli"
)

// NewLogout makes the command "logout".
func NewLogout(env *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use: "logout [NAME]", Short: "Log out of a cluster: delete its context with the key",
		Long: "Delete the current context, or NAME, like \"cpctl context delete\". Copies of the certificate\n" +
			"stay valid until it expires; the command says how an admin revokes it.",
		Args: cli.AtMostArgs(1), ValidArgsFunction: CompleteContexts(env, 1),
	}
	yes := cmd.Flags().BoolP("yes", "y", false, "do not ask")
	cmd.RunE = func(cmd *cobra.Command, names []string) error { return runLogout(cmd.Context(), env, names, *yes) }
	return cmd
}

func runLogout(ctx context.Context, env *cli.Env, names []string, yes bool) error {
	if len(names) == 0 {
		c, err := env.CurrentContext()
		if err != nil {
			return err
		}
		if c == nil {
			return cli.Usagef("log out of which cluster? there is no current context").WithHint("see: cpctl context list")
		}
		names = []string{c.Name}
	}
	return deleteContext(ctx, env, names[0], yes, false)
}
