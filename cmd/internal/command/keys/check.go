package keys

import (
	"context"
	"errors"
	"strings"

	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
)

func newKeyCheck(env *cli.Env, owner *keyOwner) *cobra.Command {
	cmd := &cobra.Command{
		Use: "check", Short: "Verify the signing keys against every node's JWKS",
		Long: "Check the signing keys as a relying party would: sign a test token with each key that can sign,\n" +
			"then verify the tokens against the JWKS that each node publishes.\n\n" +
			"Exits with 0 if all tokens verify, 11 if a node publishes a different JWKS, and 10 if no problem\n" +
			"was found but a node did not respond or is still joining.",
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
		if errors.Is(err, store.ErrNotFound) { // nodes report a missing tenant as one without keys
			if _, _, tenantErr := noKeys(ctx, c, slug, cluster.ReadOptions{}); errors.Is(tenantErr, store.ErrNotFound) {
				err = tenantErr
			}
		}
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
			result = "cannot verify tokens signed with " + strings.Join(n.Refused, ", ")
		}
		t.Rows = append(t.Rows, []string{n.Name, result})
	}
	return e.Table(t)
}

// keyCheckResult returns an error if a node failed the check or could not be checked.
func keyCheckResult(r *cluster.KeyCheck) error {
	unchecked := ""
	for _, n := range r.Nodes {
		if len(n.Refused) > 0 {
			return store.Errorf(store.CodeIntegrity, "node %q publishes a JWKS that does not match the cluster's keys", n.Name).
				WithHint("see: cpctl cluster status; repair the node's files with: cpctl cluster check --repair")
		}
		if !n.Checked {
			unchecked = n.Name
		}
	}
	if unchecked != "" {
		return store.Errorf(store.CodeUnavailable, "node %q was not checked", unchecked).WithHint("see: cpctl cluster status")
	}
	return nil
}
