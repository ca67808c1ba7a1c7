package members

import (
	"context"
	"fmt"
	"slices"
	"time"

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

	archives := findLocalArchives(ctx, c, args.Name)
	r, err := c.Remove(ctx, args)
	if err != nil {
		return writing.AddRetryHint(e, err, args.RequestID)
	}
	return showRemoved(e, r, "removed", archives)
}

func has(members []cluster.Member, name string) bool {
	return slices.ContainsFunc(members, func(m cluster.Member) bool { return m.Name == name || m.ID == name })
}

// localArchives describes the archives that would leave the cluster with a member.
type localArchives struct {
	backupNodes []string       // ids of the members that make automatic backups
	deletions   map[string]int // number of archives of deleted tenants, by member name
}

// findLocalArchives is called before a member is removed. leaving is its name or id, if known. It
// ignores errors, because the result is only for warnings.
func findLocalArchives(ctx context.Context, c cli.Cluster, leaving string) (found localArchives) {
	status, err := c.Status(ctx)
	if err != nil {
		return found
	}
	reachable := true
	for _, n := range status.Nodes {
		if n.MakesBackups || n.LastBackup != 0 { // earlier versions report only the latter
			found.backupNodes = append(found.backupNodes, n.ID)
		}
		if n.Name == leaving || n.ID == leaving {
			reachable = n.State != "lost"
		}
	}
	if !reachable {
		return found
	}

	// The list waits for unresponsive members. Leave enough time for the removal.
	if deadline, ok := ctx.Deadline(); ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Until(deadline)/2)
		defer cancel()
	}
	list, err := c.Archives(ctx, cluster.ArchivesRequest{})
	if err != nil {
		return found
	}
	found.deletions = map[string]int{}
	for _, a := range list.Items {
		if a.Kind == cluster.ArchiveDelete {
			found.deletions[a.Node]++
		}
	}
	return found
}

// showRemoved prints the result of a removal.
func showRemoved(e *cli.Env, r *cluster.RemoveAnswer, did string, archives localArchives) error {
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
	if slices.Equal(archives.backupNodes, []string{r.Removed.ID}) {
		e.Note("warning: node %q was the only one that made backups; keep its archives, and start another node with --backup-dir", r.Removed.Name)
	}
	if n := archives.deletions[r.Removed.Name]; n > 0 {
		e.Note("warning: node %q has %s of deleted tenants that no other node has; keep deleted/ of its data directory", r.Removed.Name, output.Plural(n, "archive"))
	}
	return nil
}

// noteCanLose notes if the next failure of a voter stops the cluster.
func noteCanLose(e *cli.Env, voters, canLose int) {
	if canLose == 0 {
		e.Note("the cluster can lose no voter now: of %s %d must answer", output.Plural(voters, "voter"), voters/2+1)
	}
}
