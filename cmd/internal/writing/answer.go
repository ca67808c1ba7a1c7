package writing

import (
	"encoding/json"
	"fmt"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/difference"
	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// ShowAnswer prints the answer to a write: the document, or one line.
func ShowAnswer(e *cli.Env, ans *mutation.Answer) error { return ShowAnswerAs(e, ans, ans.Name) }

// ShowAnswerAs is ShowAnswer for a change of a part of an object. what is the text for
// people, such as "secret s1 of client/acme/web".
func ShowAnswerAs(e *cli.Env, ans *mutation.Answer, what string) error {
	if ans.Note != "" {
		e.Note("%s", ans.Note)
	}
	if ans.Replayed {
		e.Note("%s: done before under this request id; this is the first answer", ans.Name)
	}
	if !ans.Published && !ans.DryRun && ans.Outcome != mutation.Unchanged {
		e.Note("%s: committed; the files of this node do not show it yet", ans.Name)
	}

	doc, err := answerDocument(ans)
	if err != nil {
		return err
	}
	return e.ShowUnless(ans.DryRun, doc, ans.Name, func() error {
		if err := e.Line(what + " " + outcomeText(ans)); err != nil {
			return err
		}
		if err := difference.WriteFields(e.Wrapped(), e.Painter(), ans.Difference); err != nil || ans.Secret == "" {
			return err
		}

		e.Note("the secret is shown this once")
		return e.Pairs([]output.Pair{{"client_secret", ans.Secret}})
	})
}

// outcomeText says what a write did, or would do.
func outcomeText(ans *mutation.Answer) string {
	if ans.DryRun {
		return "would be " + string(ans.Outcome) + " (dry run)"
	}
	return string(ans.Outcome)
}

// Document returns the JSON of an answer: the members of a value behind its kind, and more at the end.
func Document(kind string, value any, more ...output.Field) json.RawMessage {
	raw, _ := output.JSON(value) // what commands answer can be encoded
	members, _ := output.Members(raw)
	head := []output.Member{output.TextMember("format_version", store.FormatVersion), output.TextMember("kind", kind)}
	doc, _ := output.With(output.Object(append(head, members...)), more...)
	return doc
}

// Deletion is the JSON of a delete.
type Deletion struct {
	FormatVersion string   `json:"format_version"`
	Kind          string   `json:"kind"`                    // deletion
	Deleted       []string `json:"deleted"`                 // tenant/acme, ..., at most mutation.MaxListed
	DeletedTotal  int      `json:"deleted_total,omitempty"` // only if the list is cut
	Revision      uint64   `json:"revision"`
	Index         uint64   `json:"index"`
	Replayed      bool     `json:"replayed"`

	Saved    *mutation.Saved `json:"saved,omitempty"`     // the archive of a deleted tenant
	NotSaved string          `json:"not_saved,omitempty"` // why there is none
}

// ShowDeleted prints the answer to a delete.
func ShowDeleted(e *cli.Env, ans *mutation.Answer) error {
	d := Deletion{
		FormatVersion: store.FormatVersion,
		Kind:          "deletion",
		Deleted:       ans.Deleted,
		Revision:      ans.Revision,
		Index:         ans.Index,
		Replayed:      ans.Replayed,
		Saved:         ans.Saved,
		NotSaved:      ans.NotSaved,
	}
	if ans.DeletedTotal > len(ans.Deleted) {
		d.DeletedTotal = ans.DeletedTotal
	}
	if d.Deleted == nil {
		d.Deleted = []string{} // [], never null
	}
	if e.Flags.Output == cli.FormatJSON || e.Flags.Output == cli.FormatYAML {
		if ans.Note != "" {
			e.Note("%s", ans.Note)
		}
		return e.Document(d)
	}

	return ShowAnswer(e, ans)
}

// answerDocument returns the JSON of a write: the document as "get" prints it, with the
// metadata of the write. If the answer is a repeated one and the document has changed
// since, it has only the names.
func answerDocument(ans *mutation.Answer) (json.RawMessage, error) {
	doc := ans.Document
	if len(doc) == 0 || ans.Changed {
		doc = namesDocument(ans)
	}
	more := []output.Field{{"index", ans.Index}, {"replayed", ans.Replayed}, {"published", ans.Published}}
	if ans.Secret != "" {
		more = append(more, output.Field{"client_secret", ans.Secret})
	}
	if ans.EffectiveAt != 0 {
		more = append(more, output.Field{"effective_at", ans.EffectiveAt})
	}
	return output.With(doc, more...)
}

func namesDocument(ans *mutation.Answer) json.RawMessage {
	ref, err := store.ParseRef(ans.Name)
	if err != nil {
		return json.RawMessage(fmt.Sprintf(`{"format_version":%q,"revision":%d}`, store.FormatVersion, ans.Revision))
	}

	doc := []output.Member{output.TextMember("format_version", store.FormatVersion), output.TextMember("kind", ref.Kind)}
	switch ref.Kind {
	case "tenant":
		doc = append(doc, output.TextMember("slug", ref.Tenant))
	case "client":
		doc = append(doc, output.TextMember("tenant", ref.Tenant), output.TextMember("client_id", ref.Name))
	case "scope":
		doc = append(doc, output.TextMember("tenant", ref.Tenant), output.TextMember("name", ref.Name))
	case "key":
		doc = append(doc, output.TextMember("tenant", ref.Tenant), output.TextMember("kid", ref.Name))
	default:
		doc = append(doc, output.TextMember("tenant", ref.Tenant))
	}

	return output.Object(append(doc, output.Member{Name: "revision", Value: json.RawMessage(fmt.Sprint(ans.Revision))}))
}

// ShowObjects shows a difference, or what was done.
func ShowObjects(e *cli.Env, a *cluster.Applied, people func() error) error {
	defer NoteSideEffects(e, a.SideEffects, a.DryRun)
	return e.ShowObjects(a.DryRun || !a.Changes(), difference.New(a), difference.Summary(a), difference.Names(a), people)
}
