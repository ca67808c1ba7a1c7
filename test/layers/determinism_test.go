package layers_test

import (
	"fmt"
	"go/ast"
	"go/types"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

// pure lists the packages that must be deterministic, so that the same log yields the
// same state on every node. They may not depend on the clock, randomness, the
// environment, I/O or map iteration order.
var pure = []string{"pkg/store", "pkg/mutation", "pkg/applier", "pkg/fsm", "internal/state/byhand", "internal/state/revocation"}

// impure lists the packages, including their subpackages, that pure packages may not
// import.
var impure = []string{
	"os", "net/http", "net/rpc", "syscall", "golang.org/x/sys", "io/ioutil", "path/filepath", "log",
	"crypto/rand", "math/rand", "math/rand/v2", "runtime", "plugin", "testing",
	"crypto/x509", // Go releases accept different certificates
}

// harmless lists the only names that pure packages may use from an otherwise impure package.
var harmless = map[string][]string{
	"log/slog": {"Value", "StringValue"}, // for LogValue methods
}

// outside lists nondeterministic functions and variables by package, such as the
// clock, the local time zone and random IDs.
var outside = map[string][]string{
	"time": {"Now", "Since", "Until", "After", "AfterFunc", "Tick", "NewTimer", "NewTicker", "Sleep", "Local"},
	"uuid": {"New", "NewV4", "NewV7"},
	"fmt":  {"Print", "Printf", "Println", "Scan", "Scanf", "Scanln"},
	"net":  nil, // the whole package is forbidden; net/netip and net/url only parse
}

// unordered lists the functions that iterate over a map in random order.
var unordered = map[string]bool{"maps.All": true, "maps.Keys": true, "maps.Values": true}

// function returns the qualified name of the package-level function that call invokes,
// or "".
func (s *source) function(call *ast.CallExpr) string {
	sel, ok := call.Fun.(*ast.SelectorExpr)
	if !ok {
		return ""
	}
	fn, ok := s.info.Uses[sel.Sel].(*types.Func)
	if !ok || fn.Pkg() == nil || fn.Signature().Recv() != nil {
		return ""
	}
	return fn.Pkg().Name() + "." + fn.Name()
}

// impurities reports the sources of nondeterminism in a package.
func impurities(s *source) (out []string) {
	for _, f := range s.files {
		ast.Inspect(f, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.ImportSpec:
				path := strings.Trim(n.Path.Value, `"`)
				if harmless[path] != nil {
					break // each use is checked instead
				}
				_, known := outside[path]
				whole := known && outside[path] == nil
				if whole || slices.ContainsFunc(impure, func(p string) bool { return path == p || strings.HasPrefix(path, p+"/") }) {
					out = append(out, fmt.Sprintf("%s: imports %s", s.at(n), path))
				}
			case *ast.Ident:
				o := s.info.Uses[n]
				if o == nil || o.Pkg() == nil {
					break
				}
				name, allowed := o.Name(), harmless[o.Pkg().Path()]
				isUnlisted := allowed != nil && !slices.Contains(allowed, name)
				isOutside := o.Parent() == o.Pkg().Scope() && slices.Contains(outside[o.Pkg().Path()], name)
				if isUnlisted || isOutside {
					out = append(out, fmt.Sprintf("%s: uses %s.%s", s.at(n), o.Pkg().Name(), name))
				} else if fn, ok := o.(*types.Func); ok && o.Pkg().Path() == "time" && name == "Local" && fn.Signature().Recv() != nil {
					out = append(out, fmt.Sprintf("%s: uses the machine's time zone", s.at(n)))
				}
			case *ast.RangeStmt:
				if tv, ok := s.info.Types[n.X]; ok && tv.Type != nil {
					if _, isMap := tv.Type.Underlying().(*types.Map); isMap {
						out = append(out, fmt.Sprintf("%s: ranges over a map", s.at(n)))
					}
				}
			case *ast.CallExpr:
				if called := s.function(n); strings.HasPrefix(called, "slices.Sorted") && len(n.Args) > 0 {
					if in, ok := n.Args[0].(*ast.CallExpr); ok && unordered[s.function(in)] {
						return false // the result is sorted
					}
				} else if unordered[called] {
					out = append(out, fmt.Sprintf("%s: takes %s unsorted", s.at(n), called))
				}
			case *ast.GoStmt:
				out = append(out, fmt.Sprintf("%s: starts a goroutine", s.at(n)))
			}
			return true
		})
	}
	return out
}

func TestPurePackagesAreDeterministic(t *testing.T) {
	checked := 0
	for _, p := range product(t) {
		if !slices.Contains(pure, p.local()) {
			continue
		}
		checked++
		for _, problem := range impurities(sourceOf(t, p)) {
			t.Error(problem)
		}
	}
	if checked != len(pure) {
		t.Errorf("%d packages were checked, want %d", checked, len(pure))
	}
}

func TestNondeterminismIsDetected(t *testing.T) {
	for _, c := range []struct{ caseName, code, want string }{
		{"the clock", `import "time"; var now = time.Now()`, "uses time.Now"},
		{"renamed time import", `import clock "time"; var now = clock.Now`, "uses time.Now"},
		{"dot import of time", `import . "time"; var now = Now()`, "uses time.Now"},
		{"time.Since", `import "time"; func f(t time.Time) any { return time.Since(t) }`, "uses time.Since"},
		{"the time zone", `import "time"; func f(t time.Time) any { return t.Local() }`, "uses the machine's time zone"},
		{"randomness", `import "crypto/rand"; var r = rand.Reader`, "imports crypto/rand"},
		{"math/rand", `import "math/rand/v2"; var n = rand.Int()`, "imports math/rand/v2"},
		{"random ids", `import "uuid"; var id = uuid.NewV7()`, "uses uuid.NewV7"},
		{"the environment", `import "os"; var home = os.Getenv("HOME")`, "imports os"},
		{"files", `import "os"; func f() { os.Remove("x") }`, "imports os"},
		{"the network", `import "net"; func f() { net.Dial("tcp", "") }`, "imports net"},
		{"printing", `import "fmt"; func f() { fmt.Println() }`, "uses fmt.Println"},
		{"logging", `import "log/slog"; func f() { slog.Info("") }`, "uses slog.Info"},
		{"a log value is allowed", `import "log/slog"; var v slog.Value = slog.StringValue("")`, ""},
		{"a goroutine", `func f() { go f() }`, "starts a goroutine"},
		{"range over a map", `func f(m map[string]int) { for range m { } }`, "ranges over a map"},
		{"range over a named map type", `type set map[string]bool; func f(m set) { for range m { } }`, "ranges over a map"},
		{"unsorted map keys", `import "maps"; var keys = maps.Keys(map[string]int{})`, "takes maps.Keys unsorted"},
		{"the keys of a map, sorted", `import ("maps"; "slices"); var keys = slices.Sorted(maps.Keys(map[string]int{}))`, ""},
		{"durations are allowed", `import "time"; var d = 5 * time.Minute`, ""},
		{"parsing a UUID is allowed", `import "uuid"; var id, err = uuid.Parse("")`, ""},
		{"parsing an address is allowed", `import "net/netip"; var a, err = netip.ParseAddr("")`, ""},
	} {
		t.Run(c.caseName, func(t *testing.T) {
			s, err := check("pkg/example", []string{"example.go"}, func(string) any { return "package example; " + c.code })
			if err != nil {
				t.Fatal(err)
			}
			got := strings.Join(impurities(s), "; ")
			if c.want == "" {
				assert.Empty(t, got)
			} else {
				assert.Contains(t, got, c.want)
			}
		})
	}
}
