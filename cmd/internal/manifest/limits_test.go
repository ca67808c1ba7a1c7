package manifest

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/growth"
)

// numbered repeats a format n times, with the number of the repetition as its argument.
func numbered(n int, format string) string {
	var b strings.Builder
	for i := range n {
		fmt.Fprintf(&b, format, i)
	}
	return b.String()
}

// aliasTree returns YAML in which a leaf is repeated 8^levels times. list formats a level
// from its aliases.
func aliasTree(leaf, list string, levels int) string {
	text := "a0: &a0 " + leaf + "\n"
	for i := range levels {
		level := fmt.Sprintf(list, strings.Repeat(fmt.Sprintf("*a%d,", i), 8))
		text += fmt.Sprintf("a%d: &a%[1]d %s\n", i+1, level)
	}
	return text
}

func TestParseRejectsInputThatExpandsTooMuch(t *testing.T) {
	const overBudget = "larger than 32 MiB after aliases and placeholders are expanded"
	long := strings.Repeat("x", 200_000)
	for name, c := range map[string]struct{ text, want string }{
		"aliases as keys":       {"a: &a " + long + "\nb: [" + strings.Repeat("{*a : 1},", 2000) + "]", overBudget},
		"a long key in anchors": {"a: &a {? " + long + " : 1}\nb: [" + strings.Repeat("*a,", 2000) + "]", overBudget},
		"a long tag in anchors": {"a: &a !" + long + " 1\nb: [" + strings.Repeat("*a,", 2000) + "]", overBudget},
		"merged values":         {"a: &a {k: " + long + "}\nb: [" + strings.Repeat("{<<: *a},", 2000) + "]", overBudget},
		"merges in many parts":  {strings.Repeat(aliasTree("{k: 1}", "{<<: [%s]}", 5)+"---\n", 20), overBudget},
		"a tag directive":       {"%TAG !a! tag:" + long + "\n---\n[" + strings.Repeat("!a!b c,", 2000) + "]", "%TAG directives expand to more than 16 MiB"},
	} {
		t.Run(name, func(t *testing.T) {
			var err error
			allocated := growth.Allocated(func() { _, err = Parse("body", []byte(c.text)) })
			if err == nil || !strings.Contains(err.Error(), c.want) {
				t.Errorf("got %.200v, want %q", err, c.want)
			}
			if allocated > 10*maxInlineExpanded {
				t.Errorf("allocated %d bytes", allocated)
			}
		})
	}
}

func TestParseAcceptsOrdinaryAliasesAndTags(t *testing.T) {
	text := "%TAG !y! tag:yaml.org,2002:\n---\n- &base {kind: scope, name: !y!str 1, description: " + strings.Repeat("x", 1000) + "}\n" +
		numbered(4000, "- {<<: *base, name: s%d}\n")
	docs, err := Parse("body", []byte(text))
	require.NoError(t, err)
	require.Equal(t, 4001, len(docs), "documents")
	assert.Equal(t, "1", docs[0].Ref.Name)
	assert.Equal(t, "s3999", docs[4000].Ref.Name)
}

func TestValuesThatExpandTooMuchAreRejected(t *testing.T) {
	values := "A: " + strings.Repeat("x", 60_000)
	for name, manifest := range map[string]string{
		"in one string":   `a: "` + strings.Repeat("${A}", 2000) + `"`,
		"in many strings": "a: [" + strings.Repeat("'${A}',", 2000) + "]",
	} {
		var err error
		allocated := growth.Allocated(func() { _, _, err = filled(t, manifest, values) })
		if got := report(err); !strings.Contains(got, "larger than 1 MiB after --values are filled in") || allocated > 32<<20 {
			t.Errorf("%s: allocated %d bytes: %.200s", name, allocated, got)
		}
	}

	if doc, _, err := filled(t, `a: "`+strings.Repeat("${A}", 17)+`"`, values); err != nil || len(doc) < 17*60_000 {
		t.Errorf("just below the limit: %d bytes, %v", len(doc), err)
	}
}

// Each of many documents may use such a list, so a refusal must not depend on its length.
func TestListThatIsTooLongIsRefusedWithoutReadingItsItems(t *testing.T) {
	values := &Values{all: map[string]*value{}}
	require.Empty(t, values.add(newSource("values.yaml", []byte("A: &a "+strings.Repeat("x", 100_000)+"\nL: ["+strings.Repeat("*a,", 11)+"]"))))
	clear(values.all["L"].items) // reading one panics

	_, errs := values.fill(json.RawMessage(`{"scopes":"${L}"}`), nil)
	require.Len(t, errs, 1)
	assert.Contains(t, errs[0].message, "larger than 1 MiB")
}

func TestValuesFilesShareOneSizeLimit(t *testing.T) {
	env := &cli.Env{}
	values, err := ReadValues(env, []string{filepath.Join(files(t, map[string]string{"v": "A: " + strings.Repeat("x", 1_000_000)}), "v")})
	if err != nil {
		t.Fatal(err)
	}
	half := strings.Repeat("a: ${A}\n---\n", 70)
	_, err = ReadWith(env, []string{files(t, map[string]string{"a.yaml": half, "b.yaml": half})}, values, Limits{})
	if err == nil || !strings.Contains(err.Error(), "b.yaml: the input is larger than 128 MiB") {
		t.Errorf("got %v", err)
	}
}

func TestSecretFilesThatExpandTooMuchAreRejected(t *testing.T) {
	path := filepath.Join(files(t, map[string]string{"s": strings.Repeat("x", 8000)}), "s")
	for references, rejected := range map[int]bool{8: false, 9: true} {
		settings := "{" + numbered(references, `"k%d":{"secret_file":"`+path+`"},`) + `"a":1}`
		_, err := ReadSettingSecret(&cli.Env{}, json.RawMessage(settings))
		if rejected {
			assert.ErrorContains(t, err, "exceed 64 KiB", "%d references", references)
		} else {
			assert.NoError(t, err, "%d references", references)
		}
	}
}

func TestErrorsOfOneDocumentAreCapped(t *testing.T) {
	_, aliased := Parse("body", []byte(aliasTree(".inf", "[%s]", 4)))
	_, _, unclosed := filled(t, `{"a":"`+strings.Repeat("${", 1000)+`"}`, "A: 1")
	_, _, missing := filled(t, `{"a":"`+numbered(1000, "${B%d}")+`"}`, "A: 1")
	for _, err := range []error{aliased, unclosed, missing} {
		var list *cli.FaultList
		if assert.ErrorAs(t, err, &list) && assert.Len(t, list.Faults, maxErrors+1) {
			assert.Equal(t, "stopped after 100 errors", list.Faults[maxErrors].Message)
		}
	}
}

func TestReadingCostIsLinearInInputSize(t *testing.T) {
	nested := func(n int, open, inner, end string) string {
		return strings.Repeat(open, n) + inner + strings.Repeat(end, n)
	}
	for name, input := range map[string]func(n int) (manifest, values string){
		"JSON that never ends": func(n int) (string, string) { return strings.Repeat("{\"a\":\n", 4*n), "A: 1" },
		"a deep placeholder": func(n int) (string, string) {
			return `{"a":` + nested(n, "[", `"${A}`+strings.Repeat("x", 10*n)+`"`, "]") + "}", "A: 1"
		},
		"a deep secret file": func(n int) (string, string) {
			return `{"settings":` + nested(n, `{"a":`, `{"secret_file":"s"}`, "}") + "}", "A: 1"
		},
		"a long key above a list": func(n int) (string, string) {
			return `{"` + strings.Repeat("k", 10*n) + `":[` + strings.Repeat("1,", n) + `"${A}"]}`, "A: 1"
		},
		"aliases in the values": func(n int) (string, string) {
			return "a: 1", "A: &a " + strings.Repeat("x", 100*n) + "\n" + numbered(n, "B%d: *a\n")
		},
		"aliases of an invalid list": func(n int) (string, string) {
			return "a: 1", "A: &a [" + strings.Repeat("x,", 10*n) + "[]]\n" + numbered(n, "B%d: *a\n")
		},
	} {
		t.Run(name, func(t *testing.T) {
			growth.WantLinear(t, 500, func(n int) func() {
				manifest, values := input(n)
				return func() { filled(t, manifest, values) } // only the amount of work matters, not the result
			})
		})
	}
}

func TestLocatingErrorsHasLinearCost(t *testing.T) {
	for name, input := range map[string]func(n int) string{
		"many fields":    func(n int) string { return numbered(n, "k%d: ${A}\n") },
		"many documents": func(n int) string { return numbered(n, "k%d: ${A}\n---\n") },
	} {
		t.Run(name, func(t *testing.T) {
			growth.WantLinear(t, 500, func(n int) func() {
				docs, err := Parse("body", []byte(input(n)))
				if err != nil {
					t.Fatal(err)
				}
				var refusals []Refusal
				for i := range n {
					err := store.Invalid("it", []store.Field{{Path: fmt.Sprint("k", i), Message: "unknown field"}})
					refusals = append(refusals, Refusal{Document: docs[i%len(docs)], Err: err})
				}
				return func() {
					var list *cli.FaultList
					if !errors.As(LocateAll(refusals), &list) {
						t.Fatal("no list of errors")
					}
					if last := list.Faults[n-1]; last.Line < n || last.Hint != "to fill in ${A}, pass --values FILE" {
						t.Errorf("the last error is %+v", last)
					}
				}
			})
		})
	}
}

func TestTooManyValuesAreRefusedBeforeParsing(t *testing.T) {
	for name, tt := range map[string]struct {
		part   string
		values int
	}{
		"block list":    {"- a\n", 2},
		"nested lists":  {"- - - ", 3},
		"flow list":     {"a,", 1},
		"mapping":       {"key: 1\n", 2},
		"JSON":          {`"key":1,`, 2},
		"empty values":  {"{},", 1},
		"implied nulls": {"key:\n", 2},
		"bare keys":     {"{a,b},", 5},
		"bare items":    {"{k: [a,b]},", 5},
		"URL":           {"https://app.example/cb\n", 1},
	} {
		most := maxFileValues / tt.values
		assert.NoError(t, checkValues("file", bytes.Repeat([]byte(tt.part), most)), name)
		assert.ErrorContains(t, checkValues("file", bytes.Repeat([]byte(tt.part), most+1)), "keys and values", name)
	}
}

func TestSplitStopsAfterEnoughDocuments(t *testing.T) {
	for _, text := range []string{strings.Repeat("{}\n", 100), strings.Repeat("- {}\n", 100), strings.Repeat("---\na: 1\n", 100)} {
		docs, faults := (&source{text: []byte(text), enough: 11}).split()
		assert.Len(t, docs, 11, "%.10q", text)
		assert.Empty(t, faults)
	}
}
