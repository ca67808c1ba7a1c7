package members

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/writing"
	"github.com/cpctl/cpctl/pkg/cluster"
)

func newClusterLeave(env *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use: "leave", Short: "Remove the node that you ask from the cluster",
		Long: "Tell a node, at its socket or with --server, to leave the cluster: it is removed as by\n" +
			"\"cluster remove\", and then ends with exit 0, so that nothing starts it again. If it\n" +
			"leads, another one leads first. A later start in its data directory is refused and says\n" +
			"how to join again. It is refused (exit 8) when those that are left could not decide.",
		Example: "  cpctl cluster leave --yes\n  cpctl cluster leave --server 10.0.0.3:7700",
		Args:    cli.ExactArgs(), ValidArgsFunction: cobra.NoFileCompletions,
	}
	var yes bool
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error { return runClusterLeave(cmd.Context(), env, yes) }
	return cmd
}

func runClusterLeave(ctx context.Context, env *cli.Env, yes bool) error {
	o, err := env.ClientOptions()
	if err != nil {
		return err
	}
	if len(o.Servers) != 1 {
		return cli.Usagef("which node is to leave? %d servers are named", len(o.Servers)).WithHint("name one with --server")
	}

	what := "take the node at " + o.Servers[0] + " out of the cluster"
	if err := env.Confirm(ctx, yes, what, "its certificate will be revoked, and it ends; it cannot come back with its data", ""); err != nil {
		return err
	}
	return env.WithCluster(ctx, func(ctx context.Context, c cli.Cluster) error { return leaveCluster(ctx, env, c) })
}

func leaveCluster(ctx context.Context, e *cli.Env, c cli.Cluster) error {
	var args cluster.LeaveRequest
	if err := writing.RequestID(&args.RequestID); err != nil {
		return err
	}

	archives := findLocalArchives(ctx, c, "")
	r, err := c.Leave(ctx, args)
	if err != nil {
		return err
	}
	return showRemoved(e, r, "has left", archives)
}
