package importing

import (
	"bytes"
	"testing"
)

func TestQuotePlaceholders(t *testing.T) {
	for line, want := range map[string]string{
		"a: ##X##/cb # ##Y##":       `a: "##X##/cb" # ##Y##`,
		"- - a: b ##X## c":          `- - a: "b ##X## c"`,
		`a: {{ env "X" }}`:          `a: "{{ env \"X\" }}"`,
		"a: [b, @@X@@, '##Y##']":    `a: [b, "@@X@@", '##Y##']`,
		"a: {b: https://##X##/c}":   `a: {b: "https://##X##/c"}`,
		`{"a": ##X##, "b":"@@Y@@"}`: `{"a": "##X##", "b":"@@Y@@"}`,
		"a: 'b ##X##'":              "a: 'b ##X##'",
		"a: b # see ##X##":          "a: b # see ##X##",
		"##X##":                     "##X##",
		"{{ end }}":                 "{{ end }}",
	} {
		if got := string(quotePlaceholders([]byte(line), anyPlaceholder())); got != want {
			t.Errorf("%s becomes %s, want %s", line, got, want)
		}
	}
}

// FuzzQuotePlaceholders checks that errors keep their line numbers and that no keyword is lost.
func FuzzQuotePlaceholders(f *testing.F) {
	f.Add([]byte("a:\n  - ##X##/cb\nb: [@@Y@@, {{ z }}]\n{{ if }}\n"))
	f.Add([]byte("{\"a\": ${X},\n\"b\": ##Y##}"))
	f.Fuzz(func(t *testing.T, content []byte) {
		quoted := quotePlaceholders(content, anyPlaceholder())
		for _, mark := range []string{"\n", "##", "@@"} {
			if bytes.Count(quoted, []byte(mark)) != bytes.Count(content, []byte(mark)) {
				t.Errorf("%q becomes %q, with a different number of %q", content, quoted, mark)
			}
		}
		_ = templateError("file", content, false) // must not panic
	})
}
