package members

import (
	"context"
	"encoding/base64"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/cmd/internal/reading"
	"github.com/cpctl/cpctl/cmd/internal/writing"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
)

// NewToken makes the command "token".
func NewToken(env *cli.Env) *cobra.Command {
	return cli.Group(&cobra.Command{
		Use: "token", Aliases: []string{"tokens"}, Short: "Tokens with which nodes join and people log in",
		Long: "A token lets one node join (\"cpctl node --join HOST:PORT\") or one person log in\n" +
			"(\"cpctl login\"), once. It contains the fingerprint of the cluster's certificate authority,\n" +
			"by which the other side is recognized. The cluster keeps only a hash of the token's secret.\n\n" +
			"The token of a registrar is another thing: programs register clients with it over HTTP\n" +
			"(\"cpctl node --public\"), as often as they need to.",
	}, newTokenCreate(env), newTokenList(env), newTokenRevoke(env))
}

const (
	// tokenLife is the default validity of a token, enough to carry it to another machine.
	tokenLife = time.Hour

	// registrarLife is that of the token of a registrar, which programs keep.
	registrarLife = 90 * 24 * time.Hour
)

// roles are those for which there are tokens.
var roles = []string{
	string(access.Node), string(access.Admin), string(access.Operator), string(access.Verifier), string(access.Reader), string(access.Registrar),
}

func newTokenCreate(env *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use: "create", Short: "Create a token for one node or person",
		Long: "Create a token for one node or person. It is written to --out FILE (mode 0600), or printed\n" +
			"on stdout. --name is the name of the node or person, and --role says what they may do\n" +
			"(cpctl help roles). With -t SLUG an operator, verifier or reader is bound to one tenant.\n\n" +
			"A registrar is always bound to a tenant. Its token is good for any number of registrations\n" +
			"until it ends, by default for 90 days, or is revoked.",
		Example: "  cpctl token create --role node --name n2 --out n2.token\n" +
			"  cpctl token create --role operator --name ana -t acme --ttl 15m --out ana.token\n" +
			"  cpctl token create --role registrar --name partners -t acme --out partners.token",
		Args: cli.ExactArgs(), ValidArgsFunction: cobra.NoFileCompletions,
	}
	var args cluster.TokenRequest
	fs := cmd.Flags()
	fs.StringVar(&args.Role, "role", "", "`ROLE` of the holder: "+strings.Join(roles, ", "))
	cli.CompleteFlag(cmd, "role", cli.CompleteWords(roles...))
	fs.StringVar(&args.Name, "name", "", "`NAME` of the node or person, unique in its role")
	ttl := cli.Duration(tokenLife)
	fs.Var(&ttl, "ttl", "`DURATION` for which it is valid, at most 7d, or 366d for a registrar")
	out := fs.String("out", "", "new `FILE` for the token, mode 0600 (default stdout)")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if args.Role == string(access.Registrar) && !fs.Changed("ttl") {
			ttl = cli.Duration(registrarLife)
		}
		return runTokenCreate(cmd.Context(), env, args, ttl, *out)
	}
	return cmd
}

func runTokenCreate(ctx context.Context, env *cli.Env, args cluster.TokenRequest, ttl cli.Duration, out string) error {
	switch {
	case args.Role == "":
		return cli.Usagef("which role?").WithHint("pass --role node, admin, operator, verifier, reader or registrar")
	case args.Name == "":
		return cli.Usagef("for whom?").WithHint("pass --name, that of the node or the person")
	case out == "" && env.Flags.Output == cli.FormatName:
		return cli.Usagef("-o name shows no token").WithHint("pass --out FILE")
	}

	args.TTL = store.Duration(ttl)
	if env.Flags.TenantGiven { // a tenant from the environment would bind the user by accident
		args.Tenant = env.Flags.Tenant
	}
	return env.WithCluster(ctx, func(ctx context.Context, c cli.Cluster) error { return createToken(ctx, env, c, args, out) })
}

func createToken(ctx context.Context, e *cli.Env, c cli.Cluster, args cluster.TokenRequest, out string) error {
	var file *cli.PendingFile
	if out == "" || out == "-" {
		if err := e.CheckStdout(); err != nil {
			return err
		}
	} else { // before the request, because a token that cannot be written is lost
		f, err := cli.BeginNewFile(out)
		if err != nil {
			return err
		}
		defer f.Discard()
		file = f
	}

	t, err := pki.NewToken()
	if err != nil {
		return err
	}

	args.ID, args.Hash = t.ID, t.Hash()
	made, err := c.CreateToken(ctx, args)
	if err != nil {
		return err
	}

	t.CA, err = pki.Fingerprint([]byte(made.CA))
	if err != nil {
		return fmt.Errorf("the authority that the cluster sent: %w", err)
	}

	text := t.Encode()
	if args.Role == string(access.Registrar) {
		text = bearerToken(t)
	}
	more := []output.Field{{"index", made.Index}}
	if file != nil {
		_, err = file.Write(text)
		if err == nil {
			err = file.Commit()
		}
		if err != nil {
			return lostToken(t.ID, err)
		}
		more = append(more, output.Field{"file", out})
	} else {
		more = append(more, output.Field{"token", strings.TrimSuffix(string(text), "\n")})
	}

	doc := writing.Document("token", made.Token, more...)
	err = e.Print(doc, "token/"+t.ID, func() error {
		if file != nil {
			return e.Line("token/" + t.ID + " created, in " + out)
		}
		_, err := e.Out.Write(text)
		return err
	})
	if err != nil && file == nil {
		return lostToken(t.ID, err)
	}
	if out == "" || out == "-" {
		out = "FILE"
	}

	if args.Role == string(access.Registrar) {
		e.Note("good until %s, for the header \"Authorization: Bearer TOKEN\" of registrations with %s",
			made.ExpiresAt.Std().Format(time.RFC3339), args.Tenant)
		return err
	}
	e.Note("good once, until %s; next, %s", made.ExpiresAt.Std().Format(time.RFC3339), nextStep(ctx, c, args, out))
	return err
}

// bearerToken returns a token as it stands in the header of an HTTP request (RFC 6750 section 2.1).
func bearerToken(t pki.Token) []byte {
	return []byte(t.ID + "." + base64.RawURLEncoding.EncodeToString(t.Secret[:]) + "\n")
}

// lostToken returns the error for a token that was created but could not be written.
func lostToken(id string, err error) error {
	return store.Errorf(store.CodeInternal, "token/%s created, but it is lost: %v", id, err).
		WithHint("it was given to no one; to end it now: cpctl token revoke %s", id)
}

// nextStep returns the command for the newcomer, with the addresses of the members if
// they are available quickly.
func nextStep(ctx context.Context, c cli.Cluster, args cluster.TokenRequest, file string) string {
	servers := "HOST:PORT"
	ctx, cancel := context.WithTimeout(ctx, cli.Patience)
	defer cancel()
	if st, err := c.Status(ctx); err == nil && len(st.Nodes) > 0 {
		var all []string
		for _, n := range st.Nodes {
			all = append(all, n.Address)
		}
		servers = strings.Join(all, ",")
	}
	if args.Role == string(access.Node) {
		return fmt.Sprintf("on the new node: cpctl node --name %s --listen HOST:PORT --join %s --token-file %s", args.Name, servers, file)
	}
	return fmt.Sprintf("where %s works: cpctl login %s --token-file %s --name CONTEXT", args.Name, servers, file)
}

func newTokenList(env *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use: "list", Aliases: []string{"ls"}, Short: "List the tokens, including those that ended within the last day",
		Args: cli.ExactArgs(), ValidArgsFunction: cobra.NoFileCompletions,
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
	wide := e.Flags.Output == cli.FormatWide
	if wide {
		t.Titles = append(t.Titles, "CREATED", "BY", "USED", "SERIAL")
	}

	var names []string
	for _, one := range all.Items {
		l.Items, names = append(l.Items, writing.Document("token", one)), append(names, "token/"+one.ID)
		row := []string{one.ID, one.Role, one.Name, one.Tenant, one.State, e.When(one.ExpiresAt)}
		if wide {
			row = append(row, e.When(one.CreatedAt), one.CreatedBy, e.When(one.UsedAt), one.Serial)
		}
		t.Rows = append(t.Rows, row)
	}

	return e.List(l, "tokens", func() []string { return names }, func() output.Table { return t })
}

func newTokenRevoke(env *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use: "revoke ID...", Aliases: []string{"delete", "rm", "remove", "del"}, Short: "Revoke an unused token",
		Args: cli.SeveralArgs("ID"), ValidArgsFunction: completeTokens(env),
	}
	var yes bool
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask")
	cmd.RunE = func(cmd *cobra.Command, args []string) error { return runTokenRevoke(cmd.Context(), env, args, yes) }
	return cmd
}

func runTokenRevoke(ctx context.Context, env *cli.Env, args []string, yes bool) error {
	for i, id := range args {
		args[i] = strings.TrimPrefix(id, "token/")
		if err := env.CanConfirm(yes, "revoke token "+string(output.Quoted(args[i]))); err != nil {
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

// fullTokenIDs completes ids of which the beginning is given.
func fullTokenIDs(ctx context.Context, c cli.Cluster, ids []string) error {
	all, err := c.ListTokens(ctx, cluster.ReadOptions{})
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
	r, err := c.RevokeToken(ctx, id)
	if err != nil {
		return err
	}

	doc := writing.Document("token", r.Token, output.Field{"index", r.Index})
	return e.Show(doc, "token/"+id, func() error { return e.Line("token/" + id + " " + r.State) })
}

// completeTokens completes the ids of tokens that can be revoked.
func completeTokens(env *cli.Env) cli.Completer {
	return func(cmd *cobra.Command, args []string, to string) ([]cobra.Completion, cobra.ShellCompDirective) {
		if env.CompleteFlags(cmd) != nil {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return cli.CompleteFromServer(env, cmd, args, to, func(ctx context.Context, c cli.Cluster) ([]string, error) {
			all, err := c.ListTokens(ctx, cluster.ReadOptions{Stale: true})
			if err != nil {
				return nil, err
			}

			var ids []string
			for _, t := range all.Items {
				if t.State == "open" {
					ids = append(ids, t.ID)
				}
			}

			return ids, nil
		}), cobra.ShellCompDirectiveNoFileComp
	}
}
