package members

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/cmd/internal/writing"
	"github.com/cpctl/cpctl/pkg/cluster"
)

func newClusterPromote(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use: "promote NAME", Short: "Give a vote to a member that has none",
		Long: "Give a vote to a member that joined with --non-voter. Others get theirs automatically,\n" +
			"once they have answered for 2 s and were hardly behind.\n\n" +
			"Exit 8 says what keeps the member from it: it does not answer, is behind, does not have\n" +
			"the cluster key, or cannot write. A member that votes already is exit 0 and unchanged.",
		Args: cli.ExactArgs("NAME"), ValidArgsFunction: completeMembers(env),
		RunE: func(cmd *cobra.Command, args []string) error {
			return env.WithCluster(cmd.Context(), func(ctx context.Context, c cli.Cluster) error {
				return runClusterPromote(ctx, env, c, args[0])
			})
		},
	}
}

func runClusterPromote(ctx context.Context, e *cli.Env, c cli.Cluster, name string) error {
	p, err := c.Promote(ctx, cluster.MemberRef{Name: name})
	if err != nil {
		return err
	}

	name = "node/" + p.Promoted.Name
	return e.Show(writing.Document("member_promotion", p), name, func() error {
		if !p.Changed {
			return e.Line(name + " unchanged")
		}
		return e.Line(fmt.Sprintf("%s promoted, %s", name, output.Plural(p.Voters, "voter")))
	})
}
