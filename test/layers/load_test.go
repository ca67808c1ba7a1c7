// Package layers_test enforces the rules of docs/architecture.md: the import rules,
// where each library may be used, and what deterministic code must avoid.
package layers_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"strings"
	"sync"
	"testing"
)

const module = "github.com/cpctl/cpctl"

// clitest is the only package outside test/ that exists for tests alone.
const clitest = "cmd/internal/clitest"

func TestMain(m *testing.M) {
	debug.SetGCPercent(400) // the syntax trees and types stay in use, so collections free little
	os.Exit(m.Run())
}

// goPackage is a package as reported by `go list`.
type goPackage struct {
	ImportPath string
	Dir        string
	Export     string   // file with the compiler's export data
	GoFiles    []string // without tests
	Imports    []string // the imports of GoFiles
	Deps       []string // the direct and indirect imports
	DepOnly    bool     // the package is outside this module

	TestImports, XTestImports []string // the imports of the package's tests
}

// local is the package's path within the module; "." is main.
func (p *goPackage) local() string {
	if p.ImportPath == module {
		return "."
	}
	return strings.TrimPrefix(p.ImportPath, module+"/")
}

// listed returns all packages of the module and their dependencies.
var listed = sync.OnceValues(func() ([]*goPackage, error) {
	cmd := exec.Command("go", "list", "-tags=integration", "-deps", "-export", "-json=ImportPath,Dir,Export,GoFiles,Imports,Deps,TestImports,XTestImports,DepOnly", "./...")
	cmd.Dir = filepath.Join("..", "..")
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("go list: %w\n%s", err, stderr.Bytes())
	}
	var all []*goPackage
	for d := json.NewDecoder(bytes.NewReader(out)); ; {
		p := new(goPackage)
		if err := d.Decode(p); errors.Is(err, io.EOF) {
			return all, nil
		} else if err != nil {
			return nil, err
		}
		all = append(all, p)
	}
})

// product returns the module's packages other than tests and examples.
func product(t *testing.T) []*goPackage {
	t.Helper()
	return own(t, func(p *goPackage) bool { return !strings.HasPrefix(p.local(), "examples/") })
}

// own returns the module's non-test packages for which counts returns true.
func own(t *testing.T, counts func(*goPackage) bool) []*goPackage {
	t.Helper()
	all, err := listed()
	if err != nil {
		t.Fatal(err)
	}
	var some []*goPackage
	found := 0
	for _, p := range all {
		if p.DepOnly || len(p.GoFiles) == 0 || strings.HasPrefix(p.local(), "test/") || p.local() == clitest {
			continue
		}
		if found++; counts(p) {
			some = append(some, p)
		}
	}
	if found < 10 {
		t.Fatalf("only %d packages of the module were found", found)
	}
	return some
}

// source is a parsed and type-checked package.
type source struct {
	path  string // relative to the module root
	fset  *token.FileSet
	files []*ast.File
	info  *types.Info
}

// All packages share one importer, so that each dependency is read only once.
var (
	fileSet        = token.NewFileSet()
	sharedImporter = compiled(fileSet)
)

// check parses and type-checks the files of one package. If text returns nil, the file
// is read from disk.
func check(path string, names []string, text func(name string) any) (*source, error) {
	s := &source{path: path, fset: fileSet,
		info: &types.Info{Types: map[ast.Expr]types.TypeAndValue{}, Uses: map[*ast.Ident]types.Object{}}}
	for _, name := range names {
		f, err := parser.ParseFile(s.fset, name, text(name), parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		s.files = append(s.files, f)
	}
	conf := types.Config{Importer: sharedImporter}
	_, err := conf.Check(path, s.fset, s.files, s.info)
	return s, err
}

// compiled returns an importer that reads the compiler's export data.
func compiled(fset *token.FileSet) types.Importer {
	return importer.ForCompiler(fset, "gc", func(path string) (io.ReadCloser, error) {
		all, err := listed()
		if err != nil {
			return nil, err
		}
		for _, p := range all {
			if p.ImportPath == path && p.Export != "" {
				return os.Open(p.Export)
			}
		}
		return nil, fmt.Errorf("no types of %s", path)
	})
}

// loaded caches the results of sourceOf. The tests of this package do not run in
// parallel.
var loaded = map[string]*source{}

// sourceOf loads a package of the product.
func sourceOf(t *testing.T, p *goPackage) *source {
	t.Helper()
	if s := loaded[p.local()]; s != nil {
		return s
	}
	var names []string
	for _, name := range p.GoFiles {
		names = append(names, filepath.Join(p.Dir, name))
	}
	s, err := check(p.local(), names, func(string) any { return nil })
	if err != nil {
		t.Fatal(err)
	}
	loaded[p.local()] = s
	return s
}

// at formats a node's position as package/file:line.
func (s *source) at(n ast.Node) string {
	p := s.fset.Position(n.Pos())
	return fmt.Sprintf("%s/%s:%d", s.path, filepath.Base(p.Filename), p.Line)
}
