//go:build linux

package gateserver

import (
	"cmp"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"reflect"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/iotest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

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
		require.NoError(t, err, "%q is sent as %q", value, wire.String())
		require.Equal(t, value, got, "sent as %q", wire.String())
		require.NotContains(t, escape(value), "\x00")
		require.NotContains(t, escape(value), "\x7f")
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

func withFields(fields string) string { return strings.Replace(ledger, "}", ", "+fields+"}", 1) }

func TestParseAPIsEntriesInheritNothing(t *testing.T) {
	plain := API{Options: gate.Options{Tenant: "acme", Resource: "https://ledger.test", Scopes: []string{"a", "b"}}}
	full := plain
	full.OptionalScopes, full.StreamGrace, full.CORSOrigins = []string{"c"}, 12*time.Hour, []string{"https://app.test"}
	full.Listen, full.To, full.Socket, full.PassToken = ":8081", &url.URL{Scheme: "http", Host: "localhost"}, "/run/a b%.sock", true

	text := withFields("listen: ':8081', to: 'unix:/run/a b%.sock', pass_token: true, optional_scopes: [c, ~], stream_grace: 12h, cors_origins: [https://App.test/]")
	got, warnings, err := ParseAPIs([]byte(text + "x" + ledger))
	if err != nil || !reflect.DeepEqual(got, map[string]API{"ledger": full, "xledger": plain}) {
		t.Errorf("got %+v, %v", got, err)
	}
	if len(warnings) != 1 || !strings.Contains(warnings[0], "optional_scopes of the API ledger") {
		t.Errorf("got the warnings %q", warnings)
	}
}

func TestCheckedNameIsTheWholeFirstSegment(t *testing.T) {
	const refused = "refused"
	for path, want := range map[string]string{
		"/check": "", "/check/a": "a", "/check/a/": "a", "/check/%61//b%2Fc/..d?e=/../": "a", "/check/ab/a": "ab", "/check/a%2Fb": "a/b", `/check/a%2F"`: `a/"`,
		"/check/": refused, "/check//a": refused, "/check/./a": refused, "/check/a/../b": refused, "/check/a/%2E%2e": refused, "/check/a/..%2Fb": refused,
	} {
		u, _ := url.ParseRequestURI(path)
		got, ok := checkedName(u)
		assert.Equal(t, want != refused, ok, "whether %s is accepted", path)
		if ok {
			assert.Equal(t, want, got, path)
		}
	}
}

func TestParseAPIsAcceptsOtherSpellings(t *testing.T) {
	want := map[string]API{"ledger": {Options: gate.Options{Tenant: "acme", Resource: "https://ledger.test", Scopes: []string{"a", "b"}}}}
	for _, text := range []string{
		ledger,
		"---\n# nothing\n---\n" + ledger + "---\n",
		"ledger:\r\n  tenant: acme\r\n  resource: https://ledger.test # public\r\n  scopes:\r\n  - a b\r\n",
		`{"ledger": {"tenant": "acme", "resource": "https://ledger.test", "scopes": ["a,b"]}}`,
	} {
		got, blank, err := ParseAPIs([]byte(text))
		assert.NoError(t, err, "%q", text)
		assert.Nil(t, blank, "%q", text)
		assert.Equal(t, want, got, "%q", text)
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
		strings.Replace(ledger, "[a, b]", `[""]`, 1):     "scopes has a blank value",
		strings.Replace(ledger, "tenant: acme, ", "", 1): "the tenant is missing",

		withFields("to: http://api"):                                  "to requires listen",
		withFields("listen: ':1', to: 'unix:'"):                       "to: want a path",
		withFields("listen: ':1', to: 'http://unix:/a.sock'"):         "or unix:PATH",
		withFields("listen: 8081"):                                    "is not HOST:PORT",
		withFields("pass_token: true"):                                "pass_token requires to",
		withFields("pass_token: maybe"):                               "want true or false",
		withFields("stream_grace: 1h"):                                "stream_grace requires to",
		withFields("listen: ':1', to: 'unix:a', stream_grace: 0"):     "not a positive duration",
		withFields("cors_origins: https://app.test"):                  "want a list",
		withFields("cors_origins: ['*']"):                             "cors_origins: ",
		withFields("optional_scopes: ['']"):                           "not the name of one scope",
		withFields("listen: ':1'") + "x" + withFields("listen: ':1'"): "give each its own port",
	} {
		if _, _, err := ParseAPIs([]byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
}

func TestParseAPIsRefusesBlankScopes(t *testing.T) {
	const start = "other: {tenant: acme, resource: https://other.test, scopes: &none []}\nledger:\n  tenant: acme\n  resource: https://ledger.test\n"
	for rest, want := range map[string]struct {
		scopes []string
		blank  bool
	}{
		"":                         {},
		"  scopes: []":             {},
		"  scopes: *none":          {},
		"  scopes: ['a, b']":       {[]string{"a", "b"}, false},
		"  scopes:":                {nil, true},
		"  scopes: ~":              {nil, true},
		"  scopes:\n  - \n":        {nil, true},
		"  scopes:\n  - a\n  - \n": {nil, true},
		"  scopes: ['a,']":         {nil, true},
	} {
		apis, _, err := ParseAPIs([]byte(start + rest))
		if want.blank {
			assert.ErrorContains(t, err, `API "ledger": scopes has a blank value`, "%q", rest)
		} else if assert.NoError(t, err, "%q", rest) {
			assert.Equal(t, want.scopes, apis["ledger"].Scopes, "%q", rest)
		}
	}
}

func TestParseCORSOrigins(t *testing.T) {
	got, err := ParseCORSOrigins([]string{"HTTPS://App.test:443/", "http://localhost:8080, capacitor://localhost", "http://[::1]:80"})
	if want := []string{"https://app.test", "http://localhost:8080", "capacitor://localhost", "http://[::1]"}; err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q, %v", got, err)
	}
	for _, text := range []string{"*", "null", "app.test", "localhost:3000", "https://*.test", "https://app.test/a", "https://app.test?", "https://u@app.test", "https://bücher.test"} {
		if got, err := ParseCORSOrigins([]string{text}); err == nil {
			t.Errorf("%q is accepted as %q", text, got)
		}
	}
}

func TestPreflightsUseTheOriginsOfTheirOwnAPI(t *testing.T) {
	apis, _, err := ParseAPIs([]byte(`
a: {tenant: acme, resource: https://one.test, cors_origins: [https://app.test]}
b: {tenant: acme, resource: https://one.test/b}
c: {tenant: acme, resource: https://two.test/c, cors_origins: [https://app.test]}`))
	if err != nil {
		t.Fatal(err)
	}
	s, _ := New(nil, Config{APIs: apis})
	for target, want := range map[string]bool{
		"one.test/": true, "one.test/bc": true, "two.test/c/d": true, "two.test/d": true,
		"one.test/b": false, "one.test/b/c": false, "one.test/.well-known/oauth-protected-resource/b": false, "other.test/c": false,
	} {
		w, r := httptest.NewRecorder(), httptest.NewRequest("OPTIONS", "https://"+target, nil)
		r.Header = http.Header{"Origin": {"https://app.test"}, "Access-Control-Request-Method": {"POST"}}
		s.endpoints[""].ServeHTTP(w, r)
		if got := w.Header().Get("Access-Control-Allow-Credentials") != ""; got != want || w.Code != http.StatusNoContent {
			t.Errorf("%s: got status %d with %v", target, w.Code, w.Header())
		}
	}
}

func TestPublicLocationReplacesOnlyTheAPIsAddress(t *testing.T) {
	for _, c := range []struct{ to, location, want string }{
		{"http://api:3000", "http://api:3000/a%2Fb/%zz?c=http://api:3000#d", "https://ledger.test/a%2Fb/%zz?c=http://api:3000#d"},
		{"http://api:3000", "HTTPS://API:3000", "https://ledger.test"},
		{"http://api:3000", "//api:3000?a", "https://ledger.test?a"},
		{"http://[::1]:3000", "http://[::1]:3000//a", "https://ledger.test//a"},
		{"http://api", "https://api/", "https://ledger.test/"},
		{"http://api", "http://api:80/", "https://ledger.test/"},
		{"https://api:443", "https://api/", "https://ledger.test/"},
		{"unix:/run/api.sock", "https://localhost/a", "https://ledger.test/a"},
		{"unix:/run/api.sock", "http://localhost:8080/callback", ""},
		{"http://api", "http://api:8080/", ""},
		{"http://api:3000", "http://api/", ""},
		{"http://api:3000", "http://api:30001/", ""},
		{"http://api:3000", "http://api:3000@other.test/", ""},
		{"http://api:3000", "app://api:3000/", ""},
		{"http://api:3000", "/a?b=//api:3000", ""},
	} {
		to, _, _ := ParseTarget(c.to)
		a := &api{API: API{To: to}, resource: &url.URL{Scheme: "https", Host: "ledger.test", Path: "/mcp"}}
		if got := a.publicLocation(c.location); got != cmp.Or(c.want, c.location) {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}

type closableConn struct {
	net.Conn
	closed bool
}

func (c *closableConn) Close() error { c.closed = true; return nil }

func TestSocketsCloseOnlyUnusedConnections(t *testing.T) {
	s, _ := newSockets(8) // four for callers
	open := func(states ...http.ConnState) *closableConn {
		c := new(closableConn)
		for _, state := range append([]http.ConnState{http.StateNew}, states...) {
			s.track(c, state)
		}
		return c
	}
	busy, oldest, idle, silent := open(http.StateActive), open(), open(http.StateActive, http.StateIdle), open()
	// A request replaces only the oldest unused connection.
	assert.True(t, s.acquire(1), "acquire")
	assert.True(t, oldest.closed, "oldest.closed")
	assert.False(t, idle.closed, "idle.closed")
	assert.False(t, silent.closed, "silent.closed")
	if s.closeNew(); !silent.closed || idle.closed {
		t.Error("closeNew does not close just the connection without a request")
	}
	s.track(idle, http.StateActive)
	assert.True(t, s.acquire(1), "acquire below the limit")
	assert.False(t, s.acquire(1), "acquire at the limit")
	assert.True(t, open().closed, "a new connection is closed at the limit")
	assert.False(t, busy.closed, "busy.closed")
	assert.False(t, idle.closed, "idle.closed")

	s.release(2)
	s.track(busy, http.StateHijacked)
	s.track(oldest, http.StateActive) // its request had arrived just before it was closed
	for _, c := range []net.Conn{oldest, idle, silent} {
		s.track(c, http.StateClosed)
	}
	if s.free != 4 || len(s.conns)+s.unused.Len() > 0 {
		t.Errorf("%d descriptors are free, and %d connections remain", s.free, len(s.conns))
	}
}

func FuzzParseAPIs(f *testing.F) {
	f.Add([]byte(ledger))
	f.Add([]byte(withFields("listen: ':1', to: 'unix:a', pass_token: true, optional_scopes: [c], stream_grace: 1h, cors_origins: [https://a]")))
	f.Fuzz(func(t *testing.T, content []byte) {
		apis, _, err := ParseAPIs(content)
		if err != nil {
			return
		}
		s, err := New(nil, Config{APIs: apis})
		if err != nil {
			t.Fatalf("%v is accepted, but New returns %v", apis, err)
		}
		if shared := s.endpoints[""]; shared != nil {
			assert.Nil(t, shared.byName[""], "in %v, the shared listener must not serve /check", apis)
			forwards := slices.ContainsFunc(shared.apis, func(a *api) bool { return a.To != nil })
			assert.False(t, forwards, "in %v, the shared listener must not forward requests", apis)
		}
	})
}

// A Unix socket whose queue is full refuses a connection at once, even though the API is only busy.
func TestDialWaitsForABusySocket(t *testing.T) {
	t.Chdir(t.TempDir()) // the path of a socket must be short
	listener, err := net.Listen("unix", "api.sock")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	raw, _ := listener.(*net.UnixListener).SyscallConn()
	raw.Control(func(fd uintptr) { syscall.Listen(int(fd), 0) }) // leaves room for one connection
	a := &api{}
	a.To, a.Socket, _ = ParseTarget("unix:api.sock")
	first, err := a.dial(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer first.Close()

	time.AfterFunc(5*redialDelay, func() { listener.Accept() })
	second, err := a.dial(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	second.Close()
}

func TestReachNeedsOneAPIThatCanBeServed(t *testing.T) {
	t.Chdir(t.TempDir())
	running := httptest.NewServer(http.NotFoundHandler())
	defer running.Close()
	dead := withFields("listen: ':0', to: 'unix:missing.sock'")
	for other, want := range map[string]bool{dead: false, ledger: true, withFields("listen: ':0', to: " + running.URL): true} {
		apis, _, err := ParseAPIs([]byte(dead + "x" + other))
		if err != nil {
			t.Fatal(err)
		}
		s, _ := New(nil, Config{APIs: apis})
		if err := s.Reach(); (err == nil) != want {
			t.Errorf("a dead API and %q: got %v", other, err)
		}
	}
}
