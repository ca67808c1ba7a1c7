//go:build integration

package compat

import (
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/test/support/long"
)

// The Go API is what the manual shows. testdata/shown.txt lists those names, and test/manual checks that the
// manual's Go code is quoted from the examples. In another module, Go also forbids imports of internal packages.
func TestShownGoAPICompilesInAnotherModule(t *testing.T) {
	long.Test(t)
	t.Parallel()
	root, err := filepath.Abs("../..")
	require.NoError(t, err)
	module := t.TempDir()
	save := func(name, content string) {
		require.NoError(t, os.MkdirAll(filepath.Join(module, filepath.Dir(name)), 0o700))
		require.NoError(t, os.WriteFile(filepath.Join(module, name), []byte(content), 0o600))
	}
	read := func(name string) string {
		content, err := os.ReadFile(filepath.Join(root, name))
		require.NoError(t, err)
		return string(content)
	}

	save("shown/shown.go", useNames(strings.Fields(read("test/compat/testdata/shown.txt"))))
	for _, pattern := range []string{"examples/*/*.go", "examples/login/demo_*", "pkg/*/example_test.go"} {
		files, err := fs.Glob(os.DirFS(root), pattern)
		require.NoError(t, err)
		require.NotEmpty(t, files, pattern)
		for _, name := range files {
			isTestOfExample := strings.HasPrefix(name, "examples/") && strings.HasSuffix(name, "_test.go")
			isModule := strings.HasPrefix(name, "examples/fosite/") // .ci/run builds it
			if !isTestOfExample && !isModule {
				save(name, read(name))
			}
		}
	}

	// In a workspace, the module shares the compiled packages of the other tests.
	save("go.mod", "module example.com/user\n\ngo 1.27\n")
	for _, args := range [][]string{{"work", "init", ".", root}, {"list", "-export", "-test", "./..."}} {
		compile := exec.Command("go", args...)
		compile.Dir = module
		compile.Env = append(compile.Environ(), "GOWORK="+filepath.Join(module, "go.work"))
		out, err := compile.CombinedOutput()
		require.NoError(t, err, "go %s:\n%s", strings.Join(args, " "), out)
	}
}

// useNames returns a Go file that refers to names such as pkg/rpc.Client and pkg/rpc.Client.Close.
func useNames(names []string) string {
	imports := map[string]bool{}
	var header, uses strings.Builder
	for _, name := range names {
		dir, name, _ := strings.Cut(name, ".")
		pkg := strings.ReplaceAll(dir, "/", "_")
		if !imports[dir] {
			imports[dir] = true
			fmt.Fprintf(&header, "import %s %q\n", pkg, path.Join("github.com/cpctl/cpctl", dir))
		}
		if typ, member, ok := strings.Cut(name, "."); ok {
			fmt.Fprintf(&uses, "func _(v %s.%s) { _ = v.%s }\n", pkg, typ, member)
		} else {
			fmt.Fprintf(&uses, "var _ = new(%s.%s)\n", pkg, name) // new accepts both types and values
		}
	}
	return "package shown\n" + header.String() + uses.String()
}
