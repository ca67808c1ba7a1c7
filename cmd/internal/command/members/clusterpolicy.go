package members

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/writing"
	"github.com/cpctl/cpctl/pkg/cluster"
)

func newClusterPolicy(env *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use: "policy", Short: "Show or set who may import signing keys",
		Long: "Show or change the cluster policy. Only admins can change it.\n\n" +
			"Operators cannot export private keys, but an operator who imports a key can sign tokens with\n" +
			"it. By default, only admins may therefore run \"key import\", even with --verify-until. To let\n" +
			"operators run it too, set --key-import operators. Keys that were already imported stay valid.",
		Example: "  cpctl cluster policy\n  cpctl cluster policy --key-import operators",
		Args:    cli.ExactArgs(), ValidArgsFunction: cobra.NoFileCompletions,
	}
	fs := cmd.Flags()
	keyImport := fs.String("key-import", "", "choose `WHO` may import signing keys: admins or operators (a new cluster allows only admins)")
	dryRun := fs.Bool("dry-run", false, "validate the change without applying it")
	wait := writing.AddWait(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		args := cluster.PolicyRequest{DryRun: *dryRun}
		switch {
		case *keyImport == cluster.KeyImportAdmins, *keyImport == cluster.KeyImportOperators:
			args.Set = &cluster.Policy{KeyImport: *keyImport}
		case fs.Changed("key-import"):
			return cli.Usagef("--key-import must be admins or operators")
		case *dryRun:
			return cli.Usagef("--dry-run requires --key-import")
		}
		if args.Set == nil { // the command only reads
			defer wait.Skip()
		}
		return env.WithCluster(cmd.Context(), func(ctx context.Context, c cli.Cluster) error {
			return runClusterPolicy(ctx, env, c, args)
		})
	}
	return cmd
}

func runClusterPolicy(ctx context.Context, e *cli.Env, c cli.Cluster, args cluster.PolicyRequest) error {
	r, err := writing.Call(ctx, e, c, cli.Cluster.Policy, args)
	if err != nil {
		return err
	}

	text := "policy key-import " + r.KeyImport
	switch {
	case r.Changed:
		text = "policy key-import set to " + r.KeyImport
	case args.Set != nil:
		text += " unchanged"
	}
	if r.DryRun {
		text += " (dry run)"
	}
	return e.Show(writing.Document("cluster_policy", r), "policy", func() error { return e.Line(text) })
}
