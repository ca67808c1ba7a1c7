// Apicheck fails if a module's Go API is incompatible with what it has released.
//
//	go -C tools run ./apicheck ..            check the module in a directory
//	go -C tools run ./apicheck -record ..    check it, and then record its API as released
//
// The directory "released" has one record for each module, so no old version has to be built. Only a
// compatible API can replace a record, which therefore has the names of all earlier releases too.
// The current API comes from the build cache. Package apidiff compares the two, after flatten.go has
// turned each into a single package.
package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"log"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strings"

	"golang.org/x/exp/apidiff"
)

// closedTypes must not gain exported methods. Package cmd exports them as aliases of internal types,
// so a helper for the commands would become a public API by accident.
var closedTypes = []string{"Cmd_Env", "Cmd_Cluster"}

func main() {
	log.SetFlags(0)
	log.SetPrefix("apicheck: ")
	record := flag.Bool("record", false, "replace the module's record if the check passes")
	flag.Parse()
	if flag.NArg() != 1 {
		log.Fatal("usage: go -C tools run ./apicheck [-record] MODULE_DIR")
	}
	if err := run(flag.Arg(0), filepath.Join("apicheck", "released"), *record); err != nil {
		log.Fatal(err)
	}
}

// run checks the module in dir against its record in recordDir. If the check passes and replace is
// true, the module's API becomes the record.
func run(dir, recordDir string, replace bool) error {
	m, err := load(dir)
	if err != nil {
		return err
	}
	source := flatten(m)
	current, err := m.typeCheck("current API", source)
	if err != nil {
		return err
	}

	record := filepath.Join(recordDir, path.Base(m.path)+".txt")
	recorded, err := os.ReadFile(record)
	if err != nil {
		return fmt.Errorf("%w; for a new module, create that file with the line \"package api\"", err)
	}
	released, err := m.typeCheck(record, recorded)
	if err != nil {
		return err
	}
	if found := breaks(released, current); len(found) > 0 {
		return fmt.Errorf("incompatible with %s (see \"Compatibility\" in CONTRIBUTING.md):\n\t%s", record, strings.Join(found, "\n\t"))
	}
	if replace {
		return os.WriteFile(record, source, 0o644)
	}
	return nil
}

// breaks lists the changes between two flattened APIs that are not allowed.
func breaks(released, current *types.Package) (found []string) {
	for _, change := range apidiff.Changes(released, current).Changes {
		if !change.Compatible {
			found = append(found, change.Message)
		}
	}

	for _, name := range closedTypes {
		before, after := released.Scope().Lookup(name), current.Scope().Lookup(name)
		if before == nil || after == nil {
			continue
		}
		known := methodsOf(before.Type())
		for method := range methodsOf(after.Type()).Methods() {
			if f := method.Obj(); f.Exported() && known.Lookup(nil, f.Name()) == nil {
				found = append(found, fmt.Sprintf("%s.%s: added; use a function or a separate interface instead", name, f.Name()))
			}
		}
	}
	return found
}

// methodsOf returns the methods that can be called on a variable of type t.
func methodsOf(t types.Type) *types.MethodSet {
	if !types.IsInterface(t) {
		t = types.NewPointer(t)
	}
	return types.NewMethodSet(t)
}

// module is a compiled Go module.
type module struct {
	path     string
	public   []*types.Package // the packages that other modules may rely on
	importer types.Importer   // imports the module's packages and their dependencies
}

// load compiles the module in dir, unless the build cache has it, and reads its types.
func load(dir string) (*module, error) {
	list := exec.Command("go", "list", "-deps", "-export", "-json=ImportPath,Name,Export,GoFiles,DepOnly,Module", "./...")
	list.Dir, list.Stderr = dir, os.Stderr
	out, err := list.Output()
	if err != nil {
		return nil, fmt.Errorf("go list in %s: %w", dir, err)
	}

	exports := map[string]string{}
	m := &module{importer: importer.ForCompiler(token.NewFileSet(), "gc", func(path string) (io.ReadCloser, error) {
		if exports[path] == "" {
			return nil, errors.New("the module no longer depends on this package")
		}
		return os.Open(exports[path])
	})}
	for decoder := json.NewDecoder(bytes.NewReader(out)); decoder.More(); {
		var p struct {
			ImportPath, Name, Export string
			GoFiles                  []string
			DepOnly                  bool
			Module                   struct{ Path string }
		}
		if err := decoder.Decode(&p); err != nil {
			return nil, err
		}
		exports[p.ImportPath] = p.Export
		if p.DepOnly {
			continue
		}

		m.path = p.Module.Path
		importable := p.Name != "main" && len(p.GoFiles) > 0 && !strings.Contains(p.ImportPath+"/", "/internal/")
		testHelper := strings.HasPrefix(p.ImportPath, m.path+"/test/")
		if importable && !testHelper {
			pkg, err := m.importer.Import(p.ImportPath)
			if err != nil {
				return nil, err
			}
			m.public = append(m.public, pkg)
		}
	}
	return m, nil
}

// typeCheck returns the types of a flattened API.
func (m *module) typeCheck(name string, source []byte) (*types.Package, error) {
	files := token.NewFileSet()
	file, err := parser.ParseFile(files, name, source, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	config := types.Config{Importer: m.importer, IgnoreFuncBodies: true}
	return config.Check("api", files, []*ast.File{file}, nil)
}
