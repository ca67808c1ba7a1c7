package apply

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/difference"
	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/plan"
	"github.com/cpctl/cpctl/pkg/store"
)

// manyChanges is the number of changed objects above which a terminal gets a summary instead of the diff.
const manyChanges = 100

// summarizes reports whether an apply that changes the objects prints only a summary.
func (a *applyFlags) summarizes(objects []plan.Object) bool {
	return a.env.OutTerminal && a.env.Flags.Output == output.FormatTable && len(objects) > manyChanges
}

// showSummary prints the number of changes by kind of object.
func (a *applyFlags) showSummary(applied *cluster.Applied) error {
	actions := []plan.Action{plan.Create, plan.Update, plan.Delete, plan.Adopt}
	counts := map[string][4]int{} // by kind, in the order of actions
	tenants := map[string]bool{}
	for _, o := range applied.Objects {
		ref, err := store.ParseRef(o.Name)
		if err != nil {
			return err
		}
		row := counts[ref.Kind]
		if i := slices.Index(actions, o.Action); i >= 0 {
			row[i]++
		}
		counts[ref.Kind], tenants[ref.Tenant] = row, true
	}

	t := output.Table{Titles: []string{"KIND", "ADDED>", "CHANGED>", "DELETED>", "ADOPTED>"}}
	for _, kind := range store.Kinds {
		if row, found := counts[kind]; found {
			t.Rows = append(t.Rows, []string{kind, strconv.Itoa(row[0]), strconv.Itoa(row[1]), strconv.Itoa(row[2]), strconv.Itoa(row[3])})
		}
	}
	if err := a.env.Table(t); err != nil {
		return err
	}

	took := a.env.CurrentTime().Sub(a.started).Round(100 * time.Millisecond)
	lines := []string{
		"",
		difference.Summary(applied),
		fmt.Sprintf("revision %d, %s, %s; for each change, see: cpctl history", applied.Revision, output.Plural(len(tenants), "tenant"), took),
	}
	_, err := fmt.Fprintln(a.env.Wrapped(), cli.RepeatSelection(a.env, strings.Join(lines, "\n")))
	return err
}
