//go:build integration

package manual_test

import (
	"encoding/json"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/test/support/long"
)

const recipesPage = "docs/recipes.md"

// isRecipeCode reports whether a block has Go code that a recipe adds. The import rule is quoted from the source instead.
func isRecipeCode(b block) bool {
	return b.page == recipesPage && b.language == "go" && b.heading != "Add an import rule"
}

// recipePlace says where the Go block of the recipes that begins with start belongs.
type recipePlace struct {
	start string
	file  string // a new file if after is empty
	after string // the line of an existing file after which the block is inserted
	wrap  string // the text before a block that is no declaration by itself
}

var recipePlaces = []recipePlace{
	{start: "ClusterCounts =", file: "internal/rpc/server/recipe.go", wrap: "var "},
	{start: "func (c *Client)", file: "pkg/rpc/recipe.go"},
	{start: "type NoticeRequest", file: "pkg/cluster/recipe.go"},
	{start: "func (w *Writer)", file: "internal/node/write/recipe.go"},
	{start: "SetNotice(context.Context, cluster.NoticeRequest, access", file: "internal/rpc/local/node.go", after: "type Writer interface {\n"},
	{start: "SetNotice(", file: "cmd/internal/cli/connect.go", after: "type Cluster interface {\n"},
	{start: "ClusterSetNotice =", file: "internal/rpc/server/recipe.go", wrap: "var "},
	{start: "func notice", file: "internal/rpc/server/recipe.go"},
	{start: "func newClusterNotice", file: "cmd/internal/command/members/recipe.go"},
	{start: "const NoticeLevel", file: "pkg/mutation/recipe.go"},
	{start: "SysNotice Kind", file: "pkg/mutation/recipe.go", wrap: "const "},
	{start: "SysNotice:", file: "pkg/mutation/mutation.go", after: "var kindTable = map[Kind]kindRow{\n"},
	{start: `"sys.notice":`, file: "pkg/mutation/samples_test.go", after: "\treturn map[string][]Command{\n"},
	{start: "case *mutation.Notice:", file: "pkg/applier/system.go", after: "\tswitch p := payload.(type) {\n"},
}

// recipeImports are the packages of cpctl that the blocks may use.
var recipeImports = strings.Fields(`cmd/internal/cli cmd/internal/writing pkg/access internal/activity/audit pkg/cluster
	pkg/mutation internal/node/core pkg/rpc internal/rpc/local internal/rpc/server internal/rpc/service/status pkg/store`)

// The Go blocks are added to the source through an overlay, which changes no file.
func TestRecipesCompile(t *testing.T) {
	long.Test(t)
	t.Parallel()

	// The recipe for a read-only command describes these two steps in words.
	added := map[string]string{
		"pkg/cluster/recipe.go":                 "type CountsRequest struct{ Read ReadOptions }\ntype Counts struct{ ReadInfo }\n",
		"internal/rpc/service/status/recipe.go": "func (*Service) Counts(context.Context, local.Caller, cluster.CountsRequest) (*cluster.Counts, error) { return nil, nil }\n",
	}
	files := map[string]string{}
	for _, b := range allBlocks(t, recipesPage) {
		if !isRecipeCode(b) {
			continue
		}
		i := slices.IndexFunc(recipePlaces, func(p recipePlace) bool { return strings.HasPrefix(strings.TrimSpace(b.text()), p.start) })
		require.GreaterOrEqual(t, i, 0, "%s: add the block to recipePlaces in test/manual/recipes_test.go", b.position())
		place := recipePlaces[i]
		if place.after == "" {
			added[place.file] += place.wrap + b.text()
			continue
		}
		before, rest, found := strings.Cut(read(t, place.file), place.after)
		require.True(t, found, "%s has no line %q; correct recipePlaces in test/manual/recipes_test.go", place.file, place.after)
		files[place.file] = before + place.after + b.text() + rest
	}
	for name, code := range added {
		files[name] = goFile(path.Base(path.Dir(name)), code)
	}

	overlay := writeOverlay(t, files)
	for _, packages := range [][]string{{"./cmd/internal/command/members", "./internal/node"}, {"-test", "./pkg/mutation"}} {
		compile := exec.Command("go", append([]string{"list", "-export", "-overlay", overlay}, packages...)...)
		compile.Dir = root
		out, err := compile.CombinedOutput()
		require.NoError(t, err, "the code in %s does not compile:\n%s", recipesPage, out)
	}
}

// goFile returns a source file that imports the packages that code mentions.
func goFile(pkg, code string) string {
	candidates := []string{"context", "github.com/spf13/cobra"}
	for _, dir := range recipeImports {
		candidates = append(candidates, "github.com/cpctl/cpctl/"+dir)
	}
	file := "package " + pkg + "\n"
	for _, name := range candidates {
		if regexp.MustCompile(`\b` + path.Base(name) + `\.[A-Z]`).MatchString(code) {
			file += `import "` + name + "\"\n"
		}
	}
	return file + code
}

// writeOverlay saves the contents of files, whose names are relative to root, and returns the path for go's -overlay.
func writeOverlay(t *testing.T, files map[string]string) string {
	t.Helper()
	dir, replace := t.TempDir(), map[string]string{}
	for name, content := range files {
		replace[name] = filepath.Join(dir, strings.ReplaceAll(name, "/", "-"))
		require.NoError(t, os.WriteFile(replace[name], []byte(content), 0o600))
	}
	overlay, err := json.Marshal(map[string]any{"Replace": replace})
	require.NoError(t, err)
	name := filepath.Join(dir, "overlay.json")
	require.NoError(t, os.WriteFile(name, overlay, 0o600))
	return name
}
