package layers_test

import (
	"go/ast"
	"go/types"
	"strings"
	"testing"
)

// droppedStops lists the calls that discard the error of a warning function.
func droppedStops(s *source) (found []ast.Expr) {
	for _, f := range s.files {
		for n := range ast.Preorder(f) {
			if call, ok := discarded(n).(*ast.CallExpr); ok && s.mayStop(call) {
				found = append(found, call.Fun)
			}
		}
	}
	return found
}

// discarded returns the expression whose last result the statement n ignores, or nil.
func discarded(n ast.Node) ast.Expr {
	switch n := n.(type) {
	case *ast.ExprStmt:
		return n.X
	case *ast.DeferStmt:
		return n.Call
	case *ast.GoStmt:
		return n.Call
	case *ast.AssignStmt:
		if types.ExprString(n.Lhs[len(n.Lhs)-1]) == "_" {
			return n.Rhs[len(n.Rhs)-1]
		}
	}
	return nil
}

// mayStop reports whether the called function returns an error and has a name that starts with "warn", as
// cli.WarnOrStop and its wrappers do.
func (s *source) mayStop(call *ast.CallExpr) bool {
	name := types.ExprString(call.Fun)
	name = name[strings.LastIndex(name, ".")+1:]
	signature, ok := s.info.TypeOf(call.Fun).(*types.Signature)
	if !ok || !strings.HasPrefix(strings.ToLower(name), "warn") {
		return false
	}
	results := signature.Results()
	return results.Len() > 0 && results.At(results.Len()-1).Type().String() == "error"
}

func TestWarningsThatStopAreNotDropped(t *testing.T) {
	for _, p := range product(t) {
		s := sourceOf(t, p)
		for _, f := range droppedStops(s) {
			t.Errorf("%s: return the error of %s, or else --stop-on-warning hides the warning and stops nothing", s.at(f), types.ExprString(f))
		}
	}
}

func TestDroppedStopsAreDetected(t *testing.T) {
	for code, want := range map[string]int{
		`cli.WarnOrStop()`:        1,
		`_ = cli.WarnOrStop()`:    1,
		`defer cli.WarnOrStop()`:  1,
		`go cli.WarnOrStop()`:     1,
		`warnOfTenant()`:          1,
		`return cli.WarnOrStop()`: 0,
		`err = cli.WarnOrStop()`:  0,
		`cli.Warn()`:              0,
	} {
		s, err := check("pkg/example", []string{"example.go"}, func(string) any {
			return `package example
				var cli struct { Warn func(); WarnOrStop func() error }
				func warnOfTenant() (err error) { ` + code + `; return err }`
		})
		if err != nil {
			t.Fatal(err)
		}
		if got := len(droppedStops(s)); got != want {
			t.Errorf("%s: found %d calls, want %d", code, got, want)
		}
	}
}
