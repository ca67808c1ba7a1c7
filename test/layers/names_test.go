package layers_test

import (
	"flag"
	"fmt"
	"go/constant"
	"go/token"
	"go/types"
	"os"
	"slices"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "add the exported names of this version to testdata/names.txt; what is there stays")

// exported has a line for each exported name below pkg/: a Go expression, and its type. A field is that of an
// empty value, a method has its receiver for its first parameter, and a generic name is instantiated (see typeArguments).
const exported = "testdata/names.txt"

// A name that is gone, or has another type, breaks the programs of others: keep it as an alias or a function that calls
// the new one, with a comment that begins with "Deprecated:".
func TestEveryExportedNameOfAnEarlierVersionIsThere(t *testing.T) {
	now := loadNames(t)
	text, err := os.ReadFile(exported)
	if err != nil {
		t.Fatal(err)
	}
	lines := strings.Split(strings.TrimSpace(string(text)), "\n")
	if *update {
		lines = now.addTo(t, lines)
	}

	for _, line := range lines {
		if err := now.check(line); err != nil {
			t.Errorf("%s\n\t%v", line, err)
		}
	}
	for _, p := range now.packages {
		if !slices.ContainsFunc(lines, func(line string) bool { return strings.HasPrefix(line, p.Name()+".") }) {
			t.Errorf("%s has no names of %s: go test ./test/layers -update adds them", exported, p.Path())
		}
	}
}

// Without this test, a name that -update cannot record would go unnoticed until the next release.
func TestEveryExportedNameCanBeRecorded(t *testing.T) {
	now := loadNames(t)
	for _, name := range now.all {
		if err := now.check(now.line(t, name)); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestAnExportedNameThatIsGoneOrChangedIsFound(t *testing.T) {
	now := loadNames(t)
	for _, line := range []string{
		"access.Forget func(actor access.Actor)",
		"access.Check func(actor access.Actor) error",
		"access.Actor{}.Nickname string",
		"access.Actor{}.Name int",
		"access.Actor interface{}",
		"access.Action int",
		`access.Admin access.Role("root")`,
		`access.Admin access.Action("admin")`,
		"store.Error.Error func(e store.Error) string", // pointers alone have it
		"store.Doc comparable struct",
		"rpc.Client interface{Close() error}",
	} {
		if now.check(line) == nil {
			t.Errorf("%s is taken", line)
		}
	}
}

// names knows the exported names of this version.
type names struct {
	packages []*types.Package
	scope    *types.Package // imports the packages, and those of their types
	all      []string       // as Go expressions
}

func loadNames(t *testing.T) *names {
	t.Helper()
	n := &names{scope: types.NewPackage("names", "names")}
	from := compiled(token.NewFileSet())
	for _, p := range product(t) {
		if !strings.HasPrefix(p.local(), "pkg/") || strings.Contains(p.local(), "/internal/") {
			continue // other programs cannot import it
		}
		loaded, err := from.Import(p.ImportPath)
		if err != nil {
			t.Fatal(err)
		}
		n.packages = append(n.packages, loaded)
	}

	for _, p := range n.packages {
		n.scope.Scope().Insert(types.NewPkgName(token.NoPos, n.scope, p.Name(), p))
	}
	for _, p := range n.packages {
		for _, imported := range p.Imports() {
			n.scope.Scope().Insert(types.NewPkgName(token.NoPos, n.scope, imported.Name(), imported))
		}
		for _, name := range p.Scope().Names() {
			if o := p.Scope().Lookup(name); o.Exported() {
				n.add(o)
			}
		}
	}
	return n
}

// add lists a name of a package, with its fields and methods.
func (n *names) add(o types.Object) {
	name := o.Pkg().Name() + "." + o.Name()
	if generic, ok := o.Type().(interface{ TypeParams() *types.TypeParamList }); ok && generic.TypeParams().Len() > 0 {
		name += typeArguments(generic.TypeParams())
	}
	n.all = append(n.all, name)
	if _, ok := o.(*types.TypeName); !ok || types.IsInterface(o.Type()) {
		return
	}

	if s, ok := o.Type().Underlying().(*types.Struct); ok {
		n.addFields(name, s)
	}
	values, pointers := types.NewMethodSet(o.Type()), types.NewMethodSet(types.NewPointer(o.Type()))
	for m := range pointers.Methods() {
		switch f := m.Obj(); {
		case !f.Exported():
		case values.Lookup(f.Pkg(), f.Name()) != nil:
			n.all = append(n.all, name+"."+f.Name())
		default:
			n.all = append(n.all, "(*"+name+")."+f.Name())
		}
	}
}

// typeArguments returns a list of type arguments for params, such as "[string]". Each is string if its
// constraint allows that, and otherwise the constraint itself.
func typeArguments(params *types.TypeParamList) string {
	var args []string
	for param := range params.TypeParams() {
		constraint := param.Constraint()
		if types.Satisfies(types.Typ[types.String], constraint.Underlying().(*types.Interface)) {
			args = append(args, "string")
		} else {
			args = append(args, types.TypeString(constraint, (*types.Package).Name))
		}
	}
	return "[" + strings.Join(args, ",") + "]"
}

func (n *names) addFields(name string, s *types.Struct) {
	for f := range s.Fields() {
		switch inner, embedded := f.Type().Underlying().(*types.Struct); {
		case f.Exported():
			n.all = append(n.all, name+"{}."+f.Name())
		case f.Embedded() && embedded:
			n.addFields(name, inner) // its fields are those of this type
		}
	}
}

func (n *names) eval(expression string) (types.TypeAndValue, error) {
	return types.Eval(token.NewFileSet(), n.scope, token.NoPos, expression)
}

// addTo writes the file with the names that it lacks.
func (n *names) addTo(t *testing.T, lines []string) []string {
	t.Helper()
	for _, name := range n.all {
		if !slices.ContainsFunc(lines, func(line string) bool { return strings.HasPrefix(line, name+" ") }) {
			lines = append(lines, n.line(t, name))
		}
	}
	slices.Sort(lines)
	if err := os.WriteFile(exported, []byte(strings.Join(lines, "\n")+"\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	return lines
}

// line describes a name for the file.
func (n *names) line(t *testing.T, name string) string {
	t.Helper()
	v, err := n.eval(name)
	if err != nil {
		t.Fatal(err)
	}
	written := func(of types.Type) string { return types.TypeString(of, (*types.Package).Name) }

	what := written(v.Type)
	_, isStruct := v.Type.Underlying().(*types.Struct)
	switch {
	case v.Value != nil && v.Value.Kind() == constant.String: // words are in files and on the wire
		what = fmt.Sprintf("%s(%s)", written(types.Default(v.Type)), v.Value.ExactString())
	case v.Value != nil:
		what = written(types.Default(v.Type))
	case v.IsType() && isStruct && types.Comparable(v.Type):
		what = "comparable struct"
	case v.IsType() && isStruct:
		what = "struct"
	case v.IsType():
		what = written(v.Type.Underlying())
	}
	if line := name + " " + what; n.check(line) == nil {
		return line
	}
	return name + " unexported" // other packages cannot write its type
}

// check returns an error if a name has another type than its line says.
func (n *names) check(line string) error {
	name, what, _ := strings.Cut(line, " ")
	is, err := n.eval(name)
	if err != nil {
		return err
	}
	if is.IsType() {
		is.Type = is.Type.Underlying()
	}

	_, isStruct := is.Type.(*types.Struct)
	switch what {
	case "unexported":
		return nil
	case "struct", "comparable struct":
		if !is.IsType() || !isStruct || what != "struct" && !types.Comparable(is.Type) {
			return fmt.Errorf("it is no %s", what)
		}
		return nil
	}

	was, err := n.eval(what)
	if err != nil {
		return err
	}
	if !types.Identical(types.Default(is.Type), was.Type) {
		return fmt.Errorf("its type is %s", is.Type)
	}
	if was.Value != nil && (is.Value == nil || !constant.Compare(is.Value, token.EQL, was.Value)) {
		return fmt.Errorf("its value is %s", is.Value)
	}
	return nil
}
