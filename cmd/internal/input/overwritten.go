package input

import (
	"bytes"
	"cmp"
	"encoding/json"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/internal/base/jsontree"
)

// This file rejects flags that would overwrite each other, such as --label a=1 --label a=2, or
// --name A --set client_name=B. Flags may still override values from -f.

// given records the field values set by flags, in the order in which they take effect. The zero
// value is ready to use.
type given struct {
	values map[string]json.RawMessage // keyed by field path
	below  map[string]string          // maps an enclosing object's path to the first field set inside it
}

// add records a value. It fails if the value would overwrite an earlier one.
func (g *given) add(path string, value json.RawMessage) error {
	var compact bytes.Buffer
	if err := json.Compact(&compact, value); err != nil {
		return err
	}

	value = compact.Bytes()

	if earlier, twice := g.values[path]; twice && !bytes.Equal(earlier, value) {
		return cli.Usagef("%s is set to both %s and %s", path, string(earlier), string(value)).
			WithHint("remove one of the flags")
	}
	if earlier, replaces := g.below[path]; replaces {
		return cli.Usagef("--set %s would replace %s, which is also set", path, earlier).
			WithHint("set the parent field first, or remove one of the flags")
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

// parents returns the paths of the objects that enclose the field at path. Dots in label and
// annotation keys are not separators.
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
