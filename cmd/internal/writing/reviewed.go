package writing

import (
	"context"
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/difference"
	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/plan"
)

// Reviewed is a change of several objects whose difference is shown and confirmed before it is made.
type Reviewed struct {
	Env  *cli.Env
	Args cluster.ApplyRequest
	Yes  bool // do not ask

	// Seen is told the difference before the question; it may be nil.
	Seen func(*cluster.Applied) error
	What func(*cluster.Applied) string // for the question, such as "restore 3 objects"
	Show func(*cluster.Applied) error  // prints the result, or the difference of a dry run
}

// Run makes the change. wanted returns its documents.
func (r *Reviewed) Run(ctx context.Context, wanted func(context.Context, cli.Cluster) ([]plan.Wanted, error)) error {
	// 1. The difference.
	var documents []plan.Wanted
	var seen *cluster.Applied
	err := r.Env.WithCluster(ctx, func(ctx context.Context, c cli.Cluster) (err error) {
		documents, err = wanted(ctx, c)
		if err != nil {
			return err
		}
		trial := r.Args
		trial.DryRun, trial.Check = true, true
		seen, err = c.Apply(ctx, documents, trial)
		if err == nil && seen.Refused != nil {
			return seen.Refused
		}
		return err
	})
	if err == nil && r.Seen != nil {
		err = r.Seen(seen)
	}
	if err != nil {
		return err
	}
	if r.Args.DryRun || !seen.Changes() {
		seen.DryRun = r.Args.DryRun
		return r.Show(seen)
	}
	if !r.Yes {
		var text strings.Builder
		if err := difference.Write(&text, output.Painter{}, seen.Objects); err != nil {
			return err
		}
		for _, line := range difference.SideEffects(seen.SideEffects, true) {
			text.WriteString(line + "\n")
		}
		if err := r.Env.Confirm(ctx, false, r.What(seen), text.String(), ""); err != nil {
			return err
		}
	}

	// 2. The change. The question is not part of its time.
	return r.Env.WithCluster(ctx, func(ctx context.Context, c cli.Cluster) error {
		args := r.Args
		args.Fingerprint = seen.Fingerprint
		applied, err := c.Apply(ctx, documents, args)
		if err != nil {
			return AddRetryHint(r.Env, err, args.RequestID)
		}
		if !applied.Replayed {
			applied.Objects = seen.Objects // with their fields
		}
		if !applied.Published {
			r.Env.Note("committed; the files of this node do not show it yet")
		}
		return r.Show(applied)
	})
}
