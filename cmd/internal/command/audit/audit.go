package audit

import (
	"context"
	"reflect"
	"time"

	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/internal/auditlines"
)

// defaultSince is the default period of "cpctl audit".
const defaultSince = 24 * time.Hour

// NewAudit returns the command "cpctl audit".
func NewAudit(env *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use: "audit [OBJECT]...", SuggestFor: []string{"events", "log", "logs"}, Short: "Show who did what",
		Long: `Show the audit logs of all members, merged by time: every requested change,
accepted or refused, and every export, snapshot, restore and change of membership. What an
apply, a restore or the deletion of a tenant has changed is listed by name. Each node logs
the requests that it received, in audit/ of its data directory. If a member does not
answer, a note on stderr names it. The logs that removed members have handed over are
included, and a note names every former member whose records are missing.

OBJECT is a name such as client/acme/web or tenant/acme, or web with the tenant of -t. Then
the whole record is searched, and the answer has the request that changed the object.
Otherwise the last 24 hours are shown. -t shows the records of one tenant. A person who
is bound to a tenant sees only those.

A time is 2026-12-20, "2026-12-20 14:00", 14:00, today, yesterday, or 2026-12-20T14:00:00Z.
Without a zone it is local.

--follow shows new records as they come, until it is interrupted; they may be slightly out
of order. With -o json each line is printed as it is in the file.

--verify checks the hash chain in the files of each member instead: exit 11 if a line was
changed, removed, inserted or moved. It cannot notice that the newest lines or the oldest
files are missing: for that, copy the files to another place regularly.`,
		Example: `  cpctl audit client/acme/web
  cpctl audit -t acme --type client.delete --since 7d
  cpctl audit --by operator/ana --since yesterday --limit 20
  cpctl audit --follow
  cpctl audit --since 2026-11-24 -o json | jq 'select(.result == "denied")'
  cpctl audit --verify
  cpctl audit --verify --dir /srv/n2`,
		Args: cli.AtMostArgs(cli.ManyNames), ValidArgsFunction: cobra.NoFileCompletions,
	}
	fs := cmd.Flags()
	since := fs.String("since", "", "show records from then on: a time, or a `DURATION` ago; 0 is everything (default 24h)")
	until := fs.String("until", "", "show records until then: a `TIME`, or a duration ago; of a date, the whole day")
	by := fs.String("by", "", "show what `WHO` did: operator/ana, or ana")
	types := fs.StringSlice("type", nil, "show records of this `TYPE`: client.delete, client, delete, apply; several are separated by commas")
	limit := fs.Int("limit", 0, "show only the newest `N`; 0 is all")
	follow := fs.Bool("follow", false, "show new records as they come")
	verify := fs.Bool("verify", false, "check the hash chain of each member's files")
	dir := fs.String("dir", "", "with --verify: files in `DIR`, a data directory or a copy of its audit/, with no node")
	for _, name := range []string{"since", "until", "by", "type", "limit", "follow"} {
		cmd.MarkFlagsMutuallyExclusive("verify", name)
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		switch {
		case *dir != "" && !*verify:
			return cli.Usagef("--dir goes with --verify").WithHint("the files are lines of JSON: cat, grep and jq show them")
		case *verify && len(args) > 0:
			return cli.Usagef("--verify checks whole files, and no objects")
		case *limit < 0:
			return cli.Usagef("%d is no value of --limit", *limit).WithHint("it is the number of records to show")
		case *dir != "":
			return VerifyDir(env, *dir)
		case *verify:
			return env.WithCluster(cmd.Context(), func(ctx context.Context, c cli.Cluster) error { return VerifyMembers(ctx, env, c) })
		}

		find := auditlines.Filter{By: *by, Types: *types}
		if env.Flags.TenantGiven { // a default tenant hides nothing
			find.Tenant = env.Flags.Tenant
		}
		if len(args) == 1 && args[0] == "list" {
			if tenant, err := env.Tenant(); err != nil {
				args = nil // as other nouns have it
			} else {
				env.Note("these are changes of an object named \"list\"; to see all: cpctl audit -t %s", tenant)
			}
		}
		for _, arg := range args {
			objects, err := env.ObjectNames(arg)
			if err != nil {
				return err
			}
			find.Objects = append(find.Objects, objects...)
		}

		q := Query{Follow: *follow, Limit: *limit}
		now := env.CurrentTime()
		if *until != "" {
			_, end, err := cli.ParseTime("until", *until, now)
			if err != nil {
				return err
			}
			find.Until, now = end, end
		}
		switch {
		case *since != "":
			from, _, err := cli.ParseTime("since", *since, env.CurrentTime())
			if err != nil {
				return err
			}
			q.Since = &from
		case len(args) > 0 && !*follow:
			q.Since = new(time.Time)
		case !*follow || *limit > 0:
			from := now.Add(-defaultSince)
			q.Since = &from
		}
		if !reflect.ValueOf(find).IsZero() {
			q.Find = &find
		}

		if *follow && !env.Flags.TimeoutGiven {
			env.Flags.Timeout = 0
		}
		return env.WithCluster(cmd.Context(), func(ctx context.Context, c cli.Cluster) error { return Show(ctx, env, c, q) })
	}
	return cmd
}
