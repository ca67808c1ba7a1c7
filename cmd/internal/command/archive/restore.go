package archive

import (
	"context"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/archived"
	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/cmd/internal/writing"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/plan"
	"github.com/cpctl/cpctl/pkg/snapshot"
	"github.com/cpctl/cpctl/pkg/store"
)

// NewRestore returns the command "cpctl restore".
func NewRestore(env *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use: "restore FILE [OBJECT...]", Short: "Bring back the state of an archive, or parts of it",
		Long: "With names of objects, -t SLUG or --only KINDS, bring back these, with their secrets and\n" +
			"keys, while others continue to work. The difference is shown first. Scopes that a client needs\n" +
			"come with it if they are gone. What was made since stays, and nothing that was revoked comes\n" +
			"back. A tenant that was deleted and created again since is refused without --replace.\n\n" +
			"Without them, replace all tenants, clients, scopes and keys by those of an archive, on all nodes at\n" +
			"once or on none. The archive is verified first. Members, certificates and the cluster's\n" +
			"identity stay. Unless --yes is given, the leader compares the archive with the state first;\n" +
			"the command says what would be gone, and asks for the name of the context (without one, of\n" +
			"the leader).\n\n" +
			"Keys, secrets and registration tokens that were revoked since stay revoked, and are listed.\n" +
			"The only exception is --reinstate-revoked, which the audit log records. Certificates and\n" +
			"tokens that are bound to a tenant are revoked if the restore removes or replaces the tenant.\n\n" +
			"Others may change the state until the archive takes its place, and what they change is\n" +
			"lost with the rest. --expect-revision N restores only over the state that --dry-run has\n" +
			"compared with the archive; over any other it is exit 5, with nothing changed. At most\n" +
			"512 MiB of documents may differ, and they must fit on the disk of every voter (exit 8).\n" +
			"One restore at a time: a second one is exit 5, and says whose is under way.\n\n" +
			"The signing keys in an archive open with the cluster.key that they were sealed under, so\n" +
			"that of another cluster is refused (exit 11). With --without-keys its tenants, clients and\n" +
			"scopes are restored: a tenant that is there keeps the keys that it has in this cluster, and\n" +
			"one that comes back gets new ones, if it had any.\n\n" + archived.OriginHelp + "\n\n" + offlineHelp,
		Example: "  cpctl restore friday.tgz client/acme/web\n  cpctl restore friday.tgz -t acme --dry-run\n" +
			"  cpctl restore backup.tgz --dry-run\n  cpctl restore backup.tgz --expect-revision 4711\n" + offlineExample,
		Args: cli.SeveralArgs("FILE"),
	}
	var args cluster.RestoreRequest
	var yes bool
	var expect uint64
	fs := cmd.Flags()
	fs.BoolVar(&args.DryRun, "dry-run", false, "show the difference and the revision of the state, change nothing")
	fs.Var((*cli.Count)(&expect), "expect-revision", "only if the state is at revision `N`")
	fs.StringVar(&args.RequestID, "request-id", "", "`ID` of the change; repeated with the same one it takes effect once")
	fs.BoolVar(&args.WithoutKeys, "without-keys", false, "tenants, clients and scopes only; the signing keys of this cluster stay")
	fs.BoolVar(&args.ReinstateRevoked, "reinstate-revoked", false, "restore the whole archive exactly, making keys and secrets valid again that were revoked since")
	fs.BoolVarP(&yes, "yes", "y", false, "do not ask")
	only := addParts(cmd)
	offline := addOffline(cmd)
	origin := archived.NewOrigin(env, cmd)
	cmd.RunE = func(cmd *cobra.Command, files []string) error {
		if err := offline.check(cmd); err != nil {
			return err
		}
		parts, some, err := only.parts(env, cmd, files[1:])
		if err != nil {
			return err
		}
		origin.Connected, origin.Offline = !offline.on, offline.on
		if err := origin.ReadKeys(); err != nil {
			return err
		}
		if offline.on {
			return restoreOffline(cmd.Context(), env, files[0], offline, origin, args.DryRun)
		}
		if cmd.Flags().Changed("expect-revision") {
			args.ExpectRevision = &expect
		}
		if err := writing.RequestID(&args.RequestID); err != nil {
			return err
		}
		if some {
			return restoreParts(cmd.Context(), env, files[0], origin, parts, cluster.ApplyRequest{
				RequestID:  args.RequestID,
				DryRun:     args.DryRun,
				Restore:    true,
				Options:    plan.Options{Owner: "default", Replace: only.replace},
				MaxDeletes: -1,
			}, yes)
		}

		return archived.WithFile(env, files[0], func(path string) error {
			info, err := snapshot.Verify(path)
			if err != nil {
				return fmt.Errorf("%s: %w", files[0], err)
			}
			if err := origin.Accept(cmd.Context(), files[0], info.Proof); err != nil {
				return err
			}
			file := archived.Verified{Path: path, SHA256: info.SHA256}
			if err := confirmRestore(cmd.Context(), env, file, files[0], args, yes || args.DryRun); err != nil {
				return err
			}
			return env.WithCluster(cmd.Context(), func(ctx context.Context, c cli.Cluster) error {
				return restoreArchive(ctx, env, c, file, files[0], args)
			})
		})
	}
	return cmd
}

// confirmRestore shows what a restore would change and asks for the name of the context, or of
// the leader without one, so that the user notices a wrong cluster. It does not ask if an earlier attempt has
// already succeeded.
func confirmRestore(ctx context.Context, e *cli.Env, file archived.Verified, name string, args cluster.RestoreRequest, yes bool) error {
	what := "restore " + name + " over the whole state"
	if args.WithoutKeys {
		what = "restore " + name + " over all tenants, clients and scopes"
	}
	if yes || !e.InTerminal || !e.ErrTerminal || e.Flags.NoInput {
		return e.Confirm(ctx, yes, what, "", "")
	}

	q := cli.Question{What: what}
	var effect *cluster.RestoreAnswer
	err := e.WithCluster(ctx, func(ctx context.Context, c cli.Cluster) error {
		st, err := c.Status(ctx)
		if err != nil {
			return err
		}

		q.Type, q.IsName = st.Leader, "the name of the leader"
		if st.Leader == "" {
			return store.Errorf(store.CodeUnavailable, "the cluster has no leader").WithHint("see: cpctl cluster status")
		}

		e.Note("the cluster now holds %s", countText(st.Counts))
		trial := args
		trial.DryRun = true
		effect, err = sendArchive(ctx, e, c, file, "comparing", trial)
		return err
	})
	if err != nil || effect.Replayed {
		return err
	}

	if at, err := e.ServerSetting(); err == nil && at.Source == cli.FromContext {
		q.Type, q.IsName = at.From, "the name of the context"
	}
	q.Warning = restoreWarning(effect)
	return e.Ask(ctx, false, q)
}

// sendArchive restores an archive from a file, or compares it for a dry run.
func sendArchive(ctx context.Context, e *cli.Env, c cli.Cluster, file archived.Verified, doing string, args cluster.RestoreRequest) (*cluster.RestoreAnswer, error) {
	f, err := file.Open()
	if err != nil {
		return nil, err
	}
	defer f.Close()
	sent := &output.Counter{W: io.Discard}
	p := e.Progress(func() string { return doing + ", " + output.Size(sent.N.Load()) + " sent" })
	defer p.Stop()
	return c.Restore(ctx, rewindableArchive{io.TeeReader(f, sent), f, sent}, args)
}

func restoreArchive(ctx context.Context, e *cli.Env, c cli.Cluster, file archived.Verified, name string, args cluster.RestoreRequest) error {
	r, err := sendArchive(ctx, e, c, file, "restoring", args)
	if err != nil {
		return writing.AddRetryHint(e, err, args.RequestID)
	}
	if r.Changes == nil {
		r.Changes = []cluster.Change{} // [], never null
	}
	if !r.Published && !r.DryRun {
		e.Note("committed; the files of this node do not show it yet")
	}
	if r.NewKeysets > 0 {
		made := "were"
		if r.DryRun {
			made = "would be"
		}
		e.Note("new signing keys %s made for %s that came back without theirs; what the old ones signed verifies no more", made, output.Plural(r.NewKeysets, "tenant"))
	}
	if len(r.LostSettings) > 0 {
		e.Note("%s in settings cannot be opened without the keys of the archive, and must be given again: %s",
			output.Plural(len(r.LostSettings), "secret"), strings.Join(r.LostSettings, ", "))
	}

	err = e.ShowUnless(r.DryRun, r, name, func() error { return showRestored(e, r, name) })
	writing.NoteSideEffects(e, r.SideEffects, r.DryRun)
	if !r.RevocationsChecked {
		e.Note("%s", revocationsUnchecked)
	}
	noteSaved(e, r.Saved)
	return err
}

// rewindableArchive is an archive that can be sent again after the leader was lost. The
// shown progress then starts again too.
type rewindableArchive struct {
	io.Reader
	file io.Seeker
	sent *output.Counter
}

func (a rewindableArchive) Seek(offset int64, whence int) (int64, error) {
	at, err := a.file.Seek(offset, whence)
	if err == nil {
		a.sent.N.Store(at)
	}
	return at, err
}

func showRestored(e *cli.Env, r *cluster.RestoreAnswer, name string) error {
	if r.Difference == nil {
		return e.Line(fmt.Sprintf("%s restored by an earlier attempt, at revision %d: %s changed", name, r.Revision, output.Plural(r.ChangedTotal, "document")))
	}

	did := "restored"
	if r.DryRun {
		did = "would be restored"
	}
	line := fmt.Sprintf("%s %s: %d added, %d changed, %d removed", name, did, r.Added, r.Changed, r.Removed)
	if r.ChangedTotal == 0 {
		line = name + " unchanged: the state is that of the archive already"
		if len(r.StillRevoked) > 0 {
			line += ", except for what was revoked"
		}
	}
	if r.DryRun {
		line += " (dry run)"
		u := e.Painter()
		for _, ch := range r.Changes {
			if _, err := fmt.Fprintln(e.Out, u.Change(ch.Op, output.Clean(ch.Name))); err != nil {
				return err
			}
		}

		if more := r.ChangedTotal - len(r.Changes); more > 0 {
			e.Note("and %d more", more)
		}
		e.Note("compared with revision %d; to restore over that one only: --expect-revision %d", r.Revision, r.Revision)
	}

	if err := e.Line(line); err != nil {
		return err
	}

	t := output.Table{Titles: []string{"", "BEFORE>", "AFTER>"}}
	for _, row := range []struct {
		what          string
		before, after int
	}{
		{"tenants", r.Before.Tenants, r.After.Tenants},
		{"clients", r.Before.Clients, r.After.Clients},
		{"scopes", r.Before.Scopes, r.After.Scopes},
		{"keys", r.Before.Keys, r.After.Keys},
	} {
		t.Rows = append(t.Rows, []string{row.what, strconv.Itoa(row.before), strconv.Itoa(row.after)})
	}

	if err := e.Table(t); err != nil {
		return err
	}

	most := shownTenants
	if r.DryRun {
		most = cluster.MaxTenants
	}

	return e.Pairs(effectLines(r, most))
}
