package listing

import (
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/internal/state/fields"
	"github.com/cpctl/cpctl/pkg/store"
)

// This file finds conditions that are valid, but probably not what the user meant. With != or an unset
// variable, such a condition selects the objects that it should spare.

// Doubt returns why a condition is probably a mistake, or "".
func (l Layout) Doubt(c Condition) string {
	present, missing := store.ShellWord(c.Name), store.ShellWord("!"+c.Name)
	switch {
	case c.bare:
		return ""
	case c.pattern.isEmpty() && c.negated:
		return fmt.Sprintf("%s!= has an empty value\ncheck for an unset variable, or write %s to require a value", c.Name, present)
	case c.pattern.isEmpty():
		return fmt.Sprintf("%s= has an empty value\ncheck for an unset variable, or write %s to select objects without one", c.Name, missing)
	case !c.isList && slices.Equal(c.pattern, pattern{"", ""}):
		return fmt.Sprintf("* also matches a missing value, so it selects every object\ncheck for an unset variable, or write %s to require a value", present)
	case c.Column.Count, c.Column.Rewrite != nil, c.Column.Format != nil: // the schema does not describe such a column
		return ""
	}

	field, _ := fields.Lookup(l.Kind, c.Column.Field) // an unknown field has no limits
	value, isLiteral := strings.Join(c.pattern, "*"), len(c.pattern) == 1
	if field.Values != nil && !slices.ContainsFunc(field.Values, c.pattern.matches) {
		return fmt.Sprintf("%s is never %q\nits values are %s", c.Name, value, strings.Join(field.Values, ", "))
	}
	if field.Type == store.TypeString && field.Form != nil && isLiteral && !hasForm(value, field.Form) {
		return fmt.Sprintf("%s is never %q\nit must be %s", c.Name, value, field.Form.Words)
	}
	return ""
}

// hasForm reports whether value has the syntax of form, or of one of its alternatives.
func hasForm(value string, form *store.Form) bool {
	return form != nil && (regexp.MustCompile(form.Pattern).MatchString(value) || hasForm(value, form.Or))
}

// MistakesID reports whether the condition compares the column NAME with the slug or ID of doc, although
// that column shows a different display name.
func (c Condition) MistakesID(doc json.RawMessage) bool {
	if !strings.EqualFold(c.Name, "name") || len(c.pattern) != 1 {
		return false
	}
	var members map[string]json.RawMessage
	if output.RefOf(doc).Name != c.pattern[0] || json.Unmarshal(doc, &members) != nil {
		return false
	}
	return text(c.Column.field(members)) != c.pattern[0]
}

// SimilarLabel is for a condition that selects the objects without some label. If none of docs has that label,
// it returns a similar one that they have, or else "". A label that is merely not in use yet is no reason for doubt.
func (c Condition) SimilarLabel(docs []json.RawMessage) string {
	key, isLabel := strings.CutPrefix(c.Column.Field, "labels.")
	selectsUnlabeled := c.negated != c.pattern.isEmpty()
	if !isLabel || !selectsUnlabeled {
		return ""
	}
	used := map[string]string{}
	for _, doc := range docs {
		var object struct{ Labels map[string]string }
		_ = json.Unmarshal(doc, &object) // Matches reports an invalid document
		maps.Copy(used, object.Labels)
	}
	if _, exists := used[key]; exists {
		return ""
	}
	// Short labels, such as pr and os, resemble each other by chance.
	if near := store.Suggest(key, slices.Sorted(maps.Keys(used))); max(len(key), len(near)) > 3 {
		return near
	}
	return ""
}
