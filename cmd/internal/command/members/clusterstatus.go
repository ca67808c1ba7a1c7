package members

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

func newClusterStatus(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use: "status", Short: "Show the leader, the members and how up to date they are",
		Long: "Show the cluster as the node that you ask sees it, also when there is no leader. LAG is how\n" +
			"many log entries a member is behind; CONTACT is the time since it was last heard of.",
		Args: cli.ExactArgs(), ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return env.WithCluster(cmd.Context(), func(ctx context.Context, c cli.Cluster) error {
				return runClusterStatus(ctx, env, c)
			})
		},
	}
}

func runClusterStatus(ctx context.Context, e *cli.Env, c cli.Cluster) error {
	st, err := c.Status(ctx)
	if err != nil {
		return err
	}
	if st.Nodes == nil {
		st.Nodes = []cluster.NodeStatus{}
	}
	return e.View(st, "cluster/"+st.ClusterID, func() error {
		cluster, content := output.Panel{Title: "Cluster", Lines: clusterLines(e, st)}, output.Panel{Title: "Store", Lines: storeLines(st.Counts)}
		if e.OutTerminal {
			if _, err := io.WriteString(e.Out, e.Painter().Boxes(e.Width(), cluster, content)); err != nil {
				return err
			}
		} else if err := e.Pairs(append(cluster.Lines, content.Lines...)); err != nil {
			return err
		}
		if err := e.Table(nodeTable(e, st.Nodes)); err != nil {
			return err
		}
		if voters, here := countVoters(st.Nodes, ""); st.CanLose == 0 && voters > 0 && here < voters/2+1 {
			e.Note("%s", recoverHint)
		}
		return nil
	})
}

// countVoters returns the number of voters, and of those that answer. It leaves out the
// node with the given id.
func countVoters(nodes []cluster.NodeStatus, without string) (voters, here int) {
	for _, n := range nodes {
		if n.Role != "non-voter" && (without == "" || n.ID != without) {
			voters++
			if n.State != "lost" {
				here++
			}
		}
	}

	return voters, here
}

func clusterLines(e *cli.Env, st *cluster.Status) []output.Pair {
	leader, applied := "none", uint64(0)
	for _, n := range st.Nodes {
		applied = max(applied, n.AppliedIndex)
		if n.Name == st.Leader && st.Leader != "" {
			leader = n.Name + " " + n.Address
		}
	}

	lines := []output.Pair{
		{"leader", leader},
		{"term", st.Term},
		{"applied", fmt.Sprintf("%d of %d", applied, st.CommitIndex)},
		{"can lose", canLoseText(st)},
	}
	if text := levelText(st); text != "" || e.Flags.Output == cli.FormatWide {
		lines = append(lines, output.Pair{"level", fmt.Sprint(max(st.Level, mutation.FoundingLevel)) + text})
	}
	for _, n := range st.Nodes {
		if n.Leaving != nil {
			lines = append(lines, output.Pair{"leaving", n.Name + ", " + n.Leaving.Why + ": " + removalWaitsFor(st.Nodes, n)})
		}
	}

	if st.NoBackup {
		lines = append(lines, output.Pair{"backup", "no node makes any; see --backup-dir in: cpctl node --help"})
	}
	if len(st.Ending) > 0 {
		lines = append(lines, output.Pair{"certificate", endingText(e, st.Ending)})
	}
	if st.Rekey != "" {
		lines = append(lines, output.Pair{"cluster key", "roll-over " + st.Rekey + "; continue with: cpctl cluster rekey"})
	}
	if e.Flags.Output == cli.FormatWide {
		if st.Autoremove != nil {
			lines = append(lines, output.Pair{"autoremove", autoremoveText(*st.Autoremove)})
		}
		lines = append(lines, output.Pair{"cluster id", st.ClusterID})
	}

	return lines
}

// endingText names the certificate that ends first, and counts the others. The line fits into a
// terminal.
func endingText(e *cli.Env, ending []cluster.CertInfo) string {
	first := slices.MinFunc(ending, func(a, b cluster.CertInfo) int { return cmp.Compare(a.NotAfter, b.NotAfter) })
	text := fmt.Sprintf("%s/%s ends in %s", first.Role, first.Name, output.Span(max(first.NotAfter.Std().Sub(e.CurrentTime()), 0)))
	if more := len(ending) - 1; more > 0 {
		text += fmt.Sprintf(", %d more soon", more)
	}
	return text + "; see: cpctl cert list"
}

// levelText lists the nodes that do not support the newest level of the others yet, as
// in the middle of an upgrade, or returns "".
func levelText(st *cluster.Status) string {
	var newest uint32
	for _, n := range st.Nodes {
		newest = max(newest, n.Level)
	}

	var behind []string
	for _, n := range st.Nodes {
		if n.Level != 0 && n.Level < newest {
			behind = append(behind, n.Name)
		}
	}

	if len(behind) == 0 {
		return ""
	}
	return fmt.Sprintf("; not ready for %d: %s", newest, strings.Join(behind, ", "))
}

// canLoseText says how many voters may fail, or how many are missing for a majority.
func canLoseText(st *cluster.Status) string {
	voters, here := countVoters(st.Nodes, "")
	if need := voters/2 + 1; st.CanLose == 0 && here < need && voters > 0 {
		is := "is"
		if here != 1 {
			is = "are"
		}
		return fmt.Sprintf("0 voters; %d of %d %s in reach, and writes need %d", here, voters, is, need)
	}

	text := output.Plural(st.CanLose, "voter")
	if need := voters/2 + 1; st.CanLose < here-need {
		text += uncountedText(st.Nodes)
	}
	return text
}

// uncountedText names the voters that answer and do not help when another one fails, or
// returns "".
func uncountedText(nodes []cluster.NodeStatus) string {
	var uncounted []string
	for _, n := range nodes {
		if n.Role != "non-voter" && (n.Reason == "disk_full" || n.Reason == "lagging") {
			uncounted = append(uncounted, n.Name+" ("+n.Reason+")")
		}
	}

	if len(uncounted) == 0 {
		return ""
	}
	return "; does not count on " + strings.Join(uncounted, ", ")
}

// removalWaitsFor says why a decided removal is not complete.
func removalWaitsFor(all []cluster.NodeStatus, gone cluster.NodeStatus) string {
	voters, here := countVoters(all, gone.ID)
	led := slices.ContainsFunc(all, func(n cluster.NodeStatus) bool { return n.Role == "leader" })
	switch need := voters/2 + 1; {
	case gone.Role != "non-voter" && here < need:
		return fmt.Sprintf("waits for others, %d of %d in reach, and %d needed", here, voters, need)
	case !led:
		return "waits for a leader"
	case gone.Role == "leader":
		return "waits for another one to lead"
	}

	return "is being done"
}

func storeLines(c store.Counts) []output.Pair {
	return []output.Pair{{"tenants", c.Tenants}, {"clients", c.Clients}, {"scopes", c.Scopes}, {"keys", c.Keys}}
}

func nodeTable(e *cli.Env, nodes []cluster.NodeStatus) output.Table {
	u := e.Painter()
	t := output.Table{Titles: []string{"NODE", "ROLE", "STATE", "LAG>", "CONTACT>"}, Paint: map[int]func(string) string{2: u.State}}
	wide := e.Flags.Output == cli.FormatWide
	reasons := wide || slices.ContainsFunc(nodes, func(n cluster.NodeStatus) bool { return reasonOf(n) != "" })
	if reasons {
		t.Titles = append(t.Titles, "REASON")
	}
	if wide {
		t.Titles = append(t.Titles, "ADDRESS", "APPLIED>", "PUBLISHED>", "REVISION>", "DIGEST", "VERSION", "LEVEL>", "BACKUP>")
	}

	for _, n := range nodes {
		row := []string{n.Name, n.Role, n.State, lagText(n), contactText(n.LastContactMS)}
		if reasons {
			row = append(row, reasonOf(n))
		}
		if wide {
			row = append(row, n.Address, figureText(n, n.AppliedIndex), figureText(n, n.PublishedIndex), figureText(n, n.Revision), n.Digest, n.Version, levelOf(n), backupAge(e, n))
		}
		t.Rows = append(t.Rows, row)
	}

	return t
}

// figureText returns a number that only the node itself knows, "-" if it is lost.
func figureText(n cluster.NodeStatus, figure uint64) string {
	if n.State == "lost" {
		return ""
	}
	return strconv.FormatUint(figure, 10)
}

// levelOf returns the newest level that a node supports, "-" if it does not say.
func levelOf(n cluster.NodeStatus) string {
	if n.Level == 0 {
		return ""
	}
	return strconv.FormatUint(uint64(n.Level), 10)
}

// backupAge returns how old the last backup of a node is, "-" if it makes none.
func backupAge(e *cli.Env, n cluster.NodeStatus) string {
	if n.LastBackup == 0 {
		return ""
	}
	return output.Span(max(e.CurrentTime().Sub(n.LastBackup.Std()), 0))
}

// lagText returns the number of entries that a node still has to apply, "-" if unknown.
func lagText(n cluster.NodeStatus) string {
	if n.State == "lost" && n.LastContactMS < 0 {
		return ""
	}
	return strconv.FormatUint(n.Lag, 10)
}

// reasonOf returns the reason of a node's state for a table. A lost node has its address there.
func reasonOf(n cluster.NodeStatus) string {
	if n.State == "lost" {
		why := strings.TrimSpace(n.Address + " " + cmp.Or(n.Silent, "does not answer"))
		if n.Reason != "" {
			return n.Reason + ", " + why
		}
		return why
	}

	switch n.Reason {
	case "clock_skew":
	case "time_ahead":
		return "time_ahead, " + output.Span(time.Duration(n.TimeAheadMS)*time.Millisecond)
	default:
		return n.Reason
	}
	off := time.Duration(n.ClockSkewMS) * time.Millisecond
	if off < 0 {
		return "clock_skew, " + output.Span(-off) + " behind"
	}
	return "clock_skew, " + output.Span(off) + " ahead"
}

// contactText returns the time since a node was last heard of, such as 0ms or 41s, "-"
// for never.
func contactText(ms int64) string {
	switch {
	case ms < 0:
		return ""
	case ms < 1000:
		return fmt.Sprintf("%dms", ms)
	}
	return output.Span(time.Duration(ms) * time.Millisecond)
}
