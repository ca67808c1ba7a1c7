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
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
)

func newClusterHealth(env *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use: "health", Short: "Check whether the cluster accepts changes",
		Long: "Exit 0 if a change would succeed through this server, 10 if not. With --wait the command\n" +
			"waits until it would, or until --timeout. If the node cannot write its files, a note says\n" +
			"why (in JSON \"files\"); changes still succeed.\n\n" +
			"A cluster that has just enough members left is healthy in this sense. For monitoring, add\n" +
			"--can-lose 1: exit 10 also if the loss of one more voter would stop changes, or if any\n" +
			"member is degraded or lost. The message names it.\n\n" +
			"--live only asks whether the process of the node works, also while it waits for its cluster.\n" +
			"It asks /livez at the address in CPCTL_HTTP, as the health check of the image does.",
		Example: "  cpctl cluster health --wait\n  cpctl cluster health --can-lose 1",
		Args:    cli.ExactArgs(), ValidArgsFunction: cobra.NoFileCompletions,
	}
	wait := cmd.Flags().Bool("wait", false, "wait until a change would succeed")
	var spare uint64
	cmd.Flags().Var((*cli.Count)(&spare), "can-lose", "exit 0 only if all members are alive and `N` more voters could fail")
	live := cmd.Flags().Bool("live", false, "ask only whether the process of the node works")
	cmd.MarkFlagsMutuallyExclusive("live", "wait")
	cmd.MarkFlagsMutuallyExclusive("live", "can-lose")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if *live {
			return showLive(cmd.Context(), env)
		}
		var canLose *int
		if cmd.Flags().Changed("can-lose") {
			n := int(min(spare, math.MaxInt32))
			canLose = &n
		}
		return env.WithCluster(cmd.Context(), func(ctx context.Context, c cli.Cluster) error {
			return runClusterHealth(ctx, env, c, *wait, canLose)
		})
	}
	return cmd
}

// showLive reports whether the process of a node answers /livez.
func showLive(ctx context.Context, e *cli.Env) error {
	address := e.Getenv("CPCTL_HTTP")
	if address == "" {
		return cli.Usagef("--live needs to know where the node answers").WithHint("set CPCTL_HTTP=HOST:PORT, for the node as well")
	}

	ctx, cancel := e.WithTimeout(ctx)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address+"/livez", nil)
	if err != nil {
		return cli.Usagef("CPCTL_HTTP: %v", err)
	}
	r, err := new(http.Transport).RoundTrip(req) // not through a proxy
	if err != nil {
		return store.Errorf(store.CodeUnavailable, "no node answers at %s: %v", address, err)
	}
	defer r.Body.Close()
	if r.StatusCode != http.StatusOK {
		return store.Errorf(store.CodeUnavailable, "what answers at %s is no node that works: %s", address, r.Status)
	}

	doc := writing.Document("cluster_health", map[string]bool{"live": true})
	return e.View(doc, "node/"+address, func() error { return e.Line("the node lives") })
}

// runClusterHealth reports whether a write would succeed, and, if canLose is given, whether
// it still would without that many voters.
func runClusterHealth(ctx context.Context, e *cli.Env, c cli.Cluster, wait bool, canLose *int) error {
	h, err := c.Health(ctx, wait)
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
	if canLose != nil {
		st, err := withSpare(ctx, c, *canLose, wait)
		if err != nil {
			return err
		}
		more = append(more, output.Field{"can_lose", st.CanLose})
		line += ", can lose " + output.Plural(st.CanLose, "voter")
	}

	if h.Files != "" {
		e.Note("node %s: %s", h.Node, h.Files)
	}

	doc := writing.Document("cluster_health", h, more...)
	return e.View(doc, "node/"+h.Node, func() error { return e.Line(line) })
}

// spareInterval is how often "cluster health --can-lose --wait" checks the members.
const spareInterval = 500 * time.Millisecond

// withSpare returns the status of a cluster in which all members are alive and that
// many voters may fail. Otherwise it returns an error. With wait it tries again until
// the time is over.
func withSpare(ctx context.Context, c cli.Cluster, voters int, wait bool) (*cluster.Status, error) {
	var last error // more useful than the end of the time
	for {
		st, err := c.Status(ctx)
		if err != nil && ctx.Err() != nil && last != nil {
			return nil, last
		}
		if err != nil {
			return nil, err
		}

		missing := missingSpare(st, voters)
		if len(missing) == 0 {
			return st, nil
		}

		last = store.Errorf(store.CodeUnavailable, "%s", strings.Join(missing, "; ")).WithHint("see: cpctl cluster status")
		if !wait {
			return nil, last
		}
		select {
		case <-ctx.Done():
			return nil, last
		case <-time.After(spareInterval):
		}
	}
}

// missingSpare lists the reasons why the cluster cannot lose that many voters.
func missingSpare(st *cluster.Status, voters int) []string {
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
		all = append(all, fmt.Sprintf("the cluster can lose %s now, not %d", output.Plural(st.CanLose, "voter"), voters))
	}
	return all
}
