package cmd

import (
	"io/fs"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/cmd/internal/clitest"
	"github.com/cpctl/cpctl/pkg/store"
)

// "audit --type" warns about a type that is not listed, even if there are such records.
func TestEveryLoggedAuditTypeIsListed(t *testing.T) {
	// An event's type is a literal, an assignment, or a constant such as audit.TypeStart.
	events := searchSource(t, `(?:audit\.Event\{[^{}]*\bType:|\.Type =)\s+"([\w.]+)"`)
	maps.Copy(events, searchSource(t, `\b(?:Type|op)[A-Z]\w* += "(\w+\.[\w.]+)"`))
	require.Subset(t, slices.Collect(maps.Keys(events)), []string{"recover", "node.start"}, "types found in the source")

	documented := documentedNames(t, "../docs/reference/audit.md", "| Type | Event |")
	for name, file := range events {
		if !slices.Contains(documented, name) {
			t.Errorf("%s logs %s; add it to the audit events in docs/reference/audit.md", file, name)
		}
	}

	// The operations of requests and the changes of documents are types too. The manual abbreviates them.
	logged := searchSource(t, `\bOp = "([\w.]+)"`)
	require.Contains(t, logged, "key.rotate", "operations found in the source")
	for _, kind := range store.Kinds {
		for _, verb := range []string{".create", ".update", ".delete"} {
			logged[kind+verb] = "internal/activity/auditlines/changes.go"
		}
	}
	maps.Copy(logged, events)

	listed := strings.Fields(clitest.NewWorld().Run("__complete", "audit", "--type", "").Out)
	for name, file := range logged {
		if !slices.Contains(listed, name) {
			t.Errorf("%s logs %s; add it to eventTypes in cmd/internal/command/audit/types.go", file, name)
		}
	}
}

// searchSource maps each text that the pattern's group matches in the product's Go files to a file that contains it.
func searchSource(t *testing.T, pattern string) map[string]string {
	t.Helper()
	repository, re := os.DirFS(".."), regexp.MustCompile(pattern)
	files := map[string]string{}
	search := func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		source, err := fs.ReadFile(repository, path)
		for _, match := range re.FindAllSubmatch(source, -1) {
			files[string(match[1])] = path
		}
		return err
	}
	for _, dir := range []string{"cmd", "internal", "pkg"} {
		require.NoError(t, fs.WalkDir(repository, dir, search))
	}
	return files
}
