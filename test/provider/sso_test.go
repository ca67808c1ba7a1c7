//go:build integration && linux

package provider

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
)

const notAllowed = "Your account may not use this application"

// startSSOWorld starts a world with one replica. After the test, it checks that the replica has logged no credentials.
func startSSOWorld(t *testing.T) (*world, *replica) {
	w := newWorld(t, 1)
	p := startReplica(t, w.newMirror()...)
	t.Cleanup(func() {
		must(t, p.Cmd.Process.Signal(syscall.SIGTERM)) // the provider flushes its log before it exits
		must(t, p.Wait())
		for _, credential := range []string{w.batchSecret, ssoSecret, "sso-code-", "eyJ"} {
			if strings.Contains(readFile(t, p.logFile), credential) {
				t.Errorf("the log contains %q", credential)
			}
		}
	})
	return w, p
}

func TestTokensHaveTheUsersClaims(t *testing.T) {
	t.Parallel()
	w, p := startSSOWorld(t)
	u := newUser(t, p)
	redirect := u.authorize("login_hint=anna").want(http.StatusSeeOther, "scope=openid+email+groups", "code_challenge_method=S256", "login_hint=anna")
	consent := u.get(w.sso.authenticate(redirect, ssoLogin{})).want(http.StatusOK, "anna@acme.test", "See your email and groups.")
	tokens := u.redeem(u.approve(consent)).want(http.StatusOK)
	for _, response := range []page{tokens, u.refresh(tokens).want(http.StatusOK)} {
		payload(t, response.field("access_token")).want(http.StatusOK,
			`"sub":"corp|u1"`, `"iss":"`+issuer+`"`, `"email":"anna@acme.test"`, `"email_verified":true`, `"groups":["eng"]`)
	}
	u.authorize("prompt=none").want(http.StatusFound, appCallback, "code=") // the session needs no SSO
	p.wantLog(t, "a user authenticated", "tenant=acme", "client=app", "subject=corp|u1", "address=127.0.0.1")
	p.wantLog(t, "a user logged in to a client", "client=app", "subject=corp|u1", "email=anna@acme.test", "session=")
}

func TestLoopbackRedirectToAnotherPortNeedsApproval(t *testing.T) {
	t.Parallel()
	w, p := startSSOWorld(t)
	w.cpctl("client", "create", "cli", "-t", "acme", "--public", "--redirect-uri", "http://127.0.0.1/cb", "--scope", "api", "--wait")
	u := newUser(t, p)
	consent := u.get(w.sso.authenticate(u.authorize("client_id=cli&redirect_uri=http://127.0.0.1:1/cb"), ssoLogin{}))
	u.post(consent.address, "answer", "yes").want(http.StatusSeeOther, "code=")
	u.authorize("client_id=cli&redirect_uri=http://127.0.0.1:2/cb").want(http.StatusOK, "Allow access?")
}

func TestDeviceLogsInThroughTheSSO(t *testing.T) {
	t.Parallel()
	w, p := startSSOWorld(t)
	u := newUser(t, p)
	device := u.post(issuer+"/device_authorization", "client_id", "app", "scope", "api").want(http.StatusOK)
	consent := u.get(w.sso.authenticate(u.post(issuer+"/device", "user_code", device.field("user_code")), ssoLogin{}))
	u.post(consent.want(http.StatusOK, device.field("user_code")).address, "answer", "yes").want(http.StatusOK, "Your device is connected")
	tokens := u.post(issuer+"/oauth/token", "grant_type", deviceGrant, "client_id", "app", "device_code", device.field("device_code"))
	payload(t, tokens.want(http.StatusOK).field("access_token")).want(http.StatusOK, `"groups":["eng"]`)
}

func TestSSOStateWorksOnceAndInOneBrowser(t *testing.T) {
	t.Parallel()
	w, p := startSSOWorld(t)
	u, other := newUser(t, p), newUser(t, p)
	callback := w.sso.authenticate(u.authorize(""), ssoLogin{})
	address, _ := url.Parse(callback)
	cookies := u.Jar.Cookies(address)
	other.get(callback).want(http.StatusGone)
	other.Jar.SetCookies(address, []*http.Cookie{{Name: cookies[0].Name, Value: "guess"}})
	other.get(callback).want(http.StatusGone)

	u.get(strings.Replace(callback, "code=", "code=wrong", 1)).want(http.StatusForbidden)
	u.get(callback).want(http.StatusSeeOther, w.sso.URL) // the login restarts with a new state, but only once
	u.get(callback).want(http.StatusGone)
	p.wantLog(t, "the state is unknown or has been used")
}

func TestSSOResponsesAreValidated(t *testing.T) {
	t.Parallel()
	w, p := startSSOWorld(t)
	for reason, distort := range map[string]func(callback string) string{
		`the iss parameter is \"\"`:          func(callback string) string { return strings.Replace(callback, "iss=", "x=", 1) },
		`the iss parameter is \"other-http:`: func(callback string) string { return strings.Replace(callback, "iss=", "iss=other-", 1) },
		"responded with invalid_scope":       func(callback string) string { return callback + "&error=invalid_scope" },
	} {
		u := newUser(t, p)
		u.get(distort(w.sso.authenticate(u.authorize(""), ssoLogin{}))).want(http.StatusForbidden, "SSO failed")
		p.wantLog(t, reason)
	}
	for reason, login := range map[string]ssoLogin{
		"wrong nonce":              {idToken: map[string]any{"nonce": "other"}},
		"expected audience":        {idToken: map[string]any{"aud": "other"}},
		"issued to another client": {idToken: map[string]any{"aud": []string{"cpctl", "other"}, "azp": "other"}},
		"different provider":       {idToken: map[string]any{"iss": "https://other.test"}},
		"token is expired":         {idToken: map[string]any{"exp": 1}},
		"no subject":               {idToken: map[string]any{"sub": nil}},
		"about another user":       {userinfo: map[string]any{"sub": "u2"}},
		"userinfo request failed":  {userinfo: map[string]any{"error": "down"}},
	} {
		u := newUser(t, p)
		u.get(w.sso.authenticate(u.authorize(""), login)).want(http.StatusServiceUnavailable)
		u.authorize("prompt=none").want(http.StatusFound, "error=login_required")
		p.wantLog(t, reason)
	}
}

func TestSSOLoginCanBeCanceled(t *testing.T) {
	t.Parallel()
	w, p := startSSOWorld(t)
	u := newUser(t, p)
	u.get(w.sso.authenticate(u.authorize(""), ssoLogin{})+"&error=access_denied").want(http.StatusFound, appCallback, "error=access_denied")

	w.cpctl("tenant", "update", "acme", "--set", "quotas.max_registered_clients=1")
	w.cpctl("apply", "--wait", "-f", writeFile(t, t.TempDir(), "agent.yaml",
		"{kind: client, tenant: acme, client_id: agent, registered: true, token_endpoint_auth_method: none, scopes: [api], redirect_uris: ['"+appCallback+"']}"))
	u.get(w.sso.authenticate(u.authorize("client_id=agent"), ssoLogin{})+"&error=access_denied&error_description=unassigned").want(http.StatusForbidden, "canceled")
	p.wantLog(t, "reason=unassigned")
}

func TestClaimsOfTheIDTokenAndUserinfoAreCombined(t *testing.T) {
	t.Parallel()
	w, p := startSSOWorld(t)
	tokens := newUser(t, p).logIn(w.sso, ssoLogin{
		idToken:  map[string]any{"groups": []string{"staff", "ops"}},
		userinfo: map[string]any{"groups": []string{"eng", "staff"}, "email_verified": json.RawMessage("null")},
	})
	payload(t, tokens.field("access_token")).want(http.StatusOK, `"groups":["staff","ops","eng"]`, `"email_verified":false`)
}

func TestTenantCannotTakeAnotherTenantsEndpoint(t *testing.T) {
	t.Parallel()
	w, p := startSSOWorld(t)
	for i, path := range []string{"/oauth", "/callback", "/authorize", "/register"} {
		w.cpctl("tenant", "create", fmt.Sprint("other", i), "--issuer", issuer+path, "--wait")
	}
	newUser(t, p).logIn(w.sso, ssoLogin{})
	newUser(t, p).get(issuer + "/register").want(http.StatusNotFound) // and not the other tenant's home page
	newUser(t, p).get(issuer+"/oauth/.well-known/openid-configuration").want(http.StatusOK, `"issuer":"`+issuer+`/oauth"`)
}

func TestMaxAgeAndPromptRequireARecentLogin(t *testing.T) {
	t.Parallel()
	w, p := startSSOWorld(t)
	u := newUser(t, p)
	authenticatedAt := func(at time.Time) ssoLogin { return ssoLogin{idToken: map[string]any{"auth_time": at.Unix()}} }
	u.logIn(w.sso, ssoLogin{}) // without auth_time, this session satisfies no max_age
	for query, forwarded := range map[string]string{"max_age=600": "max_age=600", "prompt=login": "prompt=login"} {
		u.get(w.sso.authenticate(u.authorize(query).want(http.StatusSeeOther, forwarded), ssoLogin{})).want(http.StatusForbidden)
		consent := u.get(w.sso.authenticate(u.authorize(query), authenticatedAt(time.Now().Add(-time.Hour))))
		u.post(consent.address, "answer", "yes").want(http.StatusSeeOther, "error=login_required")
	}
	p.wantLog(t, "the upstream sent no auth_time")

	minuteAgo := time.Now().Add(-time.Minute)
	tokens := u.redeem(u.approve(u.get(w.sso.authenticate(u.authorize("max_age=600&scope=openid+api"), authenticatedAt(minuteAgo)))))
	payload(t, tokens.field("id_token")).want(http.StatusOK, fmt.Sprintf(`"auth_time":%d`, minuteAgo.Unix()))
	u.authorize("max_age=600").want(http.StatusFound, "code=")
}

func TestRefusedUserGetsNoSession(t *testing.T) {
	t.Parallel()
	w, p := startSSOWorld(t)
	u := newUser(t, p)
	u.get(w.sso.authenticate(u.authorize(""), ssoLogin{userinfo: map[string]any{"groups": []string{"sales"}}})).want(http.StatusForbidden, notAllowed)
	u.authorize("prompt=none").want(http.StatusFound, "error=login_required")
	p.wantLog(t, "client=app", "corp|u1", "anna@acme.test", "no rule of login.allow matches; groups is [sales]")

	w.setLogin(`"allow": [{"groups": "eng"}], "deny": [{"department": "sales"}]`)
	u.logIn(w.sso, ssoLogin{})
	p.wantLog(t, "login.deny cannot match", "claim=department")
}

func TestIdentityProvidersRestrictAClient(t *testing.T) {
	t.Parallel()
	w, p := startSSOWorld(t)
	u := newUser(t, p)
	w.cpctl("client", "update", "app", "-t", "acme", "--set", `identity_providers=["corp"]`, "--wait")
	tokens := u.logIn(w.sso, ssoLogin{})
	w.cpctl("client", "update", "app", "-t", "acme", "--set", `identity_providers=["other"]`, "--wait")
	u.authorize("").want(http.StatusForbidden, "Login is not enabled")
	u.refresh(tokens).want(http.StatusBadRequest, "invalid_grant")
}

func TestUpstreamsAreReloaded(t *testing.T) {
	t.Parallel()
	w, p := startSSOWorld(t)
	u := newUser(t, p)
	tokens := u.logIn(w.sso, ssoLogin{})
	awaitLoginStatus := func(status int) {
		poll.Until(t, live.Patience, "the file is reloaded", func() bool { return newUser(t, p).authorize("").status == status })
	}
	w.writeUpstreams("tenants: [globex]")
	awaitLoginStatus(http.StatusServiceUnavailable)
	u.refresh(tokens).want(http.StatusServiceUnavailable)
	p.wantLog(t, "does not list acme in its tenants")

	settings := strings.Replace(readFile(t, w.upstreams), "globex", "acme", 1)
	setIssuer := func(address string) {
		writeFile(t, w.Dir, "upstreams.yaml", strings.Replace(settings, w.sso.URL, address, 1))
	}
	setIssuer(w.sso.URL + "/")
	poll.Until(t, live.Patience, "the mistyped issuer is loaded", func() bool {
		u.refresh(tokens).want(http.StatusServiceUnavailable)
		return strings.Contains(readFile(t, p.logFile), "has the issuer")
	})

	w.writeUpstreams("tenants: ['*'], trust_email: true")
	awaitLoginStatus(http.StatusSeeOther)
	u.refresh(tokens).want(http.StatusOK) // the mistakes have revoked nothing
	w.setLogin(`"allow": [{"email": "anna@acme.test"}]`)
	tokens = newUser(t, p).logIn(w.sso, ssoLogin{userinfo: map[string]any{"email_verified": nil}})
	payload(t, tokens.field("access_token")).want(http.StatusOK, `"email_verified":true`)

	w.writeUpstreams("tenants: [acme]")
	poll.Until(t, live.Patience, "the address is no longer trusted", func() bool {
		u := newUser(t, p)
		return u.get(w.sso.authenticate(u.authorize(""), ssoLogin{userinfo: map[string]any{"email_verified": nil}})).status == http.StatusForbidden
	})
	w.setLogin(`"allow": [{"groups": "eng"}]`)
	tokens = newUser(t, p).logIn(w.sso, ssoLogin{userinfo: map[string]any{"email_verified": nil}})
	payload(t, tokens.field("access_token")).want(http.StatusOK, `"email_verified":false`)

	other := newFakeSSO(t)
	setIssuer(other.URL)
	poll.Until(t, live.Patience, "the new issuer is loaded", func() bool { return strings.HasPrefix(newUser(t, p).authorize("").address, other.URL+"/") })
	u.refresh(tokens).want(http.StatusBadRequest, "invalid_grant")
}

func TestMaxSessionEndsTheSessionAndItsTokens(t *testing.T) {
	t.Parallel()
	w, p := startSSOWorld(t)
	u := newUser(t, p)
	w.setLogin(`"allow": [{"groups": "eng"}], "max_session": "5m"`)
	tokens := u.logIn(w.sso, ssoLogin{})
	var response struct {
		ExpiresIn int `json:"expires_in"`
	}
	if must(t, json.Unmarshal([]byte(tokens.text), &response)); response.ExpiresIn > 300 {
		t.Errorf("the access token outlives the session: %s", tokens.text)
	}

	w.setLogin(`"allow": [{"groups": "eng"}], "max_session": "2s"`)
	poll.Until(t, live.Patience, "a refresh fails", func() bool {
		next := u.refresh(tokens)
		if next.status == http.StatusOK {
			tokens = next
		}
		return next.field("error") == "invalid_grant"
	})
	poll.Until(t, live.Patience, "the session ends", func() bool { return u.authorize("prompt=none").parameter("error") == "login_required" })
}

func TestTenantWithoutLoginServesOnlyServices(t *testing.T) {
	t.Parallel()
	w, p := startSSOWorld(t)
	u := newUser(t, p)
	w.setLogin(`"allow": [{"groups": "eng"}]`)
	tokens := u.logIn(w.sso, ssoLogin{})
	w.cpctl("tenant", "update", "acme", "--set", "login=null", "--wait")
	u.authorize("").want(http.StatusForbidden, "Login is not enabled")
	u.refresh(tokens).want(http.StatusBadRequest, "invalid_grant")
	u.machineToken(w.batchSecret).want(http.StatusOK)
}

// The cleanup of startSSOWorld looks for the credentials.
func TestLogHasReasonsButNoCredentials(t *testing.T) {
	t.Parallel()
	w, p := startSSOWorld(t)
	u := newUser(t, p)
	u.post(issuer+"/oauth/token", "grant_type", "client_credentials", "client_id", w.batchSecret).want(http.StatusUnauthorized)
	w.cpctl("client", "update", "batch", "-t", "acme", "--add", "audience=https://api.acme.test", "--wait")
	u.asBatch(w.batchSecret, "/oauth/token", "grant_type", "client_credentials", "resource", "https://other.test").want(http.StatusBadRequest, "invalid_target")
	p.wantLog(t, "https://other.test", "https://api.acme.test")
	u.machineToken(w.batchSecret + "x").want(http.StatusUnauthorized)
	p.wantLog(t, "client=batch", "error=invalid_client", "secret")
}
