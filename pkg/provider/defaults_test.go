package provider_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"golang.org/x/oauth2"

	"github.com/cpctl/cpctl/pkg/provider"
)

// The tests in this file run a provider that has only the required options.

func TestLoginThatIsNotEnforcedRefusesPeople(t *testing.T) {
	x := newFixture(t, nil, map[string]object{"web": confidential(nil)})
	tokens := x.tokens("web", "scope", "openid offline_access")
	x.cpctl("tenant", "update", x.slug, "--set", `login={"upstream": "corp", "allow": [{"groups": "eng"}]}`)

	for _, r := range []response{
		x.refresh("web", tokens),
		x.redeem("web", x.authorize("web").get("code")),
		x.userinfo(tokens),
		x.post("/oauth/introspect", "web", "token", tokens.get("access_token")),
	} {
		x.want(r, http.StatusServiceUnavailable, "temporarily_unavailable")
	}
	x.equal("a service's token is active", x.isActive("web", x.ok(x.machineToken("web"))), true)

	// The refusal has revoked nothing.
	x.start(provider.Options{Handles: []string{"login"}})
	x.ok(x.refresh("web", tokens))
}

func TestRefreshHasAGracePeriodByDefault(t *testing.T) {
	x := newFixture(t, nil, map[string]object{"spa": nil})
	first := x.tokens("spa")
	second := x.ok(x.refresh("spa", first))
	x.equal("the token of a second refresh", x.ok(x.refresh("spa", first)).get("refresh_token"), second.get("refresh_token"))

	familyID, _, _ := strings.Cut(first.get("refresh_token"), ".")
	x.age("refresh", familyID, time.Minute)
	x.ok(x.refresh("spa", first))
	x.age("refresh", familyID, 2*time.Minute)
	x.want(x.refresh("spa", first), http.StatusBadRequest, "invalid_grant")
}

func TestVerifierNeeds43Characters(t *testing.T) {
	x := newFixture(t, nil, map[string]object{"spa": nil})
	redeem := func(length int) response {
		verifier := strings.Repeat("v", length)
		code := x.authorize("spa", "code_challenge", oauth2.S256ChallengeFromVerifier(verifier)).get("code")
		return x.redeem("spa", code, "code_verifier", verifier)
	}
	x.want(redeem(42), http.StatusBadRequest, "invalid_grant")
	x.ok(redeem(43))
}

func TestAssertionMayNameOnlyTheTenantsOwnURLs(t *testing.T) {
	key, set := newClientKey(t)
	x := newFixture(t, nil, map[string]object{"job": confidential(object{methodField: "private_key_jwt", "jwks": set})})
	send := func(audience ...string) response {
		return x.machineToken("job", x.assertion(key, "job", object{"aud": audience})...)
	}
	x.ok(send(x.issuer, x.issuer+"/oauth/token", x.issuer+"/oauth/introspect"))
	x.want(send(x.issuer, "https://other.example"), http.StatusUnauthorized, "invalid_client")
	x.want(send(x.issuer, x.issuer+"/subtenant"), http.StatusUnauthorized, "invalid_client")
}

// A new store does not know which JWTs its predecessor has seen.
func TestAssertionThatIsOlderThanTheStoreIsRefused(t *testing.T) {
	key, set := newClientKey(t)
	workload := func(reusable bool) object {
		return confidential(object{methodField: "private_key_jwt", "jwks": set,
			"workload": object{"issuer": "https://ci.example", "subject": "job", "reusable": reusable}})
	}
	x := newFixture(t, nil, map[string]object{
		"own": confidential(object{methodField: "private_key_jwt", "jwks": set}), "once": workload(false), "reusable": workload(true),
	})
	started := time.Now()
	x.start(provider.Options{Store: provider.NewMemory()})
	for _, c := range []struct {
		client string
		age    time.Duration
		want   int
	}{
		{"once", 2 * time.Second, http.StatusUnauthorized},
		{"once", -time.Since(started) - time.Millisecond, http.StatusOK},
		{"reusable", 20 * time.Minute, http.StatusOK},
		{"own", 45 * time.Second, http.StatusOK},
		{"own", 90 * time.Second, http.StatusUnauthorized},
	} {
		payload := object{"iat": started.Add(-c.age).Unix()}
		if c.client != "own" {
			payload["iss"], payload["sub"] = "https://ci.example", "job"
		}
		x.equal("the status for "+c.client+" at "+c.age.String(), x.machineToken(c.client, x.assertion(key, c.client, payload)...).Code, c.want)
	}
}
