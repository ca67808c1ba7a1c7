package importing

import (
	"cmp"
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/command/apply/importing/rules"
	"github.com/cpctl/cpctl/internal/text"
	"github.com/cpctl/cpctl/pkg/store"
)

// parseLifetime parses a duration such as 1h30m, "2 days" or PT5M. A number is in seconds, unless the
// field's name implies another unit. The result is negative for an unlimited lifetime.
func parseLifetime(field string, value any) (store.Duration, error) {
	s := textOf(value)
	if number := numberOf(value); number != "" {
		switch name := normalize(field); {
		case strings.HasPrefix(number, "-"):
			return -1, nil
		case strings.HasSuffix(name, "minutes"):
			s = number + "m"
		case strings.HasSuffix(name, "timetolive"): // Spring
			s = number + "ms"
		default:
			s = number
		}
	}
	if count, inMonths := strings.CutSuffix(s, "M"); inMonths && !strings.HasPrefix(s, "P") { // Authelia
		s = count + " months"
	}
	return store.ParseDuration(cmp.Or(text.Span(s), s))
}

// setLifetime sets a lifetime. If the source has several for one field, the shortest is used.
func (o *Object) setLifetime(field string, n *Note, value any) {
	ttl, err := parseLifetime(n.Field, value)
	previous, _ := o.target[field].(store.Duration)
	switch {
	case err != nil:
		n.set(NotImported, rules.Notice, "%v", err)
	case ttl < 0:
		n.set(Changed, rules.Notice, "these tokens had no lifetime of their own, but now they expire")
	case ttl == 0 || ttl == previous:
		return
	case previous == 0:
		o.target[field] = ttl
	default:
		severity := rules.Notice
		if previous < ttl && !n.isSignificant() {
			severity = rules.Minor // an upper limit that is not reached
		}
		o.target[field] = min(previous, ttl)
		n.set(Changed, severity, "cpctl has only one %s, so the shortest is used, %s", field, min(previous, ttl))
	}
}
