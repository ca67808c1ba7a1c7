package manifest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/internal/login/loginreview"
	"github.com/cpctl/cpctl/internal/login/loginrules"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
)

// The leader accepts some values that are almost certainly mistakes: a placeholder that was not filled, and a deny
// rule that can match nobody. Commands stop before they store one. A value that is stored already blocks nothing.

// A SuspectValue is such a value in the input for one object.
type SuspectValue struct {
	path            []string // field names, without list indexes
	value           any
	mistake, advice string
}

// SuspectPlaceholders returns the document's [Document.Placeholders], except for those in free-form fields, which
// may be the user's own templates. d may be nil.
func (d *Document) SuspectPlaceholders() (suspects []SuspectValue) {
	if d == nil {
		return nil
	}
	for _, p := range d.Placeholders() {
		if isFreeForm(p.steps) {
			continue
		}
		suspect := SuspectValue{
			value:   p.value,
			mistake: fmt.Sprintf("%s: %s: %s would be stored as text", p.Where(), p.Path, p.Text),
			advice:  fmt.Sprintf("to fill it in, pass --values FILE to diff and apply; if you mean that text, write $%s", p.Text),
		}
		for _, s := range p.steps {
			if s.index < 0 {
				suspect.path = append(suspect.path, s.name)
			}
		}
		suspects = append(suspects, suspect)
	}
	return suspects
}

// SuspectDenyRules returns the rules of login.deny that "session revoke" would refuse as claims. value is a tenant's
// field at path, or an element of that field, or the whole document if path is empty.
func SuspectDenyRules(slug, path string, value json.RawMessage) (suspects []SuspectValue) {
	const denyPath = "login.deny"
	rest, isAbove := strings.CutPrefix(denyPath, path)
	if !isAbove {
		return nil
	}
	for _, found := range valuesAt(value, strings.FieldsFunc(rest, func(r rune) bool { return r == '.' })) {
		claims, _ := found.(map[string]any) // the leader rejects other types
		rule := loginrules.Rule{}
		for name, claim := range claims {
			rule[name], _ = claim.(string)
		}
		if loginreview.CheckRevocation(slug, rule) == nil {
			continue
		}
		reason, advice := "the value is not one plain email address", `write only the address, as in {"email": "ana@acme.example"}`
		if loginreview.IsPattern(rule) {
			reason, advice = "rules have no wildcards", "add a rule for each person, or for a group"
		}
		suspects = append(suspects, SuspectValue{
			path:    strings.Split(denyPath, "."),
			value:   found,
			mistake: fmt.Sprintf("tenant/%s: the rule %s of login.deny would lock nobody out, because %s", slug, loginreview.Rules(rule), reason),
			advice:  advice,
		})
	}
	return suspects
}

// WarnOfNewValues stops at the first of an object's suspect values that the cluster has not stored yet. With
// --stop-on-warning=false, it leaves the warnings to the leader and the caller, which also cover stored values.
func WarnOfNewValues(ctx context.Context, e *cli.Env, c cli.Cluster, object store.Ref, suspects []SuspectValue) error {
	if len(suspects) == 0 || !cli.StopsOnWarning(e) {
		return nil
	}
	var stored json.RawMessage
	if object.Name != "" { // otherwise, the leader generates a new one
		r, err := c.Get(ctx, cluster.GetRequest{Kind: object.Kind, Tenant: object.Tenant, Name: object.Name})
		if err == nil {
			stored = r.Document
		} else if !errors.Is(err, store.ErrNotFound) {
			return err
		}
	}

	for _, s := range suspects {
		if !slices.ContainsFunc(valuesAt(stored, s.path), func(v any) bool { return reflect.DeepEqual(v, s.value) }) {
			return cli.WarnOrStop(e, cli.StopAfterPreview, cli.UnlessQuiet, "%s\n%s", s.mistake, s.advice)
		}
	}
	return nil
}

// valuesAt returns the decoded values at path in doc. Each list on the way stands for all its elements.
func valuesAt(doc json.RawMessage, path []string) (found []any) {
	var walk func(value any, path []string)
	walk = func(value any, path []string) {
		if list, isList := value.([]any); isList {
			for _, element := range list {
				walk(element, path)
			}
		} else if len(path) == 0 {
			found = append(found, value)
		} else if object, isObject := value.(map[string]any); isObject {
			walk(object[path[0]], path[1:])
		}
	}
	var root any
	if json.Unmarshal(doc, &root) == nil { // doc may be missing
		walk(root, path)
	}
	return found
}
