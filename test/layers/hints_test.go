package layers_test

import (
	"fmt"
	"go/ast"
	"go/constant"
	"go/token"
	"go/types"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// hole is the placeholder for an interpolated value in the text of a message.
const hole = "\x00"

var formatVerb = regexp.MustCompile(hole + `|%[-+# 0-9.]*(?:\[(\d+)\])?[a-zA-Z%]`)

// needNoQuotes lists, by package, the values that look like part of a suggested command but are
// already quoted or are not meant for a shell.
var needNoQuotes = map[string][]string{
	// These are lists of words that are already quoted.
	"cmd/internal/cli":                 {`strings.Join(words, " ")`},
	"cmd/internal/command/credentials": {`strings.Join(holders, " ")`, "flags"},
	"cmd/internal/command/recovery":    {"dirFlags(o.All)", "unlockFlag(s)", "unlockFlag(o.Best)"},
	"internal/base/secretfile":         {"quoted"},
	"internal/files/config":            {`strings.Join(foreign, " ")`},
	"internal/node/prepare":            {"missing.String()", `strings.Join(changes, " ")`},
	"internal/rpc/confirm":             {"dismissible"},

	// These are not commands.
	"cmd/internal/command/demo":               {`strings.Join(args, " ")`},
	"cmd/internal/command/documents/explain":  {"f.Path"},
	"cmd/internal/command/tokens/providercmd": {"node"},
	"pkg/provider/node":                       {`strings.Join(args, " ")`},
	"internal/state/fields":                   {"kind"},
	"pkg/pki":                                 {"clusterID", "label"},
	"pkg/snapshot":                            {"supportsFormat"},

	// These are constant parts of the examples in the help.
	"cmd/internal/command/documents": {"n.kind", "verb.Name()", "n.sample"},

	// These are published slugs and algorithms, which need no quotes. The packages do not import pkg/store.
	"internal/tokens/ssoprovider": {"t.Slug", "alg", "slug"},
	"pkg/provider":                {"tenant"},
	"pkg/reader":                  {"tenant"},
}

// commandPrefix returns a pattern for text that ends inside a suggested command: after the command's
// name and before any punctuation, or after a flag that does not start the text.
func commandPrefix(t *testing.T) *regexp.Regexp {
	pages, _ := filepath.Glob("../../man/cpctl-*.1")
	if len(pages) == 0 {
		t.Fatal("found no manual pages to take the names of commands from")
	}
	names := []string{"help", hole}
	for _, page := range pages {
		names = append(names, strings.Split(strings.TrimSuffix(filepath.Base(page), ".1"), "-")[1])
	}

	command := `\b(?:cpctl (?:` + strings.Join(slices.Compact(names), "|") + `)|chmod|chown|kill|mv|rm|sudo)`
	arguments := `(?:[ \x00](?:[^\s;,.:()\x60]|[,.:]\S| )*)?`
	return regexp.MustCompile(`(?:\bcpctl |` + command + arguments + `| (?:-[a-zA-Z]|--[a-z-]+)[ =])$`)
}

// message returns the text of a string concatenation or a formatting call, and the values that
// it interpolates.
func (s *source) message(e ast.Expr) (text string, values []ast.Expr) {
	if v := s.info.Types[e].Value; v != nil && v.Kind() == constant.String {
		return strings.ReplaceAll(constant.StringVal(v), hole, "\n"), nil
	}
	switch e := e.(type) {
	case *ast.BinaryExpr:
		if e.Op == token.ADD {
			left, leftValues := s.message(e.X)
			right, rightValues := s.message(e.Y)
			return left + right, append(leftValues, rightValues...)
		}
	case *ast.CallExpr:
		if strings.HasSuffix(types.ExprString(e.Fun), ".CommandPath") {
			return "cpctl help", nil
		}
		f, ok := s.info.TypeOf(e.Fun).(*types.Signature)
		if !ok || !f.Variadic() || f.Params().Len() < 2 || len(e.Args) < f.Params().Len() {
			break
		}
		args, next := e.Args[f.Params().Len()-1:], 0
		format, formatValues := s.message(e.Args[f.Params().Len()-2])
		if !strings.Contains(format, "%") {
			break
		}
		text = formatVerb.ReplaceAllStringFunc(format, func(verb string) string {
			if verb == hole {
				values, formatValues = append(values, formatValues[0]), formatValues[1:]
				return hole
			}
			if index := formatVerb.FindStringSubmatch(verb)[1]; index != "" {
				fmt.Sscan(index, &next)
				next--
			}
			if verb == "%%" || next >= len(args) {
				return verb
			}
			inner, innerValues := s.message(args[next])
			values = append(values, innerValues...)
			next++
			return inner
		})
		return text, values
	}
	return hole, []ast.Expr{e}
}

// isQuoted reports whether a value is safe in a command.
func (s *source) isQuoted(e ast.Expr) bool {
	if basic, ok := s.info.TypeOf(e).Underlying().(*types.Basic); ok && basic.Info()&types.IsString == 0 {
		return true
	}
	if call, ok := e.(*ast.CallExpr); ok && strings.HasSuffix(types.ExprString(call.Fun), "ShellWord") {
		return true
	}
	return slices.Contains(needNoQuotes[s.path], types.ExprString(e))
}

// unquoted lists the values that reach a suggested command without quoting.
func unquoted(s *source, inCommand *regexp.Regexp) (found []ast.Expr) {
	for _, f := range s.files {
		for n := range ast.Preorder(f) {
			e, ok := n.(ast.Expr)
			if !ok {
				continue
			}
			text, values := s.message(e)
			parts := strings.Split(text, hole)
			for i, v := range values {
				before := strings.Join(parts[:i+1], hole)
				if before != "" && !s.isQuoted(v) && inCommand.MatchString(before) && !slices.Contains(found, v) {
					found = append(found, v)
				}
			}
		}
	}
	return found
}

// Users paste suggested commands into a shell, and a tenant chooses some of the values in them.
func TestSuggestedCommandsQuoteTheirValues(t *testing.T) {
	inCommand := commandPrefix(t)
	for _, p := range product(t) {
		s := sourceOf(t, p)
		for _, v := range unquoted(s, inCommand) {
			t.Errorf("%s: pass %s through store.ShellWord, or add it to needNoQuotes", s.at(v), types.ExprString(v))
		}
	}
}

func TestUnquotedValuesInSuggestedCommandsAreDetected(t *testing.T) {
	inCommand := commandPrefix(t)
	for code, want := range map[string]int{
		`"see: cpctl scope get " + v`:                             1,
		`"cpctl " + v + " get " + v`:                              2,
		`" --node " + v`:                                          1,
		`fmt.Sprintf("%s: run chmod 600 %q", v, v)`:               1,
		`fmt.Sprintf("cpctl scope get %[2]s", ShellWord(v), v)`:   1,
		`fmt.Sprintf("cpctl scope get %s", ShellWord(v))`:         0,
		`fmt.Sprintf("run cpctl undo %d; it reverts %s", n, v)`:   0,
		`fmt.Sprintf("--out %s: cpctl cannot write to %s", v, v)`: 0,
	} {
		s, err := check("pkg/example", []string{"example.go"}, func(string) any {
			return `package example; import "fmt"; var ShellWord = fmt.Sprint; var v, n = "", 0; var _ = ` + code
		})
		if err != nil {
			t.Fatal(err)
		}
		if got := len(unquoted(s, inCommand)); got != want {
			t.Errorf("%s: found %d unquoted values, want %d", code, got, want)
		}
	}
}
