package provider_test

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"net/url"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"golang.org/x/crypto/argon2"

	"github.com/cpctl/cpctl/pkg/provider"
)

func TestCachedSecretsSkipTheSlowHashQueue(t *testing.T) {
	machine := object{"token_endpoint_auth_method": "client_secret_post", "grant_types": []string{"client_credentials"}, "scopes": []string{"orders"}}
	x := newFixture(t, nil, map[string]object{"chosen-known": machine, "chosen-fresh": machine}) // their secrets get slow argon2id hashes
	request := func(id, secret string) response {
		return x.post("/oauth/token", id, "grant_type", "client_credentials", "client_secret", secret)
	}
	x.want(request("generated", "any"), http.StatusUnauthorized, "invalid_client") // a request for an unknown client caches the list of client IDs
	x.create("generated", "--grant-type client_credentials --set token_endpoint_auth_method=client_secret_post")
	x.ok(request("generated", x.secret))

	synctest.Test(t, func(t *testing.T) {
		x.t = t
		x.start(provider.Options{DisableUseReports: true})
		x.ok(request("chosen-known", clientSecret("chosen-known")))
		x.want(request("chosen-known", "wrong"), http.StatusUnauthorized, "invalid_client")

		release := x.provider.BlockSlowHashes()
		start := time.Now()
		x.ok(request("chosen-known", clientSecret("chosen-known")))
		x.ok(request("generated", x.secret))
		x.want(request("generated", "wrong"), http.StatusUnauthorized, "invalid_client")
		x.equal("the wait of fast checks", time.Since(start), time.Duration(0))
		x.want(request("chosen-known", "wrong"), http.StatusUnauthorized, "invalid_client")
		x.want(request("chosen-known", "also wrong"), http.StatusServiceUnavailable, "temporarily_unavailable")
		x.equal("the wait of a wrong secret", time.Since(start), 10*time.Second)

		waiting := make(chan response, 1)
		go func() { waiting <- request("chosen-fresh", clientSecret("chosen-fresh")) }()
		synctest.Wait()
		for _, id := range []string{"chosen-fresh", "chosen-known"} {
			x.cpctl("client", "secret", "rotate", id, "-t", x.slug)
			x.cpctl("client", "secret", "revoke", id, "s1", "-t", x.slug, "--yes")
		}
		release()
		x.want(<-waiting, http.StatusUnauthorized, "invalid_client")
		x.want(request("chosen-known", clientSecret("chosen-known")), http.StatusUnauthorized, "invalid_client")
	})
}

func TestSecretIsAcceptedInTheHeaderOrTheBody(t *testing.T) {
	x := newFixture(t, nil, map[string]object{"post": confidential(nil)})
	x.start(provider.Options{Observe: x.observe})
	const secret = "q3Zr+8vL%2/Xw7TnB4kYc9Hs1Jd6Pf0AeUgR="
	x.cpctl("client", "create", "basic", "-t", x.slug, "--grant-type", "client_credentials", "--secret-file", x.writeFile([]byte(secret)))
	inHeader := func(id, secret string) response {
		return x.send("/oauth/token", form("grant_type", "client_credentials"), "Authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte(id+":"+secret)))
	}
	x.ok(inHeader("post", clientSecret("post")))
	x.ok(inHeader("basic", url.QueryEscape(secret)))
	x.ok(inHeader("basic", secret))
	x.ok(x.machineToken("basic", "client_secret", secret))
	x.cpctl("client", "secret", "rotate", "basic", "-t", x.slug, "--secret-file", x.writeFile([]byte(strings.ReplaceAll(secret, "%", ""))))
	x.ok(inHeader("basic", strings.ReplaceAll(secret, "%", ""))) // valid form encoding, but not meant as such

	x.events = nil
	x.want(x.machineToken("post", "client_secret", ""), http.StatusUnauthorized, "invalid_client")
	x.wantEvent(provider.Event{Endpoint: "token", GrantType: "client_credentials", Client: "post", Error: "invalid_client", Reason: "has no secret"})

	x.cpctl("client", "delete", "post", "-t", x.slug, "--yes")
	x.cpctl("tenant", "update", x.slug, "--set", `oauth_policy.token_endpoint_auth_methods_allowed=["client_secret_basic"]`)
	x.want(x.machineToken("basic", "client_secret", secret), http.StatusUnauthorized, "invalid_client")
}

func TestGuessesOfAChosenSecretAreLimitedPerClientAndAddress(t *testing.T) {
	x := newFixture(t, nil, map[string]object{"chosen-weak": confidential(nil), "chosen-other": confidential(nil)})
	generated := strings.TrimSpace(x.cpctl("client", "secret", "rotate", "chosen-weak", "-t", x.slug, "--secret-out", "-"))
	x.want(x.machineToken("unknown"), http.StatusUnauthorized, "invalid_client")

	synctest.Test(t, func(t *testing.T) {
		x.t = t
		x.start(provider.Options{DisableUseReports: true})
		for range 30 {
			x.want(x.machineToken("chosen-weak", "client_secret", "outdated"), http.StatusUnauthorized, "invalid_client")
		}
		x.ok(x.machineToken("chosen-weak"))
		for i := range 9 { // the right secret has not counted
			x.want(x.machineToken("chosen-weak", "client_secret", fmt.Sprint("guess", i)), http.StatusUnauthorized, "invalid_client")
		}
		x.want(x.machineToken("chosen-weak", "client_secret", "one more"), http.StatusTooManyRequests, "slow_down")
		x.want(x.machineToken("chosen-weak"), http.StatusTooManyRequests, "slow_down") // or guessing could go on
		x.ok(x.machineToken("chosen-weak", "client_secret", generated))
		x.ok(x.machineToken("chosen-other"))

		x.remoteAddr = "192.0.2.99:1"
		x.ok(x.machineToken("chosen-weak"))
		x.remoteAddr = ""
		time.Sleep(10 * time.Second)
		x.ok(x.machineToken("chosen-weak"))
	})
}

func TestSlowHashesOfOneTenantDoNotDelayAnother(t *testing.T) {
	busy, x := newFixture(t, nil, map[string]object{"chosen-shop": confidential(nil)}), newFixture(t, nil, map[string]object{"chosen-shop": confidential(nil)})
	synctest.Test(t, func(t *testing.T) {
		x.t = t
		x.start(provider.Options{DisableUseReports: true})
		busy.provider = x.provider
		release := x.provider.BlockSlowHashes()
		const backlog = 9
		finished := make(chan string, backlog+1)
		for i := range backlog {
			go func() { busy.machineToken("chosen-shop", "client_secret", fmt.Sprint("wrong", i)); finished <- "busy" }()
		}
		synctest.Wait()
		go func() { finished <- fmt.Sprint(x.machineToken("chosen-shop").Code) }()
		synctest.Wait()
		release()
		var order []string
		for range backlog + 1 {
			order = append(order, <-finished)
		}
		if slots := max(1, runtime.GOMAXPROCS(0)/2); !slices.Contains(order[:min(2*slots+1, len(order))], "200") {
			t.Errorf("the requests finished in the order %v", order)
		}
	})
}

// importLargeHash creates a service whose secret has an Argon2 hash that is too large for the ordinary queue.
func (x *fixture) importLargeHash(id string) {
	const kib, salt = 33 << 10, "sixteen bytes..."
	sum := argon2.IDKey([]byte(clientSecret(id)), []byte(salt), 1, kib, 1, 32)
	encode := base64.RawStdEncoding.EncodeToString
	hash := fmt.Appendf(nil, "$argon2id$v=19$m=%d,t=1,p=1$%s$%s", kib, encode([]byte(salt)), encode(sum))
	x.cpctl("apply", "--owner", id, "-f", x.writeFile(marshal(x.t, object{
		"kind": "client", "tenant": x.slug, "client_id": id,
		"token_endpoint_auth_method": "client_secret_post",
		"grant_types":                []string{"client_credentials"},
		"client_secret":              object{"file": x.writeFile(hash)},
	})))
}

func TestLargeHashesWaitWithoutDelayingOtherClients(t *testing.T) {
	x := newFixture(t, nil, map[string]object{"chosen-shop": confidential(nil), "generated": confidential(nil)})
	for _, id := range []string{"chosen-large", "chosen-rotated", "chosen-known"} {
		x.importLargeHash(id)
	}
	x.cpctl("client", "secret", "rotate", "chosen-rotated", "-t", x.slug, "--secret-file", x.writeFile([]byte(clientSecret("chosen-new"))))
	x.want(x.machineToken("unknown"), http.StatusUnauthorized, "invalid_client")

	synctest.Test(t, func(t *testing.T) {
		x.t = t
		x.start(provider.Options{DisableUseReports: true})
		x.ok(x.machineToken("chosen-known"))
		release := x.provider.BlockLargeHashes()
		defer release()

		const guesses = 8
		statuses := make(chan int, guesses+1)
		for i := range guesses {
			id := []string{"chosen-large", "chosen-rotated"}[i%2] // the latter has a small hash too
			go func() { statuses <- x.machineToken(id, "client_secret", fmt.Sprint("wrong", i)).Code }()
		}
		go func() { statuses <- x.machineToken("chosen-large").Code }()
		synctest.Wait()
		assert.Zero(t, len(statuses), "requests that were checked beside another large hash")

		start := time.Now()
		for _, id := range []string{"chosen-shop", "generated", "chosen-known"} {
			x.ok(x.machineToken(id))
		}
		x.equal("the wait of the tenant's other clients", time.Since(start), time.Duration(0))

		x.want(x.machineToken("chosen-large", "client_secret", "one more"), http.StatusServiceUnavailable, "temporarily_unavailable")
		for range guesses + 1 {
			assert.Equal(t, http.StatusServiceUnavailable, <-statuses, "status after the longest wait")
		}

		release()
		x.want(x.machineToken("chosen-large", "client_secret", "wrong0"), http.StatusUnauthorized, "invalid_client")
		x.ok(x.machineToken("chosen-large"))
	})
}

// A secret in the header is tried with and without form decoding, which must not take twice the memory.
func TestLargeHashIsCollectedAfterEachSpellingOfASecret(t *testing.T) {
	x := newFixture(t, nil, nil)
	x.importLargeHash("chosen-large")
	credentials := "Basic " + base64.StdEncoding.EncodeToString([]byte("chosen-large:one+two"))

	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	r := x.send("/oauth/token", form("grant_type", "client_credentials"), "Authorization", credentials)
	runtime.ReadMemStats(&after)
	x.want(r, http.StatusUnauthorized, "invalid_client")
	assert.GreaterOrEqual(t, after.NumForcedGC-before.NumForcedGC, uint32(2), "collections")
}
