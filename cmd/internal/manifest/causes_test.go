package manifest

import (
	"strings"
	"testing"

	"github.com/cpctl/cpctl/pkg/store"
)

func TestErrorsNameTheMistakeInAHiddenLine(t *testing.T) {
	const head = "kind: client\nclient_id: web\n"
	const conflict = "<<<<<<< hunter2\nenabled: true\n=======\nenabled: false\n>>>>>>> main\n"
	for _, c := range []struct{ name, text, want string }{
		{"a conflict", head + conflict, "3:1: the file has an unresolved merge conflict"},
		{"a conflict at the start", conflict + head, "1:1: the file has an unresolved merge conflict"},
		{"a conflict in JSON", "{\"kind\": \"client\",\n" + conflict + "}", "2:1: the file has an unresolved merge conflict"},
		{"a condition", head + "{{- if .hunter2 }}\nenabled: true\n{{- end }}\n", "not rendered"},
		{"a condition at the start", "{{ if .hunter2 }}\n" + head + "{{ end }}\n", "1:1: the file is a template"},
		{"a Jinja condition", head + "{% if hunter2 %}\nenabled: true\n", "not rendered"},
		{"a template as a value", head + "client_name: {{ .hunter2 }}\n", "not rendered"},
		{"a template in an item", head + "redirect_uris:\n- {{ .url }}/cb\n", "not rendered"},
		{"no space after a colon", head + "client_secret:hunter2\nenabled: true\n", "3:1: missing space after the colon"},
		{"no space in the first field", "client_secret:hunter2\n" + head, "1:1: missing space after the colon"},
		{"no space after a dash", head + "scopes:\n  - openid\n  -hunter2\n", "missing space after the dash"},
		{"an item too far right", head + "scopes:\n  - openid\n    - email\n", "openid [hidden] (misplaced list item"},
		{"an item too far left", head + "scopes:\n  - openid\n- email\n", "misplaced list item"},
		{"an item after its key", head + "scopes: - openid\n", "misplaced list item"},
		{"an item without a dash", head + "scopes:\n  - openid\n  hunter2\n", "missing dash"},
		{"an asterisk", head + "client_secret: *@hunter2\n", `starts with "*" or "&" must be quoted`},

		{"a key without a colon", head + "hunter2\nenabled: true\n", "3:1: missing colon"},
		{"a quoted template", head + "client_name: '{{ a }}'\nhunter2\n", "4:1: missing colon"},
		{"an underlined text", head + "description: |\n  Webshop\n  =======\nhunter2\n", "6:1: missing colon"},
	} {
		t.Run(c.name, func(t *testing.T) {
			if shown, _ := errorsOf(c.text); !strings.Contains(shown, c.want) || strings.Contains(shown, "hunter2") {
				t.Errorf("got\n%swant %q, without the hidden text", shown, c.want)
			}
		})
	}
}

func TestHintNamesAMissingSpaceInValidYAML(t *testing.T) {
	docs, _ := newSource("a.yaml", []byte("scopes:\n  -openid\nlabels:\n  team:shop\naudience: a:b\n")).documents()
	for path, want := range map[string]string{
		"scopes":   "check for a missing space after the dash",
		"labels":   "check for a missing space after the colon",
		"audience": "",
	} {
		if got := docs[0].fault(store.Field{Path: path}).Hint; got != want {
			t.Errorf("the hint for %s is %q, want %q", path, got, want)
		}
	}
}
