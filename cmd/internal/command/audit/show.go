package audit

import (
	"context"
	"time"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/internal/auditlines"
	"github.com/cpctl/cpctl/pkg/cluster"
)

// Query says what to show.
type Query struct {
	Since  *time.Time         // nil: begin at the end of the logs
	Follow bool               // continue with new lines until the context ends
	Limit  int                // how many lines to show of those that exist, the newest ones; 0 is all
	Find   *auditlines.Filter // nil finds all lines
}

// Show prints lines of all logs, the oldest first.
func Show(ctx context.Context, e *cli.Env, c cli.Cluster, q Query) error {
	nodes, former, err := members(ctx, c)
	if err != nil {
		return err
	}
	former = formerSince(former, q.Since)
	noteMissing(e, former, q.Since, maxNamedMissing)

	t, err := openLogs(ctx, e, c, nodes, former, q)
	if err != nil {
		return err
	}

	e.Skimmable = true
	out := &table{env: e, wanted: q.Find}
	show := out.add
	var newest []string
	if q.Limit > 0 {
		show = func(line string) error {
			newest = append(newest, line)
			newest = newest[max(len(newest)-q.Limit, 0):]
			return nil
		}
	}
	if err := t.showMerged(ctx, show); err != nil {
		return err
	}
	for _, line := range newest {
		if err := out.add(line); err != nil {
			return err
		}
	}
	if err := out.flush(); err != nil {
		return err
	}
	if q.Follow {
		return t.follow(ctx, c, func(line string) error {
			if err := out.add(line); err != nil {
				return err
			}
			return out.flush()
		})
	}

	switch {
	case out.lines == 0 && q.Since != nil && !q.Since.IsZero():
		e.Note("nothing is on record since %s; to see everything: --since 0", q.Since.UTC().Format(time.RFC3339))
	case out.lines == 0:
		e.Note("nothing is on record")
	}
	return nil
}

// members returns the current and the former members. A caller who is bound to a tenant may not
// ask for the status, and nodes of earlier versions only have that.
func members(ctx context.Context, c cli.Cluster) ([]cluster.MemberName, []cluster.FormerMember, error) {
	r, err := c.Audit(ctx, cluster.AuditRequest{End: true})
	if err != nil {
		return nil, nil, err
	}
	if len(r.Members) > 0 {
		return r.Members, r.Former, nil
	}

	st, err := c.Status(ctx)
	if err != nil {
		return nil, nil, err
	}
	names := make([]cluster.MemberName, len(st.Nodes))
	for i, n := range st.Nodes {
		names[i] = cluster.MemberName{Name: n.Name, ID: n.ID}
	}
	return names, nil, nil
}
