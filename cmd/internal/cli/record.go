package cli

import (
	"errors"
	"strings"
	"time"

	"github.com/cpctl/cpctl/internal/text"
	"github.com/cpctl/cpctl/pkg/store"
)

// What the commands about records have in common: names of objects, and times.

// ObjectNames returns the names by which a record knows an object: in full, or with the tenant
// of -t.
func (e *Env) ObjectNames(arg string) ([]string, error) {
	kind, _, full := strings.Cut(arg, "/")
	if !full {
		tenant, err := e.Tenant()
		if err != nil {
			return nil, Usagef("%q is of which tenant?", arg).WithHint("pass -t SLUG, or the whole name, such as client/acme/%[1]s or tenant/%[1]s", arg)
		}
		return []string{"client/" + tenant + "/" + arg, "scope/" + tenant + "/" + arg, "key/" + tenant + "/" + arg}, nil
	}

	if kind == "tenant" || kind == "client" || kind == "scope" || kind == "keyset" {
		ref, err := store.ParseRef(arg)
		if err != nil {
			return nil, Usagef("%v", err).WithHint("names are such as client/acme/web, scope/acme/orders:read and tenant/acme")
		}
		if e.Flags.TenantGiven && e.Flags.Tenant != ref.Tenant {
			return nil, Usagef("%s is not in tenant %q", arg, e.Flags.Tenant).WithHint("leave out -t, or the tenant in the name")
		}
		return []string{arg}, nil
	}
	return []string{arg, "client/" + arg, "scope/" + arg, "key/" + arg}, nil // node/n2, or acme/web
}

// ParseTime reads the value of a flag that is a time: a moment, or a day with its beginning and end.
// A time without a zone is local.
func ParseTime(flag, s string, now time.Time) (from, to time.Time, err error) {
	d, notDuration := store.ParseDuration(s)
	if s == "0" || notDuration == nil {
		if d <= 0 {
			return from, to, nil // no limit
		}
		at := now.Add(-time.Duration(d))
		return at, at, nil
	}
	if at, err := time.Parse(time.RFC3339, s); err == nil {
		return at, at, nil
	}

	now = now.Local()
	switch s {
	case "today":
		s = now.Format(time.DateOnly)
	case "yesterday":
		s = now.AddDate(0, 0, -1).Format(time.DateOnly)
	}
	if day, err := time.ParseInLocation(time.DateOnly, s, time.Local); err == nil {
		return day, day.AddDate(0, 0, 1).Add(-time.Microsecond), nil
	}
	for _, layout := range []string{"2006-01-02 15:04", time.DateTime, "2006-01-02T15:04", "2006-01-02T15:04:05"} {
		for _, value := range []string{s, now.Format(time.DateOnly) + " " + s} {
			if at, err := time.ParseInLocation(layout, value, time.Local); err == nil {
				return at, at, nil
			}
		}
	}
	if span, ok := errors.AsType[*text.SpanError](notDuration); ok {
		return from, to, Usagef("%q is no value of --%s: write %s", s, flag, span.Suggestion)
	}
	return from, to, Usagef("%q is no value of --%s", s, flag).
		WithHint("it is a duration such as 15m or 7d, a day such as 2026-01-05 or yesterday, or a time such as 2026-01-05T10:00:00Z")
}
