package apply

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/command/documents"
	"github.com/cpctl/cpctl/cmd/internal/difference"
	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/cmd/internal/reading"
	"github.com/cpctl/cpctl/cmd/internal/writing"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/plan"
	"github.com/cpctl/cpctl/pkg/store"
)

// applyFlags are the flags of apply.
type applyFlags struct {
	*manifestFlags
	planFile  string
	requestID string
	dryRun    bool
	wait      bool
	yes       bool

	text  *difference.Text // of what changes; nil until that is known
	limit time.Duration    // of a call, 0 for none
}

// NewApply returns the command "cpctl apply".
func NewApply(env *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use: "apply -f PATH...", Short: "Make tenants, clients and scopes what manifests say",
		Long: "Bring tenants, clients and scopes to what manifests say, all at one revision or not at all.\n" +
			"The difference is shown, as by \"cpctl diff\". A second run changes nothing.\n\n" +
			"What a manifest names, apply owns: a field gets the value that the manifest has, and goes\n" +
			"back to its default once the manifest no longer names it. A field that was never named is\n" +
			"left alone. Deleting needs --prune: then it asks, or wants --yes, and it refuses to delete\n" +
			"more than --max-deletes objects (exit 8).\n\n" +
			"Secrets never stand in a manifest. A client names where its secret comes from\n" +
			"(client_secret: {file: PATH} or {env: NAME}), or --secrets-out DIR gets a new secret for\n" +
			"each new client that needs one.\n\n" +
			"If one of the documents changes between the difference and the change, that is\n" +
			"exit 5, and nothing is changed.",
		Example: "  cpctl apply -f tenants/\n  cpctl apply -f tenants/ --prune --yes --wait\n  cpctl apply --plan plan.json",
		Args:    cli.FilesByFlag(env),
	}
	cli.OfferMarkdown(cmd)
	a := &applyFlags{manifestFlags: newManifestFlags(env, cmd)}
	fs := cmd.Flags()
	fs.StringVar(&a.planFile, "plan", "", "apply the difference that diff --out wrote to `FILE`, and no other")
	fs.StringVar(&a.secretsOut, "secrets-out", "", "make a secret for each client that needs one, in a file of its own below `DIR`")
	fs.StringVar(&a.requestID, "request-id", "", "`ID` of the change; repeated with the same one it takes effect once")
	fs.BoolVar(&a.dryRun, "dry-run", false, "show the difference as diff does, change nothing")
	fs.BoolVar(&a.wait, "wait", false, "return when the files of all nodes show it")
	fs.BoolVarP(&a.yes, "yes", "y", false, "do not ask before deleting")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		wanted, err := a.source(cmd)
		if a.dryRun {
			return a.try(cmd.Context(), wanted, err)
		}
		if err != nil {
			return err
		}
		if err := wanted.readSecrets(env); err != nil {
			return err
		}

		limit := env.Flags.Timeout
		a.limit = time.Duration(limit)
		slow := wanted.slowSecrets() > fewSecrets
		if slow && !env.Flags.TimeoutGiven {
			env.Flags.Timeout = 0 // each call has its own limit
		}
		return env.WithCluster(cmd.Context(), func(ctx context.Context, c cli.Cluster) error {
			env.Flags.Timeout = limit
			if err := env.NoteCluster(ctx, c); err != nil {
				return err
			}
			return a.run(ctx, c, wanted, slow)
		})
	}
	return cmd
}

// source reads the manifests, or a plan.
func (a *applyFlags) source(cmd *cobra.Command) (*manifests, error) {
	if a.requestID != "" {
		if err := store.CheckRequestID(a.requestID); err != nil {
			return nil, cli.Usagef("--request-id: %v", err)
		}
	}
	if a.planFile == "" {
		return a.read()
	}
	if len(a.files) > 0 {
		return nil, cli.Usagef("--plan has its manifests already; leave out -f")
	}
	if len(a.values) > 0 {
		return nil, cli.Usagef("--plan has its values already; leave out --values")
	}

	p, err := loadPlan(a.env, a.planFile)
	if err != nil {
		return nil, err
	}
	a.options = p.Options
	if p.MaxDeletes != nil && !cmd.Flags().Changed("max-deletes") {
		a.maxDeletes = *p.MaxDeletes
	}
	a.secretsOut = cmp.Or(a.secretsOut, p.SecretsOut)
	return p.manifests(), nil
}

// try shows what would change, as diff does. err is that of reading the manifests.
func (a *applyFlags) try(ctx context.Context, wanted *manifests, err error) error {
	var seen *cluster.Applied
	if err == nil {
		err = a.env.WithCluster(ctx, func(ctx context.Context, c cli.Cluster) (err error) {
			seen, err = a.look(ctx, c, wanted)
			return err
		})
	}
	return a.showLook(seen, err)
}

// run shows the difference, and makes it the state of the cluster. slow says that many secrets
// need a slow hash.
func (a *applyFlags) run(ctx context.Context, c cli.Cluster, wanted *manifests, slow bool) error {
	// The change depends on the preview only if it can delete objects or generate secrets, or
	// if it must match a plan.
	depends := wanted.plan != nil || a.options.Prune || a.options.PruneTenants || a.secretsOut != ""
	args := cluster.ApplyRequest{RequestID: a.requestID, Options: a.options}
	if depends {
		args.MaxDeletes = a.maxDeletes
	} else {
		args.Planned = a.planned
	}
	if !depends && !slow {
		applied, err := a.send(ctx, c, wanted, args)
		if err != nil {
			return writing.AddRetryHint(a.env, err, a.requestID)
		}
		return a.finish(ctx, c, applied)
	}

	review := writing.Review{Env: a.env, Args: args, Unpinned: !depends}
	review.Preview = func() (*cluster.Applied, error) {
		ctx, cancel := a.within(ctx)
		defer cancel()
		return a.compare(ctx, c, wanted)
	}
	review.Confirm = func(preview *cluster.Applied) error {
		if err := a.confirmDeletes(ctx, preview); err != nil {
			return err
		}
		if err := wanted.makeSecrets(a.secretsOut, preview.Objects); err != nil || !slow {
			return err
		}
		return a.hashSecrets(ctx, c, wanted, preview.Objects)
	}
	review.Apply = func(args cluster.ApplyRequest, preview *cluster.Applied) (*cluster.Applied, error) {
		ctx, cancel := a.within(ctx)
		defer cancel()
		applied, err := a.send(ctx, c, wanted, args)
		if !depends {
			return applied, err
		}
		if errors.Is(err, store.ErrConflict) {
			applied, err = a.doneAlready(ctx, c, wanted, preview.Objects, err)
		}
		if err == nil && !applied.Replayed {
			applied.Left, applied.LeftTotal = preview.Left, preview.LeftTotal
		}
		return applied, err
	}
	review.Show = func(applied *cluster.Applied) error {
		ctx, cancel := a.within(ctx)
		defer cancel()
		return a.finish(ctx, c, applied)
	}
	return review.Run()
}

// send sends the manifests, and waits no longer for the answer than for that of any call.
func (a *applyFlags) send(ctx context.Context, c reading.Source, wanted *manifests, args cluster.ApplyRequest) (*cluster.Applied, error) {
	ctx, cancel := a.within(ctx)
	defer cancel()
	return wanted.apply(ctx, a.env, c, args)
}

// within returns the context of one call.
func (a *applyFlags) within(ctx context.Context) (context.Context, context.CancelFunc) {
	if a.limit <= 0 {
		return context.WithCancel(ctx)
	}
	return context.WithTimeout(ctx, a.limit)
}

// finish waits for the files, if that is asked for, and shows what was done.
func (a *applyFlags) finish(ctx context.Context, c cli.Cluster, applied *cluster.Applied) error {
	if a.wait && (applied.Changes() || applied.Replayed) {
		if err := waitForAllNodes(ctx, c, applied.Index); err != nil {
			return err
		}
		applied.Published = true
	}
	if applied.Changes() && !applied.Published {
		a.env.Note("committed; the files of this node do not show it yet")
	}
	err := writing.ShowObjects(a.env, applied, func() error { return a.show(applied) })
	noteDeletedTenants(a.env, applied)
	return err
}

// deletedTenants returns the slugs of the tenants that an apply deletes.
func deletedTenants(applied *cluster.Applied) (slugs []string) {
	for _, o := range applied.Objects {
		if slug, ok := strings.CutPrefix(o.Name, "tenant/"); ok && o.Action == plan.Delete {
			slugs = append(slugs, slug)
		}
	}
	return slugs
}

// noteDeletedTenants reports the archive of the tenants that an apply has deleted, if any.
func noteDeletedTenants(e *cli.Env, applied *cluster.Applied) {
	switch slugs := deletedTenants(applied); {
	case len(slugs) == 1:
		writing.NoteTenantArchive(e, slugs[0], applied.Saved, applied.NotSaved)
	case len(slugs) > 1 || applied.Saved != nil: // a repeated request lists no objects
		writing.NoteTenantArchive(e, "SLUG", applied.Saved, applied.NotSaved)
	}
}

// show prints what was done.
func (a *applyFlags) show(applied *cluster.Applied) error {
	if applied.Replayed && applied.Changes() {
		return a.env.Line(fmt.Sprintf("applied by an earlier attempt, at revision %d: %s changed", applied.Revision, output.Plural(applied.Total, "object")))
	}
	if a.text == nil || !applied.Changes() {
		return showDifference(a.env, applied)
	}
	if err := a.text.Write(a.env.Wrapped()); err != nil {
		return err
	}
	return a.env.Line(difference.Summary(applied))
}

// planned begins the text of what changes while it is carried out.
func (a *applyFlags) planned(objects []plan.Object) {
	if f := a.env.Flags.Output; f == cli.FormatTable || f == cli.FormatWide {
		a.text = difference.NewText(a.env.Painter(), objects)
	}
}

// maxNamed is how many objects a question names.
const maxNamed = 10

// confirmDeletes asks before anything is deleted.
func (a *applyFlags) confirmDeletes(ctx context.Context, seen *cluster.Applied) error {
	if seen.Deleted == 0 || a.yes {
		return nil
	}

	var names []string
	for _, o := range seen.Objects {
		if o.Action == plan.Delete {
			names = append(names, o.Name)
		}
	}
	gone := strings.Join(names[:min(len(names), maxNamed)], ", ")
	if more := len(names) - maxNamed; more > 0 {
		gone += fmt.Sprintf(" and %d more", more)
	}
	what, warning := "delete "+output.Plural(seen.Deleted, "object"), "these will be gone: "+gone
	if err := a.env.CanConfirm(false, what); err != nil {
		return err
	}
	slugs := deletedTenants(seen)
	for _, slug := range slugs[:min(len(slugs), maxNamed)] {
		if counts, err := documents.CountTenant(ctx, a.env, slug); err == nil {
			warning += fmt.Sprintf("\nwith tenant/%s go %s", slug, output.ContentsText(counts))
		}
	}
	return a.env.Confirm(ctx, false, what, warning, "")
}

// waitForAllNodes returns when the files of every member show a log index.
func waitForAllNodes(ctx context.Context, c cli.Cluster, index uint64) error {
	for {
		status, err := c.Status(ctx)
		if err != nil {
			return err
		}
		behind := slices.IndexFunc(status.Nodes, func(n cluster.NodeStatus) bool { return n.PublishedIndex < index })
		if behind < 0 {
			return nil
		}

		select {
		case <-time.After(100 * time.Millisecond):
		case <-ctx.Done():
			return store.Errorf(store.CodeUnavailable, "applied, but the files of node %q do not show it yet", status.Nodes[behind].Name).
				WithHint("see: cpctl cluster status")
		}
	}
}
