package members

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/cmd/internal/writing"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
)

func newClusterAutoremove(env *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use: "autoremove", Short: "Show or set whether lost members are removed automatically",
		Long: "Have the leader remove members that have not answered for a while, one at a time; off\n" +
			"until it is turned on. Turn it on where lost machines are replaced by new ones, which\n" +
			"join automatically: a member that was removed does not come back with its data.\n\n" +
			"A voter is removed only while those that answer without it are at least --min-voters,\n" +
			"and a majority of those that would be left. A new leader begins to\n" +
			"count the time again. Without flags the command shows the settings.",
		Example: "  cpctl cluster autoremove --after 10m --min-voters 3\n  cpctl cluster autoremove --off",
		Args:    cli.ExactArgs(), ValidArgsFunction: cobra.NoFileCompletions,
	}
	var after cli.Duration
	var off bool
	fs := cmd.Flags()
	fs.Var(&after, "after", "a member is lost for this `DURATION` (at least 10s)")
	fs.Lookup("after").DefValue = ""
	least := fs.Int("min-voters", 3, "`N` voters have to answer without the one that is lost")
	fs.BoolVar(&off, "off", false, "remove no members")
	cmd.MarkFlagsMutuallyExclusive("off", "after")
	cmd.MarkFlagsMutuallyExclusive("off", "min-voters")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		var args cluster.AutoremoveRequest
		switch {
		case off:
			args.Set = &cluster.Autoremove{}
		case fs.Changed("after"):
			args.Set = &cluster.Autoremove{After: store.Duration(after), MinVoters: *least}
			if after == 0 {
				return cli.Usagef("--after 0 would remove every slow member").WithHint("to remove none: --off")
			}
		case fs.Changed("min-voters"):
			return cli.Usagef("--min-voters needs --after")
		}

		return env.WithCluster(cmd.Context(), func(ctx context.Context, c cli.Cluster) error {
			return runClusterAutoremove(ctx, env, c, args)
		})
	}
	return cmd
}

func runClusterAutoremove(ctx context.Context, e *cli.Env, c cli.Cluster, args cluster.AutoremoveRequest) error {
	r, err := c.SetAutoremove(ctx, args)
	if err != nil {
		return err
	}
	doc := struct {
		On bool `json:"on"`
		*cluster.AutoremoveAnswer
	}{r.After != 0, r}
	return e.Show(writing.Document("autoremove", doc), "autoremove", func() error {
		return e.Line("autoremove " + autoremoveText(r.Autoremove))
	})
}

func autoremoveText(a cluster.Autoremove) string {
	if a.After == 0 {
		return "off"
	}
	return fmt.Sprintf("after %s, while %s answer", a.After, output.Plural(a.MinVoters, "voter"))
}
