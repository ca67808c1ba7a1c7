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

// fullKID returns a key whose id may be given by its beginning. An owner without keys is left to
// the command itself.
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
		Use: "revoke KID...", Short: "Revoke a key at once",
		Long: "Revoke a key: it leaves the public set now. What it signed no longer verifies where the\n" +
			"new set is known; relying parties may hold the old one for the jwks_max_age of the tenant's\n" +
			"key policy. When the active key is revoked the next one takes its place. The beginning of\n" +
			"KID is enough.",
		Args: cli.SeveralArgs("KID"), ValidArgsFunction: completeKeys(env, owner),
	}
	reason := cmd.Flags().String("reason", "", "`TEXT` that is kept with the key")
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

	// 1. The keys, by their full ids.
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

	// 2. Their revocation.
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
