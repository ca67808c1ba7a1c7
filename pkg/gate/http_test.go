//go:build linux

package gate

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cpctl/cpctl/pkg/reader"
)

var greeter = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
	io.WriteString(w, "hello "+From(r.Context()).Subject)
})

// wantResponse checks a response's status, and that its header or body has each of the parts.
func wantResponse(t *testing.T, response *httptest.ResponseRecorder, status int, parts ...string) {
	t.Helper()
	text, _ := httputil.DumpResponse(response.Result(), true)
	if response.Code != status {
		t.Errorf("got %s\nwant status %d", text, status)
	}
	for _, part := range parts {
		if !strings.Contains(string(text), part) {
			t.Errorf("got %s\nwant it to contain %s", text, part)
		}
	}
}

func TestServeAndAuthorizeRespondToARefusal(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	g := w.gate(Options{Scopes: []string{"read"}, OptionalScopes: []string{"read", "write"}})
	valid := w.token("ana", "read", "eng")
	const challenge = `scope="read write", resource_metadata="` + ledger + metadataPath + `"`
	for _, tt := range []struct {
		name          string
		authorization []string
		status        int
		code          string
		want          error
		caller        string // according to the TokenError
	}{
		{"valid", []string{"bearer  " + valid}, 200, "", nil, ""},
		{"no header", nil, 401, "", errNoToken, ""},
		{"another scheme", []string{"Basic " + valid}, 401, "", errNoToken, ""},
		{"two headers", []string{"Bearer " + valid, "Bearer other"}, 401, `error="invalid_token", `, errTwoTokens, ""},
		{"malformed", []string{"Bearer junk"}, 401, `error="invalid_token", `, errMalformed, ""},
		{"missing scope", []string{"Bearer " + w.token("ana", "write", "eng")}, 403, `error="insufficient_scope", `, ErrScope, "ana"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			r, served, authorized := httptest.NewRequest("GET", "/", nil), httptest.NewRecorder(), httptest.NewRecorder()
			r.Header["Authorization"] = tt.authorization
			_, authorizeErr := g.Authorize(authorized, r)
			for method, err := range map[string]error{"Serve": g.Serve(served, r, greeter), "Authorize": authorizeErr} {
				var caller string
				if refused, ok := errors.AsType[*TokenError](err); ok {
					caller = refused.Token.Subject
				}
				if !errors.Is(err, tt.want) || caller != tt.caller {
					t.Errorf("%s() = %v for %q, want %v for %q", method, err, caller, tt.want, tt.caller)
				}
			}
			if tt.want == nil {
				wantResponse(t, served, tt.status, "hello ana")
				return
			}
			parts := []string{"Bearer " + tt.code + challenge, "no-store", "Expose-Headers: WWW-Authenticate"}
			wantResponse(t, served, tt.status, parts...)
			wantResponse(t, authorized, tt.status, parts...)
		})
	}
}

func TestWrapServesOnlyMetadataAndPreflightsWithoutAToken(t *testing.T) {
	t.Parallel()
	handler := newWorld(t).gate(Options{Resource: ledger + "/mcp", Scopes: []string{"read"}}).Wrap(greeter)
	const metadata = `{"authorization_servers":["` + issuer + `"],"bearer_methods_supported":["header"],` +
		`"resource":"` + ledger + `/mcp","scopes_supported":["read"]}`
	for _, tt := range []struct {
		name, method, path, preflightFor string
		status                           int
		parts                            []string
	}{
		{"metadata", "GET", metadataPath + "/mcp", "", 200, []string{metadata, "application/json"}},
		{"path below the metadata", "GET", metadataPath + "/mcp/../../../mcp", "", 401, nil},
		{"preflight", "OPTIONS", "/mcp", "POST", 204, []string{"Max-Age: 7200"}},
		{"plain OPTIONS", "OPTIONS", "/mcp", "", 401, nil},
		{"POST with a preflight's header", "POST", "/mcp", "POST", 401, nil},
	} {
		t.Run(tt.name, func(t *testing.T) {
			r, response := httptest.NewRequest(tt.method, tt.path, nil), httptest.NewRecorder()
			r.Header.Set("Access-Control-Request-Method", tt.preflightFor)
			handler.ServeHTTP(response, r)
			wantResponse(t, response, tt.status, tt.parts...)
		})
	}
}

func TestWrapIsUnavailableWithoutAnIssuer(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.tenant.Issuer = ""
	w.publish()
	for _, tt := range []struct{ name, tenant, path, want string }{
		{"metadata without an issuer", "acme", metadataPath, "metadata is unavailable"},
		{"metadata without a tenant", "deleted", metadataPath, "metadata is unavailable"},
		{"request without a tenant", "deleted", "/", "Retry-After: 1"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			g, err := New(reader.NewCache(w.files()), Options{Tenant: tt.tenant, Resource: ledger})
			w.must(err)
			r, response := newRequest("GET", w.token("app", "read"), nil), httptest.NewRecorder()
			r.URL.Path = tt.path
			g.Wrap(greeter).ServeHTTP(response, r)
			wantResponse(t, response, http.StatusServiceUnavailable, tt.want)
		})
	}
}

func TestRefusalIsLoggedOnceForEachSubject(t *testing.T) {
	w := newWorld(t)
	var logged strings.Builder
	defer slog.SetDefault(slog.Default())
	slog.SetDefault(slog.New(slog.NewTextHandler(&logged, nil)))

	g := w.gate(Options{Scopes: []string{"write"}})
	ana, ben := w.token("ana", "read", "eng"), w.token("ben", "read", "eng")
	for _, token := range []string{ana, ana, ben, "junk"} {
		g.Authorize(httptest.NewRecorder(), newRequest("GET", token, nil))
	}
	g.Authorize(httptest.NewRecorder(), httptest.NewRequest("GET", "/", nil)) // a client that looks for the metadata
	for part, want := range map[string]int{"level=INFO": 3, "subject=ana\n": 1, "subject=ben\n": 1, ana: 0} {
		if got := strings.Count(logged.String(), part); got != want {
			t.Errorf("the log has %q %d times, want %d:\n%s", part, got, want, &logged)
		}
	}
}

func TestSweepBreaksTheConnectionOfAStalledCaller(t *testing.T) {
	t.Parallel()
	for name, block := range map[string]http.HandlerFunc{
		"upload": func(_ http.ResponseWriter, r *http.Request) { io.Copy(io.Discard, r.Body) },
		"download": func(w http.ResponseWriter, _ *http.Request) {
			for err := error(nil); err == nil; {
				_, err = w.Write(make([]byte, 1<<16))
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			g := w.gate(Options{})
			server := httptest.NewServer(g.Wrap(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				connection := http.NewResponseController(w)
				connection.EnableFullDuplex()
				connection.Flush()
				block(w, r)
			})))
			defer server.Close()
			body, sender := io.Pipe()
			defer sender.Close()
			r, err := http.NewRequest("POST", server.URL, body)
			w.must(err)
			r.Header.Set("Authorization", "Bearer "+w.token("app", "read"))
			response, err := server.Client().Do(r)
			w.must(err)
			defer response.Body.Close()

			w.app.Enabled = false
			w.publish()
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			w.must(g.Sweep(ctx))
			if _, err := io.Copy(io.Discard, response.Body); err == nil {
				t.Error("the response looks complete, want a broken connection")
			}
		})
	}
}

func TestSweepReportsAHandlerThatHasNotReturned(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		defer time.Sleep(sweepInterval) // until the gate has no timer
		w := newWorld(t)
		g := w.gate(Options{})
		stuck := http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
			w.app.Enabled = false
			w.publish()
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			if err := g.Sweep(ctx); err != context.DeadlineExceeded {
				t.Errorf("Sweep() = %v, want %v", err, context.DeadlineExceeded)
			}
		})
		w.must(g.Serve(httptest.NewRecorder(), newRequest("GET", w.token("app", "read"), nil), stuck))
	})
}
