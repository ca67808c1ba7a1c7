package provider_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/cpctl/cpctl/pkg/provider"
)

func TestObserveHookGetsOneEventPerRequestOutcome(t *testing.T) {
	type event = provider.Event
	x := newFixture(t, nil, map[string]object{
		"spa": {"grant_types": []string{"authorization_code", "refresh_token", deviceGrant}}, "shop": confidential(nil), "off": {"enabled": false},
	})
	x.start(provider.Options{Observe: x.observe, RefreshGracePeriod: -1, DevicePage: "/device"})
	logged := captureLog(t)

	code := x.authorize("spa").get("code")
	x.wantEvent(event{Endpoint: "authorize", Client: "spa", Subject: "anna", Scopes: "openid profile offline_access", Audience: "spa"})
	tokens := x.redeem("spa", code)
	x.wantEvent(event{Endpoint: "token", GrantType: "authorization_code", Client: "spa", Subject: "anna"})
	x.machineToken("shop")
	x.wantEvent(event{Endpoint: "token", GrantType: "client_credentials", Client: "shop", Subject: "shop"})
	x.send(x.post("/device_authorization", "spa").get("verification_uri_complete")+"&deny=1", nil)
	x.wantEvent(event{Endpoint: "authorize", Client: "spa", Subject: "anna", Error: "access_denied", Reason: "declined"})

	x.send("https://id.example/nobody/authorize", nil)
	x.wantEvent(event{Error: "invalid_request", Reason: "id.example/nobody"})
	x.authorize("off")
	x.wantEvent(event{Endpoint: "authorize", Client: "off", Error: "invalid_client", Reason: "disabled"})
	x.authorize("spa", "redirect_uri", callback+"2")
	x.wantEvent(event{Endpoint: "authorize", Client: "spa", Error: "invalid_request", Reason: "is not registered"})
	x.authorize("spa", "code_challenge", "")
	x.wantEvent(event{Endpoint: "authorize", Client: "spa", Error: "invalid_request", Reason: "code_challenge is missing"})
	x.authorize("shop", "code_challenge", "")
	x.wantEvent(event{Endpoint: "authorize", Client: "shop", Error: "invalid_request", Reason: "require_pkce=false"})
	x.isActive("shop", tokens)
	x.wantEvent(event{Endpoint: "introspect", Client: "shop", Subject: "anna", Error: "invalid_token", Reason: "neither in the token's audience"})
	x.send("/end_session?client_id=spa&post_logout_redirect_uri=https://other.example", nil)
	x.wantEvent(event{Endpoint: "end_session", Client: "spa", Error: "invalid_request", Reason: "is not registered"})
	x.post("/oauth/token", "shop", "grant_type", "password")
	x.wantEvent(event{Endpoint: "token", Error: "unsupported_grant_type", Reason: "unsupported"})
	x.machineToken("mistyped")
	x.wantEvent(event{Endpoint: "token", GrantType: "client_credentials", Error: "invalid_client", Reason: "unknown client"})
	r := x.post("/revoke", "shop", "client_secret", "wrong")
	x.wantEvent(event{Endpoint: "revoke", Client: "shop", Error: "invalid_client", Reason: "the secret is wrong"})
	x.equal("what the caller learns", r.fields, object{"error": "invalid_client"})

	x.store.countdown = 1
	r = x.post("/oauth/introspect", "shop", "token", tokens.get("access_token"))
	x.wantEvent(event{Endpoint: "introspect", Client: "shop", Error: "temporarily_unavailable", Reason: errInjected.Error()})
	x.equal("what the caller learns", r.fields, object{"error": "temporarily_unavailable"})
	x.claimsErr = fmt.Errorf("a deny rule matches: %w", provider.ErrNoUser)
	x.userinfo(tokens)
	x.wantEvent(event{Endpoint: "userinfo", Client: "spa", Subject: "anna", Error: "invalid_token", Reason: "a deny rule matches"})
	x.claimsErr = nil
	x.refresh("spa", tokens)
	x.wantEvent(event{Endpoint: "token", GrantType: "refresh_token", Client: "spa", Subject: "anna"})
	x.refresh("spa", tokens)
	x.wantEvent(event{Endpoint: "token", GrantType: "refresh_token", Client: "spa", Subject: "anna", Error: "invalid_grant", Reason: "reused"})
	x.equal("the log", logged, "")

	// An error that is returned to the application's page triggers no Observe event, so it is
	// logged.
	x.store.countdown = 1
	x.send("/login?id=any", nil)
	x.equal("events and log lines", []any{len(x.events), logged.Len() > 0}, "[0 true]")

	x.cpctl("tenant", "update", x.slug, "--set", "state=suspended")
	x.machineToken("shop")
	x.wantEvent(event{Endpoint: "token", GrantType: "client_credentials", Client: "shop", Error: "invalid_client", Reason: "suspended"})
}

func TestLogWarnsOnceAboutMistakesThatAreAccepted(t *testing.T) {
	x := newFixture(t, nil, map[string]object{"shop": confidential(nil)})
	logged := captureLog(t)
	for range 2 {
		x.ok(x.machineToken("shop", "resource", "https://api.example"))
		for _, origin := range []string{"https://id.example", "https://spa.example"} {
			x.ok(x.send("/oauth/token", form("grant_type", "client_credentials", "client_id", "shop", "client_secret", clientSecret("shop")), "Origin", origin))
		}
	}
	for _, warning := range []string{"ignoring the resource", "is not allowed", "spa.example"} {
		x.equal("warnings with "+warning, strings.Count(logged.String(), warning), 1)
	}
}
