// Package keys implements "cpctl key", which manages signing keys. Each subcommand has its own file,
// and the files named export*.go together implement "key export".
package keys

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/reading"
	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
)

// NewKey returns the command "cpctl key".
func NewKey(env *cli.Env) *cobra.Command {
	owner := new(keyOwner)
	cmd := cli.Group(&cobra.Command{
		Use: "key", Aliases: []string{"keys"}, Short: "Manage signing keys",
		Long: "Manage the signing keys of a tenant (-t SLUG) or of the platform itself (--global).\n\n" +
			"A tenant has no keys until its first rotation, which generates an active key and its\nsuccessor (in the state \"next\").",
	},
		newKeyList(env, owner), newKeyGet(env, owner), newKeyRotate(env, owner), newKeyRevoke(env, owner),
		newKeyJWKS(env, owner), newKeyCheck(env, owner), newKeyImport(env, owner), newKeyExport(env, owner))
	cmd.PersistentFlags().BoolVar(&owner.global, "global", false, "use the platform's own keys instead of a tenant's")
	return cmd
}

// keyOwner selects whose keys a command works on: a tenant's, or the platform's with --global.
type keyOwner struct{ global bool }

func (o *keyOwner) slug(e *cli.Env) (string, error) {
	switch {
	case o.global && e.Flags.TenantGiven:
		return "", cli.Usagef("-t and --global cannot be used together")
	case o.global:
		return store.GlobalOwner, nil
	}

	s, err := e.TenantSetting()
	if err == nil && s.Value == "" {
		err = cli.Usagef("a tenant is required").WithHint("%s; for the platform's own keys, pass --global", cli.TenantHint(e))
	}
	return s.Value, err
}

// key parses a key argument, which has the form KID, acme/KID or key/acme/KID.
func (o *keyOwner) key(e *cli.Env, arg string) (store.Ref, error) {
	if ref, err := store.ParseRef("key/" + strings.TrimPrefix(arg, "key/")); err == nil && ref.Name != "" {
		otherTenant := e.Flags.TenantGiven && e.Flags.Tenant != ref.Tenant
		notGlobal := o.global && ref.Tenant != store.GlobalOwner
		if otherTenant || notGlobal {
			return ref, cli.Usagef("%s does not belong to the keyset selected by -t or --global", arg)
		}
		return ref, nil
	}
	slug, err := o.slug(e)
	return store.Ref{Kind: kinds.Key, Tenant: slug, Name: arg}, err
}

// suggestOwner adds a "did you mean" hint to err if the tenant's keyset was not found and a tenant
// with a similar name exists.
func suggestOwner(ctx context.Context, c reading.Source, slug string, err error) error {
	return reading.Suggest(ctx, c, store.Ref{Kind: kinds.Keyset, Tenant: slug, Name: slug}, err)
}

// completeKeys returns a shell completer for key IDs. It works like [cli.CompleteNames].
func completeKeys(env *cli.Env, owner *keyOwner) cli.Completer {
	return func(cmd *cobra.Command, args []string, to string) ([]cobra.Completion, cobra.ShellCompDirective) {
		const done = cobra.ShellCompDirectiveNoFileComp
		if env.CompleteFlags(cmd) != nil {
			return nil, done
		}

		slug, err := owner.slug(env)
		if err != nil {
			return nil, done
		}
		return cli.CompleteFromServer(env, cmd, args, to, func(ctx context.Context, c cli.Cluster) ([]string, error) {
			keys, _, err := readKeys(ctx, c, slug, &reading.Flags{ReadOptions: cluster.ReadOptions{Stale: true}})
			return kidsOf(keys), err
		}), done
	}
}
