package documents

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/cmd/internal/clitest"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

func TestCreateAcceptsCommonFileEncodings(t *testing.T) {
	const want = `web {"client_id":"web","client_name":"Café"}`
	for _, tt := range []struct{ fact, text string }{
		{"YAML", "client_id: web\nclient_name: Café\n"},
		{"JSON", "{\"client_id\":\"web\",\n\t\"client_name\":\"Café\"}"},
		{"a byte-order mark", "\xEF\xBB\xBFclient_id: web\nclient_name: Café\n"},
		{"a byte-order mark before JSON", "\xEF\xBB\xBF{\"client_id\":\"web\",\"client_name\":\"Café\"}"},
		{"UTF-16", "\xFF\xFE" + clitest.UTF16LE("client_id: web\r\nclient_name: Café\r\n")},
		{"CRLF", "client_id: web\r\nclient_name: Café\r\n"},
		{"block text", "client_id: web\nclient_name: |\n  Café\n"},
		{"folded text", "client_id: web\nclient_name: >\n  Café\n\n"},
		{"a last document that is empty", "---\nclient_id: web\nclient_name: Café\n---\n"},
		{"comments in JSON", "{ // first\n \"client_id\": \"web\", /* é\n */ \"client_name\": \"Café\" # last\n}\n"},
	} {
		t.Run(tt.fact, func(t *testing.T) {
			w := clitest.NewWorld()
			r := w.Run("client", "create", "-t", "acme", "-f", clitest.SaveFile(t, "web", tt.text))
			got := strings.Join(w.Written(), "\n")
			if r.Code != 0 || clitest.CompactText(got) != clitest.CompactText(want) {
				t.Errorf("exit %d, %s\ngot  %s\nwant %s", r.Code, r.Err, got, want)
			}
		})
	}
}

func TestAnnotationsAndSettingsKeepNewlines(t *testing.T) {
	w := clitest.NewWorld()
	w.Run("client", "create", "web", "-t", "acme", "-f", clitest.SaveFile(t, "web.yaml", "annotations:\n  note: |\n    two\n    lines\nsettings: {a: {b: 1}}\n"))
	assert.Equal(t, []string{`web {"annotations":{"note":"two\nlines\n"},"settings":{"a":{"b":1}}}`}, w.Written())
}

func TestCreateAndUpdateAcceptMultipleDocuments(t *testing.T) {
	both := []string{`a {"client_id":"a"}`, `b {"client_id":"b"}`}
	first, second := clitest.SaveFile(t, "a.yaml", "client_id: a\n"), clitest.SaveFile(t, "b.json", `{"client_id":"b"}`)
	for _, tt := range []struct {
		fact string
		args []string
	}{
		{"two files", []string{"-f", first, "-f", second}},
		{"two YAML documents", []string{"-f", clitest.SaveFile(t, "ab.yaml", "client_id: a\n---\nclient_id: b\n")}},
		{"a YAML list", []string{"-f", clitest.SaveFile(t, "ab.yaml", "- client_id: a\n- client_id: b\n")}},
		{"a JSON array", []string{"-f", clitest.SaveFile(t, "ab.json", `[{"client_id":"a"},{"client_id":"b"}]`)}},
		{"JSON Lines", []string{"-f", clitest.SaveFile(t, "ab.jsonl", "{\"client_id\":\"a\"}\n{\"client_id\":\"b\"}\n")}},
		{"the output of list -o json", []string{"-f", clitest.SaveFile(t, "ab.json", `{"kind":"client_list","index":7,"items":[{"client_id":"a"},{"client_id":"b"}]}`)}},
		{"the output of list -o yaml", []string{"-f", clitest.SaveFile(t, "ab.yaml", "kind: client_list\nitems:\n  - client_id: a\n  - client_id: b\n")}},
	} {
		for _, verb := range []string{"create", "update"} {
			t.Run(verb+" "+tt.fact, func(t *testing.T) {
				w := clitest.NewWorld()
				r := w.Run(append([]string{"client", verb, "-t", "acme"}, tt.args...)...)
				if got := w.Written(); r.Code != 0 || strings.Join(got, "\n") != strings.Join(both, "\n") {
					t.Errorf("exit %d, %s\ngot  %q\nwant %q", r.Code, r.Err, got, both)
				}
			})
		}
	}
}

func TestYAMLAliasMayReferToAnotherListItem(t *testing.T) {
	w := clitest.NewWorld()
	r := w.Run("client", "create", "-t", "acme", "-f", clitest.SaveFile(t, "ab.yaml", "- &first\n  client_id: a\n  contacts: &who [x]\n- client_id: b\n  contacts: *who\n"))
	want := []string{`a {"client_id":"a","contacts":["x"]}`, `b {"client_id":"b","contacts":["x"]}`}
	if got := w.Written(); r.Code != 0 || !slices.Equal(got, want) {
		t.Errorf("exit %d, %s\ngot  %q\nwant %q", r.Code, r.Err, got, want)
	}
}

func TestCreateSendsNothingIfOneDocumentIsMalformed(t *testing.T) {
	for _, tt := range []struct{ fact, text, err string }{
		{"a name that comes twice", "client_id: a\n---\nclient_id: a\n",
			"FILE, document 2: \"a\" is already defined in FILE, document 1\n"},
		{"two URIs in one", "client_id: a\n---\nclient_id: b\nredirect_uris:\n- https://b/1,https://b/2\n",
			"FILE:5:3: document 2: contains several URIs; use a separate list item for each\n>  5 | - https://b/1,https://b/2\n         ^\n"},
		{"the output of a list of other things", `{"format_version":"1.0","kind":"node_list","index":7,"items":[{"name":"n1"}]}`,
			"FILE: the document is a node_list, which cannot be used as a manifest\n"},
		{"no object", `[{"client_id":"a"}, 5]`, "FILE:1:21: the document is not an object\n"},
		{"a comment as a name", "client_id: a\n---\nsettings:\n  // minutes: 5\n",
			"FILE:4:3: a comment in YAML begins with #, not //\n>  4 |   [hidden]\n         ^\n"},
		{"a comment in what is nearly JSON", "{ // minutes\n  session: 5}\n",
			"FILE:1:3: a comment in YAML begins with #, not //\n>  1 | { [hidden]\n         ^\n"},
		{"a name that reads as another number", "settings:\n  1.10: a\n",
			"FILE:2:3: key 1.10 would be parsed as the number 1.1; put it in quotes\n>  2 |   [hidden]\n         ^\n"},
		{"a tab", "labels:\n\tteam: ops\n", "FILE:2:1: YAML cannot be indented with tabs; use spaces\n>  2 |  team: ops\n       ^\n"},
		{"a space from a web page", "client_id:\u00a0a\nlabels: {}\n", "FILE:1:1: found a no-break space (U+00A0) after the colon; use a regular space\n>  1 | client_id:[hidden]\n       ^\n"},
		{"scope and scopes", "client_id: a\nscope: openid\nscopes: [openid]\n",
			"FILE:2:8: cannot be used together with scopes\n>  2 | scope: openid\n              ^\n"},
	} {
		t.Run(tt.fact, func(t *testing.T) {
			w, file := clitest.NewWorld(), clitest.SaveFile(t, "f", tt.text)
			r := w.Run("client", "create", "-t", "acme", "-f", file)
			r.Err = strings.ReplaceAll(r.Err, file, "FILE")
			r.Want(t, 2, "", "cpctl: "+tt.err)
			if len(w.Requests) != 0 {
				t.Errorf("sent: %v", w.Requests)
			}
		})
	}
}

// If the leader finds one document invalid, none is written. An object that already
// exists does not block the others.
func TestCreateValidatesAllDocumentsBeforeWriting(t *testing.T) {
	file := clitest.SaveFile(t, "ab.yaml", "client_id: a\n---\nclient_id: b\n")
	for _, tt := range []struct {
		fact    string
		refusal *store.Error
		code    int
		written string
		err     string
	}{
		{"not valid", store.Invalid("client/acme/b", []store.Field{{Path: "client_id", Message: "is odd"}}), 2, "",
			"cpctl: " + file + ":3:12: document 2: is odd\n>  3 | client_id: b\n                  ^\n"},
		{"exists", store.Errorf(store.CodeExists, "client %q already exists", "b"), 4, "a b",
			"cpctl: " + file + ", document 2: client \"b\" already exists\n"},
	} {
		t.Run(tt.fact, func(t *testing.T) {
			w := clitest.NewWorld()
			w.Fake.OnWrite = func(_ context.Context, req *mutation.Request) (*mutation.Answer, error) {
				if req.Name == "b" {
					return nil, tt.refusal
				}
				return &mutation.Answer{Outcome: mutation.Created, Name: "client/acme/a", Published: true}, nil
			}
			r := w.Run("client", "create", "-t", "acme", "-f", file)
			var names []string
			for _, s := range w.Written() {
				names = append(names, s[:1])
			}
			assert.Equal(t, tt.code, r.Code, r.Err)
			assert.Equal(t, tt.written, strings.Join(names, " "))
			assert.Equal(t, tt.err, r.Err)
		})
	}
}

// The caret must point at the missing scope, although the server's index refers to the
// sorted list.
func TestMissingScopeErrorPointsAtTheScope(t *testing.T) {
	missing := store.Invalid("client/acme/a", []store.Field{{Path: "scopes[1]", Message: `scope "groups" does not exist`}})
	for _, tt := range []struct{ fact, text, err string }{
		{"in a list", "scopes:\n- openid\n- profile\n- groups\n", ":4:3: scope \"groups\" does not exist\n>  4 | - groups\n         ^\n"},
		{"in the string of RFC 7591", "scope: openid groups\n", ":1:8: scope \"groups\" does not exist\n>  1 | scope: openid groups\n              ^\n"},
	} {
		t.Run(tt.fact, func(t *testing.T) {
			w, file := clitest.NewWorld(), clitest.SaveFile(t, "a.yaml", tt.text)
			w.Fake.OnWrite = func(context.Context, *mutation.Request) (*mutation.Answer, error) { return nil, missing }
			w.Run("client", "create", "a", "-t", "acme", "-f", file).Want(t, 2, "", "cpctl: "+file+tt.err)
		})
	}
}

func TestRFC7591ScopeStringBecomesAList(t *testing.T) {
	w := clitest.NewWorld()
	w.Run("client", "create", "-t", "acme", "-f", clitest.SaveFile(t, "a.json", `{"client_id":"a","scope":"openid  offline"}`))
	var patch struct{ Scopes []string }
	require.Len(t, w.Requests, 1)
	require.NoError(t, json.Unmarshal(w.Requests[0].Patch, &patch))
	assert.Equal(t, []string{"openid", "offline"}, patch.Scopes)
}
