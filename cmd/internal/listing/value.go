package listing

import (
	"bytes"
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/pkg/store"
)

// text formats value as a cell of the column.
func (c Column) text(value json.RawMessage, when func(store.Time) string) string {
	if c.Count {
		return strconv.Itoa(count(value))
	}
	if c.spaced {
		return strings.Join(entries(value), " ")
	}
	if c.When != nil {
		when = c.When
	}
	if c.Moment {
		var t store.Time
		if json.Unmarshal(value, &t) == nil {
			return when(t)
		}
	}

	s := text(value)
	if c.Rewrite != nil {
		s = c.Rewrite(s)
	}
	return s
}

// count returns the length of a JSON list, or 0 for other values.
func count(value json.RawMessage) int {
	var list []json.RawMessage
	if json.Unmarshal(value, &list) != nil {
		return 0
	}
	return len(list)
}

// text formats a JSON value on one line: yes or no for a boolean, a,b for a list, a=1,b=2 for an
// object, and "" for null. Nested values remain JSON.
func text(value json.RawMessage) string {
	value = bytes.TrimSpace(value)
	if len(value) == 0 {
		return ""
	}

	switch value[0] {
	case 'n':
		return ""
	case 't', 'f':
		return output.YesNo(value[0] == 't')
	case '"':
		s, _ := output.Text(value)
		return s
	case '[', '{':
		return strings.Join(entries(value), ",")
	}

	return string(value)
}

// entries formats the elements of a list, or the fields of an object as NAME=VALUE. Other values have none.
func entries(value json.RawMessage) (all []string) {
	var list []json.RawMessage
	var object map[string]json.RawMessage
	switch {
	case json.Unmarshal(value, &list) == nil:
		for _, v := range list {
			all = append(all, inner(v))
		}
	case json.Unmarshal(value, &object) == nil:
		for name, v := range object {
			all = append(all, name+"="+inner(v))
		}
		slices.Sort(all)
	}
	return all
}

// inner formats an element of a list or an object.
func inner(value json.RawMessage) string {
	value = bytes.TrimSpace(value)
	if len(value) == 0 || (value[0] != '[' && value[0] != '{') {
		return text(value)
	}

	var line bytes.Buffer
	if json.Compact(&line, value) != nil {
		return string(value)
	}
	return line.String()
}
