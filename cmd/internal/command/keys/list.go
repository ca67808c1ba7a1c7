package keys

import (
	"context"
	"slices"

	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/listing"
	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/cmd/internal/reading"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
)

func newKeyList(env *cli.Env, owner *keyOwner) *cobra.Command {
	cmd := &cobra.Command{
		Use: "list", Aliases: []string{"ls"}, Short: "List signing keys, without their private parts",
		Long: "List signing keys, without their private parts.\n\n" +
			"The active key signs tokens, and the next key replaces it at the next rotation. If a rotation is\n" +
			"scheduled, SIGNS shows when the next key starts signing. VERIFIES shows the time left until a\n" +
			"retiring key expires and its tokens can no longer be verified. In both columns, \"-\" means that\n" +
			"no time is set.\n\n" +
			"--all-tenants also lists the platform's own keys. For --expiring, a key expires when its tokens\n" +
			"can no longer be verified; an active key does not expire.",
		Example: "  cpctl key list -t acme",
		Args:    cli.ExactArgs(), ValidArgsFunction: cobra.NoFileCompletions,
	}
	l := &keyListFlags{env: env, owner: owner}
	l.read = reading.NewFlags(cmd)
	l.from = reading.NewFromFlag(env, cmd)
	l.arrange = reading.NewListFlags(cmd, keyLayout)
	l.arrange.AddAllTenants(cmd)
	l.arrange.AddExpiring(cmd, "keys")
	cmd.RunE = func(*cobra.Command, []string) error { return l.run() }
	return cmd
}

// keyListFlags holds the options of "key list".
type keyListFlags struct {
	env     *cli.Env
	owner   *keyOwner
	read    *reading.Flags
	from    *reading.FromFlag
	arrange *reading.ListFlags
}

func (l *keyListFlags) run() error {
	if err := l.arrange.Check(l.env); err != nil {
		return err
	}

	if l.arrange.All {
		if l.owner.global {
			return cli.Usagef("--global and --all-tenants cannot be used together")
		}
		return l.from.Read(func(ctx context.Context, c reading.Source) error {
			keys, info, err := readAllKeys(ctx, c, l.read)
			if err != nil {
				return err
			}
			return l.show(keys, info)
		})
	}

	slug, err := l.owner.slug(l.env)
	if err != nil {
		return err
	}
	return l.from.Read(func(ctx context.Context, c reading.Source) error {
		keys, info, err := readKeys(ctx, c, slug, l.read)
		if err != nil {
			return err
		}
		return l.show(keys, info)
	})
}

// keyLayout defines the columns of "key list".
var keyLayout = listing.Layout{Document: Item{}, Example: "published_at", Columns: []listing.Column{
	listing.TenantColumn,
	{Title: "KID", Field: "kid", Shown: listing.Always},
	{Title: "ALG", Field: "alg", Shown: listing.Always, Minor: 2},
	{Title: "STATE", Field: "state", Shown: listing.Always},
	listing.AgeColumn,
	{Title: "VERIFIES", Field: "verify_until", Shown: listing.Plain, Moment: true, Minor: 3},
	{Title: "CREATED", Field: "created_at", Shown: listing.Wide},
	{Title: "SIGNS FROM", Field: "signs_from", Shown: listing.Wide},
	{Title: "ACTIVATED", Field: "activated_at", Shown: listing.Wide},
	{Title: "VERIFY UNTIL", Field: "verify_until", Shown: listing.Wide},
	{Title: "REVOKED", Field: "revoked_at", Shown: listing.Wide},
	{Title: "REASON", Field: "revoke_reason", Shown: listing.Wide},
}}

// signsColumn shows when the next key starts signing. It is added to the default table while a
// rotation is scheduled.
var signsColumn = listing.Column{Title: "SIGNS", Field: "signs_from", Moment: true}

func (l *keyListFlags) show(keys []Item, info cluster.ReadInfo) error {
	reading.NoteAge(l.env, l.read, info)
	scheduled := slices.ContainsFunc(keys, func(k Item) bool { return k.SignsFrom != 0 })
	isDefaultTable := l.arrange.Columns == "" && l.env.Flags.Output == cli.FormatTable
	if scheduled && isDefaultTable {
		l.arrange.Shown = append(l.arrange.Shown, signsColumn)
	}

	var all []reading.Listed
	var listsActive bool
	for _, k := range keys {
		if (l.arrange.Within != 0 && k.RevokedAt != 0) || !l.arrange.Keeps(l.env, k.VerifyUntil) {
			continue
		}

		item, err := output.JSON(k)
		if err != nil {
			return err
		}
		all = append(all, reading.Listed{Name: "key/" + k.Tenant + "/" + k.KID, Document: item})
		listsActive = listsActive || k.State == store.KeyActive
	}

	err := l.arrange.List(l.env, cli.Listing{Kind: "key_list", Index: info.Index}, "keys", all)
	if err == nil && listsActive && isDefaultTable && l.env.ErrTerminal {
		l.env.Note(`an active key signs and verifies tokens; "-" means that no time is set`)
	}
	return err
}
