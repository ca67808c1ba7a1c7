package recovery

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/internal/node/recovery"
)

func showPlanText(e *cli.Env, o *recovery.Outlook, p *planDocument) error {
	if err := e.Table(planTable(e, o, p)); err != nil {
		return err
	}

	for _, d := range p.Directories {
		for _, fault := range d.Faults {
			if err := e.Line(fmt.Sprintf("%s: %s", cmp.Or(d.Node, d.Dir), fault)); err != nil {
				return err
			}
		}
	}

	if o.Best == nil {
		return nil
	}
	if err := e.Line(""); err != nil {
		return err
	}

	lines := []output.Pair{{"best", fmt.Sprintf("%s (%s): %s", o.Best.Name, o.Best.Dir, o.Why)}}
	if o.Chosen != nil {
		lines = append(lines, output.Pair{"chosen", fmt.Sprintf("%s (%s), selected by --node", o.Chosen.Name, o.Chosen.Dir)})
	}
	if o.Best.Begun == 0 {
		lines = append(lines, output.Pair{"cluster", fmt.Sprintf("%s, generation %d", p.ClusterID, p.Generation)}, output.Pair{"voters", votersText(o)})
		if len(o.Answers) > 0 {
			lines = append(lines, output.Pair{"running", answersText(o)})
		}
		if o.Forked {
			lines = append(lines, repeatKey("conflict", []string{forkedText, "choose a node that was not reverted"})...)
		}
		for i, d := range o.Differ {
			lines = append(lines, output.Pair{map[bool]string{true: "mismatch"}[i == 0], differText(d)})
		}
		lines = append(lines, lossText(o)...)
	}

	return e.Pairs(append(lines, repeatKey("next", p.Next)...))
}

func planTable(e *cli.Env, o *recovery.Outlook, p *planDocument) output.Table {
	u := e.Painter()
	t := output.Table{Titles: []string{"NODE", "TERM>", "INDEX>", "SNAPSHOT>", "SHOWN>", "REVISION>", "DIGEST", "AGE", "STATE", "DIR"},
		Paint: map[int]func(string) string{8: func(s string) string { return paintState(u, s) }}}
	wide := e.Flags.Output == output.FormatWide
	if wide {
		t.Titles[7] = "CHANGED" // the wide format shows a timestamp instead of an age
		t.Titles = append(t.Titles, "ID", "CLUSTER", "GENERATION>", "KEY")
	} else {
		t.Minor = []string{"SNAPSHOT", "DIGEST", "SHOWN", "REVISION"}
	}

	for i, s := range o.All {
		d := p.Directories[i]
		digest := d.Digest
		if !wide {
			digest = digest[:min(len(digest), output.ShortDigest)]
		}
		state := "damaged"
		switch {
		case s.Begun != 0:
			state = "unfinished"
		case s.Intact() && s.Ahead:
			state = "ahead"
		case s.Intact() && len(s.Faults) == 0:
			state = "intact"
		case s.Intact():
			state = "usable"
		case s.Gone != "":
			state = "removed"
		case s.Image != nil && s.Divergence == nil:
			state = "undecryptable"
		}

		row := []string{d.Node, number(d.LastTerm), number(d.LastIndex), number(d.SnapshotIndex), number(d.ShownIndex), number(d.Revision), digest, e.When(d.LastCommandAt), state, d.Dir}
		if wide {
			row = append(row, d.NodeID, d.ClusterID, number(d.Generation), map[bool]string{true: "valid", false: ""}[d.KeyOpens])
		}
		t.Rows = append(t.Rows, row)
	}

	return t
}

// number formats n for a table cell, which stays empty for 0.
func number(n uint64) string {
	if n == 0 {
		return ""
	}
	return strconv.FormatUint(n, 10)
}

// paintState adds a symbol and a color to the state of a directory.
func paintState(u output.Painter, s string) string {
	switch s {
	case "intact":
		return u.Color(output.Green, "● intact")
	case "damaged", "undecryptable", "removed":
		return u.Color(output.Red, "✗ "+s)
	}
	return u.Color(output.Yellow, "! "+s)
}

func votersText(o *recovery.Outlook) string {
	available := o.Voters - len(o.Missing)
	text := fmt.Sprintf("%d of %d available", available, o.Voters)
	if len(o.Missing) > 0 {
		var names []string
		for _, m := range o.Missing {
			names = append(names, cmp.Or(m.Name, m.ID))
		}
		text += ", missing " + strings.Join(names, ", ")
	}
	if restartSuffices(o) {
		return text + ": this is a majority, so start these nodes; no recovery is needed"
	}
	return text
}
