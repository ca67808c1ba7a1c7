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
		Use: "transfer [NAME]", Short: "Hand leadership to another voter",
		Long: `Hands leadership to the voter NAME, or to the best one: it answers, is not degraded, has
the cluster key, and has applied the most. The command ends when that one leads.

Changes that come during the transfer are not proposed, and clients send them again.
A node that is stopped with SIGTERM hands leadership over in the same way, without this
command.

Exit 0 also if NAME leads already ("unchanged"), 3 if it is no member, 8 if it cannot lead:
it has no vote, does not answer, takes no entries, is degraded, is too far behind, or did
not take leadership over a moment ago; the message says which.
Exit 8 also if another one leads by then than when the command began.

With -o json: from, leader (who leads now), term, index, changed.`,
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
		return e.Line(fmt.Sprintf("node/%s leads now instead of node/%s, term %d", t.Leader, t.From, t.Term))
	})
}
