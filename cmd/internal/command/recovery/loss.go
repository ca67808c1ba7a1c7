package recovery

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/internal/node/recovery"
	"github.com/cpctl/cpctl/pkg/cluster"
)

// lossDescriptions describes the entries that a recovery would lose.
func lossDescriptions(o *recovery.Outlook) (all []string) {
	for _, l := range o.Lost {
		entries := fmt.Sprintf("log entries %d to %d", l.From, l.To)
		subject := "they were"
		if l.From == l.To {
			entries = fmt.Sprintf("log entry %d", l.To)
			subject = "it was"
		}
		holder := cmp.Or(l.Of.Name, l.Of.Dir)
		switch {
		case l.Acknowledged:
			all = append(all, fmt.Sprintf("%s, which %s had served to readers: %s acknowledged", entries, holder, subject))
		case l.Never:
			all = append(all, fmt.Sprintf("%s on %s: %s never committed or acknowledged", entries, holder, subject))
		default:
			all = append(all, fmt.Sprintf("%s on %s: it is not known whether %s acknowledged", entries, holder, subject))
		}
	}

	if o.Chosen != nil {
		all = append(all, fmt.Sprintf("changes that only %s has: it is at revision %d, and %s is at %d",
			cmp.Or(o.Best.Name, o.Best.Dir), o.Best.Image.Revision(), cmp.Or(o.Chosen.Name, o.Chosen.Dir), o.Chosen.Image.Revision()))
	}
	return all
}

// lossText describes what a recovery would lose, as far as that can be known.
func lossText(o *recovery.Outlook) (lines []output.Pair) {
	all := lossDescriptions(o)
	if !restartSuffices(o) && len(all) == 0 {
		all = append(all, "nothing from these directories")
	}

	switch n := len(o.Missing); {
	case restartSuffices(o):
	case n == 1:
		all = append(all, "any changes that only the missing voter had (cannot be determined)")
	case n > 1:
		all = append(all, fmt.Sprintf("any changes that only the %d missing voters had (cannot be determined)", n))
	}

	lines = repeatKey("lost", all)
	if o.Unsure > 0 && !restartSuffices(o) {
		lines = append(lines, output.Pair{"kept", "the entire log; " + unsureText(o.Unsure)})
	}
	return lines
}

// repeatKey returns one output line per value. Only the first line is labeled with key.
func repeatKey(key string, values []string) (lines []output.Pair) {
	for i, v := range values {
		lines = append(lines, output.Pair{map[bool]string{true: key}[i == 0], v})
	}
	return lines
}

// unsureText describes the changes at the end of a log that may not have been
// acknowledged.
func unsureText(n int) string {
	if n == 1 {
		return "the last change may not have been acknowledged"
	}
	return fmt.Sprintf("the last %d changes may not have been acknowledged", n)
}

// warnIfNeverJoined warns about a directory whose log does not list its own node. Such a log may end
// anywhere in the cluster's past.
func warnIfNeverJoined(e *cli.Env, s *recovery.Survivor) {
	listed := slices.ContainsFunc(s.Members, func(m cluster.Member) bool { return m.ID == s.NodeID })
	if s.Intact() && !listed {
		cli.Warn(e, cli.EvenIfQuiet, "node %q (%s) never finished joining, or was removed: its state may be very old and lack revocations; "+
			"check whether a backup is newer", s.Name, s.Dir)
	}
}
