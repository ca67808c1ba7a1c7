package provider

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
)

// textFetcher returns a fetcher for up to 1 KiB of text from a fake network.
func textFetcher(t *testing.T, handler http.HandlerFunc, allowed ...netip.Prefix) (*fetcher[string], *FakeNetwork) {
	n := NewFakeNetwork(t, handler)
	g := &guard{allowed: allowed, lookup: n.lookup, dial: n.dial}
	return newFetcher(g.transport(n.Roots), 1<<10, func(_ string, body []byte) (string, error) { return string(body), nil }), n
}

func serveText(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "text") }

func TestSSRFGuardDialsOnlyPublicAddresses(t *testing.T) {
	for want, addresses := range map[bool]string{
		true: "203.0.113.9 ::ffff:203.0.113.9 2001:db8::1 64:ff9b::cb00:7109",
		false: "127.0.0.1 127.8.8.8 ::1 0.0.0.0 0.1.2.3 :: 10.1.2.3 172.16.0.1 192.168.1.1 169.254.0.1 100.64.0.1 192.0.0.8 " +
			"198.18.0.1 224.0.0.1 240.0.0.1 255.255.255.255 fe80::1 fe80::1%eth0 fc00::1 fec0::1 ff02::1 ::ffff:127.0.0.1 " +
			"::ffff:10.0.0.1 ::10.0.0.1 64:ff9b::a00:1 64:ff9b:1::1 2002:a00:1:: 2001::1",
	} {
		for address := range strings.FieldsSeq(addresses) {
			f, n := textFetcher(t, serveText)
			n.resolve("app.test", address)
			_, err := f.get(t.Context(), "acme", "https://app.test/", nil)
			if dialed := len(n.Dialed()) > 0; dialed != want || errors.Is(err, errNotPublic) == want {
				t.Errorf("%s: dialed %v, error %v", address, n.Dialed(), err)
			}
		}
	}
}

func TestSSRFGuardChecksEachConnection(t *testing.T) {
	f, n := textFetcher(t, serveText, netip.MustParsePrefix("10.9.0.0/16"))
	for i, addresses := range [][]string{{"10.0.0.1", "203.0.113.1"}, {"10.0.0.1"}, {"10.9.0.1"}} {
		n.resolve("app.test", addresses...)
		f.get(t.Context(), "acme", fmt.Sprint("https://app.test:8443/", i), nil)
	}
	if want := []string{"203.0.113.1:8443", "10.9.0.1:8443"}; !slices.Equal(n.Dialed(), want) {
		t.Errorf("dialed %v, want %v", n.Dialed(), want)
	}
}

func TestSSRFGuardStopsDialingWhenTheFetchTimesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := NewFakeNetwork(t, serveText)
		n.resolve("app.test", slices.Repeat([]string{"203.0.113.1"}, 100)...)
		g := &guard{lookup: n.lookup, dial: func(ctx context.Context, _, _ string) (net.Conn, error) {
			ctx, cancel := context.WithTimeout(ctx, addressTimeout)
			defer cancel()
			<-ctx.Done()
			return nil, ctx.Err()
		}}
		start := time.Now()
		if _, err := g.dialContext(t.Context(), "tcp", "app.test:443"); err == nil || time.Since(start) > fetchTimeout {
			t.Errorf("got the error %v after %s of simulated time", err, time.Since(start))
		}
	})
}

func TestFetcherLimitsSizeTimeAndRedirects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, n := textFetcher(t, func(w http.ResponseWriter, r *http.Request) {
			switch r.URL.Path {
			case "/full":
				w.Write(slices.Repeat([]byte("x"), 1<<10))
			case "/large":
				w.Write(slices.Repeat([]byte("x"), 1<<10+1))
			case "/latin1":
				w.Write([]byte("caf\xE9"))
			case "/moved":
				http.Redirect(w, r, "https://other.test/full", http.StatusFound)
			case "/slow":
				time.Sleep(time.Minute)
			}
		})
		for _, path := range []string{"/large", "/latin1", "/moved", "/full", "/slow"} {
			start := time.Now()
			_, err := f.get(t.Context(), "acme", "https://app.test"+path, nil)
			if (err == nil) != (path == "/full") || time.Since(start) > fetchTimeout {
				t.Errorf("%s: %v after %v", path, err, time.Since(start))
			}
		}
		// The host timed out, so other URLs on it are not tried for a while.
		if _, err := f.get(t.Context(), "acme", "https://app.test/another", nil); !errors.Is(err, errTemporary) || len(n.Dialed()) != 5 {
			t.Errorf("got %v after dialing %v", err, n.Dialed())
		}
		time.Sleep(time.Minute)
		if _, err := f.get(t.Context(), "acme", "https://app.test/another", nil); err != nil {
			t.Error(err)
		}
	})
}

func TestFetcherBacksOffAndExpiresStaleDocuments(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var status atomic.Int32
		f, n := textFetcher(t, func(w http.ResponseWriter, r *http.Request) {
			w.WriteHeader(int(status.Load()))
			serveText(w, r)
		})
		insufficient := func(string) bool { return false } // rejects the cached document, as a request with an unknown kid does
		get := func() error {
			_, err := f.get(t.Context(), "acme", "https://app.test/", insufficient)
			return err
		}
		status.Store(http.StatusOK)
		if err := errors.Join(get(), get()); err != nil || len(n.Dialed()) != 1 {
			t.Fatalf("got %v after %d fetches", err, len(n.Dialed()))
		}

		status.Store(http.StatusBadGateway)
		for start := time.Now(); time.Since(start) < maxStaleTime; time.Sleep(time.Second) {
			if err := get(); err != nil {
				t.Fatalf("after %v: %v", time.Since(start), err)
			}
		}
		if err := get(); !errors.Is(err, errTemporary) || len(n.Dialed()) > 20 {
			t.Errorf("after an hour: %v, %d fetches", err, len(n.Dialed()))
		}

		status.Store(http.StatusOK)
		time.Sleep(maxFetchPause)
		if err := get(); err != nil {
			t.Errorf("after the server recovered: %v", err)
		}

		for missing, kept := range map[int32]time.Duration{http.StatusForbidden: maxStaleTime, http.StatusNotFound: maxStaleTime, http.StatusGone: minFetchPause} {
			status.Store(http.StatusOK)
			time.Sleep(maxFetchPause)
			start, err := time.Now(), get()
			for status.Store(missing); err == nil && time.Since(start) < 2*maxStaleTime; err = get() {
				time.Sleep(minFetchPause)
			}
			if time.Since(start) != kept || errors.Is(err, errTemporary) {
				t.Errorf("status %d: %v after %v", missing, err, time.Since(start))
			}
		}
	})
}

func TestFetcherHonorsCacheControl(t *testing.T) {
	for header, lifetime := range map[string]time.Duration{
		"": maxCacheTime, "public, Max-Age=120": 2 * time.Minute, "max-age=0": minCacheTime, "no-store": minCacheTime,
		"max-age=31536000": maxCacheTime, "max-age=-1": maxCacheTime,
	} {
		synctest.Test(t, func(t *testing.T) {
			f, n := textFetcher(t, func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("Cache-Control", header) })
			var fetches []int
			for _, wait := range []time.Duration{0, lifetime - time.Second, time.Second} {
				time.Sleep(wait)
				f.get(t.Context(), "acme", "https://app.test/", nil)
				fetches = append(fetches, len(n.Dialed()))
			}
			if !slices.Equal(fetches, []int{1, 1, 2}) {
				t.Errorf("%q: fetches %v", header, fetches)
			}
		})
	}
}

func TestFetcherBoundsConcurrencyAndMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, n := textFetcher(t, func(http.ResponseWriter, *http.Request) { time.Sleep(time.Second) })
		fetchAll := func(address func(int) string) {
			var wg sync.WaitGroup
			for i := range 2 * maxTenantNewFetches {
				wg.Go(func() { f.get(fromAddress(t, i), "acme", address(i), nil) })
			}
			wg.Wait()
		}
		fetchAll(func(int) string { return "https://app.test/" })
		if len(n.Dialed()) != 1 {
			t.Errorf("one URL was fetched %d times", len(n.Dialed()))
		}
		fetchAll(func(i int) string { return fmt.Sprint("https://app.test/", i) })
		if len(n.Dialed()) != 1+maxTenantNewFetches {
			t.Errorf("%d concurrent fetches", len(n.Dialed())-1)
		}
		for i := range maxCachedURLs + 10 {
			f.get(t.Context(), "acme", fmt.Sprint("https://internal.test/", i), nil)
		}
		if len(f.entries) > maxCachedURLs || f.entries["https://app.test/"] == nil {
			t.Errorf("failures left %d entries, or evicted a valid document", len(f.entries))
		}
	})
}

// fromAddress returns the context of a request from the nth address.
func fromAddress(t *testing.T, n int) context.Context {
	return context.WithValue(t.Context(), callKey{}, &call{remoteAddr: fmt.Sprintf("192.0.2.%d:1", n)})
}

func TestFetcherReservesCapacityForOtherTenantsAndAddresses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, _ := textFetcher(t, func(_ http.ResponseWriter, r *http.Request) {
			if strings.HasPrefix(r.URL.Path, "/slow") {
				time.Sleep(2 * fetchTimeout)
			}
		})
		var wg sync.WaitGroup
		for i := range maxNewFetches {
			wg.Go(func() { f.get(fromAddress(t, 0), "acme", fmt.Sprint("https://app.test/slow", i), nil) })
		}
		synctest.Wait()
		if _, err := f.get(fromAddress(t, 1), "acme", "https://app.test/new", nil); err != nil {
			t.Errorf("during another address's fetches: %v", err)
		}
		for i := range maxNewFetches {
			wg.Go(func() { f.get(fromAddress(t, i), "acme", fmt.Sprint("https://app.test/slower", i), nil) })
		}
		synctest.Wait()
		if _, err := f.get(t.Context(), "globex", "https://app.test/first", nil); err != nil {
			t.Errorf("during another tenant's fetches: %v", err)
		}
		wg.Wait()
		if _, err := f.get(t.Context(), "globex", "https://app.test/second", nil); err != nil {
			t.Errorf("after another tenant's timeouts: %v", err)
		}
		time.Sleep(2 * fetchTimeout) // lets the handlers return
	})
}

func FuzzParseDocument(f *testing.F) {
	const address = "https://app.test/client.json"
	for _, fields := range []string{
		`"redirect_uris": ["https://app.test/cb", "javascript:alert(1)", "http://app.test/", "https:", "", "https://a@app.test/"]`,
		`"grant_types": ["client_credentials", "implicit"], "first_party": true, "First_Party": true, "audience": ["api"]`,
		`"scopes": ["admin"], "access_token_ttl": "24h", "secrets": [{}], "uid": "x", "require_pkce": false`,
		`"client_name": "a\u202e\n\u001b[31m", "logo_uri": "data:image/png,x", "client_uri": "javascript:alert(1)"`,
	} {
		f.Add([]byte(`{"client_id": "` + address + `", ` + fields + `}`))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		c, err := parseDocument(address, text)
		if err != nil {
			return
		}
		// The document must not grant any privilege.
		assert.False(t, c.FirstParty, "FirstParty")
		assert.Empty(t, c.Audience, "Audience")
		assert.Empty(t, c.Scopes, "Scopes")
		assert.Empty(t, c.Secrets, "Secrets")
		assert.Zero(t, c.AccessTokenTTL, "AccessTokenTTL")
		assert.NotContains(t, c.GrantTypes, "client_credentials")
		assert.True(t, c.Registered, "Registered")
		assert.True(t, c.RequirePKCE, "RequirePKCE")
		assert.Equal(t, address, c.ClientID)
		assert.False(t, strings.ContainsAny(c.ClientName, "\n\x1b\u202e"), "control character in %q", c.ClientName)
		for _, uri := range c.RedirectURIs {
			assert.NotEmpty(t, uri, "redirect URI")
			assert.NotRegexp(t, `^javascript:`, uri)
			assert.NotRegexp(t, `^http://app\.test`, uri)
		}
		for _, link := range []string{c.LogoURI, c.ClientURI} {
			if link != "" && !strings.HasPrefix(strings.ToLower(link), "https://") {
				t.Errorf("link %q", link)
			}
		}
	})
}

func TestFetcherReusesNoConnection(t *testing.T) {
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { io.WriteString(w, r.RemoteAddr) }))
	server.EnableHTTP2 = true
	server.StartTLS()
	defer server.Close()
	f := newFetcher(server.Client().Transport, 1<<10, func(_ string, body []byte) (string, error) { return string(body), nil })
	first, _, firstErr := f.download(server.URL)
	second, _, secondErr := f.download(server.URL)
	if err := errors.Join(firstErr, secondErr); err != nil || first == second {
		t.Errorf("the requests came from %s and %s: %v", first, second, err)
	}
}
