package documents

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/command/changes"
	"github.com/cpctl/cpctl/cmd/internal/reading"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
)

func newGet(env *cli.Env, n *noun) *cobra.Command {
	cmd := &cobra.Command{
		Use: "get " + n.arg + "...", Short: "Show a " + n.kind,
		Args: cli.SeveralArgs(n.arg), ValidArgsFunction: cli.CompleteNames(env, n.kind, 0),
	}
	read := reading.NewFlags(cmd)
	from := reading.NewFromFlag(env, cmd)
	var revision uint64
	cmd.Flags().Var((*cli.Count)(&revision), "revision", "show the object as of revision `N`; see cpctl history")
	cmd.RunE = func(cmd *cobra.Command, names []string) error {
		if revision > 0 && from.Path != "" {
			return cli.Usagef("--revision reads the cluster's history and cannot be used with --from")
		}
		return from.Read(func(ctx context.Context, c reading.Source) error {
			return cli.Each(ctx, env, names, func(name string) error {
				ref, err := n.resolve(env, name)
				if err != nil {
					return err
				}
				if revision > 0 {
					r, err := changes.At(ctx, c.(cli.Cluster), ref, revision, read.ReadOptions)
					if err != nil {
						return err
					}
					return showObject(env, ref, read, r)
				}
				return getObject(ctx, env, c, ref, read)
			})
		})
	}
	return cmd
}

// getObject prints one document.
func getObject(ctx context.Context, e *cli.Env, c reading.Source, ref store.Ref, read *reading.Flags) error {
	r, err := c.Get(ctx, cluster.GetRequest{Kind: ref.Kind, Tenant: ref.Tenant, Name: ref.Name, Read: read.ReadOptions})
	if err != nil {
		return reading.Suggest(ctx, c, ref, err)
	}
	return showObject(e, ref, read, r)
}

func showObject(e *cli.Env, ref store.Ref, read *reading.Flags, r *cluster.GetAnswer) error {
	reading.NoteAge(e, read, r.ReadInfo)
	return e.View(r.Document, cli.ObjectName(ref), func() error { return cli.Describe(e, r.Document) })
}
