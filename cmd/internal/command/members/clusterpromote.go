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
		Use: "promote NAME", Short: "Promote a non-voter to a voter",
		Long: "Promote a member that joined with --non-voter to a voter. Other members are promoted\n" +
			"automatically once they have been reachable and nearly up to date for two seconds.\n\n" +
			"Exits with 8 if the member is unreachable, is behind, lacks the cluster key, or cannot write.\n" +
			"Exits with 0 if it is already a voter.",
		Example: "  cpctl cluster promote n4",
		Args:    cli.ExactArgs("NAME"), ValidArgsFunction: completeMembers(env),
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
