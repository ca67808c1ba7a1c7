package provider_test

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cpctl/cpctl/pkg/provider"
	"github.com/cpctl/cpctl/pkg/reader"
)

// A flow prepares a valid request, and returns a function that sends it.
type flow func(*scenario) (send func() response)

// after returns the flow in a scenario that has been changed first.
func (f flow) after(changes ...change) flow {
	return func(s *scenario) func() response {
		for _, c := range changes {
			c(s)
		}
		return f(s)
	}
}

// A refusal is a change after which a flow's request gets an error code. reason is a part of the logged reason.
type refusal struct {
	name         string
	change       change
	code, reason string
}

const unavailable = "temporarily_unavailable"

func isAccepted(r response) bool {
	return r.Code < http.StatusBadRequest && r.get("error") == "" && r.fields["active"] != false
}

func (s *scenario) wantRefusal(r response, code, reason string) {
	s.t.Helper()
	if isAccepted(r) || len(s.events) != 1 {
		s.t.Fatalf("got %d %s %s and the events %+v, want one refusal", r.Code, r.location(), r.Body, s.events)
	}
	if got := s.events[0]; got.Error != code || !strings.Contains(got.Reason, reason) {
		s.t.Errorf("got %s (%s), want %s (%s)", got.Error, got.Reason, code, reason)
	}
}

// refusalTables runs tables of refusals with one tenant.
type refusalTables struct {
	t           *testing.T
	newScenario func(*testing.T) *scenario
}

// run checks that a flow's request is accepted, that it is refused if any one of its store operations fails, and
// that it is refused after each row's change.
func (tables refusalTables) run(name string, prepare flow, rows []refusal) {
	tables.t.Run(name+"/accepted unless the store fails", func(t *testing.T) {
		for operation := 1; ; operation++ {
			s := tables.newScenario(t)
			send := prepare(s)
			s.events, s.store.countdown = nil, operation
			r := send()
			if s.store.countdown > 0 { // the request has fewer operations
				if !isAccepted(r) {
					t.Errorf("got %d %s and the events %+v, want success", r.Code, r.Body, s.events)
				}
				return
			}
			t.Log("failing operation", operation)
			s.wantRefusal(r, unavailable, errInjected.Error())
		}
	})
	for _, row := range rows {
		tables.t.Run(name+"/"+row.name, func(t *testing.T) {
			s := tables.newScenario(t)
			send := prepare(s)
			row.change(s)
			s.events = nil
			s.wantRefusal(send(), row.code, row.reason)
		})
	}
}

func authorizing(pairs ...string) flow {
	return func(s *scenario) func() response {
		return func() response { return s.send("/authorize", authorization("web", s.with(pairs...)...)) }
	}
}

// granting is the application's call of Grant.
func granting(pairs ...string) flow {
	return func(s *scenario) func() response {
		login := s.startLogin(pairs...)
		return func() response { return s.finish(s.provider.Grant, login) }
	}
}

func redeeming(pairs ...string) flow {
	return func(s *scenario) func() response {
		code := s.authorize("web", pairs...).get("code")
		return func() response { return s.redeem("web", code, s.parameters...) }
	}
}

func refreshing(pairs ...string) flow {
	return func(s *scenario) func() response {
		tokens := s.tokens("web", pairs...)
		return func() response { return s.refresh("web", tokens, s.parameters...) }
	}
}

func posting(path string, pairs ...string) flow {
	return func(s *scenario) func() response {
		return func() response { return s.post(path, "web", s.with(pairs...)...) }
	}
}

// presenting sends one of a person's tokens in a parameter.
func presenting(path, name, token string) flow {
	return func(s *scenario) func() response {
		return posting(path, name, s.tokens("web").get(token))(s)
	}
}

// approveDevice returns a device code that the user has approved.
func (s *scenario) approveDevice(id string, pairs ...string) string {
	started := s.ok(s.post("/device_authorization", id, append(pairs, "scope", "openid")...))
	s.want(s.send(started.get("verification_uri_complete"), nil), http.StatusFound, "")
	return started.get("device_code")
}

var polling flow = func(s *scenario) func() response {
	return posting("/oauth/token", "grant_type", deviceGrant, "device_code", s.approveDevice("web"))(s)
}

func logOutAnna(s *scenario) {
	s.want(s.send("/end_session", form("id_token_hint", s.tokens("web").get("id_token"))), http.StatusSeeOther, "")
}

func removeAnna(s *scenario) { s.claimsErr = provider.ErrNoUser }

// These rows apply to several flows.
var (
	wrongSecret       = refusal{"wrong secret", parameter("client_secret", "wrong"), "invalid_client", "secret is wrong"}
	repeatedParameter = refusal{"repeated parameter", parameter("extra", "a|b"), "invalid_request", "more than one value"}
	disabledClient    = refusal{"disabled client", field(webFile, "enabled", false), "invalid_client", "disabled"}
	damagedScope      = refusal{"damaged scope", damaged(scopeFile), unavailable, "profile"}
	damagedKeys       = refusal{"damaged keys", damaged(jwksFile), unavailable, ""}
	anotherClient     = refusal{
		"another client",
		func(s *scenario) {
			s.parameters = []string{"client_id", "server", "client_secret", clientSecret("server")}
		},
		"invalid_grant", "belongs to another client",
	}
)

func TestRefusalsOfLogins(t *testing.T) {
	tables := refusalTables{t, newScenarios(t)}
	tables.run("authorize", authorizing(), []refusal{
		disabledClient,
		{"two clients", parameter("client_id", "web|server"), "invalid_request", "more than one value"},
		{"no client", parameter("client_id", ""), "invalid_request", "client_id is missing"},
		{"unknown client", parameter("client_id", "other"), "invalid_client", "unknown client"},
		{"suspended tenant", field(tenantFile, "state", "suspended"), "invalid_client", "suspended"},
		{"damaged tenant", damaged(tenantFile), unavailable, ""},
		{"damaged client", damaged(webFile), unavailable, "web"},
		{"no redirect URI", parameter("redirect_uri", ""), "invalid_request", "redirect_uri is missing"},
		{"unknown redirect URI", parameter("redirect_uri", callback+"2"), "invalid_request", "not registered"},
		{"unknown response mode", parameter("response_mode", "jwt"), "invalid_request", "response_mode must be"},
		{"forbidden response mode", field(webFile, "response_modes", []string{"form_post"}), "invalid_request", "response_modes"},
		{"no response type", field(webFile, "response_types", nil), "unauthorized_client", "authorization codes"},
		{"no grant type", field(webFile, "grant_types", nil), "unauthorized_client", "authorization codes"},
		{"no PKCE", parameter("code_challenge", ""), "invalid_request", "require_pkce"},
		{"plain PKCE", parameter("code_challenge_method", "plain"), "invalid_request", "S256"},
		{"another client's resource", parameter("resource", stockAPI), "invalid_target", "is not one of"},
	})
	tables.run("authorize without PKCE", authorizing("code_challenge", "").after(field(webFile, "require_pkce", false)), []refusal{
		{"public client", field(webFile, "token_endpoint_auth_method", "none"), "invalid_request", "must use PKCE"},
	})
	tables.run("authorize with a hint", func(s *scenario) func() response {
		return authorizing("id_token_hint", s.tokens("web").get("id_token"))(s)
	}, []refusal{
		damagedKeys,
		{"no keys", deleted(jwksFile), "login_required", "id_token_hint is invalid"},
	})
	tables.run("metadata document", authorizing("client_id", documentURL).after(metadataDocument(nil)), []refusal{
		{"suspended tenant", field(tenantFile, "state", "suspended"), "invalid_client", "suspended"},
		{"no trusted hosts", field(tenantFile, "client_metadata_hosts", nil), "invalid_client", "client_metadata_hosts"},
		{"another host", parameter("client_id", "https://other.test/client.json"), "invalid_client", "client_metadata_hosts"},
		{"dot segment", parameter("client_id", "https://app.test/a/../client.json"), "invalid_client", "client_metadata_hosts"},
		{"outage", serving(http.StatusServiceUnavailable), unavailable, "cannot fetch"},
		{"not an object", serving("text"), "invalid_client", "not a JSON object"},
		{"another ID", metadataDocument(object{"client_id": "web"}), "invalid_client", "not the document's URL"},
		{"secret", metadataDocument(object{"client_secret": "a"}), "invalid_client", "client_secret"},
		{"keys without TLS", metadataDocument(object{"jwks_uri": "http://app.test/keys"}), "invalid_client", "jwks_uri"},
		{"negative age", metadataDocument(object{"default_max_age": -1}), "invalid_client", "negative"},
		{"wrong type", metadataDocument(object{"require_auth_time": "yes"}), "invalid_client", "invalid require_auth_time"},
	})

	tables.run("grant", granting("max_age", "60"), []refusal{
		disabledClient,
		{"no user", func(s *scenario) { s.lastLogin.Subject = "" }, "login_required", "no user"},
		{"old session", func(s *scenario) { s.lastLogin.AuthTime = time.Unix(1000, 0) }, "login_required", "max_age"},
		{"expired login", func(s *scenario) { s.age("login", s.lastLogin.ID, time.Hour) }, "invalid_grant", "expired"},
		{"redirect URI removed", field(webFile, "redirect_uris", nil), "invalid_request", "not registered"},
	})
	weakLogin := func(s *scenario) { s.lastLogin.ACR = "silver" }
	tables.run("essential acr", granting("claims", essentialGold, "scope", "openid").after(keycloakMode), []refusal{
		{"another acr", weakLogin, "access_denied", `acr is "silver"`},
	})
	tables.run("essential acr without a prompt", granting("claims", essentialGold, "prompt", "none").after(keycloakMode), []refusal{
		{"another acr", weakLogin, "login_required", `acr is "silver"`},
	})

	tables.run("device authorization", posting("/device_authorization"), []refusal{wrongSecret, repeatedParameter, damagedScope})
}

func TestRefusalsOfGrants(t *testing.T) {
	tables := refusalTables{t, newScenarios(t)}
	public := field(webFile, "token_endpoint_auth_method", "none")
	restricted := restriction("", &provider.Restriction{Reason: "only for staff"})

	tables.run("client credentials", posting("/oauth/token", "grant_type", "client_credentials"), []refusal{
		wrongSecret, repeatedParameter, disabledClient, damagedScope,
		{"no client", parameter("client_id", ""), "invalid_client", "names no client"},
		{"public client", public, "invalid_client", "a public client"},
		{"invalid service", field(webFile, "settings", object{"cpctl/keycloak": 1}), "unauthorized_client", "is invalid"},
	})
	tables.run("code", redeeming(), []refusal{
		wrongSecret, damagedScope,
		{"another client", anotherClient.change, "invalid_grant", "code is unknown"},
		{"no secret", parameter("client_secret", ""), "invalid_client", "has no secret"},
		{"no code", parameter("code", ""), "invalid_request", "code is missing"},
		{"unknown code", parameter("code", "other"), "invalid_grant", "unknown"},
		{"another verifier", parameter("code_verifier", verifier+"1"), "invalid_grant", "code_verifier"},
		{"another redirect URI", parameter("redirect_uri", callback+"2"), "invalid_grant", "redirect_uri"},
		{"recreated client", field(webFile, "uid", "new"), "invalid_grant", "code is unknown"},
		{"removed user", removeAnna, "invalid_grant", "no longer exists"},
		{"restricted user", restricted, "invalid_grant", "only for staff"},
		{"failing restriction", restriction("", errInjected), unavailable, "injected"},
	})
	claimsOnlyInIDTokens := option(func(o *provider.Options) { o.UserClaimsInAccessTokens = false })
	tables.run("ID token", redeeming().after(claimsOnlyInIDTokens), []refusal{damagedScope})
	gated := redeeming("scope", "profile").after(
		claimsOnlyInIDTokens,
		field(tenantFile, "gated", true),
		field(tenantFile, "login", object{"upstream": "corp"}),
		option(func(o *provider.Options) {
			o.Handles = []string{"login"}
			o.SessionClaims = func(context.Context, provider.Session) (object, time.Time, error) {
				return object{"groups": strings.Repeat("/sub", 400)}, time.Time{}, nil
			}
		}),
	)
	tables.run("too many claims for a gate", gated, []refusal{damagedScope})
	tables.run("plain OAuth", redeeming("scope", "profile"), []refusal{damagedScope})
	withoutPKCE := redeeming("code_challenge", "").after(field(webFile, "require_pkce", false), parameter("code_verifier", ""))
	tables.run("code without PKCE", withoutPKCE, []refusal{
		{"verifier", parameter("code_verifier", verifier), "invalid_grant", "had no code_challenge"},
		{"public client", public, "invalid_grant", "had no code_challenge"},
		{"no redirect URI", parameter("redirect_uri", ""), "invalid_grant", "redirect_uri"},
	})

	tables.run("refresh", refreshing("resource", shopAPI), []refusal{
		wrongSecret, anotherClient,
		{"no token", parameter("refresh_token", ""), "invalid_request", "refresh_token is missing"},
		{"more scopes", parameter("scope", "openid orders"), "invalid_scope", "cannot add scopes"},
		{"another audience", parameter("audience", mailAPI), "invalid_target", "another audience"},
		{"another resource", parameter("resource", mailAPI), "invalid_target", "is not one of"},
		{"resource removed", field(webFile, "audience", []string{mailAPI}), "invalid_grant", "no longer use"},
		{"resource restricted", restriction(shopAPI, nil), "invalid_grant", "no audience remains"},
	})
	tables.run("refresh in Keycloak mode", refreshing("scope", "openid").after(keycloakMode), []refusal{
		{"logout", logOutAnna, "invalid_grant", "logged out"},
		{"mode turned off", field(tenantFile, "settings", nil), "invalid_grant", "now off"},
	})
	tables.run("refresh from before Keycloak mode", func(s *scenario) func() response {
		send := refreshing("scope", "orders")(s)
		keycloakMode(s)
		return send
	}, []refusal{{"logout", logOutAnna, "invalid_grant", "logged out"}})

	tables.run("device code", polling.after(keycloakMode), []refusal{
		wrongSecret, anotherClient,
		{"no secret", parameter("client_secret", ""), "invalid_client", "has no secret"},
		{"no code", parameter("device_code", ""), "invalid_request", "device_code is missing"},
		{"removed user", removeAnna, "invalid_grant", "no longer exists"},
		{"restricted user", restricted, "access_denied", "only for staff"},
		{"logout", logOutAnna, "access_denied", "logged out"},
	})

	tables.run("exchange", func(s *scenario) func() response {
		subject := s.tokens("web")
		return func() response { return s.exchange("server", subject, s.parameters...) }
	}, []refusal{
		{"public client", field(serverFile, "token_endpoint_auth_method", "none"), "unauthorized_client", "confidential"},
		{"no token", parameter("subject_token", ""), "invalid_request", "subject_token is missing"},
		{"not the recipient", field(tenantFile, "resources", nil), "unauthorized_client", "neither in the token's audience"},
		{"first client disabled", disabledClient.change, "invalid_request", "disabled"},
		{"removed user", removeAnna, "invalid_request", "no longer exists"},
		{"source restricted", restriction(shopAPI, nil), "invalid_request", "no audience remains"},
		{"target restricted", restriction(stockAPI, nil), "invalid_target", "no audience remains"},
	})
}

func TestRefusalsOfAssertions(t *testing.T) {
	tables := refusalTables{t, newScenarios(t)}
	var asserting flow = func(s *scenario) func() response {
		return func() response {
			return s.machineToken("job", s.with(s.assertion(s.key, "job", s.assertionClaims)...)...)
		}
	}
	tables.run("private key", asserting, []refusal{
		{"no JWT", parameter("client_assertion", "junk"), "invalid_client", "not a supported JWT"},
		{"another type", parameter("client_assertion_type", "saml"), "invalid_client", "not a supported JWT"},
		{"another issuer", assertionClaim("iss", "web"), "invalid_client", "not issued by"},
		{"another subject", assertionClaim("sub", "web"), "invalid_client", "as sub"},
		{"another audience", assertionClaim("aud", shopAPI), "invalid_client", "as aud"},
		{"no expiry", assertionClaim("exp", nil), "invalid_client", "no exp"},
		{"too early", assertionClaim("nbf", time.Now().Add(time.Hour).Unix()), "invalid_client", "not valid yet"},
		{"another key", func(s *scenario) { s.key, _ = newClientKey(s.t) }, "invalid_client", "not signed"},
	})
	tables.run("jwks_uri", asserting.after(field(jobFile, "jwks_uri", "https://app.test/keys")), []refusal{
		{"outage", serving(http.StatusServiceUnavailable), unavailable, "cannot load"},
		{"too many keys before the right one", func(s *scenario) {
			_, other := newClientKey(s.t)
			wrong, right := other["keys"].([]any), s.document.(object)["keys"].([]any)
			s.document = object{"keys": append(slices.Repeat(wrong, 20), right...)}
		}, "invalid_client", "not signed"},
		{"not found", serving(http.StatusNotFound), "invalid_client", "cannot load"},
	})
	tables.run("workload", asserting.after(field(jobFile, "workload", object{"issuer": "job", "subject": "job"})), []refusal{
		{"exchanged token", assertionClaim("cpctl_chain", []object{}), "invalid_client", "token exchange"},
	})

	// The assertion of a self-registered client without client_credentials is stored only with a user's grant.
	selfRegistered := []change{
		field(jobFile, "registered", true),
		field(jobFile, "grant_types", []string{"refresh_token", "authorization_code", deviceGrant}),
		field(tenantFile, "registration_scopes", []string{"openid", "offline_access"}),
	}
	var revoking flow = func(s *scenario) func() response {
		return func() response {
			return s.post("/revoke", "job", append(s.assertion(s.key, "job", nil), "token", "unknown")...)
		}
	}
	tables.run("self-registered without a grant", revoking.after(selfRegistered...), nil)
	for name, obtainGrant := range map[string]func(s *scenario, assertion []string) []string{
		"self-registered device": func(s *scenario, assertion []string) []string {
			return []string{"grant_type", deviceGrant, "device_code", s.approveDevice("job", assertion...)}
		},
		"self-registered refresh": func(s *scenario, assertion []string) []string {
			tokens := s.ok(s.redeem("job", s.authorize("job").get("code"), assertion...))
			return []string{"grant_type", "refresh_token", "refresh_token", tokens.get("refresh_token")}
		},
	} {
		var send func() response
		var prepare flow = func(s *scenario) func() response {
			pairs := append(obtainGrant(s, s.assertion(s.key, "job", nil)), s.assertion(s.key, "job", nil)...)
			send = func() response { return s.post("/oauth/token", "job", pairs...) }
			return send
		}
		tables.run(name, prepare.after(selfRegistered...), []refusal{
			{"replay", func(s *scenario) { s.ok(send()) }, "invalid_client", "already been used"},
		})
	}
}

func TestRefusalsOfAccessTokens(t *testing.T) {
	tables := refusalTables{t, newScenarios(t)}
	tables.run("userinfo", presenting("/userinfo", "access_token", "access_token"), []refusal{
		repeatedParameter, damagedScope, damagedKeys,
		{"key revoked", field(jwksFile, "keys", []object{}), "invalid_token", "tenant's keys"},
		{"issuer changed", func(s *scenario) { field(tenantFile, "issuer", s.issuer+"/")(s) }, "invalid_token", "tenant's keys"},
		{"disabled client", disabledClient.change, "invalid_token", "disabled"},
		{"removed user", removeAnna, "invalid_token", "no longer exists"},
		{"scope removed", field(webFile, "scopes", []string{"profile"}), "insufficient_scope", "openid"},
	})
	tables.run("introspection", presenting("/oauth/introspect", "token", "access_token"), []refusal{
		wrongSecret, repeatedParameter, damagedScope,
		{"no token", parameter("token", ""), "invalid_request", "token is missing"},
		{"removed user", removeAnna, "invalid_token", "no longer exists"},
	})
	introspecting := func(obtain func(*scenario) response) flow {
		return func(s *scenario) func() response {
			token := s.ok(obtain(s)).get("access_token")
			return func() response { return s.post("/oauth/introspect", "server", "token", token) }
		}
	}
	tables.run("service's token", introspecting(func(s *scenario) response { return s.machineToken("web") }), []refusal{
		{"not the recipient", field(tenantFile, "resources", nil), "invalid_token", "neither in the token's audience"},
		{"secret revoked", field(webFile, "secrets", nil), "invalid_token", "secret that obtained"},
		{"invalid service", field(webFile, "settings", object{"cpctl/keycloak": 1}), "invalid_token", "is invalid"},
		{"store replaced", option(func(o *provider.Options) { o.Store = provider.NewMemory() }), "invalid_token", "store was replaced"},
	})
	tables.run("exchanged token", introspecting(func(s *scenario) response { return s.exchange("server", s.machineToken("web")) }), []refusal{
		{"first client disabled", disabledClient.change, "invalid_token", "disabled (at the earlier client web)"},
		{"first client recreated", field(webFile, "uid", "new"), "invalid_token", "another client (at the earlier client web)"},
		{"first secret revoked", field(webFile, "secrets", nil), "invalid_token", "revoked (at the earlier client web)"},
		{"grant type removed", field(serverFile, "grant_types", nil), "invalid_token", "token exchange"},
	})
}

// A revocation or logout that has not been stored must not look like a success.
func TestRefusalsOfRevocationsAndLogouts(t *testing.T) {
	tables := refusalTables{t, newScenarios(t)}
	for _, token := range []string{"access_token", "refresh_token"} {
		tables.run("revoke "+token, presenting("/revoke", "token", token), []refusal{
			wrongSecret,
			{"another client", anotherClient.change, "unauthorized_client", "issued to another client"},
		})
	}
	tables.run("revoke an unknown token", posting("/revoke", "token", "an.unknown.jwt"), nil) // RFC 7009 section 2.2
	tables.run("logout with a refresh token", presenting("/end_session", "refresh_token", "refresh_token"), []refusal{
		wrongSecret, anotherClient,
	})

	withHint := presenting("/end_session", "id_token_hint", "id_token")
	failingLogout := option(func(o *provider.Options) {
		o.Logout = func(context.Context, string, string) error { return errInjected }
	})
	tables.run("logout with a hint", withHint, []refusal{
		disabledClient, damagedKeys,
		{"another client", anotherClient.change, "invalid_request", "belongs to another client"},
		{"failing application", failingLogout, unavailable, "injected"},
	})

	logoutPage := option(func(o *provider.Options) { o.LogoutPage = "/logout" })
	backend := func(err error) change {
		return option(func(o *provider.Options) {
			o.BackendLogout = func(_ *http.Request, _ *reader.Tenant, id string) ([]string, error) { return []string{id}, err }
		})
	}
	tables.run("logout page", withHint.after(logoutPage), nil)
	tables.run("logout by a server", withHint.after(keycloakMode, logoutPage, backend(nil)), []refusal{
		{"invalid hint", parameter("id_token_hint", "junk"), "invalid_request", "not an ID token"},
		{"failing application", backend(errInjected), unavailable, "injected"},
	})
}

func TestRefusalsInKeycloakMode(t *testing.T) {
	newScenario := newScenarios(t)
	t.Run("login older than the record of logouts", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			s := newScenario(t)
			keycloakMode(s)
			field(webFile, "refresh_token_ttl", "2400h")(s)
			field(tenantFile, "token_policy", object{"access_token_ttl": "1h", "max_refresh_token_ttl": "2400h"})(s)
			refresh := refreshing("scope", "openid")(s)
			time.Sleep(90 * 24 * time.Hour)
			s.ok(refresh())
			time.Sleep(time.Second)
			s.events = nil
			s.wantRefusal(refresh(), "invalid_grant", "older than 90 days")
		})
	})
	t.Run("claims of a self-registered service", func(t *testing.T) {
		s := newScenario(t)
		keycloakMode(s)
		field(webFile, "settings", object{"cpctl/service-claims": object{"team": "sre"}})(s)
		for registered, want := range map[bool]any{false: "sre", true: nil} {
			field(webFile, "registered", registered)(s)
			s.equal("the claim team", claims(t, s.ok(s.machineToken("web")).get("access_token"))["team"], want)
		}
	})

	var introspectingByRole flow = func(s *scenario) func() response {
		token := s.tokens("web").get("access_token")
		return func() response { return s.post("/oauth/introspect", "server", "token", token) }
	}
	roleAtServer := option(func(o *provider.Options) {
		o.SessionClaims = func(context.Context, provider.Session) (object, time.Time, error) {
			return object{"resource_access": object{"server": object{"roles": []string{"call"}}}}, time.Time{}, nil
		}
	})
	failForServer := func(err error) change {
		return option(func(o *provider.Options) {
			o.Restrict = func(_ context.Context, _ provider.Session, _ object, a provider.Access) (provider.Access, error) {
				if slices.Contains(a.Audience, "server") {
					return a, err
				}
				return a, nil
			}
		})
	}
	refusalTables{t, newScenario}.run("audience from a role", introspectingByRole.after(
		keycloakMode,
		roleAtServer,
		field(tenantFile, "resources", nil),
		field(scopeFile, "claims", []string{"resource_access"}),
		field(webFile, "settings", object{"cpctl/role-audiences": true}),
	), []refusal{
		{"dropped", restriction("server", nil), "invalid_token", "neither in the token's audience"},
		{"refused", failForServer(new(provider.Restriction)), "invalid_token", "neither in the token's audience"},
		{"failing restriction", failForServer(errInjected), unavailable, "injected"},
	})
}

func TestRefusalOfAnIssuerThatCoversAnotherTenantsEndpoint(t *testing.T) {
	x := newFixture(t, nil, map[string]object{"web": confidential(nil)})
	x.cpctl("tenant", "create", x.slug+"-nested", "--issuer", x.base+"/oauth")
	defer x.cpctl("tenant", "delete", x.slug+"-nested", "--yes")
	x.equal("the issuer", claims(t, x.ok(x.machineToken("web")).get("access_token"))["iss"], x.issuer)
}

func TestRefusalOfAClientThatIsDisabledWhileItsSecretIsQueued(t *testing.T) {
	x := newFixture(t, nil, map[string]object{"chosen-shop": confidential(nil)})
	synctest.Test(t, func(t *testing.T) {
		x.t = t
		x.start(provider.Options{DisableUseReports: true, Observe: x.observe})
		release, waiting := x.provider.BlockSlowHashes(), make(chan response, 1)
		go func() { waiting <- x.machineToken("chosen-shop") }()
		synctest.Wait()
		x.cpctl("client", "disable", "chosen-shop", "-t", x.slug)
		release()
		x.want(<-waiting, http.StatusUnauthorized, "invalid_client")
		x.equal("the reason", x.events[0].Reason, "the client is disabled")
	})
}

// SessionClaims can take seconds, and a change that is confirmed in the meantime must apply.
func TestRefusalOfAClientThatChangesDuringARecheck(t *testing.T) {
	x := newFixture(t, nil, map[string]object{"spa": {"audience": []string{shopAPI}}})
	for _, tt := range []struct{ change, resource, want string }{
		{"audience=[]", shopAPI, "400 invalid_grant"},
		{"enabled=false", "", "401 invalid_client"},
	} {
		x.start(provider.Options{SessionClaims: func(_ context.Context, s provider.Session) (object, time.Time, error) {
			if s.Issuing {
				x.cpctl("client", "update", "spa", "-t", x.slug, "--set", tt.change)
			}
			return nil, time.Time{}, nil
		}})
		r := x.redeem("spa", x.authorize("spa", "resource", tt.resource).get("code"))
		x.equal("the response after "+tt.change, fmt.Sprint(r.Code, " ", r.get("error")), tt.want)
	}
}

func TestRefusalOfAnExchangedTokenWhoseOriginalKeyIsRevoked(t *testing.T) {
	x := newExchangeFixture(t)
	original := x.tokens("spa")
	x.cpctl("key", "rotate", "-t", x.slug, "--emergency", "--reason", "test")
	x.export()
	exchanged, bystander := x.ok(x.exchange("server", original)), x.ok(x.exchange("server", x.tokens("spa")))
	x.cpctl("key", "revoke", "-t", x.slug, "--yes", "--", header(t, original.get("access_token"))["kid"].(string))
	x.equal("active with the revoked key", x.isActive("server", exchanged), false)
	x.equal("active with the new key", x.isActive("server", bystander), true)
}
