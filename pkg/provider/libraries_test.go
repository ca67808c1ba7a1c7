package provider_test

import (
	"encoding/base64"
	"net/http"
	"strings"
	"testing"

	"github.com/cpctl/cpctl/pkg/provider"
)

// These tests cover behavior that particular client libraries depend on.

func TestAudienceParameterOnlyNarrows(t *testing.T) {
	both, stock := []string{stockAPI, mailAPI}, []string{stockAPI}
	x := newFixture(t, nil, map[string]object{"web": confidential(object{"audience": both})})
	audience := func(r response) any { return claims(t, x.ok(r).get("access_token"))["aud"] }
	for grant, request := range map[string]func(string, ...string) response{
		"a service": x.machineToken,
		"a login":   x.tokens,
		"a code":    func(id string, pairs ...string) response { return x.redeem(id, x.authorize(id).get("code"), pairs...) },
		"a refresh": func(id string, pairs ...string) response { return x.refresh(id, x.tokens(id), pairs...) },
	} {
		x.equal(grant+" with a listed audience", audience(request("web", "audience", stockAPI+"/")), stock)
		x.equal(grant+" with an unlisted audience", audience(request("web", "audience", shopAPI)), both)
		x.equal(grant+" with a resource too", audience(request("web", "audience", mailAPI, "resource", stockAPI)), stock)
	}
	narrowed := x.tokens("web", "audience", stockAPI)
	x.want(x.refresh("web", narrowed, "audience", mailAPI), http.StatusBadRequest, "invalid_target")
	x.equal("the next refresh, with an unlisted audience", audience(x.refresh("web", narrowed, "audience", shopAPI)), stock)
	x.equal("a refresh with the login's audience", audience(x.refresh("web", narrowed, "audience", stockAPI)), stock)
	x.want(x.redeem("web", x.authorize("web", "audience", stockAPI).get("code"), "audience", mailAPI), http.StatusBadRequest, "invalid_target")
}

func TestExpiresInHasAMarginOnlyForAPersonAtAResource(t *testing.T) {
	x := newFixture(t, nil, map[string]object{
		"web":   confidential(object{"audience": []string{shopAPI}}),
		"brief": {"audience": []string{shopAPI}, "access_token_ttl": "10s"},
	})
	lifetimes := func(r response) []any {
		c := claims(t, x.ok(r).get("access_token"))
		return []any{r.fields["expires_in"], c["exp"].(float64) - c["iat"].(float64)}
	}
	bound := x.tokens("web", "resource", shopAPI)
	x.equal("a login for a resource", lifetimes(bound), "[895 900]")
	x.equal("its refresh", lifetimes(x.refresh("web", bound)), "[895 900]")
	x.equal("a short lifetime", lifetimes(x.tokens("brief", "resource", shopAPI)), "[8 10]")
	x.equal("a plain login", lifetimes(x.tokens("web")), "[900 900]")
	x.equal("a service", lifetimes(x.machineToken("web", "resource", shopAPI)), "[900 900]")
}

func TestUnknownAndDisabledClientsGetDifferentStatuses(t *testing.T) {
	x := newFixture(t, nil, map[string]object{"disabled": {"enabled": false}})
	x.want(x.authorize("unknown"), http.StatusBadRequest, "")
	x.want(x.authorize("disabled"), http.StatusForbidden, "")
}

func TestAssertionAudienceMayDifferInATrailingSlash(t *testing.T) {
	key, set := newClientKey(t)
	for _, issuer := range []string{"https://bare.example", "https://slash.example/"} {
		x := newFixture(t, object{"issuer": issuer}, map[string]object{"job": confidential(object{"token_endpoint_auth_method": "private_key_jwt", "jwks": set})})
		for suffix, status := range map[string]int{"": 200, "/": 200, "//": 401, "/other": 401} {
			x.equal("the status for "+x.base+suffix, x.machineToken("job", x.assertion(key, "job", object{"aud": x.base + suffix})...).Code, status)
		}
	}
}

func TestRequestObjectIsRefusedInItsResponseMode(t *testing.T) {
	x := newFixture(t, nil, map[string]object{"spa": nil})
	x.start(provider.Options{})
	unsigned := func(payload any) string {
		return "e30." + base64.RawURLEncoding.EncodeToString(marshal(t, payload)) + "."
	}
	request := unsigned(object{"state": "inner", "response_mode": "form_post", "redirect_uri": "https://other.example"})
	page := x.ok(x.authorize("spa", "state", "", "request", request)).Body.String()
	for _, want := range []string{`action="` + callback + `"`, `value="request_not_supported"`, `value="inner"`} {
		x.equal("the presence of "+want, strings.Contains(page, want), true)
	}

	for _, request := range []string{request, unsigned(nil), unsigned([]int{1}), unsigned(object{"state": 1}), "a.!.c", "a.b.c.d.e", "text"} {
		r := x.want(x.authorize("spa", "response_mode", "query", "request", request), http.StatusFound, "request_not_supported")
		x.equal("state", r.get("state"), "s")
	}
	x.want(x.authorize("spa", "state", "", "request", unsigned(object{"state": strings.Repeat("x", 9000)})), http.StatusBadRequest, "")
}
