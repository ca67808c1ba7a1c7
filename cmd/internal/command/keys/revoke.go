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

// keyStates returns the current state of each key in the keysets that refs belong to. A missing
// keyset is not an error here, because the revocation reports it.
func keyStates(ctx context.Context, c reading.Source, refs []store.Ref) (map[tenantKID]string, error) {
	states := map[tenantKID]string{}
	read := map[string]bool{}
	for _, ref := range refs {
		if read[ref.Tenant] {
			continue
		}
		read[ref.Tenant] = true
		keys, _, err := readKeyset(ctx, c, ref.Tenant, cluster.ReadOptions{})
		if err != nil && !errors.Is(err, store.ErrNotFound) {
			return nil, err
		}
		for _, k := range keys {
			states[tenantKID{ref.Tenant, k.KID}] = k.State
		}
	}
	return states, nil
}

type tenantKID struct{ tenant, kid string }

func newKeyRevoke(env *cli.Env, owner *keyOwner) *cobra.Command {
	cmd := &cobra.Command{
		Use: "revoke KID...", Short: "Revoke a signing key immediately",
		Long: "Revoke a signing key and remove it from the JWKS immediately.\n\n" +
			"Relying parties reject the key's tokens once they fetch the new JWKS. They may cache the old\n" +
			"JWKS for up to jwks_max_age, which is set in the tenant's key policy. If you revoke the active\n" +
			"key, the next key replaces it. If you name several keys, the active ones are revoked last, so\n" +
			"that none of the others becomes active.\n\n" +
			"KID can be a unique prefix of the key ID.",
		Example: "  cpctl key revoke vTVHq0bT -t acme --reason leaked",
		Args:    cli.SeveralArgs("KID"), ValidArgsFunction: completeKeys(env, owner),
	}
	reason := cmd.Flags().String("reason", "", "store `TEXT` as the reason for the revocation")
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
			if refs[i], err = fullKID(ctx, c, refs[i]); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return err
	}

	// 2. Ask for confirmation.
	for _, ref := range refs {
		if err := env.Confirm(ctx, yes, question(ref), "", ""); err != nil {
			return err
		}
	}

	// 3. Revoke the keys. Active keys go last, because revoking one activates the next key, which
	// may have leaked too.
	return env.WithCluster(ctx, func(ctx context.Context, c cli.Cluster) (err error) {
		var states map[tenantKID]string
		if len(refs) > 1 {
			if states, err = keyStates(ctx, c, refs); err != nil {
				return err
			}
		}
		var active, others []store.Ref
		for _, ref := range refs {
			if states[tenantKID{ref.Tenant, ref.Name}] == store.KeyActive {
				active = append(active, ref)
			} else {
				others = append(others, ref)
			}
		}

		nextFailed := map[string]bool{} // by tenant
		return cli.Each(ctx, env, append(others, active...), func(ref store.Ref) error {
			state := states[tenantKID{ref.Tenant, ref.Name}]
			if state == store.KeyActive && nextFailed[ref.Tenant] {
				return store.Errorf(store.CodeRefused, "%s was not revoked, because that could activate a key whose revocation failed", ref).
					WithHint("run the command again")
			}
			req := w.Request(mutation.OpKeyRevoke, store.Ref{Tenant: ref.Tenant})
			req.KID, req.Reason = ref.Name, reason
			ans, err := writing.Send(ctx, env, c, req)
			if err != nil {
				if state == store.KeyNext {
					nextFailed[ref.Tenant] = true
				}
				return suggestOwner(ctx, c, ref.Tenant, err)
			}
			return writing.ShowAnswerAs(env, ans, ref.String())
		})
	})
}
