// Package keys has the commands about signing keys: a file for each verb of "cpctl key". Those that
// begin with "export" belong to "key export".
package keys

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/reading"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
)

// NewKey makes the command "key".
func NewKey(env *cli.Env) *cobra.Command {
	owner := new(keyOwner)
	cmd := cli.Group(&cobra.Command{
		Use: "key", Aliases: []string{"keys"}, Short: "Signing keys of a tenant, or of the platform",
		Long: "Signing keys of a tenant (-t SLUG) or of the platform itself (--global).\n" +
			"A tenant has none until the first rotation, which makes an active and a next one.",
	},
		newKeyRotate(env, owner), newKeyList(env, owner), newKeyGet(env, owner), newKeyJWKS(env, owner),
		newKeyExport(env, owner), newKeyRevoke(env, owner), newKeyImport(env, owner), newKeyCheck(env, owner))
	cmd.PersistentFlags().BoolVar(&owner.global, "global", false, "the platform's own keys")
	return cmd
}

// keyOwner is the owner of the keys in a command.
type keyOwner struct{ global bool }

func (o *keyOwner) slug(e *cli.Env) (string, error) {
	switch {
	case o.global && e.Flags.TenantGiven:
		return "", cli.Usagef("-t and --global exclude each other")
	case o.global:
		return store.GlobalOwner, nil
	}

	s, err := e.TenantSetting()
	if err == nil && s.Value == "" {
		err = cli.Usagef("whose keys?").WithHint("pass -t SLUG, set CPCTL_TENANT, or --global for the platform's own")
	}
	return s.Value, err
}

// key returns a key that is named by its id, or with its owner: acme/KID, key/acme/KID.
func (o *keyOwner) key(e *cli.Env, arg string) (store.Ref, error) {
	if ref, err := store.ParseRef("key/" + strings.TrimPrefix(arg, "key/")); err == nil && ref.Name != "" {
		if e.Flags.TenantGiven && e.Flags.Tenant != ref.Tenant || o.global && ref.Tenant != store.GlobalOwner {
			return ref, cli.Usagef("%s is not a key of the owner given", arg)
		}
		return ref, nil
	}
	slug, err := o.slug(e)
	return store.Ref{Kind: "key", Tenant: slug, Name: arg}, err
}

// suggestOwner adds a suggestion to the error if a tenant with keys was not found.
func suggestOwner(ctx context.Context, c reading.Source, slug string, err error) error {
	return reading.Suggest(ctx, c, store.Ref{Kind: "keyset", Tenant: slug, Name: slug}, err)
}

// completeKeys completes key ids, as cli.CompleteNames does.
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
