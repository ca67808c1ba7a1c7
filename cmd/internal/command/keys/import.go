package keys

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/writing"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
)

// maxKeyFile bounds the file of a key, in bytes.
const maxKeyFile = 256 << 10

func newKeyImport(env *cli.Env, owner *keyOwner) *cobra.Command {
	cmd := &cobra.Command{
		Use: "import FILE", Short: "Bring in a signing key of another server",
		Long: "Bring in a signing key, so that tokens which another server has signed are still verified,\n" +
			"and so that this one can sign with it as well. FILE is PEM (PKCS #1, PKCS #8 or SEC 1), a JWK\n" +
			"or a JWKS; - is stdin. The kid is kept; --kid names it if the file has none.\n\n" +
			"By default the key becomes the next one, which the next rotation activates. With --active it\n" +
			"signs from now on. With --verify-until it only verifies what it has signed, until then; the\n" +
			"public part is enough for that.",
		Example: "  cpctl key import old.pem -t acme --kid 2024-key --verify-until 30d\n  cpctl key import realm.jwks -t acme --active",
		Args:    cli.ExactArgs("FILE"),
	}
	f := &keyImportFlags{env: env, owner: owner}
	fs := cmd.Flags()
	fs.StringVar(&f.kid, "kid", "", "`KID` of the key, if the file has none or several keys")
	fs.StringVar(&f.alg, "alg", "", "`ALG` that it is for, if the file does not say so")
	fs.BoolVar(&f.active, "active", false, "sign with it from now on")
	fs.Var(&f.until, "verify-until", "only verify with it, for `DURATION` from now, such as 30d")
	cmd.MarkFlagsMutuallyExclusive("active", "verify-until")
	f.write = writing.NewFlags(cmd, false)
	cmd.RunE = func(cmd *cobra.Command, args []string) error { return f.run(cmd.Context(), args[0]) }
	return cmd
}

// keyImportFlags say which key of a file is brought in, and what it is for.
type keyImportFlags struct {
	env      *cli.Env
	owner    *keyOwner
	write    *writing.Flags
	kid, alg string
	active   bool
	until    cli.Duration
}

func (f *keyImportFlags) run(ctx context.Context, file string) error {
	slug, err := f.owner.slug(f.env)
	if err != nil {
		return err
	}
	if err := f.write.Check(1); err != nil {
		return err
	}
	b, err := f.env.ReadText(file, maxKeyFile)
	if err != nil {
		return err
	}
	keys, err := pki.ReadSigningKeys(b, f.alg)
	clear(b)
	if err != nil {
		return err
	}
	key, err := chosenKey(keys, f.kid)
	if err != nil {
		return err
	}

	key.State = store.KeyNext
	switch {
	case f.active:
		key.State = store.KeyActive
	case f.until > 0:
		key.State = store.KeyRetiring
		key.VerifyUntil = store.TimeOf(f.env.CurrentTime()).Add(store.Duration(f.until))
		key.Private = nil
	}
	req := f.write.Request(mutation.OpKeyImport, store.Ref{Tenant: slug})
	req.KID = key.KID
	req.Key = key
	return f.env.WithCluster(ctx, func(ctx context.Context, c cli.Cluster) error {
		ans, err := writing.Send(ctx, f.env, c, req)
		if err != nil {
			return suggestOwner(ctx, c, slug, err)
		}
		return writing.ShowAnswer(f.env, ans)
	})
}

// chosenKey returns the key of a file that --kid names, or the only one, which then gets
// that kid.
func chosenKey(keys []mutation.ImportedKey, kid string) (*mutation.ImportedKey, error) {
	for i := range keys {
		if keys[i].KID == kid {
			return &keys[i], nil
		}
	}
	if len(keys) > 1 {
		return nil, cli.Usagef("the file has %d keys; which one?", len(keys)).WithHint("name it with --kid, such as %s", keys[0].KID)
	}
	if kid != "" {
		keys[0].KID = kid
	}
	return &keys[0], nil
}
