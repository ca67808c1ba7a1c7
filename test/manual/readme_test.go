//go:build integration

package manual_test

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

// The README's cluster commands work as printed, and leave the shell as they found it.
func TestReadmeRunsACluster(t *testing.T) {
	t.Parallel()
	pasteSteps(t, slices.DeleteFunc(allBlocks(t, "README.md"), func(b block) bool { return b.heading != "Run a cluster" }))
}

func TestHelpExamplesRunAsPrinted(t *testing.T) {
	t.Parallel()
	w := open(t)
	help, err := w.run("cpctl --help")
	if err != nil {
		t.Fatal(err)
	}
	_, examples, found := strings.Cut(strings.Join(help, "\n"), "\nExamples:\n")
	if !found {
		t.Fatalf("got the help %q, want examples in it", help)
	}
	examples, _, _ = strings.Cut(examples, "\n\n")

	w.must(slowElections)
	w.script("the examples", examples)
	w.script("the result", `
		timeout 60 sh -c 'until flock -n n1/lock flock -n n2/lock true; do sleep 0.05; done'
		test -z "$CPCTL_SERVER"
		cpctl key list -t acme --from n2 | grep -w active`)
}

// docs/architecture.md names every kind of mutation that does not start with "sys.".
func TestArchitectureNamesEveryMutation(t *testing.T) {
	kinds := regexp.MustCompile(`Kind = "([a-z.]+)"`).FindAllStringSubmatch(read(t, "pkg/mutation/mutation.go"), -1)
	if len(kinds) == 0 {
		t.Fatal("found no kinds in pkg/mutation")
	}
	page := read(t, "docs/architecture.md")
	for _, m := range kinds {
		if kind := m[1]; !strings.HasPrefix(kind, "sys.") && !strings.Contains(page, "`"+kind+"`") {
			t.Errorf("docs/architecture.md does not name %s", kind)
		}
	}
}
