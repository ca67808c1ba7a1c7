package cli

import (
	"encoding/json"

	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/internal/activity/history"
	"github.com/cpctl/cpctl/pkg/store"
)

// Listing is the JSON output of a list command.
type Listing struct {
	FormatVersion string            `json:"format_version"`
	Kind          string            `json:"kind"`
	Index         uint64            `json:"index"`
	Items         []json.RawMessage `json:"items"`
	Continue      string            `json:"continue,omitempty"` // where to resume if --limit truncated the list

	// Begins is set if a query of the history reaches further back than the history does.
	Begins *history.Start `json:"begins,omitempty"`
}

// List prints a list of objects as one document, as names, or as a table, depending on -o. If the
// list is empty, it prints a note such as "no clients", using the noun in plural.
func (e *Env) List(l Listing, plural string, names func() []string, t func() output.Table) error {
	e.Skimmable = true
	l.FormatVersion = store.FormatVersion
	if l.Items == nil {
		l.Items = []json.RawMessage{} // encode as [] instead of null
	}

	switch {
	case e.PrintsDocuments():
		return e.Document(l)
	case len(l.Items) == 0:
		e.Note("no %s", plural)
		return nil
	case e.Flags.Output == output.FormatName:
		for _, name := range names() {
			if err := e.Line(name); err != nil {
				return err
			}
		}
		return nil
	}

	return e.Table(t())
}
