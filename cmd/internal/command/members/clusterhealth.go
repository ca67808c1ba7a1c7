package members

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"net/http"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/cmd/internal/writing"
	"github.com/cpctl/cpctl/internal/base/loop"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
)

func newClusterHealth(env *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use: "health", Short: "Check whether the cluster accepts writes",
		Long: "Check whether a write through the contacted node would succeed. Exits with 0 if it would, and\n" +
			"with 10 if not. With --wait, the command waits until the cluster is healthy or --timeout expires.\n" +
			"If the node cannot write its published files, writes still succeed, and a note gives the reason\n" +
			"(\"files\" in JSON output). The command also detects a node that is the only member of its cluster,\n" +
			"although its --join or join token points to another cluster. It then exits with 10 if the node has\n" +
			"no tenants, and otherwise prints a note (\"warning\").\n\n" +
			"A cluster with a bare quorum counts as healthy. If you may view the members, a note names those\n" +
			"that are lost (\"lost\", separated by commas). That list can be a few seconds old.\n" +
			"For monitoring, add --can-lose 1: the command\n" +
			"then also exits with 10 if losing one more voter would block writes, or if any member is\n" +
			"degraded or lost. The error names the member. With --wait, it also waits until the contacted\n" +
			"node is a voter, unless that node is meant to stay a non-voter.\n\n" +
			"--live only checks that the node's process responds, even while it is waiting for its cluster.\n" +
			"It requests /livez from the address in CPCTL_HTTP, like the container image's health check,\n" +
			"so it also works for a mirror.",
		Example: "  cpctl cluster health --wait\n  cpctl cluster health --can-lose 1",
		Args:    cli.ExactArgs(), ValidArgsFunction: cobra.NoFileCompletions,
	}
	wait := cmd.Flags().Bool("wait", false, "wait until a write would succeed")
	var spare uint64
	cmd.Flags().Var((*cli.Count)(&spare), "can-lose", "exit 0 only if all members are alive and `N` more voters could fail")
	live := cmd.Flags().Bool("live", false, "only check that the node's process responds")
	cmd.MarkFlagsMutuallyExclusive("live", "wait")
	cmd.MarkFlagsMutuallyExclusive("live", "can-lose")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if *live {
			return showLive(cmd.Context(), env)
		}
		var canLose *int
		if cmd.Flags().Changed("can-lose") {
			canLose = new(int(min(spare, math.MaxInt32)))
		}
		return env.WithCluster(cmd.Context(), func(ctx context.Context, c cli.Cluster) error {
			return runClusterHealth(ctx, env, c, *wait, canLose)
		})
	}
	return cmd
}

// showLive checks that the node's process responds to /livez.
func showLive(ctx context.Context, e *cli.Env) error {
	address := e.Getenv("CPCTL_HTTP")
	if address == "" {
		return cli.Usagef("--live requires the node's monitoring address").WithHint("set CPCTL_HTTP=HOST:PORT for both the node and this command")
	}

	ctx, cancel := e.WithTimeout(ctx)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address+"/livez", nil)
	if err != nil {
		return cli.Usagef("CPCTL_HTTP: %v", err)
	}
	r, err := new(http.Transport).RoundTrip(req) // bypass any configured proxy
	if err != nil {
		return store.Errorf(store.CodeUnavailable, "cannot reach a node at %s: %v", address, err)
	}
	defer r.Body.Close()
	if r.StatusCode != http.StatusOK {
		return store.Errorf(store.CodeUnavailable, "the server at %s is not a live node: %s", address, r.Status)
	}

	doc := writing.Document("cluster_health", map[string]bool{"live": true})
	return e.View(doc, "node/"+address, func() error { return e.Line("the node is running") })
}

// runClusterHealth checks that a write would succeed. If canLose is not nil, it also checks that the
// cluster can lose that many voters.
func runClusterHealth(ctx context.Context, e *cli.Env, c cli.Cluster, wait bool, canLose *int) error {
	h, err := c.Health(ctx, wait)
	var st *cluster.Status // nil without canLose
	if err == nil && canLose != nil {
		e.FoundTarget()
		h, st, err = checkMembers(ctx, c, h, *canLose, wait)
	}
	if err != nil {
		return err
	}
	if !h.Ready {
		reason := cmp.Or(h.Reason, "a write would not succeed now")
		return store.Errorf(store.CodeUnavailable, "node %s is not ready: %s", h.Node, reason).
			WithHint("see: cpctl cluster status")
	}

	var more []output.Field
	line := fmt.Sprintf("node %s is ready: leader %s, index %d", h.Node, h.Leader, h.Index)
	if st != nil {
		h.Lost = "" // the status has just shown that all members are alive
		more = append(more, output.Field{"can_lose", st.CanLose})
		line += ", can lose " + output.Plural(st.CanLose, "voter")
	}

	if h.Warning != "" {
		e.Note("%s", h.Warning)
	}
	if h.Files != "" {
		e.Note("the published files of node %s are out of date: %s", h.Node, h.Files)
	}
	if lost := strings.Split(h.Lost, ","); len(lost) > 1 {
		e.Note("nodes %s are lost; see: cpctl cluster status", strings.Join(lost, ", "))
	} else if h.Lost != "" {
		e.Note("node %s is lost; see: cpctl cluster status", h.Lost)
	}

	doc := writing.Document("cluster_health", h, more...)
	return e.View(doc, "node/"+h.Node, func() error { return e.Line(line) })
}

// checkMembers implements --can-lose for a node that has reported h. It returns the node's health and the
// cluster's status as they are at the end of the wait, if there is one.
func checkMembers(ctx context.Context, c cli.Cluster, h *cluster.HealthAnswer, voters int, wait bool) (*cluster.HealthAnswer, *cluster.Status, error) {
	if !h.Ready {
		return h, nil, nil
	}
	if !wait {
		st, err := checkFailureTolerance(ctx, c, voters, false)
		return h, st, err
	}

	h, err := awaitPromotion(ctx, c, h)
	if err != nil || !h.Ready {
		return h, nil, err
	}
	st, err := checkFailureTolerance(ctx, c, voters, true)
	if err != nil {
		return nil, nil, err
	}
	h, err = c.Health(ctx, true)
	return h, st, err
}

// healthPollInterval is how often "cluster health --can-lose --wait" checks the members.
const healthPollInterval = 500 * time.Millisecond

// awaitPromotion polls the node that sent h until its promotion is no longer pending.
func awaitPromotion(ctx context.Context, c cli.Cluster, h *cluster.HealthAnswer) (*cluster.HealthAnswer, error) {
	for h.PromotionPending {
		pending := store.Errorf(store.CodeUnavailable, "node %s is not a voter yet", h.Node).
			WithHint("to see why, run: cpctl cluster promote %s", store.ShellWord(h.Node))
		if !loop.Sleep(ctx, healthPollInterval) {
			return nil, pending
		}

		next, err := c.Health(ctx, true)
		if err != nil && ctx.Err() == nil {
			return nil, err
		}
		if err == nil && next.Node == h.Node { // another server of the context knows nothing about it
			h = next
		}
	}
	return h, nil
}

// checkFailureTolerance returns the cluster status if all members are alive and the given number of voters can
// fail, and an error otherwise. If wait is set, it retries until ctx is done.
func checkFailureTolerance(ctx context.Context, c cli.Cluster, voters int, wait bool) (*cluster.Status, error) {
	var last error // returned on timeout, because it is more useful than the context's error
	for {
		st, err := c.Status(ctx)
		if err != nil && ctx.Err() != nil && last != nil {
			return nil, last
		}
		if err != nil {
			return nil, err
		}

		missing := toleranceProblems(st, voters)
		if len(missing) == 0 {
			return st, nil
		}

		last = store.Errorf(store.CodeUnavailable, "%s", strings.Join(missing, "; ")).WithHint("see: cpctl cluster status")
		if !wait {
			return nil, last
		}
		if !loop.Sleep(ctx, healthPollInterval) {
			return nil, last
		}
	}
}

// toleranceProblems lists the reasons why the cluster cannot lose the given number of voters.
func toleranceProblems(st *cluster.Status, voters int) []string {
	var all []string
	if st.Leader == "" {
		all = append(all, "there is no leader")
	}

	for _, n := range st.Nodes {
		if n.State == "alive" {
			continue
		}
		text := "node " + n.Name + " is " + n.State
		if n.Reason != "" {
			text += " (" + n.Reason + ")"
		}
		all = append(all, text)
	}

	if st.CanLose < voters {
		all = append(all, fmt.Sprintf("the cluster can lose %s, but --can-lose requires %d", output.Plural(st.CanLose, "voter"), voters))
	}
	return all
}
