package trusts

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/internal/base/jwks"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/test/support/issuer"
)

// simulatedIssuer replaces the network for a keyCache in simulated time.
type simulatedIssuer struct {
	t       *testing.T
	cache   *keyCache
	kid     atomic.Value // ID of the only key; "" makes a fetch hang
	fetches atomic.Int32
}

func newSimulatedIssuer(t *testing.T, kid string) *simulatedIssuer {
	s := &simulatedIssuer{t: t}
	s.kid.Store(kid)
	s.cache = newKeyCache(func(run func(context.Context)) { go run(t.Context()) }, slog.New(slog.DiscardHandler))
	s.cache.fetch = func(ctx context.Context, _ source) (jwks.Set, error) {
		s.fetches.Add(1)
		if kid := s.kid.Load().(string); kid != "" {
			time.Sleep(100 * time.Millisecond)
			return jwks.Set{{JSONWebKey: jose.JSONWebKey{KeyID: kid}}}, nil
		}
		ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
		defer cancel()
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return s
}

// find returns "found", "unknown" or "retry".
func (s *simulatedIssuer) find(kid string) string {
	found := false
	current, err := s.cache.find(s.t.Context(), &mutation.Trust{Issuer: "https://issuer.example"}, func(keys jwks.Set) bool {
		found = len(matchingKeys(keys, kid, "")) > 0
		return found
	})
	switch {
	case err != nil || !current:
		return "retry"
	case found:
		return "found"
	}
	return "unknown"
}

func (s *simulatedIssuer) want(kid, want string, fetches int32) {
	s.t.Helper()
	if got := s.find(kid); got != want || s.fetches.Load() != fetches {
		s.t.Errorf("key %s: %s after %d fetches, want %s after %d", kid, got, s.fetches.Load(), want, fetches)
	}
}

func TestKeyCacheRefetchesAreRateLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSimulatedIssuer(t, "k1")
		s.want("k1", "found", 1)
		s.want("k1", "found", 1)

		s.kid.Store("k2")
		for i := range 100 {
			s.want(fmt.Sprint("made up ", i), "retry", 1)
		}
		time.Sleep(refetchInterval)
		s.want("k2", "found", 2)
		time.Sleep(refetchInterval)
		s.want("k1", "unknown", 3)

		// A key that the issuer has removed stops working, even if no login has used
		// its replacement.
		s.kid.Store("k3")
		time.Sleep(freshFor)
		s.want("k2", "unknown", 4)
	})
}

func TestKeyCacheSurvivesAHungIssuerForADay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSimulatedIssuer(t, "k1")
		s.want("k1", "found", 1)
		s.kid.Store("")
		time.Sleep(freshFor)

		began := time.Now()
		s.want("k1", "found", 2)
		s.want("k1", "found", 2)
		s.want("k2", "retry", 2)
		if waited := time.Since(began); waited != maxWait {
			t.Errorf("three logins waited %s", waited)
		}

		time.Sleep(usableFor)
		s.want("k1", "retry", 3)
		s.kid.Store("k1")
		time.Sleep(fetchTimeout + refetchInterval)
		s.want("k1", "found", 4)
	})
}

func TestKeyCacheLimitsWaitingLogins(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSimulatedIssuer(t, "")
		var waiting atomic.Int32
		for range 50 {
			waiting.Add(1)
			go func() {
				defer waiting.Add(-1)
				s.find("k1")
			}()
		}
		synctest.Wait()
		if waiting.Load() != maxWaiters || s.fetches.Load() != 1 {
			t.Errorf("%d logins wait for %d fetches", waiting.Load(), s.fetches.Load())
		}
	})
}

func TestFetchRejectsInvalidIssuerResponses(t *testing.T) {
	t.Parallel()
	i := issuer.New(t)
	serve := func(name string, discovery func(http.ResponseWriter, *http.Request)) source {
		i.Mux.HandleFunc("/"+name+"/.well-known/openid-configuration", discovery)
		return source{issuer: i.URL + "/" + name, ca: string(i.CAPEM)}
	}
	pointTo := func(name, issuerURL, jwksURL string) source {
		return serve(name, func(w http.ResponseWriter, _ *http.Request) {
			fmt.Fprintf(w, `{"issuer": %q, "jwks_uri": %q}`, issuerURL, jwksURL)
		})
	}

	for want, src := range map[string]source{
		"certificate":         {issuer: i.URL},
		"status 404":          {issuer: i.URL + "/missing", ca: string(i.CAPEM)},
		"is for issuer":       pointTo("other", i.URL, i.URL+"/jwks"),
		"is not an https URL": pointTo("plain", i.URL+"/plain", strings.Replace(i.URL, "https", "http", 1)+"/jwks"),
		`with a "keys" list`:  pointTo("nokeys", i.URL+"/nokeys", i.URL+"/.well-known/openid-configuration"),
		"status 302; redirects are not followed": serve("moved", func(w http.ResponseWriter, r *http.Request) {
			http.Redirect(w, r, "/.well-known/openid-configuration", http.StatusFound)
		}),
		"larger than 1 MiB":           serve("large", func(w http.ResponseWriter, _ *http.Request) { w.Write(make([]byte, 2<<20)) }),
		"is not a discovery document": serve("html", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "<html>") }),
	} {
		if _, err := fetchKeys(t.Context(), src); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
	}
}

func TestFetchSendsTheCurrentBearerToken(t *testing.T) {
	t.Parallel()
	i := issuer.New(t)
	i.Mux.HandleFunc("/k8s/", func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.Header.Get("Authorization") != "Bearer second":
			http.Error(w, r.Header.Get("Authorization"), http.StatusUnauthorized)
		case r.URL.Path == "/k8s/jwks":
			w.Write(i.JWKS())
		default:
			fmt.Fprintf(w, `{"issuer": "%[1]s/k8s", "jwks_uri": "%[1]s/k8s/jwks"}`, i.URL)
		}
	})
	src := source{issuer: i.URL + "/k8s", ca: string(i.CAPEM), tokenFile: filepath.Join(t.TempDir(), "token")}
	if _, err := fetchKeys(t.Context(), src); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("without the file: %v", err)
	}

	for content, want := range map[string]string{"first\n": "status 401", "two\nlines": "does not contain a bearer token"} {
		check(t, os.WriteFile(src.tokenFile, []byte(content), 0o600))
		if _, err := fetchKeys(t.Context(), src); assert.ErrorContains(t, err, want, "with %q", content) {
			assert.NotContains(t, err.Error(), "first", "the error must not reveal the token")
		}
	}
	check(t, os.WriteFile(src.tokenFile, []byte("\ufeffsecond\r\n"), 0o600))
	if keys, err := fetchKeys(t.Context(), src); err != nil || len(keys) != 1 {
		t.Errorf("got %d keys, %v", len(keys), err)
	}
}
