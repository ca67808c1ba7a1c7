package recovery

import (
	"cmp"
	"fmt"

	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/pkg/node"
)

// lossDescriptions describes the entries that a recovery would lose.
func lossDescriptions(o *node.Outlook) (all []string) {
	for _, l := range o.Lost {
		entries := fmt.Sprintf("entries %d to %d", l.From, l.To)
		were := "were"
		they := "they were"
		if l.From == l.To {
			entries = fmt.Sprintf("entry %d", l.To)
			were = "was"
			they = "it was"
		}
		who := cmp.Or(l.Of.Name, l.Of.Dir)
		switch {
		case l.Acknowledged:
			all = append(all, fmt.Sprintf("%s, which %s has shown: %s acknowledged", entries, who, they))
		case l.Never:
			all = append(all, fmt.Sprintf("%s of %s, which never %s committed: no caller was told that %s done", entries, who, were, they))
		default:
			all = append(all, fmt.Sprintf("%s of %s, and it is not known whether %s acknowledged", entries, who, they))
		}
	}

	if o.Chosen != nil {
		all = append(all, fmt.Sprintf("what makes %s the best: it is at revision %d, and %s at %d",
			cmp.Or(o.Best.Name, o.Best.Dir), o.Best.Image.Revision(), cmp.Or(o.Chosen.Name, o.Chosen.Dir), o.Chosen.Image.Revision()))
	}
	return all
}

// lossText describes what a recovery would lose, as far as that can be known.
func lossText(o *node.Outlook) (lines []output.Pair) {
	all := lossDescriptions(o)
	if !o.Majority && len(all) == 0 {
		all = append(all, "nothing that these directories hold")
	}

	switch n := len(o.Missing); {
	case o.Majority:
	case n == 1:
		all = append(all, "what only the missing voter had: that cannot be known")
	case n > 1:
		all = append(all, fmt.Sprintf("what only the %d missing voters had: that cannot be known", n))
	}

	lines = repeatKey("lost", all)
	if o.Unsure > 0 && !o.Majority {
		lines = append(lines, output.Pair{"kept", "all that it holds; " + unsureText(o.Unsure)})
	}
	return lines
}

// repeatKey returns the lines for several values of one key.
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
		return "of the last change it is not known whether it was acknowledged"
	}
	return fmt.Sprintf("of %d changes at its end it is not known whether they were acknowledged", n)
}
