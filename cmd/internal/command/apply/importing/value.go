package importing

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/cpctl/cpctl/internal/text"
	"github.com/cpctl/cpctl/pkg/store"
)

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }

// objects returns the objects of a list.
func objects(value any) (all []map[string]any) {
	list, _ := value.([]any)
	for _, item := range list {
		if object, isObject := item.(map[string]any); isObject {
			all = append(all, object)
		}
	}
	return all
}

// inside returns the member at a path, nil if there is none.
func inside(value any, path string) any {
	for name := range strings.SplitSeq(path, ".") {
		object, _ := value.(map[string]any)
		value = object[name]
	}
	return value
}

// entries returns the items of a list, or those of an object, each with its key as the field "entry name".
func entries(value any) (all []any) {
	all, _ = value.([]any)
	object, _ := value.(map[string]any)
	for _, key := range sortedKeys(object) {
		if item, isObject := object[key].(map[string]any); isObject {
			item["entry name"] = key
			all = append(all, item)
		}
	}
	return all
}

// isEmpty reports whether there is nothing in a field.
func isEmpty(value any) bool { return slices.Contains([]string{"", "[]", "{}"}, textOf(value)) }

// textOf returns a value as text.
func textOf(value any) string {
	switch v := value.(type) {
	case nil:
		return ""
	case string:
		return strings.TrimSpace(v)
	}
	return string(encoded(value))
}

func encoded(value any) []byte {
	b, _ := json.Marshal(value) // cannot fail: it was decoded from JSON
	return b
}

// numberOf returns a number without an exponent, 2592000 for 2.592e+06, and "" for other values.
func numberOf(value any) string {
	if n, err := strconv.ParseFloat(textOf(value), 64); err == nil {
		return strconv.FormatFloat(n, 'f', -1, 64)
	}
	return ""
}

// off are the texts of a switch that is off.
var off = []string{"false", "0", "no", "off"}

// isOn reports whether a field says something: it is no switch that is off, not none and not 0s.
func isOn(value any) bool {
	ttl, err := lifetime("", value)
	text := strings.ToLower(textOf(value))
	return !isEmpty(value) && !slices.Contains(off, text) && text != "none" && (err != nil || ttl != 0)
}

// words reads a list of texts, or a text with spaces or commas between its words.
func words(value any) (all []string) {
	list, isList := value.([]any)
	if !isList {
		text := strings.ReplaceAll(textOf(value), "##", " ") // of Keycloak
		return strings.FieldsFunc(text, func(r rune) bool { return strings.ContainsRune(" ,\r\n\t", r) })
	}
	for _, item := range list {
		all = append(all, textOf(item))
	}
	return slices.DeleteFunc(all, func(s string) bool { return s == "" })
}

// lifetime reads a length of time: a number of seconds, also as text, 1h30m, "2 days" or PT5M. The names of some
// fields say another unit. It is below 0 if it has no end.
func lifetime(field string, value any) (store.Duration, error) {
	s := cmp.Or(numberOf(value), textOf(value))
	switch field = plainName(field); {
	case numberOf(value) == "":
	case strings.HasPrefix(s, "-"):
		return -1, nil
	case strings.HasSuffix(field, "minutes"):
		s += "m"
	case strings.HasSuffix(field, "timetolive"): // of Spring
		s += "ms"
	}
	if count, inMonths := strings.CutSuffix(s, "M"); inMonths && !strings.HasPrefix(s, "P") { // of Authelia
		s = count + " months"
	}
	return store.ParseDuration(cmp.Or(text.Span(s), s))
}
