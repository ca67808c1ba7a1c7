package reading

import (
	"encoding/json"
	"slices"

	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/listing"
	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/pkg/store"
)

// The command applies --field-selector itself, so that it works with archives and with nodes of any version.

// FieldSelectorHelp describes --field-selector, for the help of a command.
const FieldSelectorHelp = `-l matches only labels. --field-selector matches the columns and fields that --columns accepts.
Write NAME=VALUE, NAME==VALUE or NAME!=VALUE, and separate several terms with commas. All of them
must match. For a field that is a list, = matches if any entry has the value, and != matches if no
entry has it.

NAME alone finds the objects that have a value, and !NAME those that have none. In a value, *
matches any text. Booleans are true, false, yes or no. Put a backslash before a literal comma,
equals sign, asterisk or backslash. An empty or impossible value causes a warning.`

// AddFieldSelector adds the --field-selector flag.
func (a *ListFlags) AddFieldSelector(cmd *cobra.Command) {
	cmd.Flags().StringArrayVar(&a.selectors, "field-selector", nil, "filter by column or field, as `NAME=VALUE` or NAME!=VALUE (repeatable: all must match)")
	cli.CompleteFlag(cmd, "field-selector", completeColumns(a.layout))
}

// HasFieldSelector reports whether --field-selector is set.
func (a *ListFlags) HasFieldSelector() bool { return len(a.selectors) > 0 }

// parseSelector adds the conditions of one --field-selector.
func (a *ListFlags) parseSelector(e *cli.Env, selector string) error {
	if selector == "" {
		return cli.Usagef("--field-selector is empty").WithHint("check for an unset variable, or omit the flag to list everything")
	}
	terms, err := listing.ParseSelector(selector)
	if err != nil {
		return cli.Usagef("--field-selector: %v", err).
			WithHint(`write NAME=VALUE, NAME!=VALUE, NAME or !NAME, with commas between terms; in a value, the escapes are \, \= \* and \\`)
	}
	for _, term := range terms {
		column, err := a.column("field-selector", term.Name)
		if err != nil {
			return err
		}
		condition, err := a.layout.Condition(column, term)
		if err != nil {
			return cli.Usagef("--field-selector: %v", err)
		}
		if doubt := a.layout.Doubt(condition); doubt != "" {
			if err := cli.WarnOrStop(e, cli.Stop, cli.UnlessQuiet, "%s", doubt); err != nil {
				return err
			}
		}
		a.conditions = append(a.conditions, condition)
	}
	return nil
}

// filter returns the objects that match --field-selector.
func (a *ListFlags) filter(e *cli.Env, objects []Listed) ([]Listed, error) {
	if len(a.conditions) == 0 {
		return objects, nil
	}
	if err := a.warnOfMistakenID(e, objects); err != nil {
		return nil, err
	}
	if err := a.warnOfMisspelledLabel(e, objects); err != nil {
		return nil, err
	}
	// Env.When would make the result depend on the output format.
	age := func(t store.Time) string { return output.Span(max(e.CurrentTime().Sub(t.Std()), 0)) }

	var matching []Listed
	for _, o := range objects {
		matches, err := listing.Matches(a.conditions, o.Document, age)
		if err != nil {
			return nil, err
		}
		if matches {
			matching = append(matching, o)
		}
	}
	return matching, nil
}

// warnOfMistakenID stops at a term such as name!=acme, which does not spare the tenant with that slug.
func (a *ListFlags) warnOfMistakenID(e *cli.Env, objects []Listed) error {
	for _, c := range a.conditions {
		if i := slices.IndexFunc(objects, func(o Listed) bool { return c.MistakesID(o.Document) }); i >= 0 {
			column := "id"
			if a.layout.Kind == kinds.Tenant {
				column = "slug"
			}
			return cli.WarnOrStop(e, cli.Stop, cli.UnlessQuiet, "%s is the display name, so it does not identify %s\nuse %s instead", c.Name, objects[i].Name, column)
		}
	}
	return nil
}

// warnOfMisspelledLabel stops at a term such as labels.kep!=true, which spares no object.
func (a *ListFlags) warnOfMisspelledLabel(e *cli.Env, objects []Listed) error {
	docs := make([]json.RawMessage, len(objects))
	for i, o := range objects {
		docs[i] = o.Document
	}
	for _, c := range a.conditions {
		if near := c.SimilarLabel(docs); near != "" {
			return cli.WarnOrStop(e, cli.Stop, cli.UnlessQuiet, "no object has %s, so that term selects all of them\ndid you mean labels.%s?", c.Name, near)
		}
	}
	return nil
}
