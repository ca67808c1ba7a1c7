package apply

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/difference"
	"github.com/cpctl/cpctl/cmd/internal/manifest"
	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/cmd/internal/reading"
	"github.com/cpctl/cpctl/cmd/internal/writing"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/plan"
	"github.com/cpctl/cpctl/pkg/store"
)

// NewDiff returns the command "cpctl diff".
func NewDiff(env *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use: "diff -f PATH...", SuggestFor: []string{"plan"}, Short: "Show what apply would change",
		Long: "Show by object and field what \"cpctl apply\" would change. Nothing is changed. The leader\n" +
			"makes the difference, with the code that apply uses; secrets are never shown.\n\n" +
			"What would be refused by apply is refused here, with the same message and exit code. For a\n" +
			"reader no secrets are sent, and neither rights nor secrets are checked.\n\n" +
			"With --out the difference goes into a file, which can be reviewed and then applied with\n" +
			"\"cpctl apply --plan FILE\". It holds no secret. -o markdown is for the comment of a pull request.",
		Example: "  cpctl diff -f tenants/\n  cpctl diff -f tenants/ --exit-code >/dev/null || echo 'not what Git has'\n" +
			"  cpctl diff -f tenants/ --prune --out plan.json\n  cpctl diff -f tenants/ -o markdown > comment.md",
		Args: cli.FilesByFlag(env),
	}
	cli.OfferMarkdown(cmd)
	m := newManifestFlags(env, cmd)
	from := reading.NewFromFlag(env, cmd)
	exitCode := cmd.Flags().Bool("exit-code", false, "exit with 20 if there is a difference")
	out := cmd.Flags().String("out", "", "write the difference to `FILE`, for apply --plan")
	cmd.Flags().StringVar(&m.secretsOut, "secrets-out", "", "apply will make the secrets that are missing, in `DIR`; nothing is written now")
	cmd.RunE = func(*cobra.Command, []string) error {
		var seen *cluster.Applied
		wanted, err := m.read()
		if err == nil {
			wanted.onlyLooks = from.Path != ""
			err = from.Read(func(ctx context.Context, c reading.Source) (err error) {
				seen, err = m.look(ctx, c, wanted)
				return err
			})
		}
		if err == nil && *out != "" {
			err = m.savePlan(*out, wanted, seen)
		}

		err = m.showLook(seen, err)
		if err == nil && *exitCode && seen.Changes() {
			return cli.Exit(cli.ExitDifferent, nil)
		}
		return err
	}
	return cmd
}

// look compares the manifests without changing anything. The error is that with which an apply
// would be refused. The difference comes with it, if there is one.
func (m *manifestFlags) look(ctx context.Context, c reading.Source, wanted *manifests) (*cluster.Applied, error) {
	if asked, ok := c.(cli.Cluster); ok {
		if err := m.env.NoteCluster(ctx, asked); err != nil {
			return nil, err
		}
	}
	reader := m.env.IsReader()
	wanted.withhold = reader
	var missing error
	if !reader {
		missing = wanted.readSecrets(m.env)
	}

	seen, err := m.compare(ctx, c, wanted)
	switch {
	case wanted.onlyLooks:
	case missing != nil:
		return seen, missing // apply reads the secrets first
	case err != nil:
	case reader:
		m.env.Note("not checked, because a reader asks: the rights and the secrets for the apply")
	case !seen.Checked && !seen.Replayed:
		m.env.Note("the leader runs an earlier version, which does not check here all that apply does")
	}
	return seen, err
}

// compare asks for the difference, with the checks that an apply makes.
func (m *manifestFlags) compare(ctx context.Context, c reading.Source, wanted *manifests) (*cluster.Applied, error) {
	args := cluster.ApplyRequest{DryRun: true, Check: !wanted.onlyLooks, Options: m.options, MaxDeletes: m.maxDeletes}
	if wanted.plan != nil {
		args.Fingerprint = wanted.plan.Fingerprint
	}
	wanted.willMake = m.secretsOut != ""

	seen, err := wanted.apply(ctx, m.env, c, args)
	switch {
	case wanted.plan != nil && errors.Is(err, store.ErrConflict):
		return m.doneAlready(ctx, c, wanted, wanted.plan.Difference, err)
	case err != nil || wanted.onlyLooks:
		return seen, err
	case seen.Refused != nil:
		return seen, manifest.LocateObjects(seen.Refused, wanted.documents)
	case !seen.Checked && m.maxDeletes >= 0 && seen.Deleted > m.maxDeletes:
		return seen, store.Errorf(store.CodeRefused, "%s would be deleted, and at most %d may be; nothing was changed", output.Plural(seen.Deleted, "object"), m.maxDeletes).
			WithHint("look at them with cpctl diff, then allow them with --max-deletes %d", seen.Deleted)
	}
	return seen, m.refuseUnread(wanted, seen)
}

// showLook shows a difference, if there is one, and returns the error with which an apply would be
// refused.
func (m *manifestFlags) showLook(seen *cluster.Applied, refusal error) error {
	if refusal != nil && seen != nil && !seen.Changes() {
		seen = nil // there is only the refusal
	}

	var err error
	switch {
	case m.env.Flags.Output == cli.FormatMarkdown:
		reason := ""
		if refusal != nil {
			reason = m.env.Explain(refusal)
		}
		_, err = io.WriteString(m.env.Out, difference.Markdown(seen, reason))
	case seen != nil:
		if seen.Refused == nil {
			errors.As(refusal, &seen.Refused)
		}
		err = writing.ShowObjects(m.env, seen, func() error { return showDifference(m.env, seen) })
	}
	if refusal != nil {
		return refusal
	}
	if seen != nil && seen.Adopted > 0 && seen.Created+seen.Updated+seen.Deleted == 0 {
		m.env.Note("no value would change; apply only notes, once, that these manifests own the fields")
	}
	return err
}

// showDifference prints what changes, and how much it is.
func showDifference(e *cli.Env, a *cluster.Applied) error {
	if e.Flags.Output == cli.FormatMarkdown {
		_, err := io.WriteString(e.Out, difference.Markdown(a, ""))
		return err
	}
	for _, o := range a.Objects {
		if on := slices.IndexFunc(o.Fields, func(f plan.Field) bool { return f.Path == "enabled" && string(f.New) == "true" }); on >= 0 && o.Action == plan.Update {
			e.Note("%s was disabled, and the manifests enable it", o.Name)
		}
	}
	if err := difference.Write(e.Wrapped(), e.Painter(), a.Objects); err != nil {
		return err
	}
	_, err := fmt.Fprintln(e.Wrapped(), difference.Summary(a))
	return err
}
