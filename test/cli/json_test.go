//go:build linux

package cli_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"reflect"
	"regexp"
	"strconv"
	"strings"

	"github.com/rogpeppe/go-internal/testscript"
	"go.yaml.in/yaml/v3"
)

// jsonValue implements the script command
//
//	json PATH WANT [FILE]
//	! json PATH
//
// It checks that the value at PATH in stdout or FILE equals WANT, or matches it if
// WANT is ~REGEXP. PATH looks like nodes[0].name, and items.len is a list's length.
// With !, the field must not exist.
func jsonValue(ts *testscript.TestScript, neg bool, args []string) {
	validArgs := len(args) == 2 || len(args) == 3
	if neg {
		validArgs = len(args) == 1
	}
	if !validArgs {
		ts.Fatalf("usage: json PATH WANT [FILE], or ! json PATH")
	}
	file, want := "stdout", ""
	if len(args) == 3 {
		file = args[2]
	}
	if len(args) > 1 {
		want = args[1]
	}
	got, err := at(ts.ReadFile(file), args[0])
	pattern, isPattern := strings.CutPrefix(want, "~")
	switch {
	case neg && err == nil:
		ts.Fatalf("%s is %s, want none", args[0], got)
	case neg:
	case err != nil:
		ts.Fatalf("look up %s in %s: %v", args[0], file, err)
	case isPattern && !regexp.MustCompile(pattern).MatchString(got), !isPattern && got != want:
		ts.Fatalf("%s is %s, want %s", args[0], got, want)
	}
}

// capture implements the script command
//
//	capture VAR [PATH [FILE]]
//
// It sets VAR to the JSON value at PATH in stdout or FILE. Without PATH, it captures
// the whole text.
func capture(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) == 0 || len(args) > 3 {
		ts.Fatalf("usage: capture VAR [PATH [FILE]]")
	}
	file := "stdout"
	if len(args) == 3 {
		file = args[2]
	}
	if len(args) == 1 || args[1] == "" {
		ts.Setenv(args[0], strings.TrimSpace(ts.ReadFile(file)))
		return
	}
	value, err := at(ts.ReadFile(file), args[1])
	ts.Check(err)
	ts.Setenv(args[0], value)
}

// at returns the value at path in a JSON document. Strings are unquoted, and other
// values are compact JSON.
func at(doc, path string) (string, error) {
	dec := json.NewDecoder(strings.NewReader(doc))
	dec.UseNumber()
	var v any
	if err := dec.Decode(&v); err != nil {
		return "", fmt.Errorf("invalid JSON: %v", err)
	}
	for _, step := range strings.FieldsFunc(path, func(r rune) bool { return strings.ContainsRune(".[]", r) }) {
		object, isObject := v.(map[string]any)
		list, isList := v.([]any)
		n, err := strconv.Atoi(step)
		switch {
		case isList && step == "len":
			v = json.Number(strconv.Itoa(len(list)))
		case isList && err == nil && n < len(list):
			v = list[n]
		case isObject && object[step] != nil:
			v = object[step]
		default:
			if value, there := object[step]; !there || value != nil {
				return "", fmt.Errorf("there is no %q of %q", step, path)
			}
			v = nil
		}
	}
	if s, ok := v.(string); ok {
		return s, nil
	}
	b, err := json.Marshal(v)
	return string(b), err
}

// match implements the script command
//
//	match [-secrets] FILE FILE
//
// It checks that two JSON or YAML documents are equal. With -secrets, it ignores
// secret hashes and encrypted private keys in the first, which is a node's published
// file.
func match(ts *testscript.TestScript, neg bool, args []string) {
	without := len(args) == 3 && args[0] == "-secrets"
	if without {
		args = args[1:]
	}
	if neg || len(args) != 2 {
		ts.Fatalf("usage: match [-secrets] FILE FILE")
	}
	var docs [2]any
	for i, file := range args {
		ts.Check(yaml.Unmarshal([]byte(ts.ReadFile(file)), &docs[i]))
	}
	if without && strip(docs[0]) == 0 {
		ts.Fatalf("%s has nothing secret", args[0])
	}
	if !reflect.DeepEqual(docs[0], docs[1]) {
		a, _ := yaml.Marshal(docs[0])
		b, _ := yaml.Marshal(docs[1])
		ts.Fatalf("%s and %s differ:\n%s\n%s", args[0], args[1], a, b)
	}
}

// strip removes the fields that commands never print, and returns their number.
func strip(v any) (n int) {
	switch v := v.(type) {
	case map[string]any:
		for _, name := range []string{"hash", "private_key"} {
			if _, ok := v[name]; ok {
				delete(v, name)
				n++
			}
		}
		for _, in := range v {
			n += strip(in)
		}
	case []any:
		for _, in := range v {
			n += strip(in)
		}
	}
	return n
}

// unstable lists the patterns that vary between runs, in order of replacement. They are compiled
// on use, because each command of a script runs this package's initializers again.
var unstable = []struct {
	pattern string
	name    string
}{
	{`\b[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}\b`, "UUID"},
	{`\b\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?Z`, "TIME"},
	{`\bcps_[A-Za-z0-9_-]{43}`, "SECRET"},
	{`\.\.\.[A-Za-z0-9_-]{4}\b`, "HINT"},
	{`\b[0-9a-f]{64}\b`, "DIGEST"},
	{`127\.[.\d]+:\d+`, "ADDRESS"},
	{`unix/\d+`, "unix/UID"},
	{`("(?:index|term|commit_index|applied_index|published_index|last_contact_ms|size)": )\d+`, "${1}N"},
	{` *\b(\d+(ms|s|m)( ago)?|AGE)\n`, " AGE\n"}, // the column width varies too
	{`(?m)(^|[ "/])[A-Za-z0-9_-]{43}($|[ "])`, "${1}KID$2"},
}

// scrub implements the script command
//
//	scrub FILE
//
// It prints FILE with placeholders for IDs, times, ages and other values that vary
// between runs.
func scrub(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 1 {
		ts.Fatalf("usage: scrub FILE")
	}
	text := []byte(ts.ReadFile(args[0]))
	for _, u := range unstable {
		text = regexp.MustCompile(u.pattern).ReplaceAll(text, []byte(u.name))
	}
	_, err := ts.Stdout().Write(bytes.Clone(text))
	ts.Check(err)
}
