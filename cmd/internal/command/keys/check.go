package keys

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
)

func newKeyCheck(env *cli.Env, owner *keyOwner) *cobra.Command {
	cmd := &cobra.Command{
		Use: "check", Short: "Try every signing key against the public set of every node",
		Long: "Act as a relying party: sign a throw-away token with each key that can sign, get the public set\n" +
			"that every node publishes, and verify the tokens with it. Exit 0 if all verify, 11 if a node\n" +
			"publishes another set, 10 if all is well but a node did not answer.",
		Example: "  cpctl key check -t acme",
		Args:    cli.ExactArgs(), ValidArgsFunction: cobra.NoFileCompletions,
	}
	cmd.RunE = func(cmd *cobra.Command, _ []string) error { return runKeyCheck(cmd.Context(), env, owner) }
	return cmd
}

func runKeyCheck(ctx context.Context, env *cli.Env, owner *keyOwner) error {
	slug, err := owner.slug(env)
	if err != nil {
		return err
	}
	return env.WithCluster(ctx, func(ctx context.Context, c cli.Cluster) error {
		r, err := c.CheckKeys(ctx, cluster.KeyCheckRequest{Tenant: slug})
		if err != nil {
			return suggestOwner(ctx, c, slug, err)
		}
		if err := env.View(r, "keyset/"+slug, func() error { return showKeyCheck(env, r) }); err != nil {
			return err
		}
		return keyCheckResult(r)
	})
}

func showKeyCheck(e *cli.Env, r *cluster.KeyCheck) error {
	t := output.Table{Titles: []string{"NODE", "RESULT"}}
	for _, n := range r.Nodes {
		result := "verifies " + output.Plural(len(r.Keys), "key")
		switch {
		case !n.Checked:
			result = "not checked: " + n.Reason
		case len(n.Refused) > 0:
			result = "does not verify " + strings.Join(n.Refused, ", ")
		}
		t.Rows = append(t.Rows, []string{n.Name, result})
	}
	return e.Table(t)
}

// keyCheckResult returns the error for the result of a check.
func keyCheckResult(r *cluster.KeyCheck) error {
	silent := ""
	for _, n := range r.Nodes {
		if len(n.Refused) > 0 {
			return store.Errorf(store.CodeIntegrity, "node %q publishes another key set than the cluster has", n.Name).
				WithHint("see: cpctl cluster status; put its files right with: cpctl cluster check --repair")
		}
		if !n.Checked {
			silent = n.Name
		}
	}
	if silent != "" {
		return store.Errorf(store.CodeUnavailable, "node %q was not checked", silent).WithHint("see: cpctl cluster status")
	}
	return nil
}
