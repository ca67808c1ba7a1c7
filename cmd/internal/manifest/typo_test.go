package manifest

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/cpctl/cpctl/internal/state/fields"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/long"
)

// typoManifests are mistyped by the tests. SECRET stands for a plaintext secret.
var typoManifests = []string{
	"kind: client\ntenant: acme\nclient_id: web\nscopes: [\"a:b\", c]\nclient_secret: SECRET\nclient_name: \"Shop\"\nenabled: true\n",
	"kind: client\nclient_id: web\nlabels:\n  team: shop\nclient_secret:\n  SECRET\nredirect_uris:\n- https://a.example/cb\n",
	"- client_secret: 'SECRET' # was SECRET\n  kind: client\n  client_id: web\n",
	"{kind: client, client_id: web, labels: {a: b}, client_secret: SECRET, scopes: ['a:b']}\n",
	"kind: tenant\nslug: acme\ncontacts:\n  - a@b.example\nsettings:\n  smtp: {password: SECRET}\n  codes:\n    - SECRET\n  pem: |\n    SECRET\ngated: true\n",
	"{kind: tenant, slug: acme, settings: {api_key: SECRET, a: 1}}\n",
	"kind: client\nclient_id: web\njwks:\n  keys:\n  - {kty: EC, d: SECRET}\n",
	`{"kind":"client","client_id":"web","scopes":["a:b"],"client_secret":"SECRET","enabled":true}`,
	"{\n  \"kind\": \"client\",\n  \"scopes\": [\n    \"a\"\n  ],\n  \"client_secret\": \"SECRET\",\n  \"client_id\": \"web\"\n}\n",
}

// errorsOf returns everything that errors can show of a text: the messages of the parser and of the
// validation, and the excerpt of every line. It also returns the lines that are said to lack a colon.
func errorsOf(text string) (shown string, missingColon []int) {
	s := newSource("a.yaml", []byte(text))
	docs, faults := s.documents()
	for _, f := range faults {
		shown += f.String() + "\n"
		if strings.Contains(f.Message, "missing colon") {
			missingColon = append(missingColon, f.Line)
		}
	}
	for _, d := range docs {
		if d.broken {
			continue
		}
		w, err := d.Wanted(func() (string, error) { return "acme", nil })
		if err == nil {
			_, err = Complete(w)
		}
		shown += fmt.Sprintln(w.Ref(), err)
	}
	for i, line := range s.allLines() {
		shown += s.excerpt(position{i + 1, 1})
		if len(line) > excerptWidth {
			shown += s.excerpt(position{i + 1, len(line)})
		}
	}
	return shown, missingColon
}

// Each character is deleted, replaced, and preceded by another one. The short run tries a sample of the typos.
func TestTyposRevealNoSecretAndBlameNoCorrectLine(t *testing.T) {
	t.Parallel()
	const secret = "Zq7Xw4Kp9Vt2"
	random := rand.New(rand.NewPCG(1, 2))
	typos := strings.Split(" \t\n:;=,.-_#\"'[]{}*&!|>?%@\\x", "")
	tried := 2
	if long.Run() && !long.Raced {
		tried = len(typos)
	}

	files, colons := 0, 0
	check := func(before, typo, after string) {
		text := before + typo + after
		shown, missingColon := errorsOf(text)
		files, colons = files+1, colons+len(missingColon)
		for i := range len(secret) - 3 {
			if strings.Contains(shown, secret[i:i+4]) {
				t.Errorf("%q reveals the secret:\n%s", text, shown)
				break
			}
		}
		first := 1 + strings.Count(before, "\n")
		for _, line := range missingColon {
			hasTypo := line >= first && line <= first+strings.Count(typo, "\n")
			lostItsKey := line == first+1 && strings.TrimSpace(strings.Split(text, "\n")[line-1]) == secret
			if !hasTypo && !lostItsKey {
				t.Errorf("%q has a typo on line %d, but line %d is said to lack a colon", text, first, line)
			}
		}
	}
	for _, text := range typoManifests {
		text = strings.ReplaceAll(text, "SECRET", secret)
		for at := range len(text) {
			check(text[:at], "", text[at+1:])
			for _, i := range random.Perm(len(typos))[:tried] {
				check(text[:at], typos[i], text[at:])
				check(text[:at], typos[i], text[at+1:])
			}
		}
	}
	t.Logf("%d files, %d missing colons", files, colons)
	if colons == 0 {
		t.Error("no typo was reported as a missing colon")
	}
}

func TestStrayLinesAreHiddenInMessages(t *testing.T) {
	for _, text := range []string{
		"client_id: web\n  client_secret=hunter2",
		"client_id: web\naccess_token_ttl: 5m\n  hunter2",
		"client_id: web\ngrant_types:\n- client_credentials\n  hunter2",
	} {
		if shown, _ := errorsOf("kind: client\n" + text); strings.Contains(shown, "hunter2") || !strings.Contains(shown, hidden+" (next line is indented") {
			t.Errorf("%q is reported as\n%s", text, shown)
		}
	}
	docs, _ := newSource("a.yaml", []byte("client_id: my app\ndescription: two\n  lines")).documents()
	if got := documents(docs)[0]; got != `{"client_id":"my app","description":"two lines"}` {
		t.Errorf("other values with spaces are read as %s", got)
	}
}

// A comma in a secret turns the rest of it into keys without values.
func TestStrayKeysAreHiddenOnlyAfterASecret(t *testing.T) {
	for text, want := range map[string][]string{
		"{password: a, one, two}":  {"password", "", ""},
		"{one, password: a}":       {"one", "password"},
		"{description: a, one}":    {"description", "one"},
		"{password: {a: b}, one}":  {"password", "one"},
		"{password: a, b: c, one}": {"password", "b", "one"},
	} {
		root, err := parseYAML([]byte(text))
		if err != nil {
			t.Fatal(err)
		}
		hideStrays(root, []byte(text))
		for i, name := range want {
			got := root.Content[2*i].Value
			if isHidden := strings.HasPrefix(got, hidden); isHidden != (name == "") {
				t.Errorf("%s: key %d = %q, want hidden: %t", text, i+1, got, name == "")
			}
		}
	}
}

// manifestUpTo returns a manifest that ends with the key of a field, and the start of a line below that key.
func manifestUpTo(f fields.Field) (text, indent string) {
	required := map[string][]string{
		"tenant": {"slug: a"},
		"client": {"client_id: a", "redirect_uris: [https://a.example/cb]"},
		"scope":  {"name: a"},
	}
	indent = "\n"
	for _, line := range append(required[f.Kind], "kind: "+f.Kind) {
		if !strings.HasPrefix(line, f.Path+":") {
			text += indent + line
		}
	}
	for _, parent := range fields.Of(f.Kind) {
		if !f.IsBelow(parent.Path) {
			continue
		}
		text += indent + parent.Last() + ":"
		if parent.List {
			text += indent + "-"
		}
		indent += "  "
	}
	return text + indent + f.Last() + ":", indent + "  "
}

// oneWordField repeats a part of the schema. It must match each field whose errors quote the value, and no
// field that would store the replacement.
func TestStrayLinesAreHiddenAfterEveryField(t *testing.T) {
	for _, f := range slices.Concat(fields.Of("tenant"), fields.Of("client"), fields.Of("scope")) {
		start, indent := manifestUpTo(f)
		for _, value := range []string{" a", " https://a.example/", indent + "- a", indent + "- https://a.example/"} {
			text := start + value + indent + "  hunter2\n"
			if shown, _ := errorsOf(text); strings.Contains(shown, "hunter2") {
				t.Errorf("a line after %s is shown; add the field to oneWordField:\n%s", f.Name(), shown)
			}

			docs, _ := newSource("a.yaml", []byte(text)).documents()
			if len(docs) != 1 {
				t.Fatalf("%q is not valid YAML", text)
			}
			w, err := docs[0].Wanted(func() (string, error) { return "acme", nil })
			if err != nil {
				continue
			}
			if doc, err := Complete(w); err == nil && strings.Contains(string(store.Encode(doc)), hidden) {
				t.Errorf("a valid value of %s is cut; remove the field from oneWordField", f.Name())
			}
		}
	}
}

func TestValidKeysWithoutValuesKeepTheirNames(t *testing.T) {
	docs, faults := newSource("a.yaml", []byte("{description, settings: {password: , oldName: , api_key, old, db: {host:5432}}, labels: {token: a, Team: }}")).documents()
	const want = `{"description":null,"settings":{"password":null,"oldName":null,"api_key":null,"old":null,"db":{"host:5432":null}},"labels":{"token":"a","Team":null}}`
	if got := documents(docs); len(faults) > 0 || got[0] != want {
		t.Errorf("got %s, %v", got, faults)
	}
}
