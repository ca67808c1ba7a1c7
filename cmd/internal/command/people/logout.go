package people

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/cli"
)

// NewLogout returns the command "cpctl logout".
func NewLogout(env *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use: "logout [NAME]", Short: "Log out of a cluster by deleting its context",
		Long: "Delete the current context, or the context NAME, like \"cpctl context delete\".\n\n" +
			"Copies of the certificate stay valid until it expires. The output shows how an admin can\n" +
			"revoke it.",
		Args: cli.AtMostArgs(1), ValidArgsFunction: CompleteContexts(env, 1),
	}
	yes := cmd.Flags().BoolP("yes", "y", false, "skip the confirmation prompt")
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
			return cli.Usagef("there is no current context to log out of").WithHint("see: cpctl context list")
		}
		names = []string{c.Name}
	}
	return deleteContext(ctx, env, names[0], yes, false)
}
