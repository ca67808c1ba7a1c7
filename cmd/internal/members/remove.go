package members

import (
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/cmd/internal/writing"
	"github.com/cpctl/cpctl/pkg/cluster"
)

func newClusterRemove(env *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use: "remove NAME", Short: "Remove a member and revoke its certificate",
		Long: "Remove a member, whether it still runs or not, and revoke its certificates. If the leader fails\n" +
			"on the way, the next one finishes the removal. The removed node ends with exit 1 as soon as\n" +
			"it hears of it. It can join again only with an empty data directory.\n\n" +
			"The removal is refused (exit 8) if the remaining members that answer are no majority, or if\n" +
			"the members have changed since the command began. The leader can be removed,\n" +
			"too: it hands leadership over first.\n\n" +
			"If the member is reachable, the others first copy its audit log. That may take up to half\n" +
			"of --timeout; if it fails, the member is removed anyway and a warning says so.",
		Args: cli.ExactArgs("NAME"), ValidArgsFunction: completeMembers(env),
	}
	var yes bool
	args := cluster.RemoveRequest{}
	cmd.Flags().StringVar(&args.RequestID, "request-id", "", "`ID` of the change; repeated with the same one it takes effect once")
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask")
	cmd.RunE = func(cmd *cobra.Command, names []string) error {
		args.Name = names[0]
		return runClusterRemove(cmd.Context(), env, args, yes)
	}
	return cmd
}

func runClusterRemove(ctx context.Context, env *cli.Env, args cluster.RemoveRequest, yes bool) error {
	args.Again = args.RequestID != ""
	if err := writing.RequestID(&args.RequestID); err != nil {
		return err
	}

	what := "remove node " + string(output.Quoted(args.Name)) + " from the cluster"
	if err := env.Confirm(ctx, yes, what, "its certificate will be revoked; it cannot come back with its data", ""); err != nil {
		return err
	}
	return env.WithCluster(ctx, func(ctx context.Context, c cli.Cluster) error { return removeMember(ctx, env, c, args) })
}

func removeMember(ctx context.Context, e *cli.Env, c cli.Cluster, args cluster.RemoveRequest) error {
	if before, err := c.Roster(ctx); err != nil {
		return err
	} else if has(before.Members, args.Name) { // otherwise an earlier attempt may have removed it
		args.Members, args.Decided = before.Index, before.Decided
	}

	backupNodes := nodesWithBackups(ctx, c)
	r, err := c.Remove(ctx, args)
	if err != nil {
		return writing.AddRetryHint(e, err, args.RequestID)
	}
	return showRemoved(e, r, "removed", backupNodes)
}

func has(members []cluster.Member, name string) bool {
	return slices.ContainsFunc(members, func(m cluster.Member) bool { return m.Name == name || m.ID == name })
}

// nodesWithBackups returns the ids of the members that make automatic backups. It ignores errors,
// because the result is only for a warning.
func nodesWithBackups(ctx context.Context, c cli.Cluster) (ids []string) {
	status, err := c.Status(ctx)
	if err != nil {
		return nil
	}
	for _, n := range status.Nodes {
		if n.MakesBackups || n.LastBackup != 0 { // earlier versions report only the latter
			ids = append(ids, n.ID)
		}
	}
	return ids
}

// showRemoved prints the result of a removal. backupNodes are the members that made backups before it.
func showRemoved(e *cli.Env, r *cluster.RemoveAnswer, did string, backupNodes []string) error {
	name := "node/" + r.Removed.Name
	if err := e.Show(writing.Document("member_removal", r), name, func() error {
		if r.Votes == nil { // the leaving node does not know the votes
			return e.Line(name + " " + did)
		}
		return e.Line(fmt.Sprintf("%s %s, %s left", name, did, output.Plural(r.Voters, "voter")))
	}); err != nil {
		return err
	}

	if r.Votes != nil {
		noteCanLose(e, r.Voters, r.CanLose)
	}
	if r.AuditLogMissing != "" {
		e.Note("warning: the audit log of node %q was not handed over; keep audit/ of its data directory if you can (%s)", r.Removed.Name, r.AuditLogMissing)
	}
	if slices.Equal(backupNodes, []string{r.Removed.ID}) {
		e.Note("warning: node %q was the only one that made backups; keep its archives, and start another node with --backup-dir", r.Removed.Name)
	}
	return nil
}

// noteCanLose notes if the next failure of a voter stops the cluster.
func noteCanLose(e *cli.Env, voters, canLose int) {
	if canLose == 0 {
		e.Note("the cluster can lose no voter now: of %s %d must answer", output.Plural(voters, "voter"), voters/2+1)
	}
}
