//go:build integration

package mistakes

import (
	"bytes"
	"encoding/json"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// weaver compiles mistakes into copies of the source files. Each patched function
// starts with
//
//	if TEST_MISTAKE == "two-renames" {
//		return func() error { /* as the patch has it */ }()
//	}
//
// so that one build of a package contains all mistakes.
type weaver struct {
	root  string
	files map[string]*wovenFile // by path relative to root
}

// wovenFile is a source file and the code that the patches add to it.
type wovenFile struct {
	source  *source
	bodies  map[int]string // code to insert, by offset
	imports []string       // imports that only the patches need
}

func newWeaver(root string) *weaver { return &weaver{root, map[string]*wovenFile{}} }

// add adds a patch to the build. dir is a scratch directory for the patched files.
func (w *weaver) add(m *mistake, dir string) error {
	if err := m.apply(w.root, dir); err != nil {
		return err
	}
	for _, name := range m.files {
		f := w.files[name]
		if f == nil {
			original, err := readSource(filepath.Join(w.root, name))
			if err != nil {
				return err
			}
			f = &wovenFile{source: original, bodies: map[int]string{}}
			w.files[name] = f
		}

		patched, err := readSource(filepath.Join(dir, name))
		if err != nil {
			return fmt.Errorf("with %s: %w", m.path, err)
		}
		if err := f.add(m, patched); err != nil {
			return fmt.Errorf("%s in %s: %w", m.path, name, err)
		}
	}
	return nil
}

// add adds the function bodies that the patch changes.
func (f *wovenFile) add(m *mistake, patched *source) error {
	if f.source.rest != patched.rest {
		return fmt.Errorf("only the bodies of functions and the imports may change")
	}
	for i, original := range f.source.functions {
		changed := patched.functions[i]
		if original.body == changed.body {
			continue
		}
		do := fmt.Sprintf("func() %s; return", changed.body+"()")
		if original.results != "" {
			do = fmt.Sprintf("return func() %s %s()", original.results, changed.body)
		}
		// The line directive makes compile errors point to the patch.
		f.bodies[original.begins] += fmt.Sprintf("\n//line %s:1\nif %s == %q { %s }\n//line %s:%d\n",
			m.path, Variable, m.name(), do, f.source.path, original.line)
	}
	for _, spec := range patched.imports {
		if !slices.Contains(f.source.imports, spec) && !slices.Contains(f.imports, spec) {
			f.imports = append(f.imports, spec)
		}
	}
	return nil
}

// write writes the modified files and the overlay file for go build.
func (w *weaver) write(dir string) (overlay string, err error) {
	replace := map[string]string{}
	put := func(name, content string) error {
		copied := filepath.Join(dir, strconv.Itoa(len(replace))+".go")
		replace[filepath.Join(w.root, name)] = copied
		return os.WriteFile(copied, []byte(content), 0o600)
	}
	for name, f := range w.files {
		if err := put(name, f.text()); err != nil {
			return "", err
		}
		made := filepath.Join(filepath.Dir(name), "mistake_made.go")
		if replace[filepath.Join(w.root, made)] != "" {
			continue
		}
		if err := put(made, fmt.Sprintf("package %s\n\nimport \"os\"\n\nvar %s = os.Getenv(%[2]q)\n", f.source.pkg, Variable)); err != nil {
			return "", err
		}
	}

	b, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return "", err
	}
	overlay = filepath.Join(dir, "overlay.json")
	return overlay, os.WriteFile(overlay, b, 0o600)
}

// text returns the file with all insertions.
func (f *wovenFile) text() string {
	var b strings.Builder
	all := f.source.text
	b.WriteString(all[:f.source.header])
	for _, spec := range f.imports {
		b.WriteString("; import " + spec)
	}
	at := f.source.header
	for _, fn := range f.source.functions {
		b.WriteString(all[at:fn.begins])
		b.WriteString(f.bodies[fn.begins])
		at = fn.begins
	}
	b.WriteString(all[at:])
	return b.String()
}

// source is a parsed Go file.
type source struct {
	path      string
	text      string
	pkg       string
	header    int // offset after the package clause
	imports   []string
	functions []function
	rest      string // the text without function bodies and imports
}

type function struct {
	results string // the result list, as declared
	body    string // including the braces
	begins  int    // offset after the opening brace
	line    int    // line of the opening brace
}

func readSource(path string) (*source, error) {
	b, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	set := token.NewFileSet()
	parsed, err := parser.ParseFile(set, path, b, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}

	offset := func(pos token.Pos) int { return set.Position(pos).Offset }
	text := func(n ast.Node) string { return string(b[offset(n.Pos()):offset(n.End())]) }
	s := &source{path: path, text: string(b), pkg: parsed.Name.Name, header: offset(parsed.Name.End())}
	var rest bytes.Buffer
	at := 0
	without := func(n ast.Node) {
		rest.Write(b[at:offset(n.Pos())])
		at = offset(n.End())
	}
	for _, decl := range parsed.Decls {
		switch d := decl.(type) {
		case *ast.GenDecl:
			if d.Tok != token.IMPORT {
				continue
			}
			without(d)
			for _, spec := range d.Specs {
				s.imports = append(s.imports, text(spec))
			}
		case *ast.FuncDecl:
			if d.Body == nil {
				continue
			}
			without(d.Body)
			f := function{body: text(d.Body), begins: offset(d.Body.Lbrace) + 1, line: set.Position(d.Body.Lbrace).Line}
			if d.Type.Results != nil {
				f.results = text(d.Type.Results)
			}
			s.functions = append(s.functions, f)
		}
	}
	rest.Write(b[at:])
	s.rest = rest.String()
	return s, nil
}
