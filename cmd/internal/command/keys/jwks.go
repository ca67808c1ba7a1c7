package keys

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/reading"
	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/pkg/cluster"
)

func newKeyJWKS(env *cli.Env, owner *keyOwner) *cobra.Command {
	cmd := &cobra.Command{
		Use: "jwks", Short: "Print the public keys as a JWKS (RFC 7517)",
		Long:    "Print the published JSON Web Key Set (JWKS). The output is JSON unless you pass -o yaml.",
		Example: "  cpctl key jwks -t acme",
		Args:    cli.ExactArgs(), ValidArgsFunction: cobra.NoFileCompletions,
	}
	read := reading.NewFlags(cmd)
	from := reading.NewFromFlag(env, cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error { return runKeyJWKS(env, owner, read, from) }
	return cmd
}

func runKeyJWKS(env *cli.Env, owner *keyOwner, read *reading.Flags, from *reading.FromFlag) error {
	slug, err := owner.slug(env)
	if err != nil {
		return err
	}
	return from.Read(func(ctx context.Context, c reading.Source) error {
		r, err := c.Get(ctx, cluster.GetRequest{Kind: kinds.JWKS, Tenant: slug, Read: read.ReadOptions})
		if err != nil {
			return suggestOwner(ctx, c, slug, err)
		}
		reading.NoteAge(env, read, r.ReadInfo)
		return env.Document(r.Document)
	})
}
