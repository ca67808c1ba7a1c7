package writing

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// flatMaps are the fields below which the rest of a path is a single key; see [store.Element].
var flatMaps = []string{"labels", "annotations", "workload.claims"}

// warnOfDottedKeys warns about each path of --set or --add that seems to name a key with a dot. cpctl prints the
// setting "ui.theme" as settings.ui.theme, but that path leads to "theme" in the object "ui".
func warnOfDottedKeys(e *cli.Env, req *mutation.Request, ans *mutation.Answer) {
	elements := slices.Concat(req.Set, req.Add)
	var doc map[string]any
	if len(elements) == 0 || json.Unmarshal(ans.Document, &doc) != nil {
		return
	}
	for _, element := range elements {
		if parent, key := missedKey(doc, element.Path); key != "" {
			cli.Warn(e, cli.UnlessQuiet, "%s: the path %s misses the key %q, because each dot begins a nested field; to change that key, pass --set %s",
				ans.Name, element.Path, key, store.ShellWord(fmt.Sprintf("%s={%q:VALUE}", parent, key)))
		}
	}
}

// missedKey returns a key in doc that equals several consecutive steps of path, and the path of the object that has
// it. Both are empty if there is none.
func missedKey(doc map[string]any, path string) (parent, key string) {
	steps := strings.Split(path, ".")
	for i, step := range steps {
		parent = strings.Join(steps[:i], ".")
		if slices.Contains(flatMaps, parent) {
			break
		}
		for end := i + 2; end <= len(steps); end++ {
			key = strings.Join(steps[i:end], ".")
			if _, exists := doc[key]; exists {
				return parent, key
			}
		}
		doc, _ = doc[step].(map[string]any)
	}
	return "", ""
}
