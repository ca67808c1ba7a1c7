package listing

import (
	"bytes"
	"cmp"
	"encoding/json"
	"slices"
	"strconv"
	"time"

	"github.com/cpctl/cpctl/pkg/store"
)

// Order returns the indexes of docs, stably sorted by a column. Documents without a value come last
// in both directions.
func Order(docs []json.RawMessage, by Column, descending bool) ([]int, error) {
	keys := make([]key, len(docs))
	places := make([]int, len(docs))
	for i, doc := range docs {
		var members map[string]json.RawMessage
		if err := json.Unmarshal(doc, &members); err != nil {
			return nil, err
		}
		keys[i] = by.key(by.field(members))
		places[i] = i
	}

	if by.Age {
		descending = !descending // a later time is a lower age
	}
	slices.SortStableFunc(places, func(a, b int) int { return compare(keys[a], keys[b], descending) })
	return places, nil
}

// key is a sort key.
type key struct {
	kind   int
	number float64 // a number, a duration in seconds, or the length of a list
	text   string
}

// Kinds of sort keys, in ascending order.
const (
	numeric = iota
	timed
	textual
	missing
)

func compare(a, b key, descending bool) int {
	if a.kind == missing || b.kind == missing {
		return cmp.Compare(a.kind, b.kind)
	}

	order := cmp.Or(cmp.Compare(a.kind, b.kind), cmp.Compare(a.number, b.number), cmp.Compare(a.text, b.text))
	if descending {
		return -order
	}
	return order
}

func (c Column) key(value json.RawMessage) key {
	value = bytes.TrimSpace(value)
	if len(value) > 0 && value[0] == '[' {
		return key{kind: numeric, number: float64(count(value))}
	}

	s := text(value)
	if s == "" {
		return key{kind: missing}
	}
	if c.Rewrite != nil {
		return key{kind: textual, text: c.Rewrite(s)}
	}
	if value[0] != '"' {
		if n, err := strconv.ParseFloat(s, 64); err == nil {
			return key{kind: numeric, number: n}
		}
		return key{kind: textual, text: s}
	}

	if t, err := time.Parse(time.RFC3339Nano, s); err == nil {
		return key{kind: timed, text: t.UTC().Format("2006-01-02T15:04:05.000000000")}
	}
	if d, err := store.ParseDuration(s); err == nil {
		return key{kind: numeric, number: time.Duration(d).Seconds()}
	}
	return key{kind: textual, text: s}
}
