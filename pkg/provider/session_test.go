package provider_test

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cpctl/cpctl/pkg/provider"
	"github.com/cpctl/cpctl/test/support/storetest"
)

func TestAuthorizeValidatesTheRequest(t *testing.T) {
	x := newFixture(t, nil, map[string]object{"spa": {"redirect_uris": []string{callback, callback + "?a=b%20c&iss=x"}}})
	accessToken := x.tokens("spa").get("access_token")
	for _, c := range [][3]string{
		{"request", "e30.e30.", "request_not_supported"},
		{"request_uri", "https://shop.example/request", "request_uri_not_supported"},
		{"response_type", "", "invalid_request"},
		{"response_type", "token", "unsupported_response_type"},
		{"prompt", "none login", "invalid_request"},
		{"max_age", "-1", "invalid_request"},
		{"nonce", "a|b", "invalid_request"},
		{"scope", "admin", "invalid_scope"},
		{"id_token_hint", "garbage", "login_required"},
		{"id_token_hint", accessToken, "login_required"},
		{"unknown", "parameter", ""},
	} {
		r := x.want(x.authorize("spa", c[0], c[1]), 302, c[2])
		x.equal("state and iss", r.get("state")+" "+r.get("iss"), "s "+x.issuer)
	}
	x.want(x.authorize("spa", "redirect_uri", callback+"|https://evil.example/"), 400, "")
	x.want(x.authorize("spa", "state", strings.Repeat("x", 64<<10)), 400, "")

	posted := x.want(x.send("/authorize", authorization("spa")), 303, "")
	x.ok(x.redeem("spa", x.send(posted.location(), nil).get("code")))
	x.want(x.send(posted.location(), nil), 404, "")

	r := x.authorize("spa", "redirect_uri", callback+"?a=b%20c&iss=x")
	if !strings.HasPrefix(r.location(), callback+"?a=b%20c&code=") || r.get("iss") != x.issuer {
		t.Errorf("redirected to %s", r.location())
	}
	if to := x.authorize("spa", "response_mode", "fragment").location(); !strings.HasPrefix(to, callback+"#code=") {
		t.Errorf("redirected to %s", to)
	}
}

func TestAuthorizeIsNotAnOpenRedirector(t *testing.T) {
	const loopback, inSafari = "http://127.0.0.1/cb", "x-safari-https://stranger.example/cb"
	x := newFixture(t, object{"quotas": object{"max_registered_clients": 1}}, map[string]object{
		"spa": nil, "stranger": {"registered": true, "application_type": "native", "redirect_uris": []string{callback, loopback, inSafari}},
	})
	x.wantErrorPage(x.authorize("stranger", "scope", "admin"), "invalid_scope")
	x.want(x.authorize("stranger", "scope", "admin", "redirect_uri", loopback), 302, "invalid_scope")
	x.want(x.authorize("stranger", "scope", "admin", "redirect_uri", inSafari), 400, "")
	x.want(x.authorize("spa", "scope", "admin"), 302, "invalid_scope")

	deny := func(id string, pairs ...string) response {
		return x.send(x.send("/authorize", authorization(id, pairs...)).location()+"&deny=1", nil)
	}
	x.want(deny("stranger"), 302, "access_denied")
	x.want(deny("stranger", "prompt", "none"), 400, "")
	x.want(deny("spa", "prompt", "none"), 302, "consent_required")
	x.tokens("stranger", "prompt", "none")
}

func TestSessionMustMatchMaxAgePromptAndIDTokenHint(t *testing.T) {
	x := newFixture(t, nil, map[string]object{"spa": nil})
	hint := x.tokens("spa").get("id_token")
	x.tokens("spa", "id_token_hint", hint, "prompt", "none")

	loggedIn := time.Now().Add(-time.Minute)
	x.session = func(l *provider.Login) { l.Subject, l.AuthTime = "bert", loggedIn }
	x.want(x.authorize("spa", "id_token_hint", hint), 302, "login_required")
	for pair, want := range map[[2]string]bool{
		{"max_age", "3600"}: true, {"max_age", "30"}: false, {"prompt", "none"}: true, {"prompt", "login"}: false,
		{"prompt", "select_account"}: false, {"id_token_hint", hint}: false,
	} {
		x.authorize("spa", pair[:]...)
		x.equal("Accepts for "+pair[0]+"="+pair[1], x.lastLogin.Accepts("bert", loggedIn), want)
	}

	deny := func(pairs ...string) response {
		return x.send(x.send("/authorize", authorization("spa", pairs...)).location()+"&deny=1", nil)
	}
	x.want(deny(), 302, "access_denied")
	x.want(deny("prompt", "none"), 302, "consent_required")
	x.want(deny("prompt", "none", "max_age", "30"), 302, "login_required")
}

func TestResumedSessionKeepsItsAuthTime(t *testing.T) {
	x := newFixture(t, nil, map[string]object{"spa": nil})
	x.session = func(*provider.Login) {}
	first := x.send("/authorize", authorization("spa")).location()
	next := x.send(strings.Replace(first, "/login", "/resume", 1), nil).location()
	x.want(x.send(first, nil), http.StatusNotFound, "")
	id := claims(t, x.ok(x.redeem("spa", x.send(next, nil).get("code"))).get("id_token"))
	x.equal("sub, auth_time and acr", []any{id["sub"], id["auth_time"], id["acr"]}, "[bert 1000 gold]")
}

func TestLogout(t *testing.T) {
	const bye = "https://shop.example/bye"
	x := newFixture(t, nil, map[string]object{"spa": {"post_logout_redirect_uris": []string{bye}}, "other": nil})
	tokens := x.tokens("spa")
	hint := tokens.get("id_token")
	logout := func(pairs ...string) response {
		x.loggedOut = nil
		return x.send("/end_session?"+form(append([]string{"post_logout_redirect_uri", bye, "state", "s"}, pairs...)...).Encode(), nil)
	}
	check := func(r response, target string) {
		t.Helper()
		x.equal("the target", r.location(), target)
		x.equal("the logged-out users", x.loggedOut, "[anna]")
	}
	check(logout("id_token_hint", hint), bye+"?state=s")
	check(logout("id_token_hint", hint, "post_logout_redirect_uri", ""), x.base+"/")
	check(logout("id_token_hint", hint, "post_logout_redirect_uri", bye+"?x=1"), x.base+"/")
	x.want(logout("client_id", "spa"), 400, "")
	unverifiable := hint[:len(hint)-8] + "AAAAAAAA"
	x.want(logout("id_token_hint", unverifiable), 400, "")
	x.want(logout("id_token_hint", tokens.get("access_token")), 400, "")

	x.start(provider.Options{LogoutPage: "/logout"})
	for _, invalid := range [][]string{
		{"id_token_hint", hint, "client_id", "other"}, {"client_id", "unknown"},
	} {
		x.want(logout(invalid...), 400, "")
		x.equal("the logged-out users", x.loggedOut, "[]")
	}
	for id, target := range map[string]string{"spa": bye + "?state=s", "": x.base + "/", "other": x.base + "/"} {
		page := logout("client_id", id, "id_token_hint", unverifiable).location()
		if !strings.HasPrefix(page, x.base+"/logout?id=") || x.loggedOut != nil {
			t.Fatalf("redirected to %s after logging out %v", page, x.loggedOut)
		}
		check(x.send(page, form()), target)
		x.want(x.send(page, form()), 404, "")
	}
}

func TestDeviceGrant(t *testing.T) {
	device := object{"grant_types": []string{deviceGrant, "refresh_token"}, "redirect_uris": nil}
	x := newFixture(t, nil, map[string]object{"tv": device, "radio": device, "spa": nil})
	poll := func(id string, started response) response {
		return x.post("/oauth/token", id, "grant_type", deviceGrant, "device_code", started.get("device_code"))
	}
	x.want(x.post("/device_authorization", "tv"), 404, "")
	x.want(poll("tv", response{}), 400, "unsupported_grant_type")

	x.start(provider.Options{DevicePage: "/device"})
	start := func() response { return x.ok(x.post("/device_authorization", "tv", "scope", "openid offline_access")) }
	x.want(x.post("/device_authorization", "spa"), 400, "unauthorized_client")
	x.want(x.post("/device_authorization", "tv", "scope", "admin"), 400, "invalid_scope")

	started := start()
	x.equal("verification_uri", started.get("verification_uri"), x.base+"/device")
	x.want(poll("tv", started), 400, "authorization_pending")
	x.want(poll("tv", started), 400, "slow_down")
	x.want(x.send("/device?user_code=AAAA-AAAA", nil), 404, "")
	typed := " " + strings.ToLower(strings.Replace(started.get("user_code"), "-", " – ", 1)) + "\r\n"
	x.equal("the result", x.send("/device?user_code="+url.QueryEscape(typed), nil).location(), x.base+"/device?result=granted")
	x.equal("the code on the consent page", x.lastLogin.UserCode, started.get("user_code"))
	x.want(x.send(started.get("verification_uri_complete"), nil), 404, "")

	x.want(poll("radio", started), 400, "invalid_grant")
	x.claimsErr = errInjected
	x.want(poll("tv", started), 503, "temporarily_unavailable")
	x.claimsErr = nil
	tokens := x.ok(x.refresh("tv", x.ok(poll("tv", started))))
	x.equal("sub", claims(t, tokens.get("id_token"))["sub"], "anna")
	x.want(poll("tv", started), 400, "invalid_grant")

	denied := start()
	x.equal("the result", x.send(denied.get("verification_uri_complete")+"&deny=1", nil).get("result"), "denied")
	x.want(poll("tv", denied), 400, "access_denied")

	expired := start()
	x.age("device", digest(expired.get("device_code")), 10*time.Minute)
	x.want(x.send(expired.get("verification_uri_complete"), nil), 410, "")
	x.want(poll("tv", expired), 400, "expired_token")
}

func TestClientIDMetadataDocuments(t *testing.T) {
	for _, issuer := range []string{"https://paths.example/a/b", "https://slash.example/a/", "https://root.example/"} {
		x := newFixture(t, object{"issuer": issuer}, map[string]object{"spa": nil})
		u, _ := url.Parse(x.base)
		m := x.ok(x.send("/.well-known/openid-configuration", nil))
		for _, name := range []string{"/.well-known/openid-configuration", "/.well-known/oauth-authorization-server"} {
			for _, address := range []string{x.base + name, "https://" + u.Host + name + u.Path, "https://" + u.Host + name + u.Path + "/"} {
				x.equal(address, x.ok(x.send(address, nil)).Body, m.Body)
			}
			x.want(x.send("https://"+u.Host+name+u.Path+"/unknown", nil), 404, "")
		}
		x.equal("issuer", m.get("issuer"), issuer)
		x.equal("token_endpoint", m.get("token_endpoint"), x.base+"/oauth/token")
		x.equal("jwks.json", x.ok(x.send("/jwks.json", nil)).Body, x.send(m.get("jwks_uri"), nil).Body)
		x.equal("iss", claims(t, x.tokens("spa").get("id_token"))["iss"], issuer)

		// Applications build the URLs of their pages by appending a path to the issuer.
		id := x.send("/authorize", authorization("spa")).get("id")
		x.want(x.send(issuer+"/login?id="+id, nil), 302, "")
	}
}

func TestMetadataAdvertisesOnlyWhatIsEnabled(t *testing.T) {
	x := newFixture(t, nil, nil)
	features := func() []any {
		m := x.ok(x.send("/.well-known/oauth-authorization-server", nil)).fields
		return []any{
			m["grant_types_supported"], m["device_authorization_endpoint"], m["registration_endpoint"],
			m["client_id_metadata_document_supported"], m["subject_types_supported"], m["request_uri_parameter_supported"],
		}
	}
	x.equal("the features", features(), "[[authorization_code refresh_token client_credentials] <nil> <nil> <nil> [public] false]")

	x.start(provider.Options{DevicePage: "/device", Handles: []string{"subject_type"}})
	x.cpctl("tenant", "update", x.slug, "--set", "registration=open", "--set", `registration_scopes=["openid"]`,
		"--add", "client_metadata_hosts=app.test", "--set", `oauth_policy.grant_types_allowed=["authorization_code","`+deviceGrant+`"]`)
	x.equal("the features", features(), []any{
		[]string{"authorization_code", deviceGrant}, x.base + "/device_authorization", x.base + "/register", true, "[public pairwise]", false,
	})
}

// golang.org/x/oauth2 sends each poll with Basic authentication and then with the form, and acts on the second response.
func TestDevicePollMayTryBasicAndFormAuthentication(t *testing.T) {
	clients := map[string]object{}
	for _, method := range []string{"none", "client_secret_basic", "client_secret_post"} {
		clients[method] = object{"grant_types": []string{deviceGrant}, "redirect_uris": nil, "token_endpoint_auth_method": method}
	}
	x := newFixture(t, nil, clients)
	x.start(provider.Options{DevicePage: "/device"})
	for id := range clients {
		both := func(path string, pairs ...string) response {
			basic := "Basic " + base64.StdEncoding.EncodeToString([]byte(id+":"+clientSecret(id)))
			if r := x.send(path, form(pairs...), "Authorization", basic); r.Code == http.StatusOK {
				return r
			}
			return x.post(path, id, pairs...)
		}
		started := x.ok(both("/device_authorization", "scope", "orders"))
		poll := []string{"grant_type", deviceGrant, "device_code", started.get("device_code")}
		x.want(both("/oauth/token", poll...), 400, "authorization_pending")
		x.send(started.get("verification_uri_complete"), nil)
		x.ok(both("/oauth/token", poll...))
	}
}

func TestAuthorizeRejectsCORSPreflight(t *testing.T) {
	x := newFixture(t, nil, nil)
	for path, want := range map[string]string{"/authorize": "", "/oauth/token": "https://app.example"} {
		w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodOptions, x.base+path, nil)
		r.Header.Set("Origin", "https://app.example")
		x.provider.ServeHTTP(w, r)
		x.equal("the origin that "+path+" allows", w.Header().Get("Access-Control-Allow-Origin"), want)
	}
}

func TestStoredParametersHaveASizeLimit(t *testing.T) {
	x := newFixture(t, nil, map[string]object{"spa": {
		"grant_types": []string{"authorization_code", deviceGrant}, "post_logout_redirect_uris": []string{callback},
	}})
	half := strings.Repeat("x", 4<<10)
	x.start(provider.Options{DevicePage: "/device", LogoutPage: "/logout"})
	x.want(x.authorize("spa", "state", half), 302, "")
	for longest, r := range map[string]response{
		"nonce":      x.authorize("spa", "state", half, "nonce", half+"x"),
		"login_hint": x.authorize("spa", "login_hint", strings.Repeat("<", 2<<10)), // each character takes six bytes in JSON
		"acr_values": x.post("/device_authorization", "spa", "acr_values", half+half+"x"),
		"state":      x.send("/end_session", form("client_id", "spa", "post_logout_redirect_uri", callback, "state", half+half)),
	} {
		rejected := r.Code == http.StatusBadRequest && strings.Contains(r.Body.String(), "8 KiB in total; the longest is "+longest)
		x.equal("rejected with a long "+longest, rejected, true)
	}
}

func TestMemoryStore(t *testing.T) { storetest.Run(t, provider.NewMemory()) }

func TestMemoryStoreEvictsOnlyTheOldestUnfinishedLogins(t *testing.T) {
	ctx, m, until := t.Context(), provider.NewMemory(), time.Now().Add(time.Hour)
	unfinished := []string{"login:a", "device:a", "usercode:a", "poll:a", "logout:a"}
	kept := []string{"code:a", "access:a", "refresh:a", "revoked:a", "assertion:a", "decision:a", "session:a"}
	for _, key := range slices.Concat(unfinished, kept) {
		m.Put(ctx, key, []byte("value"), until)
	}
	has := func(key string) bool {
		value, _ := m.Get(ctx, key)
		return value != nil
	}

	// Replacing or taking an entry frees its memory.
	value := make([]byte, 1<<20)
	for range 20 {
		m.Put(ctx, "login:b", value, until)
		m.Put(ctx, "login:b", value, until)
		m.Take(ctx, "login:b")
	}
	if !has("login:a") {
		t.Error("finished logins evicted an entry")
	}

	for i := range 20 {
		m.CompareAndSwap(ctx, fmt.Sprint("login:", i), nil, value, until)
	}
	evicted, kept := append(unfinished, "login:4"), append(kept, "login:5", "login:19")
	for _, key := range slices.Concat(evicted, kept) {
		if has(key) != slices.Contains(kept, key) {
			t.Errorf("%s exists: %v", key, has(key))
		}
	}
}

// A login that is refused only for a while must not return after its client has ended it.
func TestLogoutAndRevocationEndASuspendedLogin(t *testing.T) {
	const api = "https://api.example"
	setAudience := func(x *fixture, uri string) {
		x.cpctl("client", "update", "web", "-t", x.slug, "--set", `audience=["`+uri+`"]`)
	}
	for _, test := range []struct {
		name            string
		suspend, resume func(*fixture)
	}{
		{
			name:    "the client lacks the API",
			suspend: func(x *fixture) { setAudience(x, "https://typo.example") },
			resume:  func(x *fixture) { setAudience(x, api) },
		},
		{
			name:    "Keycloak mode is off",
			suspend: func(x *fixture) { x.setKeycloakSettings("false", "false") },
			resume:  func(x *fixture) { x.setKeycloakSettings("true", "false") },
		},
	} {
		t.Run(test.name, func(t *testing.T) {
			x := newFixture(t, nil, map[string]object{"web": confidential(object{"audience": []string{api}}), "other": confidential(nil)})
			x.setKeycloakSettings("true", "false")
			login := func() response { return x.tokens("web", "scope", "openid orders", "resource", api) }
			logOut := func(id string, tokens response) response {
				return x.post("/end_session", id, "refresh_token", tokens.get("refresh_token"))
			}
			loggedOut, revoked, bystander := login(), login(), login()

			test.suspend(x)
			x.want(x.refresh("web", bystander), http.StatusBadRequest, "invalid_grant")
			x.want(logOut("other", bystander), http.StatusBadRequest, "invalid_grant")
			x.want(logOut("web", loggedOut), http.StatusNoContent, "")
			x.want(logOut("web", loggedOut), http.StatusBadRequest, "invalid_grant")
			x.ok(x.post("/revoke", "web", "token", revoked.get("refresh_token")))

			test.resume(x)
			for _, ended := range []response{loggedOut, revoked} {
				x.want(x.refresh("web", ended), http.StatusBadRequest, "invalid_grant")
				x.equal("active after the end", x.isActive("web", ended), false)
			}
			x.equal("the bystander's active", x.isActive("web", bystander), true)
			x.ok(x.refresh("web", bystander))
		})
	}
}
