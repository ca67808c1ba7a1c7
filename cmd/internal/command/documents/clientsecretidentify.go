package documents

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/internal/base/stall"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
)

func newSecretIdentify(env *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use: "identify", Short: "Find the client that a leaked secret belongs to",
		Long: "Read a secret from stdin and name each client that it belongs to, and whether it is active,\n" +
			"retiring, expired or revoked. The search covers all tenants that you may read, or only the\n" +
			"one that -t names. The command exits with 3 if nothing matches.\n\n" +
			"The node searches its own state, so it needs no leader, but may miss a recent revocation.\n" +
			"To confirm that a secret no longer works, use \"cpctl client verify-secret\".\n\n" +
			"Imported secrets can have slow hashes. If --timeout ends the search before all of them are\n" +
			"checked, the command prints the matches so far and exits with an error.",
		Example:           "  cpctl client secret identify < leaked.secret",
		ValidArgsFunction: cobra.NoFileCompletions,
	}
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		if len(args) > 0 {
			return secretInArguments(cmd)
		}
		return nil
	}
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		text, err := readSecretText(env, "-")
		if err != nil {
			return err
		}
		args := cluster.IdentifyRequest{Secret: strings.TrimRight(text, "\r\n")}
		if args.Secret == "" {
			return cli.Usagef("the input is empty").WithHint("pass the secret on stdin: %s < FILE", cmd.CommandPath())
		}
		if copied := strings.Trim(args.Secret, " \t\r\n\"'"); hasGeneratedForm(copied) {
			args.Secret = copied // a generated secret has no spaces or quotes of its own
		}
		if env.Flags.TenantGiven {
			args.Tenant = env.Flags.Tenant
		}
		return env.WithCluster(cmd.Context(), func(ctx context.Context, c cli.Cluster) error { return identifySecret(ctx, env, c, args) })
	}
	return cmd
}

func identifySecret(ctx context.Context, e *cli.Env, c cli.Cluster, args cluster.IdentifyRequest) error {
	page, err := c.IdentifySecret(ctx, args)
	if err != nil {
		return err
	}
	e.FoundTarget()

	matches := page.Matches
	var incomplete error
	for page.Continue != "" {
		stall.Progress(ctx)
		args.Continue = page.Continue
		next, err := c.IdentifySecret(ctx, args)
		if err != nil {
			incomplete = cli.NamesTimeout(store.Errorf(store.CodeUnavailable, "the search is incomplete, with %s left to check: %v", output.Plural(page.Unchecked, "slow secret"), err).
				WithHint("allow more time with --timeout 10m, or search one tenant with -t"))
			break
		}
		page, matches = next, append(matches, next.Matches...)
	}

	switch {
	case len(matches) > 0:
		return cmp.Or(e.DeferClosedPipe(showMatches(e, matches)), incomplete)
	case incomplete != nil:
		return incomplete
	}
	where := "any client"
	if tenant := cmp.Or(args.Tenant, e.BoundTo()); tenant != "" {
		where = fmt.Sprintf("any client of tenant %q", tenant)
	}
	return store.Errorf(store.CodeNotFound, "the input does not match a secret of %s", where).
		WithHint("the input must be only the secret, without quotes or URL encoding")
}

func showMatches(e *cli.Env, matches []cluster.SecretMatch) error {
	l := cli.Listing{Kind: "client_secret_list"}
	var names, lines []string
	for _, m := range matches {
		item, err := output.JSON(m)
		if err != nil {
			return err
		}
		client := store.Ref{Kind: kinds.Client, Tenant: m.Tenant, Name: m.ClientID}
		l.Items = append(l.Items, item)
		names = append(names, client.String()+" "+m.ID) // as `client secret revoke` accepts it
		lines = append(lines, fmt.Sprintf("%s: the input matches secret %s, which %s", client, m.ID, describeMatch(m)))
	}
	if !e.PrintsTable() {
		return e.List(l, "secrets", func() []string { return names }, nil)
	}
	for _, line := range lines {
		if err := e.Line(output.Clean(line)); err != nil {
			return err
		}
	}
	return nil
}

// describeMatch returns the state of a secret as the end of a sentence.
func describeMatch(m cluster.SecretMatch) string {
	end := m.ExpiresAt.Std().Format(time.RFC3339)
	switch m.State {
	case store.SecretRetiring:
		return "is retiring and valid until " + end
	case "expired":
		return "expired at " + end
	case "revoked":
		text := "was revoked at " + end + " by " + m.RevokedBy
		if m.Reason != "" {
			text += ": " + m.Reason
		}
		return text
	}
	return "is " + m.State
}
