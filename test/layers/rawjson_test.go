package layers_test

import (
	"go/ast"
	"go/types"
	"strings"
	"testing"
)

// formattedRawJSON lists the values of type json.RawMessage that are passed to a function like fmt.Sprintf or slog.Info.
func formattedRawJSON(s *source) (found []ast.Expr) {
	for _, f := range s.files {
		for n := range ast.Preorder(f) {
			call, ok := n.(*ast.CallExpr)
			if !ok {
				continue
			}
			signature, ok := s.info.TypeOf(call.Fun).(*types.Signature)
			if !ok || !signature.Variadic() {
				continue
			}
			last := signature.Params().Len() - 1
			values, ok := signature.Params().At(last).Type().(*types.Slice)
			if !ok || !types.IsInterface(values.Elem()) || len(call.Args) <= last {
				continue
			}
			for _, arg := range call.Args[last:] {
				name := s.info.TypeOf(arg).String()
				if strings.HasSuffix(name, "json.RawMessage") || strings.HasSuffix(name, "jsontext.Value") {
					found = append(found, arg)
				}
			}
		}
	}
	return found
}

// Go 1.27 gave json.RawMessage a String method, so that %s prints a missing value as null, and %v prints text instead of numbers.
func TestRawJSONIsNotFormatted(t *testing.T) {
	for _, p := range product(t) {
		s := sourceOf(t, p)
		for _, v := range formattedRawJSON(s) {
			t.Errorf("%s: convert %s to a string, because its format depends on the Go release", s.at(v), types.ExprString(v))
		}
	}
}

func TestFormattedRawJSONIsDetected(t *testing.T) {
	for code, want := range map[string]int{
		`fmt.Sprintf("%s", raw)`:                    1,
		`fmt.Sprint(1, []json.RawMessage{raw})`:     1,
		`fmt.Sprintf("%s", string(raw))`:            0,
		`append([]json.RawMessage{}, raw, raw[1:])`: 0,
	} {
		s, err := check("pkg/example", []string{"example.go"}, func(string) any {
			return `package example; import ("encoding/json"; "fmt"); var _, raw = fmt.Sprint, json.RawMessage{}; var _ = ` + code
		})
		if err != nil {
			t.Fatal(err)
		}
		if got := len(formattedRawJSON(s)); got != want {
			t.Errorf("%s: found %d values, want %d", code, got, want)
		}
	}
}
