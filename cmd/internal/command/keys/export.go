package keys

import (
	"context"
	"fmt"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/writing"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
)

func newKeyExport(env *cli.Env, owner *keyOwner) *cobra.Command {
	cmd := &cobra.Command{
		Use: "export", Short: "Export the private key that signs",
		Long: "Export the private part of the active key, for the process that signs with it: into a file\n" +
			"that only you can read (--out), or to a file descriptor that the caller has opened (--fd).\n" +
			"It is never written to a terminal, to stdout or to stderr.\n\n" +
			"The format is a private JWK (RFC 7517): one JSON object, the entry of \"cpctl key jwks\" with\n" +
			"the private members added. Whoever has it can sign tokens of the tenant until the key is\n" +
			"revoked.\n\n" +
			"--all writes the active keys of all tenants into a directory: acme.jwk has the key of the\n" +
			"default algorithm, and acme.ES256.jwk that of a further one. A file that has the active key\n" +
			"already is left alone. Files of revoked keys and of deleted tenants are removed, and files\n" +
			"that are not from this command never.\n\n" +
			"Export again after each rotation, or let --follow do it: it stays, and replaces a file as soon\n" +
			"as another key is the active one. It sees that in the published files of the node; a user who\n" +
			"cannot read them waits up to five seconds. --exec tells the process that signs.\n\n" +
			"Before the key is handed out, the cluster records who exports it, where and when.\n" +
			"\"cpctl key get KID\" shows the latest exports. A retry counts as another export.",
		Example: "  cpctl key export -t acme --out acme.jwk\n" +
			"  cpctl key export -t acme --out acme.jwk --follow --exec 'systemctl reload my-signer'\n" +
			"  cpctl key export --all --out-dir /run/keys --group signers --follow\n" +
			"  cpctl key export -t acme --fd 3 3>&1 >/dev/null | my-signer --key-file /dev/stdin",
		Args: cli.ExactArgs(), ValidArgsFunction: cobra.NoFileCompletions,
	}
	f := &keyExportFlags{env: env, owner: owner}
	fs := cmd.Flags()
	fs.StringVar(&f.kid, "kid", "", "`KID` of the key (default the active one)")
	fs.StringVar(&f.to.Path, "out", "", "write it to `FILE`, mode 0600, replaced in one step; links are not followed")
	fs.StringVar(&f.to.FD, "fd", "", "write it to the open descriptor `N`, 3 or more")
	fs.BoolVar(&f.all, "all", false, "the active keys of all tenants, into --out-dir")
	fs.StringVar(&f.dir, "out-dir", "", "with --all, write them into `DIR`, a file each")
	fs.StringVar(&f.group, "group", "", "`GROUP` that may read the files too, a name or a number: mode 0640")
	fs.BoolVar(&f.follow, "follow", false, "stay, and replace the file whenever another key signs")
	fs.StringVar(&f.command, "exec", "", "with --follow, run `COMMAND` in a shell after new keys")
	fs.StringVar(&f.alg, "alg", "", "the active key for `ALG`, of a tenant with keys for several (more_key_algs)")
	cli.CompleteFlag(cmd, "alg", cli.CompleteWords(store.KeyAlgs()...))
	for _, pair := range [][]string{{"out", "fd"}, {"alg", "kid"}, {"follow", "fd"}, {"follow", "kid"}, {"group", "fd"},
		{"all", "out"}, {"all", "fd"}, {"all", "kid"}, {"all", "alg"}} {
		cmd.MarkFlagsMutuallyExclusive(pair...)
	}
	cli.CompleteFlag(cmd, "kid", completeKeys(env, owner))
	cmd.RunE = func(cmd *cobra.Command, _ []string) error { return f.run(cmd.Context()) }
	return cmd
}

// keyExportFlags say which keys are exported, and where to.
type keyExportFlags struct {
	env   *cli.Env
	owner *keyOwner

	kid, alg   string
	all        bool
	to         cli.PrivateOut
	dir, group string
	follow     bool
	command    string
}

func (f *keyExportFlags) run(ctx context.Context) (err error) {
	if f.command != "" && !f.follow {
		return cli.Usagef("--exec needs --follow")
	}
	if f.all != (f.dir != "") {
		return cli.Usagef("--all and --out-dir need each other")
	}
	if f.group != "" {
		f.to.Group, err = cli.GroupID("--group", f.group)
		if err != nil {
			return err
		}
	}
	if f.all {
		return f.exportAll(ctx)
	}

	ref := store.Ref{Kind: "key", Name: f.kid}
	if f.kid == "" {
		ref.Tenant, err = f.owner.slug(f.env)
	} else {
		ref, err = f.owner.key(f.env, f.kid)
	}
	if err != nil {
		return err
	}
	if f.follow && f.to.Path != "" {
		files := &keyFile{env: f.env, to: f.to, owner: ref.Tenant, alg: f.alg}
		return (&keyFollower{env: f.env, files: files, command: f.command}).run(ctx)
	}
	return f.exportOne(ctx, ref)
}

func (f *keyExportFlags) exportOne(ctx context.Context, ref store.Ref) error {
	to := f.to
	if err := to.BeginFile(); err != nil { // do not export a key that cannot be written
		return err
	}
	defer to.Discard()
	return f.env.WithCluster(ctx, func(ctx context.Context, c cli.Cluster) (err error) {
		if f.alg != "" {
			ref.Name, err = activeKey(ctx, c, ref.Tenant, f.alg)
			if err != nil {
				return err
			}
		}
		if f.kid != "" {
			ref, err = fullKID(ctx, c, ref)
			if err != nil {
				return err
			}
		}
		return exportKey(ctx, f.env, c, cluster.ExportRequest{Tenant: ref.Tenant, KID: ref.Name}, &to)
	})
}

func (f *keyExportFlags) exportAll(ctx context.Context) (err error) {
	if f.owner.global || f.env.Flags.TenantGiven {
		return cli.Usagef("--all is for the keys of all tenants; it does not go with -t or --global")
	}
	files := &keyDir{env: f.env, path: f.dir, group: f.to.Group, checked: map[string]checkedAt{}}
	defer func() {
		if err != nil {
			files.discard()
		}
	}()
	if err := files.begin(); err != nil {
		return err
	}
	if f.follow {
		return (&keyFollower{env: f.env, files: files, command: f.command}).run(ctx)
	}
	_, err = files.update(ctx, keyChanges{all: true})
	return err
}

// activeKey returns the kid of the key that signs with an algorithm; "" is the tenant's
// default.
func activeKey(ctx context.Context, c cli.Cluster, tenant, alg string) (kid string, err error) {
	keys, _, err := readKeyset(ctx, c, tenant, cluster.ReadOptions{})
	if err != nil {
		return "", suggestOwner(ctx, c, tenant, err)
	}
	for _, k := range keys { // that of the default comes first
		if k.State == store.KeyActive && (alg == "" || k.Alg == alg) {
			return k.KID, nil
		}
	}
	return "", store.Errorf(store.CodeNotFound, "%q has no active key for %s", tenant, alg).
		WithHint("to have one: cpctl tenant update %s --add more_key_algs=%s", tenant, alg)
}

// keyExport is the JSON of "key export", without the key.
type keyExport struct {
	Tenant string `json:"tenant"`
	KID    string `json:"kid"`
	Index  uint64 `json:"index"` // of the log entry that records it
	Out    string `json:"out"`   // the file, or fd:N
}

func exportKey(ctx context.Context, e *cli.Env, c cli.Cluster, args cluster.ExportRequest, to *cli.PrivateOut) error {
	r, err := c.Export(ctx, args)
	if err != nil {
		return suggestOwner(ctx, c, args.Tenant, err)
	}

	name := store.Ref{Kind: "key", Tenant: r.Tenant, Name: r.KID}.String()
	err = to.Write(r.Key)
	r.Wipe()
	if err != nil && to.File.Done {
		return fmt.Errorf("%s was exported, and may be gone after a power cut: %w", name, err)
	}
	if err != nil {
		return fmt.Errorf("%s is on record as exported (index %s), but was not: %w", name, strconv.FormatUint(r.Index, 10), err)
	}

	doc := writing.Document("key_export", keyExport{r.Tenant, r.KID, r.Index, to.Name()})
	return e.Show(doc, name, func() error { return e.Line(name + " exported") })
}
