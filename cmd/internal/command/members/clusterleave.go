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
		Use: "leave", Short: "Remove the contacted node from the cluster",
		Long: "Remove the local node, or the node given by --server, as \"cluster remove\" does. The node then\n" +
			"exits with 0, so that a service manager does not restart it. A leader transfers leadership\n" +
			"first.\n\n" +
			"Starting a node in the same data directory afterward fails, with instructions for rejoining.\n\n" +
			"Exits with 8 if the remaining members would not have a quorum.",
		Example: "  cpctl cluster leave --yes\n  cpctl cluster leave --server 10.0.0.3:7700",
		Args:    cli.ExactArgs(), ValidArgsFunction: cobra.NoFileCompletions,
	}
	var yes bool
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "skip the confirmation prompt")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error { return runClusterLeave(cmd.Context(), env, yes) }
	return cmd
}

func runClusterLeave(ctx context.Context, env *cli.Env, yes bool) error {
	env.DisableFallbacks() // or another member would leave if this one is down
	o, err := env.ClientOptions()
	if err != nil {
		return err
	}
	if len(o.Servers) != 1 {
		return cli.Usagef("leave requires exactly one server, but %d are configured", len(o.Servers)).WithHint("select the node with --server")
	}

	action := "remove the node at " + o.Servers[0] + " from the cluster"
	if err := env.Confirm(ctx, yes, action, "the node will stop and its certificate will be revoked; it cannot rejoin with its current data", ""); err != nil {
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
