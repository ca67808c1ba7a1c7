package members

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/output"
)

func newClusterMembers(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use: "members", SuggestFor: []string{"nodes"}, Short: "List the members of the cluster",
		Example: "  cpctl cluster members",
		Args:    cli.ExactArgs(), ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return env.WithCluster(cmd.Context(), func(ctx context.Context, c cli.Cluster) error {
				return runClusterMembers(ctx, env, c)
			})
		},
	}
}

func runClusterMembers(ctx context.Context, e *cli.Env, c cli.Cluster) error {
	st, err := c.Status(ctx)
	if err != nil {
		return err
	}
	noteIfJoining(e, st)

	l := cli.Listing{Kind: "member_list", Index: st.CommitIndex}
	t := output.Table{Titles: []string{"NODE", "ROLE", "STATE", "ADDRESS", "ID"}, Paint: map[int]func(string) string{2: e.Painter().State}}
	versions := e.Flags.Output == output.FormatWide || levelText(st) != ""
	if versions {
		t.Titles = append(t.Titles, "VERSION", "LEVEL>")
	}
	if e.ForReading() && e.Flags.Output != output.FormatWide {
		t.Minor = []string{"ID"}
	}
	var names []string
	for _, n := range st.Nodes {
		item, err := output.JSON(n)
		if err != nil {
			return err
		}
		l.Items, names = append(l.Items, item), append(names, "node/"+n.Name)
		row := []string{n.Name, n.Role, n.State, n.Address, n.ID}
		if versions {
			row = append(row, n.Version, levelOf(n))
		}
		t.Rows = append(t.Rows, row)
	}

	return e.List(l, "members", func() []string { return names }, func() output.Table { return t })
}
