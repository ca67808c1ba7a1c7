package input

import (
	"bytes"
	"cmp"
	"encoding/json"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/internal/jsontree"
)

// This file refuses a value that a later flag of the same command would replace:
// --label a=1 --label a=2, or --name A --set client_name=B. Flags do replace what
// the document of -f says.

// given collects the values that flags give to fields, in the order in which they
// take effect. The zero value is empty.
type given struct {
	values map[string]json.RawMessage // by path
	below  map[string]string          // for each parent of a path, the first path below it
}

// add notes one more value. It is refused if an earlier one would be lost.
func (g *given) add(path string, value json.RawMessage) error {
	var compact bytes.Buffer
	if err := json.Compact(&compact, value); err != nil {
		return err
	}

	value = compact.Bytes()

	if earlier, twice := g.values[path]; twice && !bytes.Equal(earlier, value) {
		return cli.Usagef("%s takes one value and has two, %s and %s", path, earlier, value).
			WithHint("leave one of them out")
	}
	if earlier, replaces := g.below[path]; replaces {
		return cli.Usagef("--set %s would replace %s, which is given too", path, earlier).
			WithHint("set the whole first, or leave one of them out")
	}

	if g.values == nil {
		g.values, g.below = map[string]json.RawMessage{}, map[string]string{}
	}
	g.values[path] = value
	for _, parent := range parents(path) {
		g.below[parent] = cmp.Or(g.below[parent], path)
	}
	return nil
}

// parents returns the paths of the objects that contain the field at a path. The keys of
// labels and annotations have dots of their own.
func parents(path string) (all []string) {
	for i := 0; i < len(path) && len(all) < jsontree.MaxDepth; i++ {
		if path[i] != '.' {
			continue
		}
		all = append(all, path[:i])
		if path[:i] == "labels" || path[:i] == "annotations" {
			break
		}
	}
	return all
}
