package changes

import (
	"context"
	"encoding/json"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/cmd/internal/reading"
	"github.com/cpctl/cpctl/internal/history"
	"github.com/cpctl/cpctl/pkg/cluster"
)

// defaultSince is the default period if no object is named.
const defaultSince = 24 * time.Hour

const manyNames = 100

// wanted are the changes that a command line is about.
type wanted struct {
	env          *cli.Env
	since, until string
	by           string
}

func addPeriod(cmd *cobra.Command, w *wanted) {
	fs := cmd.Flags()
	fs.StringVar(&w.since, "since", "", "show changes from then on: a time, or a `DURATION` ago; 0 is everything (default 24h, or everything of an object)")
	fs.StringVar(&w.until, "until", "", "show changes until then: a `TIME`, or a duration ago; of a date, the whole day")
	addBy(cmd, w)
}

func addBy(cmd *cobra.Command, w *wanted) {
	cmd.Flags().StringVar(&w.by, "by", "", "show what `WHO` did: operator/ana, or ana")
}

// filter returns the filter for the objects and flags of a command line.
func (w *wanted) filter(objects []string) (f history.Filter, err error) {
	f.By = w.by
	if w.env.Flags.TenantGiven { // a default tenant hides nothing
		f.Tenant = w.env.Flags.Tenant
	}
	for _, name := range objects {
		names, err := w.env.ObjectNames(name)
		if err != nil {
			return f, err
		}
		f.Objects = append(f.Objects, names...)
	}

	now := w.env.CurrentTime()
	if w.until != "" {
		_, f.Until, err = cli.ParseTime("until", w.until, now)
		if err != nil {
			return f, err
		}
	}
	switch {
	case w.since != "":
		f.Since, _, err = cli.ParseTime("since", w.since, now)
	case len(objects) == 0 && f.Until.IsZero():
		f.Since = now.Add(-defaultSince)
	case len(objects) == 0:
		f.Since = f.Until.Add(-defaultSince)
	}
	return f, err
}

// NewHistory returns the command "cpctl history".
func NewHistory(env *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use: "history [OBJECT]...", SuggestFor: []string{"changes", "blame"}, Short: "Show what was changed, by whom, and what it was before",
		Long: `Show the changes of tenants, clients, scopes and keys, the newest first: who made them, and
what each field was before. Secrets never stand there, only that there is another one.

OBJECT is a name such as client/acme/web or tenant/acme, or web with the tenant of -t. Then
everything on record is shown, otherwise the last 24 hours. -t shows the changes in one
tenant. Each node keeps them for 90 days, or up to 256 MiB (cpctl node --history-keep).

A time is 2026-12-20, "2026-12-20 14:00", 14:00, today, yesterday, or 2026-12-20T14:00:00Z.
Without a zone it is local.

"cpctl client get web -t acme --revision N" shows the whole object as it was, "cpctl undo N"
takes a change back, and "cpctl watch" prints new ones.`,
		Example: `  cpctl history client/acme/web --since 7d
  cpctl history -t acme --by operator/ana
  cpctl history --from /var/lib/cpctl --since 0
  cpctl history -t acme -o json | jq '.items[].difference'`,
		Args: cli.AtMostArgs(manyNames), ValidArgsFunction: cobra.NoFileCompletions,
	}
	w := &wanted{env: env}
	addPeriod(cmd, w)
	limit := cmd.Flags().Int("limit", 0, "show only the newest `N`; 0 is all")
	from := cmd.Flags().String("from", "", "read the data directory of a stopped node instead of the cluster: `DIR`")
	read := reading.NewFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, objects []string) error {
		if *limit < 0 {
			return cli.Usagef("%d is no value of --limit", *limit).WithHint("it is the number of changes to show")
		}
		filter, err := w.filter(objects)
		if err != nil {
			return err
		}
		show := func(ctx context.Context, ask source, c cli.Cluster) error {
			if format := env.Flags.Output; format == cli.FormatTable || format == cli.FormatWide {
				ask = ask.withoutGiven()
			}
			all := ask.all
			if *limit > 0 && *from == "" {
				all = ask.newest
			}
			f, err := all(ctx, cluster.HistoryRequest{Query: history.Query{Filter: filter}, Read: read.ReadOptions}, *limit)
			if err != nil {
				return err
			}
			if len(f.changes) == 0 && filter.Tenant != "" && c != nil { // a mistyped tenant has none
				if _, err := c.Get(ctx, cluster.GetRequest{Kind: "tenant", Tenant: filter.Tenant, Name: filter.Tenant, Read: read.ReadOptions}); err != nil {
					return err
				}
			}
			reading.NoteAge(env, read, f.ReadInfo)
			return showHistory(env, f, filter)
		}
		if *from != "" {
			ask, err := directory(*from)
			if err != nil {
				return err
			}
			return show(cmd.Context(), ask, nil)
		}
		return env.WithCluster(cmd.Context(), func(ctx context.Context, c cli.Cluster) error { return show(ctx, c.History, c) })
	}
	return cmd
}

// showHistory prints changes, the newest first.
func showHistory(e *cli.Env, f *found, filter history.Filter) error {
	slices.Reverse(f.changes)
	l := cli.Listing{Kind: "history", Index: f.Index}
	t := output.Table{Titles: []string{"REVISION>", "TIME", "WHO", "OBJECT", "CHANGE"}, Minor: []string{"TIME"}}
	one := len(filter.Objects) == 1
	if one {
		t.Titles = slices.Delete(t.Titles, 3, 4)
	}
	var names []string
	for i := range f.changes {
		c := &f.changes[i]
		names = append(names, c.Object)
		if format := e.Flags.Output; format == cli.FormatJSON || format == cli.FormatYAML {
			shown, err := newItem(*c)
			if err != nil {
				return err
			}
			b, err := json.Marshal(shown)
			if err != nil {
				return err
			}
			l.Items = append(l.Items, b)
			continue
		}
		l.Items = append(l.Items, nil)
		lines, err := describe(c)
		if err != nil {
			return err
		}
		for _, line := range lines {
			row := changeRow(c, line)
			if one {
				row = slices.Delete(row, 3, 4)
			}
			t.Rows = append(t.Rows, row)
		}
	}
	if err := e.List(l, "changes on record", func() []string { return names }, func() output.Table { return t }); err != nil {
		return err
	}
	noteHoles(e, f.holes)
	return nil
}

// changeRow returns the cells for one line of what a change has done.
func changeRow(c *history.Change, line string) []string {
	return []string{strconv.FormatUint(c.Revision, 10), c.Time.Std().Format(time.RFC3339), c.Actor, c.Object, line}
}

// noteHoles says which changes are missing.
func noteHoles(e *cli.Env, holes []history.Hole) {
	for _, h := range holes {
		e.Note("the changes of revisions %d to %d are not on record here; another node may have them: --server", h.From.Revision+1, h.To.Revision)
	}
}
