package members

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/writing"
	"github.com/cpctl/cpctl/pkg/cluster"
)

func newClusterTransfer(env *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use: "transfer [NAME]", Short: "Transfer leadership to another voter",
		Long: `Transfer leadership to the voter NAME, and wait until it is the leader. Without NAME, the
command picks the most up-to-date voter that is reachable, is not degraded and has the
cluster key.

Writes that arrive during the transfer are rejected, and clients retry them. You do not need
this command before stopping a node, because SIGTERM also transfers leadership.

Exits with 0 if NAME is already the leader ("unchanged"), and with 3 if NAME is not a member.
Exits with 8 if the leader changed after the command started, or if NAME cannot become the
leader: it is a non-voter, is unreachable, does not accept log entries, is degraded, is too far
behind, or recently failed to take over leadership. The error gives the reason.
If the chosen voter does not respond in time, it may still become the leader later.

JSON output has the fields from, leader (the new leader), term, index and changed.`,
		Example: `  cpctl cluster transfer
  cpctl cluster transfer n2`,
		Args: cli.AtMostArgs(1), ValidArgsFunction: completeMembers(env),
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		var to cluster.TransferRequest
		if len(args) > 0 {
			to.Name = args[0]
		}
		return env.WithCluster(cmd.Context(), func(ctx context.Context, c cli.Cluster) error {
			return runClusterTransfer(ctx, env, c, to)
		})
	}
	return cmd
}

func runClusterTransfer(ctx context.Context, e *cli.Env, c cli.Cluster, to cluster.TransferRequest) error {
	t, err := c.Transfer(ctx, to)
	if err != nil {
		return err
	}
	return e.Show(writing.Document("leadership_transfer", t), "node/"+t.Leader, func() error {
		if !t.Changed {
			return e.Line("node/" + t.Leader + " unchanged")
		}
		return e.Line(fmt.Sprintf("transferred leadership from node/%s to node/%s (term %d)", t.From, t.Leader, t.Term))
	})
}
