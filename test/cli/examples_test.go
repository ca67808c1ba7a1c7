//go:build linux

package cli_test

import (
	"encoding/json"
	"fmt"
	"os"
	"reflect"
	"slices"

	"github.com/rogpeppe/go-internal/testscript"
	"go.yaml.in/yaml/v3"

	"github.com/cpctl/cpctl/internal/state/fields"
)

// examples implements the script command of the same name. It creates every example
// object of docs/fields.md, reads it back, and checks that the cluster stored the
// given values.
func examples(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 0 {
		ts.Fatalf("usage: examples")
	}

	names := map[string]string{"tenant": "slug", "client": "client_id", "scope": "name"}
	all := fields.Examples()
	for _, e := range all {
		file := ts.MkAbs(e.Name + ".yaml")
		ts.Check(os.WriteFile(file, []byte(e.YAML), 0o600))
		ts.Check(ts.Exec("cpctl", e.Kind, "create", "-f", file))

		var given, stored map[string]any
		ts.Check(yaml.Unmarshal([]byte(e.YAML), &given))
		ts.Check(ts.Exec("cpctl", e.Kind, "get", fmt.Sprint(given[names[e.Kind]]), "-t", "acme", "-o", "json"))
		ts.Check(json.Unmarshal([]byte(ts.ReadFile("stdout")), &stored))
		if lost := missing(given, stored); lost != "" {
			ts.Fatalf("%s: the cluster does not have %s as it was given", e.Name, lost)
		}
	}
	if len(all) < 7 {
		ts.Fatalf("only %d examples", len(all))
	}
}

// missing returns the first field of given that stored lacks or has with another
// value. It ignores the order of lists.
func missing(given, stored map[string]any) string {
	for name, want := range given {
		got := stored[name]
		switch want := want.(type) {
		case map[string]any:
			below, _ := got.(map[string]any)
			if lost := missing(want, below); lost != "" {
				return name + "." + lost
			}
		case []any:
			have, _ := got.([]any)
			if len(have) != len(want) || slices.ContainsFunc(want, func(v any) bool { return !slices.Contains(have, v) }) {
				return name
			}
		default:
			if !reflect.DeepEqual(got, want) {
				return name
			}
		}
	}
	return ""
}
