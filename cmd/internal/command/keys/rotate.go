package keys

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/writing"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

func newKeyRotate(env *cli.Env, owner *keyOwner) *cobra.Command {
	cmd := &cobra.Command{
		Use: "rotate", Short: "Activate the next key and generate its successor",
		Long: "Activate the next key and generate its successor. The first call creates both keys.\n\n" +
			"Relying parties hold the public set for up to the jwks_max_age of the tenant's key policy. If\n" +
			"the next key is younger, the rotation takes effect later, once they know it, and the answer\n" +
			"says when (effective_at); --wait waits for it. --emergency does it at once: some tokens may not\n" +
			"verify for a while. If a key is in wrong hands, revoke it: cpctl key revoke.\n\n" +
			"The key that was active no longer signs, but it stays in the public set for the\n" +
			"verification_ttl of the policy, so that its tokens can still be verified. A process that signs\n" +
			"with an exported key needs the new one: cpctl key export --follow.",
		Example: "  cpctl key rotate -t acme\n" +
			"  cpctl key rotate -t acme --emergency --reason 'the signer was replaced'",
		Args: cli.ExactArgs(), ValidArgsFunction: cobra.NoFileCompletions,
	}
	f := &keyRotateFlags{env: env, owner: owner}
	fs := cmd.Flags()
	fs.StringVar(&f.alg, "alg", "", "`ALG` of the new key (default: the tenant's key policy)")
	cli.CompleteFlag(cmd, "alg", cli.CompleteWords(store.KeyAlgs()...))
	fs.BoolVar(&f.wait, "wait", false, "wait until the rotation has taken effect and the node that you ask has published it")
	fs.BoolVar(&f.emergency, "emergency", false, "take effect at once, though relying parties may not know the key yet")
	fs.StringVar(&f.reason, "reason", "", "with --emergency, `TEXT` for the audit log")
	f.write = writing.NewFlags(cmd, false)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error { return f.run(cmd.Context()) }
	return cmd
}

// keyRotateFlags say how the keys of an owner are rotated.
type keyRotateFlags struct {
	env             *cli.Env
	owner           *keyOwner
	write           *writing.Flags
	alg, reason     string
	wait, emergency bool
}

func (f *keyRotateFlags) run(ctx context.Context) error {
	slug, err := f.owner.slug(f.env)
	if err != nil {
		return err
	}
	if err := f.write.Check(1); err != nil {
		return err
	}
	if f.emergency != (f.reason != "") {
		return cli.Usagef("--emergency and --reason TEXT go together")
	}

	req := f.write.Request(mutation.OpKeyRotate, store.Ref{Tenant: slug})
	req.Alg = f.alg
	if req.Alg == "Ed25519" { // RFC 9864 has this name for it
		req.Alg = "EdDSA"
	}
	req.Safe = !f.emergency
	req.Reason = f.reason
	var ans *mutation.Answer
	err = f.env.WithCluster(ctx, func(ctx context.Context, c cli.Cluster) (err error) {
		ans, err = writing.Send(ctx, f.env, c, req)
		return suggestOwner(ctx, c, slug, err)
	})
	if err == nil && f.wait && !ans.DryRun {
		err = awaitRotation(ctx, f.env, slug, ans)
	}
	if err != nil {
		return err
	}
	return writing.ShowAnswer(f.env, ans)
}

// awaitRotation returns when the files of the node that was asked have the keys of an answer,
// and no rotation waits any more. That is not bounded by the default of --timeout.
func awaitRotation(ctx context.Context, e *cli.Env, slug string, ans *mutation.Answer) error {
	if e.Flags.TimeoutGiven {
		var cancel context.CancelFunc
		ctx, cancel = e.WithTimeout(ctx)
		defer cancel()
	}
	if ans.Outcome == mutation.Scheduled {
		e.Note("waiting until %s", ans.EffectiveAt)
	}

	for {
		waits := false
		err := e.WithCluster(ctx, func(ctx context.Context, c cli.Cluster) error {
			keys, _, err := readKeyset(ctx, c, slug, cluster.ReadOptions{MinIndex: ans.Index})
			for i := range keys {
				waits = waits || keys[i].SignsFrom != 0
			}
			return err
		})
		if err != nil && !passes(err) || err == nil && !waits {
			return err
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(time.Second):
		}
	}
}
