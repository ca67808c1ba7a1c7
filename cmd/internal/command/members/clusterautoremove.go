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
		Use: "autoremove", Short: "Show or configure automatic removal of lost members",
		Long: "Configure automatic removal of lost members. Without flags, show the current settings.\n\n" +
			"When enabled, the leader removes members that have been unreachable for the given time, one\n" +
			"at a time. Automatic removal is off by default. A removed member cannot rejoin with its old data, so\n" +
			"enable this only if lost machines are replaced by new ones that join automatically. Stop the servers\n" +
			"that read a removed member's files: they get no more revocations, and --wait-all no longer covers\n" +
			"them.\n\n" +
			"A voter is removed only if at least --min-voters other voters are reachable and not lagging, and a\n" +
			"majority of the remaining voters stores new changes. The timer restarts when the leader changes.",
		Example: "  cpctl cluster autoremove --after 10m --min-voters 3\n  cpctl cluster autoremove --off",
		Args:    cli.ExactArgs(), ValidArgsFunction: cobra.NoFileCompletions,
	}
	var after cli.Duration
	var off bool
	fs := cmd.Flags()
	fs.Var(&after, "after", "remove members that have been unreachable for `DURATION` (at least 10s)")
	fs.Lookup("after").DefValue = ""
	minVoters := fs.Int("min-voters", 3, "remove a voter only if at least `N` other voters are reachable and not lagging")
	fs.BoolVar(&off, "off", false, "disable automatic removal")
	cmd.MarkFlagsMutuallyExclusive("off", "after")
	cmd.MarkFlagsMutuallyExclusive("off", "min-voters")
	wait := writing.AddWait(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		var args cluster.AutoremoveRequest
		switch {
		case off:
			args.Set = &cluster.Autoremove{}
		case fs.Changed("after"):
			args.Set = &cluster.Autoremove{After: store.Duration(after), MinVoters: *minVoters}
			if after == 0 {
				return cli.Usagef("--after 0 would remove every slow member").WithHint("to disable automatic removal, use --off")
			}
		case fs.Changed("min-voters"):
			return cli.Usagef("--min-voters requires --after")
		}

		if args.Set == nil { // the command only reads
			defer wait.Skip()
		}
		return env.WithCluster(cmd.Context(), func(ctx context.Context, c cli.Cluster) error {
			return runClusterAutoremove(ctx, env, c, args)
		})
	}
	return cmd
}

func runClusterAutoremove(ctx context.Context, e *cli.Env, c cli.Cluster, args cluster.AutoremoveRequest) error {
	r, err := writing.Call(ctx, e, c, cli.Cluster.SetAutoremove, args)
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
	return fmt.Sprintf("on: removes members that are unreachable for %s, keeping at least %s", a.After, output.Plural(a.MinVoters, "reachable voter"))
}
