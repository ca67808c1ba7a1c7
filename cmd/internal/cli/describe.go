package cli

import (
	"bytes"
	"encoding/json"
	"strings"
	"time"

	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/internal/state/fields"
	"github.com/cpctl/cpctl/pkg/store"
)

// Describe prints a document with one field per line, as a dotted path and a value, in document
// order. The table format omits empty fields and shows times as ages. The wide format shows
// everything.
func Describe(e *Env, doc json.RawMessage) error {
	var lines []output.Pair
	if err := flatten(e, &lines, "", doc); err != nil {
		return err
	}

	if e.OutTerminal {
		kind := output.RefOf(doc).Kind
		for i, line := range lines {
			lines[i][1] = InDays(kind, line[0].(string), line[1].(string))
		}
	}

	return e.Description(lines)
}

// InDays rewrites the value of a field if it is a duration of whole days, such as 720h to 30d. Labels and other
// text that only looks like a duration are left alone.
func InDays(kind, path, value string) string {
	if f, ok := fields.Lookup(kind, path); !ok || f.Type != store.TypeDuration {
		return value
	}
	d, err := store.ParseDuration(value)
	if days, whole := output.Days(time.Duration(d)); err == nil && whole {
		return days
	}
	return value
}

// flatten appends the fields of doc to lines, prefixing their names with path.
func flatten(e *Env, lines *[]output.Pair, path string, doc json.RawMessage) error {
	all, err := output.Members(doc)
	if err != nil {
		return err
	}

	for _, m := range all {
		if path == "" && (m.Name == "format_version" || m.Name == "kind") && e.Flags.Output != output.FormatWide {
			continue
		}

		at := strings.TrimPrefix(path+"."+m.Name, ".")
		if m.Value[0] == '{' && string(m.Value) != "{}" {
			if err := flatten(e, lines, at, m.Value); err != nil {
				return err
			}
			continue
		}

		values, err := fieldValues(e, m.Name, m.Value)
		if err != nil {
			return err
		}
		if len(values) == 0 && e.Flags.Output == output.FormatWide {
			values = []string{""}
		}
		for i, v := range values {
			if i > 0 {
				at = "" // print the name of a list only once
			}
			*lines = append(*lines, output.Pair{at, v})
		}
	}

	return nil
}

// fieldValues formats a field value. It returns no lines for an empty value and one line per
// element for a list.
func fieldValues(e *Env, name string, raw json.RawMessage) ([]string, error) {
	switch raw[0] {
	case '"':
		var s string
		if err := json.Unmarshal(raw, &s); err != nil || s == "" {
			return nil, err
		}
		if strings.HasSuffix(name, "_at") {
			var t store.Time
			if json.Unmarshal(raw, &t) == nil {
				return []string{e.Ago(t)}, nil
			}
		}

		return []string{s}, nil
	case '[':
		var items []json.RawMessage
		if err := json.Unmarshal(raw, &items); err != nil {
			return nil, err
		}

		var lines []string
		for _, item := range items {
			if item[0] == '{' {
				lines = append(lines, inlineObject(e, item))
				continue
			}

			v, err := fieldValues(e, "", item)
			if err != nil {
				return nil, err
			}
			lines = append(lines, strings.Join(v, " "))
		}

		return lines, nil
	case '{', 'n': // an empty object or null
		return nil, nil
	}

	return []string{string(raw)}, nil
}

// inlineObject formats the non-empty fields of an object on one line.
func inlineObject(e *Env, doc json.RawMessage) string {
	all, err := output.Members(doc)
	if err != nil {
		return string(doc)
	}

	var words []string
	for _, m := range all {
		if m.Value[0] == '{' || m.Value[0] == '[' {
			var b bytes.Buffer
			if json.Compact(&b, m.Value) == nil {
				words = append(words, m.Name+"="+b.String())
			}
			continue
		}
		if v, err := fieldValues(e, m.Name, m.Value); err == nil && len(v) == 1 {
			words = append(words, m.Name+"="+v[0])
		}
	}

	return strings.Join(words, "  ")
}

// ObjectName returns the full name of an object: tenant/acme, client/acme/web.
func ObjectName(ref store.Ref) string {
	switch ref.Kind {
	case kinds.Tenant, kinds.Keyset, kinds.JWKS: // these kinds are named by their tenant alone, so drop the repeated slug
		ref.Name = ""
	}
	return ref.String()
}
