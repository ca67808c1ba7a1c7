package keys

import (
	"context"
	"encoding/json"

	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/cmd/internal/reading"
	"github.com/cpctl/cpctl/pkg/store"
)

func newKeyGet(env *cli.Env, owner *keyOwner) *cobra.Command {
	cmd := &cobra.Command{
		Use: "get KID", Short: "Show a signing key, without its private part",
		Example: "  cpctl key get vTVHq0bT -t acme",
		Args:    cli.ExactArgs("KID"), ValidArgsFunction: completeKeys(env, owner),
	}
	read := reading.NewFlags(cmd)
	from := reading.NewFromFlag(env, cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error { return runKeyGet(env, owner, read, from, args[0]) }
	return cmd
}

func runKeyGet(env *cli.Env, owner *keyOwner, read *reading.Flags, from *reading.FromFlag, kid string) error {
	ref, err := owner.key(env, kid)
	if err != nil {
		return err
	}
	return from.Read(func(ctx context.Context, c reading.Source) error {
		keys, info, err := readKeys(ctx, c, ref.Tenant, read)
		if err != nil {
			return err
		}

		reading.NoteAge(env, read, info)
		ref.Name, err = reading.FullID(ref.Name, kidsOf(keys))
		if err != nil {
			return err
		}
		for _, k := range keys {
			if k.KID == ref.Name {
				doc, err := output.JSON(k)
				if err != nil {
					return err
				}
				return env.View(json.RawMessage(doc), ref.String(), func() error { return cli.Describe(env, doc) })
			}
		}

		return store.NotFound(ref).WithHint("see: cpctl key list")
	})
}
