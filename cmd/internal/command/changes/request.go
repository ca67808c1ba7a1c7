package changes

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/cmd/internal/reading"
	"github.com/cpctl/cpctl/cmd/internal/writing"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
)

// NewRequest returns the command "cpctl request".
func NewRequest(env *cli.Env) *cobra.Command {
	return cli.Group(&cobra.Command{
		Use: "request", Aliases: []string{"requests"}, Short: "Look up the outcome of a change by its request ID",
		Long: "Every change has a request ID. You can set it with --request-id. Otherwise the command\n" +
			"generates one, and prints it if the outcome is unknown. A change that is repeated with the\n" +
			"same ID takes effect only once.",
	}, newRequestGet(env))
}

func newRequestGet(env *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use: "get REQUEST-ID...", Short: "Show the outcome of a request",
		Long: `Show the state of a request: "applied", "refused", or "not seen yet". The cluster keeps a
record of each request for at least ten minutes.

"not seen yet" (exit 3) is inconclusive: the request may still be in flight, the leader may
have rejected it immediately, or its record may have expired. To be sure, repeat the command
with the same --request-id. The change takes effect only once.

With --wait or --wait-all, the command waits until the change is in effect, without repeating it.`,
		Example: "  cpctl request get 01932c4e-7b1a-7c3d-9a54-3f6f0c1d2e4b",
		Args:    cli.SeveralArgs("REQUEST-ID"), ValidArgsFunction: cobra.NoFileCompletions,
	}
	read, wait := reading.NewFlags(cmd), writing.AddWait(cmd)
	cmd.RunE = func(cmd *cobra.Command, ids []string) error {
		return env.WithCluster(cmd.Context(), func(ctx context.Context, c cli.Cluster) error {
			return cli.Each(ctx, env, ids, func(id string) error { return showRequest(ctx, env, c, id, read, wait) })
		})
	}
	return cmd
}

func showRequest(ctx context.Context, e *cli.Env, c cli.Cluster, id string, read *reading.Flags, wait *writing.Wait) error {
	if err := store.CheckRequestID(id); err != nil {
		return cli.Usagef("%v", err)
	}

	r, err := c.Request(ctx, cluster.RequestQuery{ID: id, Read: read.ReadOptions})
	if err != nil {
		return err
	}

	reading.NoteAge(e, read, r.Seen)
	if r.State == cluster.RequestNotSeen { // exit nonzero so that scripts notice the unknown outcome
		return store.Errorf(store.CodeNotFound, "request %s: %s as of index %d; the outcome is still unknown", id, r.State, r.Seen.Index).
			WithHint("it may still be in flight; to be sure, repeat the command with --request-id %s\n(if you chose the ID and it is over ten minutes old, its record may have expired: check the object first)", store.ShellWord(id))
	}
	if wait.On() && r.Refusal != nil { // exit 0 would seem to confirm a change
		return store.Errorf(store.CodeRefused, "request %s was refused, so there is no change to wait for: %s", id, r.Refusal.Message)
	}
	wait.IncludeRequest(r)
	return e.View(r, "request/"+id, func() error { return e.Pairs(requestLines(e, r)) })
}

func requestLines(e *cli.Env, r *cluster.RequestState) []output.Pair {
	lines := []output.Pair{{"request", r.ID}, {"state", r.State}, {"operation", r.Operation}, {"time", e.When(r.Time)}, {"index", r.Index}, {"revision", r.Revision}}
	if r.Refusal != nil {
		return append(lines, output.Pair{"refusal", r.Refusal.Message})
	}

	changed := strings.Join(r.Changed, ", ")
	if len(r.Changed) == 0 && r.ChangedTotal > 0 {
		return append(lines, output.Pair{"changed", output.Plural(r.ChangedTotal, "object")})
	}
	if more := r.ChangedTotal - len(r.Changed); more > 0 {
		changed += ", and " + output.Plural(more, "other")
	}
	return append(lines, output.Pair{"changed", changed})
}
