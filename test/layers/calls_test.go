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

// forbiddenCalls maps methods that the product must not call to the reason.
var forbiddenCalls = map[string]string{
	"(*github.com/hashicorp/raft.Raft).Restore": "it changes the leader before the others; a restore goes through the log",
	"(*github.com/hashicorp/raft.Raft).Barrier": "its entry never reaches the state machine, so waiting readers would wait for ever; the epoch entry is the barrier",
}

// printers write to stdout or stderr, which only cmd may use.
var printers = []string{"fmt.Print", "fmt.Printf", "fmt.Println", "os.Stdout", "os.Stderr"}

// prints reports whether a package may use stdout and stderr.
func prints(local string) bool { return local == "cmd" || strings.HasPrefix(local, "cmd/internal/") }

// misuses reports forbidden calls, and printing outside cmd.
func misuses(s *source) (out []string) {
	for _, f := range s.files {
		ast.Inspect(f, func(n ast.Node) bool {
			id, ok := n.(*ast.Ident)
			if !ok {
				return true
			}
			o := s.info.Uses[id]
			if fn, ok := o.(*types.Func); ok && forbiddenCalls[fn.FullName()] != "" {
				out = append(out, fmt.Sprintf("%s: calls %s: %s", s.at(id), fn.Name(), forbiddenCalls[fn.FullName()]))
			}
			if o != nil && o.Pkg() != nil && !prints(s.path) && slices.Contains(printers, o.Pkg().Path()+"."+o.Name()) {
				out = append(out, fmt.Sprintf("%s: uses %s.%s; only cmd prints", s.at(id), o.Pkg().Name(), o.Name()))
			}
			return true
		})
	}
	return out
}

func TestProductHasNoForbiddenCalls(t *testing.T) {
	for _, p := range product(t) {
		for _, problem := range misuses(sourceOf(t, p)) {
			t.Error(problem)
		}
	}
}

// A program that embeds the commands must survive their Ctrl-C.
func TestOnlyMainEndsBySignal(t *testing.T) {
	var callers []string
	for _, p := range product(t) {
		s := sourceOf(t, p)
		for id, o := range s.info.Uses {
			if fn, ok := o.(*types.Func); ok && fn.FullName() == module+"/internal/base/ctrlc.Exit" {
				callers = append(callers, s.at(id))
			}
		}
	}
	if len(callers) != 1 || !strings.HasPrefix(callers[0], "./main.go:") {
		t.Errorf("ctrlc.Exit is called at %q, want only in main.go", callers)
	}
}

func TestForbiddenCallsAreDetected(t *testing.T) {
	for _, c := range []struct{ caseName, code, want string }{
		{"raft's own restore", `import "github.com/hashicorp/raft"; func f(r *raft.Raft) { r.Restore(nil, nil, 0) }`, "calls Restore: it changes the leader"},
		{"the method as a value", `import "github.com/hashicorp/raft"; func f(r *raft.Raft) any { return r.Restore }`, "calls Restore"},
		{"raft's barrier", `import "github.com/hashicorp/raft"; func f(r *raft.Raft) { r.Barrier(0) }`, "calls Barrier"},
		{"printing below cmd", `import "fmt"; func f() { fmt.Println() }`, "uses fmt.Println; only cmd prints"},
		{"os.Stderr", `import "os"; var w = os.Stderr`, "uses os.Stderr; only cmd prints"},
		{"an unrelated Restore method", `type r struct{}; func (r) Restore() {}; func f() { r{}.Restore() }`, ""},
		{"printing into a string", `import "fmt"; var s = fmt.Sprint()`, ""},
	} {
		t.Run(c.caseName, func(t *testing.T) {
			s, err := check("pkg/example", []string{"example.go"}, func(string) any { return "package example; " + c.code })
			if err != nil {
				t.Fatal(err)
			}
			got := strings.Join(misuses(s), "; ")
			if c.want == "" {
				assert.Empty(t, got)
			} else {
				assert.Contains(t, got, c.want)
			}
		})
	}
}
