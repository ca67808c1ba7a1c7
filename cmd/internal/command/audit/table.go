package audit

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/internal/activity/audit"
	"github.com/cpctl/cpctl/internal/activity/auditlines"
)

// table prints audit records as they arrive. Each column is as wide as its widest cell so far,
// so rows are buffered to get stable widths.
type table struct {
	env     *cli.Env
	wanted  *auditlines.Filter
	lines   int
	rows    [][]string
	layout  output.Layout
	narrow  bool // the first rows did not fit into the terminal
	started bool // rows have been printed
}

// manyNames limits the table rows for one audit record. A record normally gets one row for each
// object that it names. If it names more objects than this, it is summarized, unless a filter is set.
const manyNames = 20

// bufferedRows is the number of rows to buffer before printing.
const bufferedRows = 500

var (
	shortTitles = []string{"TIME", "NODE", "ACTOR", "TYPE", "TARGET", "RESULT"}
	causeTitles = []string{"WITH", "REQUEST"}                                 // added when searching for objects
	wideTitles  = []string{"INDEX", "REQUEST", "SOURCE", "SERIAL", "MESSAGE"} // added by -o wide
)

// narrowOrder is the column order for a narrow terminal. It omits the node and puts the target
// last, so that a long target does not shift other cells.
var narrowOrder = []int{0, 2, 3, 5, 4}

// inNarrowOrder reorders the standard cells of a row and appends any extra cells.
func inNarrowOrder(row []string) []string {
	cells := make([]string, 0, len(row))
	for _, i := range narrowOrder {
		cells = append(cells, row[i])
	}
	return append(cells, row[len(shortTitles):]...)
}

// add prints or buffers one audit record.
func (t *table) add(line string) error {
	t.lines++
	e := t.env
	if e.Flags.Output == output.FormatJSON {
		_, err := e.Out.Write(output.EscapeControls([]byte(line + "\n")))
		return err
	}
	if e.Flags.Output == output.FormatYAML {
		return e.Document(json.RawMessage(line))
	}

	var l audit.Line
	if err := json.Unmarshal([]byte(line), &l); err != nil {
		return err
	}
	names := t.wanted.Names(&l)
	if e.Flags.Output == output.FormatName {
		for _, name := range names {
			if name == "" { // some events, such as the start of a node, have no target
				continue
			}
			if err := e.Line(name); err != nil {
				return err
			}
		}
		return nil
	}

	if len(names) > manyNames && t.wanted == nil {
		names = []string{fmt.Sprintf("%s (%d)", l.Target, len(names))}
	}
	message := l.Message
	if l.Source == auditlines.Source {
		message = auditlines.Operation(&l)
	}
	for _, name := range names {
		row := []string{l.Time.UTC().Format(time.RFC3339), l.Node, l.Actor, l.Type, name, l.Result}
		switch {
		case e.Flags.Output == output.FormatWide:
			row[0] = l.Time.UTC().Format("2006-01-02T15:04:05.000000Z")
			row = append(row, strconv.FormatUint(l.Index, 10), l.RequestID, l.Source, l.Serial, message)
		case t.forObjects():
			row = append(row, auditlines.Operation(&l), l.RequestID)
		}
		t.rows = append(t.rows, row)
	}
	if len(t.rows) >= bufferedRows {
		return t.flush()
	}

	return nil
}

// forObjects reports whether the user is searching for specific objects. The table then shows the
// request that changed each of them.
func (t *table) forObjects() bool { return t.wanted != nil && len(t.wanted.Objects) > 0 }

// flush prints the buffered rows.
func (t *table) flush() error {
	if len(t.rows) == 0 {
		return nil
	}

	titles := slices.Clone(shortTitles)
	switch {
	case t.env.Flags.Output == output.FormatWide:
		titles = append(titles, wideTitles...)
	case t.forObjects():
		titles = append(titles, causeTitles...)
	}
	for _, row := range t.rows {
		for i, cell := range row {
			row[i] = cmp.Or(output.Clean(cell), "-")
		}
	}
	full := output.Table{Titles: titles, Rows: t.rows, Style: t.env.Style()}
	t.rows = nil
	if t.env.ForReading() {
		full.Shorten()
	}
	first := !t.started
	t.started = true

	if first && t.env.Flags.Output != output.FormatWide {
		trial := output.Layout{Columns: t.env.Width()}
		trial.Widen([][]string{titles})
		trial.Widen(full.Rows)
		t.narrow = !trial.Fits()
	}
	rows := t.arrange(full, first && !t.env.Flags.NoHeaders)
	t.layout.Columns = t.env.Width()
	t.layout.Widen(rows)
	if t.layout.Fits() || !t.env.WideForReading() {
		return t.layout.Write(t.env.Out, rows)
	}

	// Columns never shrink, so all later rows are blocks too.
	if !first {
		if err := t.env.Line(""); err != nil {
			return err
		}
	}
	return full.WriteBlocks(t.env.Out, t.env.Width())
}

// arrange returns the styled rows of a table, in the short form if the terminal is narrow.
func (t *table) arrange(full output.Table, withHeader bool) (rows [][]string) {
	titles := full.Titles
	if t.narrow {
		titles = inNarrowOrder(titles)
		titles[0] = "TIME (UTC)"
	}
	if withHeader {
		rows = append(rows, full.Style.Titles(titles))
	}
	for _, row := range full.Rows {
		row = slices.Clone(row)
		if t.narrow {
			row = inNarrowOrder(row)
			if at, err := time.Parse(time.RFC3339, row[0]); err == nil {
				row[0] = at.Format(time.Stamp)
			}
		}
		for i, cell := range row {
			row[i] = full.Style.Value(titles[i], cell)
		}
		rows = append(rows, row)
	}
	return rows
}
