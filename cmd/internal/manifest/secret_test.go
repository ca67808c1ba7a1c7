package manifest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/cmd/internal/cli"
)

func TestClientSecretIsReadFromAFileOrVariable(t *testing.T) {
	dir := files(t, map[string]string{
		"clients/web.yaml":  "client_id: web\nclient_secret: {file: ../secrets/web}\nenabled: true\n",
		"clients/shop.json": `{"client_id":"shop","client_secret":{"env":"SHOP_SECRET"}}`,
		"secrets/web":       "\xEF\xBB\xBFcorrect horse battery\r\n",
		"secrets/hash":      "{SSHA}abcdef\n",
		"secrets/lines":     "a\nb\n",
	})
	env := &cli.Env{Getenv: func(name string) string { return map[string]string{"SHOP_SECRET": "from outside"}[name] }}
	docs, err := Read(env, []string{dir + "/clients"}, Limits{})
	if err != nil {
		t.Fatal(report(err))
	}
	require.Len(t, docs, 2)
	for i, want := range []struct{ doc, secret string }{
		{`{"client_id":"shop"}`, "from outside"},
		{`{"client_id":"web","enabled":true}`, "correct horse battery"},
	} {
		secret, err := docs[i].Secret.Read(env)
		assert.NoError(t, err, want.doc)
		assert.Equal(t, want.secret, secret, want.doc)
		assert.Equal(t, want.doc, string(docs[i].JSON))
	}

	for _, c := range []struct {
		secret Secret
		want   string
	}{
		{Secret{File: dir + "/secrets/hash"}, "file " + dir + "/secrets/hash: the secret hash has an unknown format: {SSHA}"},
		{Secret{File: dir + "/secrets/lines"}, "file " + dir + "/secrets/lines: the secret has more than one line"},
		{Secret{File: dir + "/none"}, dir + "/none: no such file or directory"},
		{Secret{Env: "NONE"}, "environment variable NONE is empty or not set; it must contain the client secret"},
	} {
		got, err := c.secret.Read(env)
		assert.EqualError(t, err, c.want)
		assert.Empty(t, got, c.want)
	}
}

func TestSecretPathOnStdinIsRelativeToTheWorkingDirectory(t *testing.T) {
	t.Chdir(files(t, map[string]string{"-": "correct horse battery"}))
	docs, err := Read(&cli.Env{In: strings.NewReader("client_secret: {file: '-'}\n")}, []string{"-"}, Limits{})
	if err != nil {
		t.Fatal(report(err))
	}
	secret, err := docs[0].Secret.Read(&cli.Env{In: strings.NewReader("from stdin")})
	require.NoError(t, err)
	assert.Equal(t, "correct horse battery", secret)
}

// Error messages must not reveal a secret, however it is written and whatever syntax
// error is next to it.
func TestPlaintextSecretIsRejectedAndNeverShown(t *testing.T) {
	for _, text := range []string{
		"client_secret: hunter2\n",
		"client_secret: hunter2, hunter2 # hunter2\n",
		"client_secret: 'hunter2'\n",
		"client_secret: |\n  hunter2\n  hunter2\n",
		"client_secret:\n  hunter2\n",
		"client_secret: \"x\n  hunter2\n\n  hunter2\"\n",
		"client_secret: &s hunter2\nclient_name: *s\n",
		"client_secret: [hunter2]\n",
		"client_secret: {file: {x: hunter2}}\n",
		"client_secret: {env: $hunter2}\n",
		"client_secret: {value: hunter2}\n",
		"{client_secret: hunter2}\n",
		"client_id: a\nclient_secret: hunter2\nb: [\n",
		"client_id: a\nclient_secret: hunter2: x\nb: 1\n",
		"client_id: a\nclient_secret: |\n  hunter2\nb: 1\nb: 2\n",
		"client_id: a\nclient_secret: |\n  hunter2\n\tb: 1\n",
		"- client_id: a\n  client_secret: hunter2\n  b: 1\n  b: 2\n",
		`{"client_id":"a","client_secret":"hunter2","b":1,}`,
		`{"client_id":"a","client_secret":"hunter2"}`,
		"{\"client_secret\":\n\"hunter2\"}",
		"settings:\n  smtp_password: hunter2\n  x: 1\n  x: 2\n",
		"settings: {google: {clientSecret: hunter2}, x: 1, x: 2}\n",
		"settings:\n  codes:\n  - hunter2\n  - hunter3\n  - [\n",
		"clientsecrt: hunter2\nclientsecrt: hunter3\n",
		"jwks: {keys: [{kty: EC, d: hunter2}, {}}\n",
		"jwks:\n  keys:\n  - d: hunter2\n    d: hunter3\n",
		"jwks: '{\"keys\":[{\"d\":\"hunter2\"}]}' x\n",
		"{\"jwks\": \"{\\\"d\\\":\\\"hunter2\\\"}\", \"a\":1,}",
		"jwks_uri: https://me:hunter2@a.example/ : x\n",
		"? client_secret\n: hunter2: x\n",
	} {
		_, err := Read(&cli.Env{In: strings.NewReader(text)}, []string{"-"}, Limits{})
		if err == nil {
			t.Errorf("%q is read", text)
			continue
		}
		if printed := report(err) + fmt.Sprintf("%v %+v", err, err); strings.Contains(printed, "hunter") {
			t.Errorf("%q is refused with\n%s", text, printed)
		}
	}

	_, err := Read(&cli.Env{In: strings.NewReader("client_id: a\nclient_secret: hunter2\n")}, []string{"-"}, Limits{})
	want := `cpctl: stdin:2:16: client_secret: must not appear in a manifest; put it in a file or an environment variable, and write {file: PATH} or {env: NAME}
>  2 | client_secret: [hidden]
                      ^
`
	assert.Equal(t, want, report(err))
}

func TestErrorExcerptCaretPointsAtTheColumn(t *testing.T) {
	for _, c := range []struct {
		line   string
		column int
		want   string
	}{
		{`{"name":x,"client_secret":"hunter2"}`, 9, "x"},
		{`{"client_secret":"hunter2","name":x}`, 35, "["}, // the start of "[hidden]"
		{"name: " + strings.Repeat("é", 300) + "x" + strings.Repeat("y", 300), 307, "x"},
		{strings.Repeat("\t", 20) + "name: x", 27, "x"},
	} {
		lines := strings.Split((&source{text: []byte("kind: scope\n" + c.line)}).excerpt(position{2, c.column}), "\n")
		at := strings.Index(lines[1], "^")
		got := string([]rune(lines[0])[at:][:1])
		assert.Equal(t, c.want, got, "the character above the caret in\n%s\n%s", lines[0], lines[1])
		assert.LessOrEqual(t, len(lines[0]), 400, "length of %q", lines[0])
	}
}

// An excerpt shows only the part of a long line around the error, and only the ends of
// a long name.
func TestErrorExcerptsAreShort(t *testing.T) {
	long := strings.Repeat("x", 1<<16)
	for _, text := range []string{
		long + ": 1\n" + long + ": 2\n",
		"a: *" + long + "\n",
		"a: &" + long + " [*" + long + "]\n",
		"client_name: [" + long + "\n",
		`{"` + long + `":1,"` + long + `":2}`,
		`{"client_name":"` + long + `",}`,
		"client_secret: " + long + "\n",
		"client_secret: {" + long + ": " + long + "}\n",
		"client_secret: {file: " + long + ", env: " + long + "}\n",
	} {
		_, err := Read(&cli.Env{In: strings.NewReader(text)}, []string{"-"}, Limits{})
		if err == nil {
			t.Errorf("%.30q is read", text)
		} else if printed := report(err); len(printed) > 1500 {
			t.Errorf("%.30q is refused with %d bytes: %.200s", text, len(printed), printed)
		}
	}
}

func TestErrorExcerptShowsOnlyPublicValues(t *testing.T) {
	for text, want := range map[string]string{
		"redirect_uris: [https://a.example/cb, http://b.example]": "redirect_uris: [https://a.example/cb, http://b.example]",
		"labels: {team: shop}, x: shop":                           "labels: {team: shop}, x: [hidden]",
		"labels:\n  team: shop":                                   "  team: shop",
		"redirect_uris:\n- https://a.example/cb":                  "- https://a.example/cb",
		`client_name: "Shop: the best"`:                           `client_name: "Shop: [hidden]`,
		"client_secret=hunter2":                                   "client_secret=[hidden]",
		"client_secret: {file: web.secret}":                       "client_secret: {file: web.secret}",
		"scopes:\n# for the shop\n- a # hunter2":                  "- a [hidden]",
		"settings:\n  google:\n    clientSecret: hunter2":         "    clientSecret: [hidden]",
		"settings:\n  google:\n    id: hunter2":                   "    id: [hidden]",
		"jwks:\n  keys:\n    - d: hunter2 # x":                    "    - d: [hidden]",
		"jwks_uri: https://me:hunter2@a.example/":                 "jwks_uri: [hidden]",
		`{"settings":{"a":{"b":"hunter2"}},"client_name":"Shop"}`: `{"settings":[hidden]`,
		"{\n\"settings\": {\n\"codes\": [\n\"hunter2\"":           "[hidden]",
	} {
		at := position{strings.Count(text, "\n") + 1, 1}
		got, _, _ := strings.Cut((&source{text: []byte(text)}).excerpt(at), "\n")
		if _, got, _ = strings.Cut(got, "| "); got != want {
			t.Errorf("%q is shown as %q, want %q", text, got, want)
		}
	}
}

func TestErrorExcerptsMaskOnlySensitiveFields(t *testing.T) {
	lastLine := func(text string) string {
		got, _, _ := strings.Cut((&source{text: []byte(text)}).excerpt(position{strings.Count(text, "\n") + 1, 1}), "\n")
		_, got, _ = strings.Cut(got, "| ")
		return got
	}
	for _, text := range []string{
		`redirect_uris: ["http://a.example/cb", 'com.example.app:/cb']`,
		`redirect_uris: [http://a.example/cb, "urn:example:cb"]`,
		"redirect_uris:\n  - \"http://a.example/cb\"",
		"{\n  \"redirect_uris\": [\n    \"http://a.example/cb\",",
		`{"scopes":["orders:read","api:secret"],"client_name":"Shop"}`,
		"settings:\n  a: b\nclient_name: Shop",
		"{\"settings\": {\n\"a\": {}\n},\n\"client_name\": \"Shop\"",
		"{\"settings\": {}}\n{\"client_name\": \"Shop\"}",
	} {
		if got, want := lastLine(text), text[strings.LastIndex(text, "\n")+1:]; got != want {
			t.Errorf("%q is shown as %q", text, got)
		}
	}

	for _, text := range []string{
		"settings:\n  smtp:\n    name: hunter2",
		"settings:\n  codes:" + strings.Repeat("\n  - hunter2", secretLines+1),
		"settings:\n# a comment\n  name: hunter2",
		"settings:\n  hooks:\n    - https://chat.example/hunter2",
		"{\"kind\": \"tenant\", \"settings\": {\n  \"name\": \"hunter2\"",
		"{\n  \"settings\":\n  {\n    \"name\": \"hunter2\"",
		"settings:\n  labels:\n    a: hunter2",
		"settings:\n  scopes:\n    - \"hunter2\"",
		"settings:\n  - a:\n      b: 1\n  - hunter2",
		`settings: {a: "}", description: "hunter2"}`,
		"settings: {a: 1,\n  description: hunter2}",
		`{client_name: "Shop, client_secret: hunter2}`,
		`{scopes: ["a], client_secret: hunter2, client_name: "}`,
		`{"scopes":["a],"client_secret":"hunter2"}`,
		"redirect_uris: [\"https://a.example\"\n  client_secret: hunter2",
		"redirect_uris: [\n  \"client_secret\": \"hunter2\"",
		"redirect_uris:\n  - client_secret:\n      \"hunter2\"",
		`redirect_uris: ["https://me:hunter2@a.example/"]`,
	} {
		if got := lastLine(text); strings.Contains(got, "hunter2") || !strings.Contains(got, hidden) {
			t.Errorf("%q is shown as %q", text, got)
		}
	}
}
