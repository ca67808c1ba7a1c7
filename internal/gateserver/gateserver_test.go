package gateserver

import (
	"io"
	"math/rand/v2"
	"net/http"
	"net/url"
	"reflect"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/cpctl/cpctl/pkg/gate"
)

// test/provider has the tests with tokens, clusters and proxies.

// Every value arrives unchanged after decoding, and cannot add a header.
func TestEscapeSurvivesAHeader(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	pieces := []string{"ana", " ", "\t", "\r\n", "\x00", "\x7f", "%", "%20", "é", "\xff", "+", "|", "X-Auth-Type: service"}
	for range 2000 {
		var value string
		for range random.IntN(6) {
			value += pieces[random.IntN(len(pieces))]
		}
		var wire strings.Builder
		http.Header{"A": {escape(value)}}.Write(&wire) // it replaces line breaks, and trims spaces
		got, err := url.PathUnescape(strings.TrimSuffix(strings.TrimPrefix(wire.String(), "A: "), "\r\n"))
		if err != nil || got != value || strings.ContainsAny(escape(value), "\x00\x7f") {
			t.Fatalf("%q is sent as %q", value, wire.String())
		}
	}
}

func TestStickyEOFDoesNotReadAClosedBody(t *testing.T) {
	body := &stickyEOF{ReadCloser: io.NopCloser(strings.NewReader("a"))}
	io.ReadAll(body)
	body.ReadCloser = io.NopCloser(iotest.ErrReader(http.ErrBodyReadAfterClose))
	if _, err := body.Read(make([]byte, 1)); err != io.EOF {
		t.Errorf("got %v", err)
	}
}

const ledger = "ledger: {tenant: acme, resource: https://ledger.test, scopes: [a, b]}\n"

func TestParseAPIsAcceptsOtherSpellings(t *testing.T) {
	want := map[string]gate.Options{"ledger": {Tenant: "acme", Resource: "https://ledger.test", Scopes: []string{"a", "b"}}}
	for _, text := range []string{
		ledger,
		"---\n# nothing\n---\n" + ledger + "---\n",
		"ledger:\r\n  tenant: acme\r\n  resource: https://ledger.test # public\r\n  scopes:\r\n  - a b\r\n",
		`{"ledger": {"tenant": "acme", "resource": "https://ledger.test", "scopes": ["a,b"]}}`,
	} {
		if got, err := ParseAPIs([]byte(text)); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%q: got %v, %v", text, got, err)
		}
	}
}

func TestParseAPIsNamesTheMistake(t *testing.T) {
	for text, want := range map[string]string{
		"":                        "between 1 and 1000 APIs",
		"ledger:":                 `API "ledger": the resource`,
		"- " + ledger:             `line 1: got a seq, want "NAME:"`,
		ledger + ledger:           `line 2: mapping key "ledger" already defined`,
		ledger + "---\n" + ledger: "listed twice",
		"a/" + ledger:             "the name must",
		strings.Replace(ledger, "[a, b]", "a", 1):        "want a list",
		strings.Replace(ledger, "[a, b]", `[""]`, 1):     "not the name of one scope",
		strings.Replace(ledger, "tenant: acme, ", "", 1): "the tenant is missing",
	} {
		if _, err := ParseAPIs([]byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
}

func FuzzParseAPIs(f *testing.F) {
	f.Add([]byte(ledger))
	f.Fuzz(func(t *testing.T, content []byte) {
		apis, err := ParseAPIs(content)
		if err != nil {
			return
		}
		if s, err := New(nil, Config{APIs: apis}); err != nil || len(s.byPath) != len(apis) || s.byPath["/check"] != nil {
			t.Errorf("%v is accepted, but New returns %v", apis, err)
		}
	})
}
