package prepare

import (
	"cmp"
	"strings"

	"github.com/cpctl/cpctl/internal/base/errtext"
	"github.com/cpctl/cpctl/pkg/applier"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// Completion is the result of turning a request into a command. It also holds the data needed to
// build the response.
type Completion struct {
	Ref     store.Ref         // the request's target
	Command *mutation.Command // nil if there is nothing to change

	op        mutation.Op
	created   uint64     // the document's create_revision; 0 if the command creates it
	differ    bool       // the caller asked for a diff
	before    []byte     // the document before the change; nil if the command creates it
	unchanged *store.Doc // the stored document, if it already matches the request
	notes     []string   // remarks for the caller
	warnings  []string   // about access, mirrors or ignored fields
	secret    string     // the generated secret, returned to the caller

	outcome     mutation.Outcome // overrides the operation's default outcome if not empty
	effectiveAt store.Time       // when a rotation takes effect
}

// addNote appends a sentence to the note for the caller.
func (c *Completion) addNote(note string) {
	if note != "" {
		c.notes = append(c.notes, note)
	}
}

// note returns [mutation.Answer.Note]. Warnings come last, because whatever follows one is printed as part of it.
func (c *Completion) note() string {
	parts := append([]string{strings.Join(c.notes, "; ")}, c.warnings...)
	return strings.TrimPrefix(strings.Join(parts, "; "+errtext.WarningPrefix), "; ")
}

// Answer returns the response for an applied command.
func (c *Completion) Answer(img *store.Image, index uint64, res applier.Result) (*mutation.Answer, error) {
	a := &mutation.Answer{
		Outcome:  cmp.Or(c.outcome, mutation.OutcomeOf(c.op)),
		Name:     c.Ref.String(),
		Note:     c.note(),
		Warnings: c.warnings,
		Secret:   c.secret,
		Index:    index,
		Revision: res.Revision,

		EffectiveAt: c.effectiveAt,
	}
	if a.Outcome == mutation.Deleted {
		a.Deleted = res.Names[:min(len(res.Names), mutation.MaxListed)]
		a.DeletedTotal = len(res.Names)
		return a, nil
	}

	for _, m := range c.Command.Mutations {
		if m.Ref() != c.Ref {
			continue
		}

		doc, err := c.document(img, &m, res.Revision)
		if err != nil {
			return nil, err
		}
		a.Document, err = store.View(doc)
		if err == nil && c.differ && c.before != nil {
			a.Difference, err = store.Difference(c.before, doc)
		}
		return a, err
	}

	return a, nil
}

// document returns the document as of revision, even if it has changed since.
func (c *Completion) document(img *store.Image, m *mutation.Mutation, revision uint64) ([]byte, error) {
	if d := img.Get(c.Ref.Path()); d != nil && d.Revision == revision {
		return d.Bytes, nil
	}
	return store.Stamp(m.Payload, cmp.Or(c.created, revision), revision)
}

// AnswerUnchanged returns the response for a request that changes nothing.
func (c *Completion) AnswerUnchanged(img *store.Image) *mutation.Answer {
	a := &mutation.Answer{
		Outcome:  mutation.Unchanged,
		Name:     c.Ref.String(),
		Note:     c.note(),
		Warnings: c.warnings,
		Index:    img.Index,
		Revision: img.Revision(),

		EffectiveAt: c.effectiveAt,
	}
	if c.unchanged == nil {
		return a
	}

	document, err := store.View(c.unchanged.Bytes)
	if err == nil {
		a.Document = document
		a.Revision = c.unchanged.Revision
	}
	return a
}
