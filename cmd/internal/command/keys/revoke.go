package keys

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/cmd/internal/reading"
	"github.com/cpctl/cpctl/cmd/internal/writing"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// fullKID expands a key ID prefix in ref to the full ID. A missing keyset is not an error here,
// because the caller's own request reports it.
func fullKID(ctx context.Context, c reading.Source, ref store.Ref) (store.Ref, error) {
	keys, _, err := readKeyset(ctx, c, ref.Tenant, cluster.ReadOptions{})
	if err != nil && !errors.Is(err, store.ErrNotFound) {
		return ref, err
	}
	ref.Name, err = reading.FullID(ref.Name, kidsOf(keys))
	return ref, err
}

func newKeyRevoke(env *cli.Env, owner *keyOwner) *cobra.Command {
	cmd := &cobra.Command{
		Use: "revoke KID...", Short: "Revoke a signing key immediately",
		Long: "Revoke a signing key and remove it from the JWKS immediately.\n\n" +
			"Relying parties reject the key's tokens once they fetch the new JWKS. They may cache the old\n" +
			"JWKS for up to jwks_max_age, which is set in the tenant's key policy. If you revoke the active\n" +
			"key, the next key replaces it.\n\n" +
			"KID can be a unique prefix of the key ID.",
		Args: cli.SeveralArgs("KID"), ValidArgsFunction: completeKeys(env, owner),
	}
	reason := cmd.Flags().String("reason", "", "`TEXT` to store as the reason for the revocation")
	w := writing.NewFlags(cmd, true)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		return runKeyRevoke(cmd.Context(), env, owner, w, args, *reason)
	}
	return cmd
}

func runKeyRevoke(ctx context.Context, env *cli.Env, owner *keyOwner, w *writing.Flags, args []string, reason string) error {
	if err := w.Check(len(args)); err != nil {
		return err
	}

	// 1. Resolve the arguments to full key IDs.
	yes := w.Yes || w.DryRun
	question := func(ref store.Ref) string {
		return "revoke key " + string(output.Quoted(ref.Name)) + " of " + string(output.Quoted(ref.Tenant))
	}
	refs := make([]store.Ref, len(args))
	for i, arg := range args {
		ref, err := owner.key(env, arg)
		if err == nil {
			err = env.CanConfirm(yes, question(ref))
		}
		if err != nil {
			return err
		}
		refs[i] = ref
	}
	err := env.WithCluster(ctx, func(ctx context.Context, c cli.Cluster) (err error) {
		for i := range refs {
			refs[i], err = fullKID(ctx, c, refs[i])
			if err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return err
	}

	// 2. Ask for confirmation, then revoke the keys.
	for _, ref := range refs {
		if err := env.Confirm(ctx, yes, question(ref), "", ""); err != nil {
			return err
		}
	}

	return env.WithCluster(ctx, func(ctx context.Context, c cli.Cluster) error {
		return cli.Each(ctx, env, refs, func(ref store.Ref) error {
			req := w.Request(mutation.OpKeyRevoke, store.Ref{Tenant: ref.Tenant})
			req.KID, req.Reason = ref.Name, reason
			ans, err := writing.Send(ctx, env, c, req)
			if err != nil {
				return suggestOwner(ctx, c, ref.Tenant, err)
			}
			return writing.ShowAnswerAs(env, ans, ref.String())
		})
	})
}
