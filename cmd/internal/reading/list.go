package reading

import (
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/listing"
	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/pkg/store"
)

// Listed is an object in a list.
type Listed struct {
	Name     string // what -o name prints for the object
	Document json.RawMessage
}

// ListFlags holds the flags that filter and sort a list and select its columns.
type ListFlags struct {
	layout  listing.Layout
	All     bool // list all tenants
	Sort    string
	Columns string
	Within  cli.Duration // --expiring; 0 disables the filter

	expiring   *pflag.Flag
	selectors  []string // the values of --field-selector
	conditions []listing.Condition
	by         listing.Column // the column of --sort
	descending bool
	Shown      []listing.Column
}

// NewListFlags adds the flags to a command.
func NewListFlags(cmd *cobra.Command, layout listing.Layout) *ListFlags {
	a := &ListFlags{layout: layout}
	fs := cmd.Flags()
	fs.StringVar(&a.Sort, "sort", "", "sort by `FIELD`, a column or JSON field; use -FIELD for descending order")
	fs.StringVar(&a.Columns, "columns", "", "show the columns `A,B,C`; also accepts JSON fields such as "+layout.Example)
	cli.CompleteFlag(cmd, "sort", cli.CompleteWords(layout.Names()...))
	cli.CompleteFlag(cmd, "columns", completeColumns(layout))
	return a
}

// AddAllTenants adds the --all-tenants flag.
func (a *ListFlags) AddAllTenants(cmd *cobra.Command) {
	cmd.Flags().BoolVarP(&a.All, "all-tenants", "A", false, "list across all tenants")
}

// Check validates the flags and resolves the column names.
func (a *ListFlags) Check(e *cli.Env) error {
	if a.All && e.Flags.TenantGiven {
		return cli.Usagef("-t and --all-tenants cannot be used together")
	}
	if a.expiring != nil && a.expiring.Changed && a.Within <= 0 {
		return cli.Usagef("--expiring must be greater than zero")
	}

	for _, selector := range a.selectors {
		if err := a.parseSelector(e, selector); err != nil {
			return err
		}
	}
	if a.Sort != "" {
		name, descending := strings.CutPrefix(a.Sort, "-")
		by, err := a.column("sort", name)
		if err != nil {
			return err
		}
		a.by = by
		a.descending = descending
	}

	if a.Columns == "" {
		shown := listing.Plain
		if e.Flags.Output == output.FormatWide {
			shown = listing.Wide
		} else if e.OutTerminal {
			shown |= listing.Terminal
		}
		if e.WideForReading() {
			shown |= listing.Detailed
		}
		if a.All {
			shown |= listing.AllTenants
		}
		a.Shown = a.layout.Default(shown)
		return nil
	}
	if !e.PrintsTable() {
		return cli.Usagef("--columns applies only to tables and cannot be used with -o %s", store.ShellWord(e.Flags.Output))
	}

	for name := range strings.SplitSeq(a.Columns, ",") {
		column, err := a.column("columns", strings.TrimSpace(name))
		if err != nil {
			return err
		}
		a.Shown = append(a.Shown, column)
	}
	return nil
}

func (a *ListFlags) column(flag, name string) (listing.Column, error) {
	column, found := a.layout.Find(name)
	if found {
		return column, nil
	}

	err := cli.Usagef("--%s: %q is neither a column nor a field", flag, name)
	if near := store.Suggest(name, a.layout.Names()); near != "" {
		return column, err.WithHint("did you mean %q?", near)
	}
	return column, err.WithHint("the columns are %s; fields are named as in -o json", strings.Join(a.layout.Titles(), ", "))
}

// Needs reports whether a field is used for filtering, for sorting or in a column of the table.
func (a *ListFlags) Needs(e *cli.Env, field string) bool {
	shown := e.PrintsTable() && slices.ContainsFunc(a.Shown, func(c listing.Column) bool { return c.Field == field })
	filtered := slices.ContainsFunc(a.conditions, func(c listing.Condition) bool { return c.Column.Field == field })
	return shown || filtered || a.by.Field == field
}

// FilterAndSort applies --field-selector and --sort.
func (a *ListFlags) FilterAndSort(e *cli.Env, objects []Listed) ([]Listed, error) {
	objects, err := a.filter(e, objects)
	if err != nil || a.Sort == "" {
		return objects, err
	}

	places, err := listing.Order(documents(objects), a.by, a.descending)
	if err != nil {
		return nil, err
	}

	sorted := make([]Listed, len(objects))
	for i, place := range places {
		sorted[i] = objects[place]
	}
	return sorted, nil
}

// List prints objects in the order of --sort.
func (a *ListFlags) List(e *cli.Env, l cli.Listing, plural string, objects []Listed) error {
	sorted, err := a.FilterAndSort(e, objects)
	if err != nil {
		return err
	}
	return a.Print(e, l, plural, sorted)
}

// Print prints objects in the requested format.
func (a *ListFlags) Print(e *cli.Env, l cli.Listing, plural string, objects []Listed) error {
	l.Items = documents(objects)
	names := func() []string {
		all := make([]string, len(objects))
		for i, o := range objects {
			all[i] = o.Name
		}
		return all
	}

	var t output.Table
	if e.PrintsTable() {
		for i, c := range a.Shown {
			if c.Moment && !c.Age {
				a.Shown[i].When = func(t store.Time) string { return e.Deadline(t) }
			}
		}
		var err error
		t, err = listing.Table(a.Shown, l.Items, e.When)
		if err != nil {
			return err
		}
		if a.Columns != "" || e.Flags.Output == output.FormatWide { // never drop columns that the user requested
			t.Minor = nil
		}
	}
	return e.List(l, plural, names, func() output.Table { return t })
}

// AddExpiring adds the --expiring flag.
func (a *ListFlags) AddExpiring(cmd *cobra.Command, plural string) {
	cmd.Flags().Var(&a.Within, "expiring", "list only "+plural+" that expire within `DURATION`, such as 30d")
	a.expiring = cmd.Flags().Lookup("expiring")
	a.expiring.DefValue = "" // without the flag, nothing is filtered
}

// Keeps reports whether an item with the expiration time end passes the --expiring filter. The filter
// excludes items that have already expired, and items that never expire, for which end is zero.
func (a *ListFlags) Keeps(e *cli.Env, end store.Time) bool {
	if a.Within == 0 {
		return true
	}
	left := end.Std().Sub(e.CurrentTime())
	return end != 0 && left > 0 && left <= time.Duration(a.Within)
}

func documents(objects []Listed) []json.RawMessage {
	docs := make([]json.RawMessage, len(objects))
	for i, o := range objects {
		docs[i] = o.Document
	}
	return docs
}

// completeColumns completes the last name in a comma-separated list.
func completeColumns(layout listing.Layout) cli.Completer {
	return func(_ *cobra.Command, _ []string, to string) ([]cobra.Completion, cobra.ShellCompDirective) {
		before := to[:strings.LastIndex(to, ",")+1]
		var fit []cobra.Completion
		for _, name := range layout.Names() {
			if strings.HasPrefix(before+name, to) {
				fit = append(fit, before+name)
			}
		}
		return fit, cobra.ShellCompDirectiveNoFileComp | cobra.ShellCompDirectiveNoSpace
	}
}
