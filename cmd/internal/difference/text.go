package difference

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"sync"

	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/internal/base/parallel"
	"github.com/cpctl/cpctl/internal/base/phrase"
	"github.com/cpctl/cpctl/internal/login/loginreview"
	"github.com/cpctl/cpctl/pkg/plan"
	"github.com/cpctl/cpctl/pkg/store"
)

// signs maps each action to its diff marker.
var signs = map[plan.Action]string{plan.Create: "+", plan.Update: "~", plan.Delete: "-", plan.Adopt: "="}

// maxValue is the maximum number of characters shown for a value.
const maxValue = 160

// Text is a diff that is rendered in the background while the command waits for something else.
type Text struct {
	parts     []bytes.Buffer
	rendering sync.WaitGroup
}

// NewText starts rendering a diff of objects.
func NewText(u output.Painter, objects []plan.Object) *Text {
	const least = 256 // minimum number of objects per goroutine
	t := &Text{parts: make([]bytes.Buffer, parallel.Count(len(objects), least))}
	t.rendering.Go(func() {
		parallel.Parts(len(objects), least, func(part, from, to int) {
			for i := from; i < to; i++ {
				writeObject(&t.parts[part], u, &objects[i])
			}
		})
	})
	return t
}

// Write waits for rendering to finish and writes the diff to w.
func (t *Text) Write(w io.Writer) error {
	t.rendering.Wait()
	for i := range t.parts {
		if _, err := t.parts[i].WriteTo(w); err != nil {
			return err
		}
	}
	return nil
}

// Write writes a diff of objects to w.
func Write(w io.Writer, u output.Painter, objects []plan.Object) error {
	return NewText(u, objects).Write(w)
}

// WriteFields writes the field changes of one object.
func WriteFields(w io.Writer, u output.Painter, fields []plan.Field) error {
	var b bytes.Buffer
	for _, f := range fields {
		writeField(&b, u, plan.Update, f)
	}
	_, err := b.WriteTo(w)
	return err
}

func writeObject(b *bytes.Buffer, u output.Painter, o *plan.Object) {
	name := output.Clean(o.Name)
	if o.Action == plan.Adopt {
		name += "  (adopted, values unchanged)"
	}
	if o.UpdatedBy != "" {
		name += "  (last changed by " + output.Clean(o.UpdatedBy) + ")"
	}
	b.WriteString(u.Change(signs[o.Action], name) + "\n")
	for _, f := range o.Fields {
		writeField(b, u, o.Action, f)
	}
}

func writeField(b *bytes.Buffer, u output.Painter, action plan.Action, f plan.Field) {
	path := output.Clean(f.Path)
	switch effects := restrictionEffects(f); {
	case effects != nil:
		heading := path + ":"
		if action != plan.Create {
			heading = u.Change("~", heading)
		}
		fmt.Fprintf(b, "    %s\n", heading)
		for _, e := range effects {
			sign, text := "~", output.Clean(e.String())
			if e.After == loginreview.Everyone {
				sign, text = "-", text+" (RESTRICTION REMOVED)"
			} else if e.Before == loginreview.Everyone {
				sign = "+"
			}
			fmt.Fprintf(b, "        %s\n", u.Change(sign, text))
		}
	case f.Note != "":
		fmt.Fprintf(b, "    %s\n", u.Change("~", path+": "+f.Note))
	case action == plan.Create:
		fmt.Fprintf(b, "    %s: %s\n", path, value(f.New))
	case len(f.Added)+len(f.Removed) > 0:
		fmt.Fprintf(b, "    %s\n", u.Change("~", path+":"))
		for _, item := range f.Removed {
			fmt.Fprintf(b, "        %s\n", u.Change("-", value(item)))
		}
		for _, item := range f.Added {
			fmt.Fprintf(b, "        %s\n", u.Change("+", value(item)))
		}
	case isNone(f.Old):
		fmt.Fprintf(b, "    %s\n", u.Change("+", path+": "+value(f.New)))
	case isNone(f.New):
		fmt.Fprintf(b, "    %s\n", u.Change("-", path+": "+value(f.Old)))
	default:
		fmt.Fprintf(b, "    %s\n", u.Change("~", path+": "+replacement(f)))
	}
}

// restrictionEffects returns the effects of a change to login.restrict, and nil for any other field.
func restrictionEffects(f plan.Field) []loginreview.Effect {
	if f.Path != "login.restrict" {
		return nil
	}
	var before, after []store.Restriction
	_, _ = json.Unmarshal(f.Old, &before), json.Unmarshal(f.New, &after) // an absent list is empty
	return loginreview.Effects(before, after)
}

// Line formats a field change on one line.
func Line(f plan.Field) string {
	path := output.Clean(f.Path) + ": "
	switch effects := restrictionEffects(f); {
	case effects != nil:
		var items []string
		for _, e := range effects {
			items = append(items, output.Clean(e.String()))
		}
		return path + strings.Join(items, "; ")
	case f.Note != "":
		return path + f.Note
	case len(f.Added)+len(f.Removed) > 0:
		var items []string
		for _, item := range f.Removed {
			items = append(items, "- "+value(item))
		}
		for _, item := range f.Added {
			items = append(items, "+ "+value(item))
		}
		return path + strings.Join(items, ", ")
	case isNone(f.Old):
		return path + "+ " + value(f.New)
	case isNone(f.New):
		return path + "- " + value(f.Old)
	}
	return path + replacement(f)
}

// replacement formats the old and the new value. It uses JSON if they would look the same, as true and "true" do.
func replacement(f plan.Field) string {
	old, next := value(f.Old), value(f.New)
	if truncated := len(old) > maxValue; old == next && !truncated {
		old, next = output.Clean(output.OneLine(string(f.Old))), output.Clean(output.OneLine(string(f.New)))
	}
	return old + " -> " + next
}

// Elements formats the first few elements of a list and the number of remaining ones.
func Elements(list []json.RawMessage) string {
	const most = 3
	var names []string
	for _, item := range list[:min(len(list), most)] {
		names = append(names, value(item))
	}
	return phrase.SomeOf(names, len(list))
}

// isNone reports whether a field is absent or null.
func isNone(raw json.RawMessage) bool { return raw == nil || string(raw) == "null" }

// value formats a JSON value on one line. Non-empty strings are unquoted, and lists of strings are
// joined with commas.
func value(raw json.RawMessage) string {
	s := string(raw)
	var list []string
	if text, isText := output.Text(raw); isText && text != "" {
		s = text
	} else if json.Unmarshal(raw, &list) == nil && len(list) > 0 {
		s = strings.Join(list, ", ")
	}

	s = output.Clean(output.OneLine(s))
	if len(s) <= maxValue {
		return s
	}
	if runes := []rune(s); len(runes) > maxValue {
		s = string(runes[:maxValue]) + "..."
	}
	return s
}
