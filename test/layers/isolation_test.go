package layers_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// processStarters are the packages through which a test can start cpctl with its own environment.
var processStarters = []string{"os/exec", module + "/test/live", module + "/test/support/providertest"}

// isolatingCalls run the tests of a package in the environment of package isolate.
var isolatingCalls = []string{"isolate.Run", "live.Main", "live.LongMain"}

// needNoIsolation lists the packages whose tests import one of the processStarters, with the reason why they cannot
// reach a developer's cluster.
var needNoIsolation = map[string]string{
	"cmd":                                  "starts only bindfs",
	"cmd/internal/cli":                     "starts itself, but not as cpctl",
	"internal/files/config":                "starts itself, but not as cpctl",
	"pkg/fsm":                              "starts itself, but not as cpctl",
	"internal/node/nodedir":                "starts only true",
	"pkg/reader":                           "starts itself, but not as cpctl",
	"pkg/store":                            "starts only shells, to test quoting",
	"internal/tokens/ssoprovider/statedir": "starts only bindfs",
	"test/cli":                             "testscript gives each script a new environment",
	"test/layers":                          "starts only go",
	"test/live":                            "calls its own Main",
	"test/mistakes":                        "starts the tests of other packages",
	"test/sim":                             "starts no process",
	"test/support/privilege":               "starts itself, but not as cpctl",
}

// isolationOf reports whether a test file may start cpctl, and whether it has a TestMain that isolates the tests.
func isolationOf(t *testing.T, name string, text []byte) (starts, isolates bool) {
	f, err := parser.ParseFile(token.NewFileSet(), name, text, parser.SkipObjectResolution)
	require.NoError(t, err)
	for _, spec := range f.Imports {
		imported, _ := strconv.Unquote(spec.Path.Value)
		starts = starts || slices.Contains(processStarters, imported)
	}
	hasMain := false
	for n := range ast.Preorder(f) {
		switch n := n.(type) {
		case *ast.FuncDecl:
			hasMain = hasMain || n.Name.Name == "TestMain"
		case *ast.CallExpr:
			isolates = isolates || slices.Contains(isolatingCalls, types.ExprString(n.Fun))
		}
	}
	return starts, hasMain && isolates
}

// The test reads the files itself, because go list would omit other modules and build tags.
func TestTestsThatStartCpctlAreIsolated(t *testing.T) {
	root := os.DirFS("../..")
	starting, isolated := map[string]bool{}, map[string]bool{}
	err := fs.WalkDir(root, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		hidden := name != "." && strings.HasPrefix(entry.Name(), ".")
		if entry.IsDir() && (hidden || entry.Name() == "testdata" || entry.Name() == "node_modules") {
			return fs.SkipDir
		}
		if !strings.HasSuffix(name, "_test.go") {
			return nil
		}
		text, err := fs.ReadFile(root, name)
		require.NoError(t, err)
		starts, isolates := isolationOf(t, name, text)
		if starts {
			starting[path.Dir(name)] = true
		}
		if isolates {
			isolated[path.Dir(name)] = true
		}
		return nil
	})
	require.NoError(t, err)

	for dir := range starting {
		if !isolated[dir] && needNoIsolation[dir] == "" {
			t.Errorf("the tests of %s start processes, which would inherit a developer's CPCTL_SERVER and saved logins; "+
				"call isolate.Run or live.Main from TestMain", dir)
		}
	}
	for dir := range needNoIsolation {
		assert.True(t, starting[dir], "%s is listed in needNoIsolation, but starts no process", dir)
	}
}

func TestMissingIsolationIsDetected(t *testing.T) {
	for code, want := range map[string][2]bool{
		`import "os"`:      {false, false},
		`import "os/exec"`: {true, false},
		`import "os/exec"; func TestMain(m *testing.M) { m.Run() }`:        {true, false},
		`import "os/exec"; func unused(m *testing.M) { isolate.Run(m) }`:   {true, false},
		`import "os/exec"; func TestMain(m *testing.M) { isolate.Run(m) }`: {true, true},
	} {
		starts, isolates := isolationOf(t, "example_test.go", []byte("package example; "+code))
		assert.Equal(t, want, [2]bool{starts, isolates}, code)
	}
}
