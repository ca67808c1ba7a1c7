package keys

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/reading"
	"github.com/cpctl/cpctl/cmd/internal/writing"
	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
)

func newKeyExport(env *cli.Env, owner *keyOwner) *cobra.Command {
	cmd := &cobra.Command{
		Use: "export", Short: "Export a private signing key",
		Long: "Export the active private key to a file that only you can read (--out) or to an open file\n" +
			"descriptor (--fd), never to a terminal, stdout or stderr. The recommended way to deliver keys\n" +
			"to an authorization server is \"cpctl mirror --keys-dir DIR\".\n\n" +
			"The output is a private JWK (RFC 7517): the key's entry in \"cpctl key jwks\", plus the private\n" +
			"fields. Anyone who has it can sign tokens for the tenant until the key is revoked.\n\n" +
			"--all writes the active keys of all tenants to a directory, such as acme.jwk for the default\n" +
			"algorithm and acme.ES256.jwk for an additional one. It skips files that are up to date. It removes\n" +
			"the files of revoked keys and deleted tenants, but never a file from another cluster.\n\n" +
			"Export again after each rotation, or use --follow to keep running and replace a file whenever\n" +
			"the active key changes. --follow watches the node's published files, or polls every five seconds\n" +
			"if it cannot read them. It also restores a file that was removed or emptied. Use --exec to\n" +
			"notify the signing process.\n\n" +
			"Before returning a key, the cluster records who exported it, where and when.\n" +
			"\"cpctl key get KID\" shows the latest exports. A retry counts as another export. A node that\n" +
			"has no leader can only export an active key that it has exported before, and records that in its\n" +
			"audit log.",
		Example: "  cpctl key export -t acme --out acme.jwk\n" +
			"  cpctl key export -t acme --fd 3 3>&1 >/dev/null | my-signer --key-file /dev/stdin",
		Args: cli.ExactArgs(), ValidArgsFunction: cobra.NoFileCompletions,
	}
	f := &keyExportFlags{env: env, owner: owner}
	fs := cmd.Flags()
	fs.StringVar(&f.kid, "kid", "", "export the key with the ID `KID` (default: the active key)")
	fs.StringVar(&f.to.Path, "out", "", "write the key to `FILE` atomically, with mode 0600; symlinks are not followed")
	fs.StringVar(&f.to.FD, "fd", "", "write the key to the open file descriptor `N` (3 or higher)")
	fs.BoolVar(&f.all, "all", false, "export the active keys of all tenants to --out-dir")
	fs.StringVar(&f.dir, "out-dir", "", "with --all, write one file per key to `DIR`")
	fs.StringVar(&f.group, "group", "", "let `GROUP` (name or ID) read the files, with mode 0640")
	fs.BoolVar(&f.follow, "follow", false, "keep running, and replace the file whenever the active key changes")
	fs.StringVar(&f.command, "exec", "", "with --follow, run `COMMAND` in a shell after the keys change; it cannot prompt, as for a password")
	fs.StringVar(&f.alg, "alg", "", "export the active key for `ALG`, if the tenant uses several algorithms (more_key_algs)")
	cli.CompleteFlag(cmd, "alg", cli.CompleteWords(store.KeyAlgs()...))
	cli.AddForce(cmd, "out")
	for _, pair := range [][]string{{"out", "fd"}, {"alg", "kid"}, {"follow", "fd"}, {"follow", "kid"}, {"group", "fd"},
		{"all", "out"}, {"all", "fd"}, {"all", "kid"}, {"all", "alg"}} {
		cmd.MarkFlagsMutuallyExclusive(pair...)
	}
	cli.CompleteFlag(cmd, "kid", completeKeys(env, owner))
	cmd.RunE = func(cmd *cobra.Command, _ []string) error { return f.run(cmd.Context()) }
	return cmd
}

// keyExportFlags holds the options of "key export".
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
		return cli.Usagef("--exec requires --follow")
	}
	if f.all != (f.dir != "") {
		return cli.Usagef("--all and --out-dir must be used together")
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

	ref := store.Ref{Kind: kinds.Key, Name: f.kid}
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
	if err := to.BeginFile(f.env, keyOf(ctx, f.env, ref.Tenant)); err != nil { // do not export a key that cannot be written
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
			keys, _, err := readKeysetToExport(ctx, c, ref.Tenant)
			if err != nil && !errors.Is(err, store.ErrNotFound) {
				return err
			}
			ref.Name, err = reading.FullID(ref.Name, kidsOf(keys))
			if err != nil {
				return err
			}
		}
		return exportKey(ctx, f.env, c, cluster.ExportRequest{Tenant: ref.Tenant, KID: ref.Name}, &to)
	})
}

func (f *keyExportFlags) exportAll(ctx context.Context) (err error) {
	if f.owner.global || f.env.Flags.TenantGiven {
		return cli.Usagef("--all exports the keys of all tenants and cannot be used with -t or --global")
	}
	dir := newKeyDir(f.env, f.dir, f.to.Group)
	defer func() {
		if err != nil {
			dir.files.Discard()
		}
	}()
	if err := dir.begin(); err != nil {
		return err
	}
	if f.follow {
		return (&keyFollower{env: f.env, files: dir, command: f.command}).run(ctx)
	}
	_, err = dir.update(ctx, keyChanges{all: true})
	return err
}

// activeKey returns the ID of the tenant's active key for alg. An empty alg selects the tenant's
// default algorithm.
func activeKey(ctx context.Context, c cli.Cluster, tenant, alg string) (kid string, err error) {
	keys, _, err := readKeysetToExport(ctx, c, tenant)
	if err != nil {
		return "", suggestOwner(ctx, c, tenant, err)
	}
	for _, k := range keys { // keys for the default algorithm come first
		if k.State == store.KeyActive && (alg == "" || k.Alg == alg) {
			return k.KID, nil
		}
	}
	return "", store.Errorf(store.CodeNotFound, "%q has no active key for %s", tenant, alg).
		WithHint("add the algorithm with: cpctl tenant update %s --add more_key_algs=%s", store.ShellWord(tenant), store.ShellWord(alg))
}

// leaderTimeout is how long an export waits for a linearizable read of the keys.
const leaderTimeout = 2 * time.Second

// readKeysetToExport reads a tenant's keys. If there is no leader, it falls back to the node's local
// state, because a node can export a key without a leader if it has exported that key before.
func readKeysetToExport(ctx context.Context, c cli.Cluster, tenant string) ([]Item, cluster.ReadInfo, error) {
	soon, cancel := context.WithTimeout(ctx, leaderTimeout)
	defer cancel()
	keys, info, err := readKeyset(soon, c, tenant, cluster.ReadOptions{})
	if !isTemporary(err) || ctx.Err() != nil {
		return keys, info, err
	}

	keys, info, err = readKeyset(ctx, c, tenant, cluster.ReadOptions{Stale: true})
	if errors.Is(err, store.ErrNotFound) { // only the leader can tell that the keys do not exist
		return readKeyset(ctx, c, tenant, cluster.ReadOptions{})
	}
	return keys, info, err
}

// exportStart is the start of every exported key. Other programs order and indent the fields differently.
const exportStart = "{\n  \"use\": \"sig\",\n"

// keyOf accepts an exported key unless it belongs to another tenant. It cannot require the key to be in the tenant's
// keyset, from which retired keys are dropped.
func keyOf(ctx context.Context, e *cli.Env, tenant string) cli.Recognizer {
	return func(start []byte) (mismatch string, err error) {
		var old struct{ KID, D string }
		if !bytes.HasPrefix(start, []byte(exportStart)) || json.Unmarshal(start, &old) != nil || old.D == "" {
			return "is not an exported signing key", nil
		}
		isOld := func(k Item) bool { return k.KID == old.KID }
		read := cluster.ReadOptions{Stale: true} // an export may work without a leader
		err = e.WithCluster(ctx, func(ctx context.Context, c cli.Cluster) error {
			if own, _, _ := readKeyset(ctx, c, tenant, read); slices.ContainsFunc(own, isOld) {
				return nil
			}
			all, _, err := readAllKeys(ctx, c, &reading.Flags{ReadOptions: read})
			if i := slices.IndexFunc(all, isOld); i >= 0 && all[i].Tenant != tenant {
				mismatch = fmt.Sprintf("has a key of %q", all[i].Tenant)
			}
			if errors.Is(err, store.ErrDenied) { // the caller is bound to its tenant
				return nil
			}
			return err
		})
		return mismatch, err
	}
}

// keyExport is the JSON output of "key export". It does not include the key.
type keyExport struct {
	Tenant string `json:"tenant"`
	KID    string `json:"kid"`
	Index  uint64 `json:"index"` // log index of the export; 0 if the key was exported again without a leader
	Out    string `json:"out"`   // the file, or fd:N
}

func exportKey(ctx context.Context, e *cli.Env, c cli.Cluster, args cluster.ExportRequest, to *cli.PrivateOut) error {
	r, err := c.Export(ctx, args)
	if err != nil {
		return suggestOwner(ctx, c, args.Tenant, err)
	}

	name := store.Ref{Kind: kinds.Key, Tenant: r.Tenant, Name: r.KID}.String()
	err = to.Write(r.Key)
	r.Wipe()
	if err != nil && to.File.Done {
		return fmt.Errorf("%s was exported, but the file may not survive a power failure: %w", name, err)
	}
	if err != nil {
		return fmt.Errorf("the export of %s was recorded (index %s), but the key could not be written: %w", name, strconv.FormatUint(r.Index, 10), err)
	}

	doc := writing.Document("key_export", keyExport{r.Tenant, r.KID, r.Index, to.Name()})
	return e.Show(doc, name, func() error { return e.Line(name + " exported") })
}
