// Package credentials implements "cpctl token", "cpctl trust" and "cpctl cert", which manage how nodes,
// mirrors and people authenticate to the cluster. Start reading at [NewToken], [NewTrust] or [NewCert].
package credentials

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/cmd/internal/reading"
	"github.com/cpctl/cpctl/cmd/internal/writing"
	"github.com/cpctl/cpctl/internal/base/credential"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
)

// NewToken returns the command "cpctl token".
func NewToken(env *cli.Env) *cobra.Command {
	return cli.Group(&cobra.Command{
		Use: "token", Aliases: []string{"tokens"}, Short: "Manage join, login, registrar, mirror and gate tokens",
		Long: "Manage join, login, registrar, mirror and gate tokens.\n\n" +
			"A join token lets one node join (\"cpctl node --join HOST:PORT\"), and a login token lets one\n" +
			"person log in (\"cpctl login\"). Each works once. The token contains the fingerprint of the\n" +
			"cluster's CA, so its holder can verify the cluster. The cluster stores only a hash of the\n" +
			"token's secret.\n\n" +
			"A registrar token (--role registrar) is reusable. Programs use it to register clients over\n" +
			"HTTP (\"cpctl node --public\").\n\n" +
			"Any number of mirrors (\"cpctl mirror\") can share a mirror token to receive the files of its\n" +
			"tenants. Gates (\"cpctl gate\") share a gate token in the same way.",
	}, newTokenCreate(env), newTokenList(env), newTokenRevoke(env))
}

func newTokenList(env *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use: "list", Aliases: []string{"ls"}, Short: "List tokens, including those that expired in the last day",
		Long: "List tokens, including those that expired in the last day. In the tenants of a mirror token,\n" +
			"* stands for all tenants, +keys for their private keys, and +global for the platform's.\n" +
			"Expired mirror and gate tokens are listed until you revoke them.",
		Example: "  cpctl token list",
		Args:    cli.ExactArgs(), ValidArgsFunction: cobra.NoFileCompletions,
	}
	read := reading.NewFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		return env.WithCluster(cmd.Context(), func(ctx context.Context, c cli.Cluster) error {
			return runTokenList(ctx, env, c, read)
		})
	}
	return cmd
}

func runTokenList(ctx context.Context, e *cli.Env, c cli.Cluster, read *reading.Flags) error {
	all, err := c.ListTokens(ctx, read.ReadOptions)
	if err != nil {
		return err
	}

	reading.NoteAge(e, read, all.ReadInfo)
	l := cli.Listing{Kind: "token_list", Index: all.Index}
	t := output.Table{Titles: []string{"ID", "ROLE", "NAME", "TENANT", "STATE", "EXPIRES"}}
	wide := e.Flags.Output == output.FormatWide
	if wide {
		t.Titles = append(t.Titles, "CREATED", "BY", "USED", "SERIAL")
	} else {
		t.Minor = []string{"EXPIRES", "TENANT"}
	}

	var names []string
	for _, one := range all.Items {
		l.Items, names = append(l.Items, writing.Document("token", one)), append(names, "token/"+one.ID)
		row := []string{one.ID, one.Role, one.Name, one.Tenant, one.State, e.Deadline(one.ExpiresAt)}
		if one.Mirror != nil {
			row[3] = describeScope(one.Mirror)
			row[5] = cmp.Or(row[5], "never")
		}
		if wide {
			row = append(row, e.When(one.CreatedAt), one.CreatedBy, e.When(one.UsedAt), one.Serial)
		}
		t.Rows = append(t.Rows, row)
	}

	return e.List(l, "tokens", func() []string { return names }, func() output.Table { return t })
}

// describeScope returns the TENANT column of a mirror token, such as "acme,globex(deleted)+keys".
func describeScope(scope *cluster.MirrorScope) string {
	tenants := slices.Clone(scope.Tenants)
	for i, slug := range tenants {
		if slices.Contains(scope.Deleted, slug) {
			tenants[i] += "(deleted)"
		}
	}
	text := strings.Join(tenants, ",")
	if scope.AllTenants {
		text = "*"
	}
	if scope.SigningKeys {
		text += "+keys"
	}
	if scope.GlobalKeys {
		text += "+global"
	}
	return text
}

func newTokenRevoke(env *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use: "revoke ID...", Aliases: []string{"delete", "rm", "remove", "del"}, Short: "Revoke a token",
		Long: "Revoke a token. A join or login token can be revoked only before it is used.\n\n" +
			"Revoking a mirror token disconnects its mirrors. Unless their token file holds a new token by\n" +
			"then, they delete their private keys and withdraw their files. The same goes for gates.",
		Example: "  cpctl token revoke 5f3a9c1e",
		Args:    cli.SeveralArgs("ID"), ValidArgsFunction: completeTokens(env),
	}
	var yes bool
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "skip the confirmation prompt")
	writing.AddWait(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error { return runTokenRevoke(cmd.Context(), env, args, yes) }
	return cmd
}

func runTokenRevoke(ctx context.Context, env *cli.Env, args []string, yes bool) error {
	if err := refuseTokenValues(args); err != nil {
		return err
	}
	for _, id := range args {
		if err := env.CanConfirm(yes, "revoke token "+string(output.Quoted(id))); err != nil {
			return err
		}
	}
	err := env.WithCluster(ctx, func(ctx context.Context, c cli.Cluster) error { return fullTokenIDs(ctx, c, args) })
	if err != nil {
		return err
	}
	for _, id := range args {
		if err := env.Confirm(ctx, yes, "revoke token "+string(output.Quoted(id)), "", ""); err != nil {
			return err
		}
	}

	return env.WithCluster(ctx, func(ctx context.Context, c cli.Cluster) error {
		return cli.Each(ctx, env, args, func(id string) error { return revokeToken(ctx, env, c, id) })
	})
}

// refuseTokenValues returns an error that names the ID to revoke if an argument is a whole token.
func refuseTokenValues(args []string) error {
	for _, arg := range args {
		if id := credential.TokenID(arg); id != "" {
			return cli.Usagef("an argument is token %s itself; nothing was revoked", id).
				WithHint("to revoke it: cpctl token revoke %s", store.ShellWord(id))
		}
	}
	return nil
}

// fullTokenIDs replaces each prefix in ids with the full token ID. It lists the tokens only if there is
// a prefix, so that revoking by ID works however long the list is.
func fullTokenIDs(ctx context.Context, c cli.Cluster, ids []string) error {
	if !slices.ContainsFunc(ids, func(id string) bool { return !pki.TokenID(id) }) {
		return nil
	}
	all, err := c.ListTokens(ctx, cluster.ReadOptions{Brief: true})
	if err != nil {
		return err
	}

	known := make([]string, len(all.Items))
	for i, t := range all.Items {
		known[i] = t.ID
	}
	for i := range ids {
		ids[i], err = reading.FullID(ids[i], known)
		if err != nil {
			return err
		}
	}
	return nil
}

func revokeToken(ctx context.Context, e *cli.Env, c cli.Cluster, id string) error {
	r, err := writing.Call(ctx, e, c, cli.Cluster.RevokeToken, id)
	if err != nil {
		return err
	}

	doc := writing.Document("token", r.Token, output.Field{"index", r.Index})
	err = e.Show(doc, "token/"+id, func() error { return e.Line("token/" + id + " " + r.State) })
	if r.Mirror != nil {
		noteDismiss(e, r.Role)
	}
	return err
}

// completeTokens completes the ids of tokens that can be revoked.
// noteDismiss is called when the token or trust of mirrors or gates has been revoked, after which they can
// no longer say goodbye.
func noteDismiss(e *cli.Env, role string) {
	e.Note("--wait-all fails for any %s that was still using it; if one is gone for good, run: cpctl cluster dismiss NAME", role)
}

func completeTokens(env *cli.Env) cli.Completer {
	return func(cmd *cobra.Command, args []string, to string) ([]cobra.Completion, cobra.ShellCompDirective) {
		if env.CompleteFlags(cmd) != nil {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return cli.CompleteFromServer(env, cmd, args, to, func(ctx context.Context, c cli.Cluster) ([]string, error) {
			all, err := c.ListTokens(ctx, cluster.ReadOptions{Stale: true, Brief: true})
			if err != nil {
				return nil, err
			}

			var ids []string
			for _, t := range all.Items {
				if t.State == "open" || (t.Mirror != nil && t.State == "expired") {
					ids = append(ids, t.ID)
				}
			}

			return ids, nil
		}), cobra.ShellCompDirectiveNoFileComp
	}
}
