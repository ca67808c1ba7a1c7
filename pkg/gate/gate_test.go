//go:build linux

package gate

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/internal/files/freshness"
	"github.com/cpctl/cpctl/pkg/reader"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/poll"
)

const allScopes = "read write report email"

func without(list []string, item string) []string {
	return slices.DeleteFunc(slices.Clone(list), func(s string) bool { return s == item })
}

func TestNewValidatesTheOptions(t *testing.T) {
	resource := func(url string) func(*Options) { return func(o *Options) { o.Resource = url } }
	scope := func(name string) func(*Options) { return func(o *Options) { o.Scopes = []string{name} } }
	const badURL, badScope = "is not an http or https URL", "is not the name of one scope"
	for _, tt := range []struct {
		name   string
		change func(*Options)
		reason string
	}{
		{"https", resource(ledger + "/~mcp"), ""},
		{"http", resource("http://ledger.acme.test"), ""},
		{"another scheme", resource("ftp://ledger.acme.test"), badURL},
		{"malformed URL", resource(ledger + "/%"), badURL},
		{"no host", resource("https:///mcp"), badURL},
		{"user", resource("https://ana@ledger.acme.test"), badURL},
		{"query", resource(ledger + "?a"), badURL},
		{"fragment", resource(ledger + "#a"), badURL},
		{"quote in the URL", resource(ledger + `/"`), badURL},
		{"empty scope", scope(""), badScope},
		{"two scopes in one", scope("read write"), badScope},
		{"backslash in a scope", scope(`a\b`), badScope},
		{"non-ASCII scope", scope("löschen"), badScope},
		{"empty optional scope", func(o *Options) { o.OptionalScopes = []string{""} }, badScope},
		{"no tenant", func(o *Options) { o.Tenant = "" }, "tenant is missing"},
		{"negative grace period", func(o *Options) { o.StreamGrace = -1 }, "negative"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			o := Options{Tenant: "acme", Resource: ledger}
			tt.change(&o)
			_, err := New(nil, o)
			wantError(t, err, tt.reason)
		})
	}
}

func TestLostScopesAreDroppedOnlyIfTheRequiredOnesRemain(t *testing.T) {
	t.Parallel()
	var manyGroups []any
	for i := range 400 {
		manyGroups = append(manyGroups, fmt.Sprint(i))
	}
	for _, byRestriction := range []bool{false, true} {
		w := newWorld(t)
		dropping := w.gate(Options{Scopes: []string{"read"}, DropLostScopes: true})
		person, service := w.token("ana", allScopes, "eng"), w.token("app", allScopes)
		digest, readOnly := w.token("ben", allScopes, append(manyGroups, "eng")...), w.token("eve", "read", "eng")
		w.want(dropping, digest, allScopes)
		wide, narrow := w.openStream(dropping, person), w.openStream(dropping, readOnly)

		if byRestriction {
			w.tenant.Login.Restrict = []store.Restriction{{Scope: "write", Allow: []map[string]string{}}}
			w.publish()
			w.want(dropping, service, allScopes)
		} else {
			w.app.Scopes = without(w.app.Scopes, "write")
			w.publish()
			w.want(dropping, service, "read email")
		}
		w.want(dropping, person, "read email")
		w.want(dropping, digest, "401")
		w.want(w.gate(Options{Scopes: []string{"read"}}), person, "401")
		w.want(w.gate(Options{DropLostScopes: true}), person, "401")
		w.want(w.gate(Options{Scopes: []string{"read", "write"}, DropLostScopes: true}), person, "401")
		w.want(w.gate(Options{Scopes: []string{"report"}, DropLostScopes: true}), person, "401")
		w.want(w.gate(Options{Scopes: []string{"report"}, DropLostScopes: true}), readOnly, "403")

		reopened := w.openStream(dropping, person)
		w.must(dropping.Sweep(t.Context()))
		assert.Error(t, wide.Err(), "the stream with the lost scope")
		assert.NoError(t, narrow.Err(), "the stream without the lost scope")
		assert.NoError(t, reopened.Err(), "the reopened stream")
		assert.Equal(t, "read email", From(reopened).Scope)

		w.app.Scopes, w.tenant.Login.Restrict = strings.Fields(allScopes), nil
		w.publish()
		w.want(dropping, person, allScopes)
		if w.must(dropping.Sweep(t.Context())); reopened.Err() != nil {
			t.Error("a stream ended when its token regained a scope")
		}
	}
}

func TestLostScopeEmailTakesTheAddressAlong(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	g, token := w.gate(Options{Scopes: []string{"read"}, DropLostScopes: true}), w.token("ana", allScopes, "eng")
	for _, c := range []struct{ scope, want string }{{"report", "ana@acme.test"}, {"email", ""}} {
		w.app.Scopes = without(w.app.Scopes, c.scope)
		w.publish()
		if got, err := g.Check(token); err != nil || got.Email != c.want {
			t.Errorf("without %s: got %+v, %v", c.scope, got, err)
		}
	}
}

// A lagging gate must not take a scope that it has not heard of for a lost one.
func TestLostScopesAreNotDroppedFromANewerToken(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.revision++
	g, token := w.gate(Options{Scopes: []string{"read"}, DropLostScopes: true}), w.token("app", "read admin")
	w.want(g, token, "503")
	w.addClient("other")
	w.publish()
	w.want(g, token, "read")
}

// The marker of an update has the new revision before the client's file is replaced.
func TestNewerTokenKeepsItsScopeDuringAnUpdate(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.revision++
	g := w.gate(Options{Scopes: []string{"read"}, DropLostScopes: true})
	v, err := g.judge(w.token("app", "read admin"), nil, reader.Marker{Revision: w.revision, Settled: false})
	w.must(err)
	if !errors.Is(v.err, errNewer) {
		t.Errorf("got %+v and %v, want %v", v.granted, v.err, errNewer)
	}
}

// One update can carry many changes, so its revision may be beyond that of a token whose change it has not written yet.
func TestNewerTokenWaitsDuringAnUpdateOfManyRevisions(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		g, earlier := w.gate(Options{}), w.token("app", "read admin")
		w.want(g, earlier, "401")
		w.revision++
		token, update := w.token("app", "read admin"), reader.Marker{Revision: w.revision + 10}

		v, err := g.judge(earlier, nil, update)
		if w.must(err); !errors.Is(v.err, ErrInvalid) {
			t.Errorf("a token from before the update: got %v, want %v", v.err, ErrInvalid)
		}

		time.Sleep(2 * catchUpTime) // the token's age does not matter
		v, err = g.judge(token, nil, update)
		w.must(err)
		retry := make(chan bool)
		go func() { retry <- g.awaitFiles(t.Context(), v, v.err) }()
		synctest.Wait()
		w.setScope("admin")
		w.app.Scopes = append(w.app.Scopes, "admin")
		w.publish()
		if !<-retry {
			t.Errorf("the request has failed without waiting: %v", v.err)
		}
		w.want(g, token, "read admin")
	})
}

func TestNewerTokenWaitsForTheFiles(t *testing.T) {
	t.Parallel()
	for name, serve := range map[string]func(*Gate, http.ResponseWriter, *http.Request){
		"Serve": func(g *Gate, w http.ResponseWriter, r *http.Request) {
			g.Serve(w, r, http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
		},
		"Authorize": func(g *Gate, w http.ResponseWriter, r *http.Request) { g.Authorize(w, r) },
	} {
		synctest.Test(t, func(t *testing.T) {
			defer time.Sleep(sweepInterval) // until the gate has no timer
			w := newWorld(t)
			g := w.gate(Options{})
			want := func(token string, status int, delay time.Duration) {
				start, response := time.Now(), httptest.NewRecorder()
				serve(g, response, newRequest("GET", token, nil))
				if took := time.Since(start); response.Code != status || took.Round(time.Second) != delay {
					t.Errorf("%s: got %d after %s, want %d after %s", name, response.Code, took, status, delay)
				}
			}

			w.revision++
			token := w.token("app", "read admin")
			want(w.token("app", "read"), http.StatusOK, 0)
			want(token, http.StatusServiceUnavailable, catchUpTime)
			want(token, http.StatusServiceUnavailable, 0)

			token = w.token("app", "read admin")
			var waiting sync.WaitGroup
			waiting.Go(func() { want(token, http.StatusOK, time.Second) })
			time.Sleep(time.Second)
			w.must(g.Sweep(t.Context())) // for an earlier change
			w.setScope("admin")
			w.app.Scopes = append(w.app.Scopes, "admin")
			w.publish()
			waiting.Wait()
		})
	}
}

func TestExpiryHasALeewayUnlessItIsStrict(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	synctest.Test(t, func(*testing.T) {
		lenient, strict, token := w.gate(Options{}), w.gate(Options{StrictExpiry: true}), w.token("app", "read")
		time.Sleep(15*time.Minute - time.Millisecond)
		w.want(strict, token, "read")
		time.Sleep(time.Millisecond)
		w.want(strict, token, "401")
		time.Sleep(5*time.Second - time.Millisecond)
		w.want(lenient, token, "read")
		time.Sleep(time.Millisecond)
		w.want(lenient, token, "401")
	})
}

func TestStreamGraceIsCappedWhileTheCallerCanSend(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	const extended = 8 * time.Minute
	for _, c := range []struct {
		name, method, upgrade string
		length, read          int64 // of a body of four bytes; -1 for an unknown length
		grace, want           time.Duration
	}{
		{name: "default", method: "GET", want: 5 * time.Minute},
		{name: "event stream", method: "GET", grace: extended, want: extended},
		{name: "finished upload", method: "POST", length: 4, read: 4, grace: extended, want: extended},
		{name: "finished chunked upload", method: "POST", length: -1, read: 5, grace: extended, want: extended},
		{name: "unfinished upload", method: "POST", length: 4, read: 3, grace: extended, want: 5 * time.Minute},
		{name: "unfinished chunked upload", method: "POST", length: -1, read: 4, grace: extended, want: 5 * time.Minute},
		{name: "WebSocket", method: "GET", upgrade: "websocket", grace: extended, want: 5 * time.Minute},
		{name: "WebSocket with a body", method: "GET", upgrade: "websocket", length: 4, read: 5, grace: extended, want: 5 * time.Minute},
		{name: "WebSocket over HTTP/2", method: "CONNECT", grace: extended, want: 5 * time.Minute},
		{name: "WebSocket with a short grace", method: "GET", upgrade: "websocket", grace: time.Minute, want: time.Minute},
		{name: "shorter than the leeway", method: "GET", grace: time.Nanosecond, want: expiryLeeway},
	} {
		synctest.Test(t, func(t *testing.T) {
			g, token := w.gate(Options{StreamGrace: c.grace}), w.token("ana", "read", "eng")
			time.Sleep(15*time.Minute - time.Second)
			r := newRequest("POST", token, strings.NewReader("body"))
			r.Method, r.ContentLength = c.method, c.length
			if c.upgrade != "" {
				r.Header.Set("Upgrade", c.upgrade)
			}
			var late time.Duration
			w.must(g.Serve(httptest.NewRecorder(), r, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
				io.CopyN(io.Discard, r.Body, c.read)
				<-r.Context().Done()
				late = time.Since(From(r.Context()).Expiry)
			})))
			if late < c.want || late > c.want+sweepInterval {
				t.Errorf("%s: it ended %s after the expiry, want %s", c.name, late, c.want)
			}
		})
	}
}

func TestVerdictOutlivesOnlyUnrelatedWrites(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.tenant.Login.SubjectPrefix = new("")
	w.publish()
	g, token := w.gate(Options{}), w.token("ana", "read", "eng")
	first, err := g.currentVerdict(token, nil)
	w.must(err)
	wantKept := func(after string) {
		t.Helper()
		if v, err := g.currentVerdict(token, nil); v != first {
			t.Errorf("after %s, the token was judged again: %v", after, err)
		}
	}
	w.addClient("other")
	w.setScope("write", "read")
	w.publish()
	wantKept("unrelated writes")
	w.commit(func(img *store.Image, _ []string) { w.publisher.Replace(img) })
	wantKept("a replacement of data/")

	w.addClient("ana") // which the verdict has found absent
	w.publish()
	w.want(g, token, "401")
}

// The documents of the test have no revisions, as if a recovery had reused them.
func TestVerdictsEqualThoseOfANewGate(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.app.Registered, w.app.UpdatedBy, w.app.Scopes = true, "registrar/", []string{"read"}
	w.tenant.RegistrationScopes = []string{"read", "write", "report", "late"}
	w.publish()
	options := Options{Scopes: []string{"read"}, DropLostScopes: true}
	g := w.gate(options)
	tokens := []string{w.token("app", "read"), w.token("ana", "read report", "eng"), w.token("ben", "read write late", "eng", "sre")}
	random, outcomes := rand.New(rand.NewPCG(1, 0)), map[string]bool{}
	pick := func(items ...string) string { return items[random.IntN(len(items))] }
	for i := range 300 {
		switch random.IntN(7) {
		case 0:
			w.app.Enabled = random.IntN(4) > 0
		case 1:
			w.tenant.RegistrationScopes = without([]string{"read", "write", "report", "late"}, pick("read", "write", "report", "", "", ""))
		case 2:
			w.tenant.Login.Restrict = []store.Restriction{{Scope: pick("write", "email"), Allow: []map[string]string{{"groups": pick("sre", "eng")}}}}
		case 3:
			w.setScope("report", pick("read", "write", "email"))
		case 4:
			w.setScope("email", pick("read", "write"))
		case 5:
			w.addClient(fmt.Sprint("c", i))
		case 6:
			if i > 150 {
				w.setScope("late")
			}
		}
		w.publish()
		fresh := w.gate(options)
		for _, token := range tokens {
			want := outcome(fresh, token)
			outcomes[want] = true
			if got := outcome(g, token); got != want {
				t.Fatalf("step %d: got %q, but a new gate %q", i, got, want)
			}
		}
	}
	if len(outcomes) < 6 {
		t.Errorf("the only outcomes were %v", outcomes)
	}
}

func TestVerdictDoesNotOutliveMaxAgeOrAWithdrawal(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	synctest.Test(t, func(t *testing.T) {
		w := *w
		w.t = t
		confirm := func(ago time.Duration) {
			freshness.NewWriter(freshness.Config{Dir: w.dir, Group: -1}).Confirm(time.Now().Add(-ago))
		}
		confirm(0)
		files := w.files()
		files.MaxAge = time.Minute
		g, err := New(reader.NewCache(files), Options{Tenant: "acme", Resource: ledger})
		w.must(err)
		token := w.token("app", "read")
		stream := w.openStream(g, token)
		confirm(time.Hour) // the age is measured with the machine's clock, which the test cannot advance
		time.Sleep(time.Minute)
		if _, err := g.Check(token); !errors.Is(err, reader.ErrStale) || stream.Err() == nil {
			t.Errorf("got %v, and %v for the stream", err, stream.Err())
		}
	})

	g, token := w.gate(Options{}), w.token("app", "read")
	stream := w.openStream(g, token)
	w.publisher.Withdraw("a test")
	poll.Until(t, time.Minute, "the files are withdrawn", func() bool { _, err := w.files().Marker(); return err != nil })
	w.want(g, token, "503")
	if w.must(g.Sweep(t.Context())); stream.Err() == nil {
		t.Error("the stream is open")
	}
}

func TestCacheSharesMemoryButNoVerdicts(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	cache, token := NewCache(0), w.token("app", "read")
	w.want(w.gate(Options{Cache: cache}), token, "read")
	w.want(w.gate(Options{Cache: cache, Scopes: []string{"write"}}), token, "403")
	w.want(w.gate(Options{Cache: cache, Resource: "https://other.acme.test"}), token, "401")
	if len(cache.verdicts) != 3 {
		t.Errorf("the cache has %d verdicts", len(cache.verdicts))
	}
}

// Requests arrive while their token is revoked. Each is refused with 401, or has ended when the sweep returns.
func TestSweepMissesNoRequestThatIsBeingAdmitted(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	g, token := w.gate(Options{CacheSize: 1}), w.token("app", "read") // without a cache, a check takes longer

	// A gate that has never seen settled files waits for the update to end, and responds with 503 if the request is canceled first.
	w.want(g, token, "read")
	for range 20 {
		w.app.Enabled = true
		w.publish()
		ctx, cancel := context.WithCancel(t.Context())
		var callers sync.WaitGroup
		var open atomic.Int64
		var confirmed atomic.Bool
		for range 4 {
			callers.Go(func() {
				for refused := false; !refused; {
					response := httptest.NewRecorder()
					refused = g.Serve(response, newRequest("GET", token, nil).WithContext(ctx), http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
						open.Add(1)
						defer open.Add(-1)
						if confirmed.Load() {
							t.Error("a request was admitted after the sweep")
						}
						if outcome(g, token) == "401" {
							<-r.Context().Done()
						}
					})) != nil
					if refused && response.Code != http.StatusUnauthorized {
						t.Errorf("got status %d", response.Code)
					}
				}
			})
		}
		w.app.Enabled = false
		w.publish()
		w.must(g.Sweep(ctx))
		if confirmed.Store(true); open.Load() > 0 {
			t.Error("a request is in progress after the sweep")
		}
		cancel()
		callers.Wait()
	}
}

func TestCORSOriginsMaySendCredentials(t *testing.T) {
	t.Parallel()
	const listed = "https://app.acme.test"
	handler := newWorld(t).gate(Options{CORSOrigins: []string{listed}}).Wrap(nil)
	for _, origin := range []string{listed, listed + ".example", ""} {
		for _, request := range []string{"OPTIONS /", "GET /", "GET " + metadataPath} {
			method, path, _ := strings.Cut(request, " ")
			r, response := httptest.NewRequest(method, path, nil), httptest.NewRecorder()
			r.Header = http.Header{"Origin": {origin}, "Access-Control-Request-Method": {"PUT"}, "Access-Control-Request-Headers": {"authorization,x-id"}}
			handler.ServeHTTP(response, r)
			want := map[string]string{"Origin": "*", "Credentials": "", "Methods": "*", "Headers": "Authorization, *"}
			if origin == listed {
				want = map[string]string{"Origin": listed, "Credentials": "true", "Methods": "PUT", "Headers": "authorization,x-id"}
			}
			if method != "OPTIONS" {
				want["Methods"], want["Headers"] = "", ""
			}
			for name, value := range want {
				if h := response.Header(); h.Get("Access-Control-Allow-"+name) != value || h.Get("Vary") != "Origin" {
					t.Errorf("%s from %q: got %v, want %s %q", request, origin, h, name, value)
				}
			}
		}
	}
}
