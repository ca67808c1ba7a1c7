//go:build integration && linux

package provider

import (
	"fmt"
	"html"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/oauth2"

	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/long"
	"github.com/cpctl/cpctl/test/support/providertest"
)

// link returns the target of the link with the given text.
func (p page) link(text string) string {
	p.t.Helper()
	match := regexp.MustCompile(`href="([^"]*)">` + text).FindStringSubmatch(p.want(p.status, ">"+text).text)
	return html.UnescapeString(match[1])
}

func (p page) lacks(text string) page {
	p.t.Helper()
	if strings.Contains(p.address+"\n"+p.text, text) {
		p.t.Fatalf("the response at %s has %q", p.address, text)
	}
	return p
}

// dropped sends a request with the user's cookies, and ignores the response, as a browser does after a second click.
func (u *user) dropped(address string) {
	u.t.Helper()
	target, _ := url.Parse(address)
	other := newUser(u.t, u.Transport)
	other.Jar.SetCookies(target, u.Jar.Cookies(target))
	other.get(address)
}

var wrongAccount = ssoLogin{userinfo: map[string]any{"email": "anna@private.test", "groups": nil}}

// These are parts of the page for an expired login to the client app.
const expired, appSite = "This page has expired", `href="https://app.acme.test/"`

// startPagesWorld starts a replica whose tenant has a name, a support link and the self-registered client agent.
func startPagesWorld(t *testing.T) (*world, *replica) {
	w := newWorld(t, 1)
	w.writeUpstreams("tenants: ['*']")
	w.cpctl("tenant", "update", "acme", "--display-name", "Acme Inc.", "--set", "quotas.max_registered_clients=1", "--set", "support_uri=mailto:help@acme.test")
	w.cpctl("apply", "-f", writeFile(t, t.TempDir(), "agent.yaml", `{kind: client, tenant: acme, client_id: agent, registered: true,
 token_endpoint_auth_method: none, scopes: [api], grant_types: [authorization_code, "`+deviceGrant+`"], client_uri: "https://agent.test/",
 redirect_uris: ["`+appCallback+`"], post_logout_redirect_uris: ["https://agent.test/bye"]}`))
	return w, startReplica(t, w.newMirror()...)
}

// consent logs in at the SSO, and returns the consent page.
func (u *user) consent(sso *fakeSSO, query string) page {
	u.t.Helper()
	return u.get(sso.authenticate(u.authorize(query), ssoLogin{})).want(http.StatusOK, "Allow access?")
}

func TestRedirectIsRepeatedOnlyForTheSameBrowserAndAnUnredeemedCode(t *testing.T) {
	t.Parallel()
	w, p := startPagesWorld(t)
	u, sameAccount := newUser(t, p), newUser(t, p)
	sameAccount.logIn(w.sso, ssoLogin{})
	consent := u.consent(w.sso, "state=s1")
	code := u.approve(consent)
	u.post(consent.address, "answer", "yes").want(http.StatusSeeOther, appCallback, "code="+code, "state=s1")
	u.get(consent.address).want(http.StatusFound, "code="+code)
	u.post(consent.address, "answer", "no").want(http.StatusGone).lacks(code)
	for _, other := range []*user{sameAccount, newUser(t, p)} {
		other.post(consent.address, "answer", "yes").want(http.StatusGone).lacks(code)
	}
	u.redeem(code).want(http.StatusOK)
	u.get(consent.address).want(http.StatusGone, expired, appSite, "anna@acme.test").lacks(code)
	u.redeem(code).want(http.StatusBadRequest, "invalid_grant")

	consent = u.authorize("prompt=consent")
	for range 2 {
		u.post(consent.address, "answer", "no").want(http.StatusSeeOther, "error=access_denied")
	}
	u.post(consent.address, "answer", "yes").want(http.StatusGone)
}

func TestConsentApprovedConcurrentlyYieldsOneCode(t *testing.T) {
	t.Parallel()
	w, p := startPagesWorld(t)
	u := newUser(t, p)
	consent, results := u.consent(w.sso, ""), make([]page, 8)
	var requests sync.WaitGroup
	for i := range results {
		requests.Go(func() { results[i] = u.post(consent.address, "answer", "yes") })
	}
	requests.Wait()
	for _, result := range results {
		result.want(http.StatusSeeOther, "code="+results[0].parameter("code"))
	}
	u.redeem(results[0].parameter("code")).want(http.StatusOK)
}

func TestLoginStarterDoesNotGetAnotherBrowsersResult(t *testing.T) {
	t.Parallel()
	w, p := startPagesWorld(t)
	starter, victim := newUser(t, p), newUser(t, p)
	follow := starter.CheckRedirect
	starter.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	login := starter.authorize("").want(http.StatusFound, "/login?id=").address
	consent := victim.get(w.sso.authenticate(victim.get(login), ssoLogin{}))
	starter.get(login).want(http.StatusSeeOther, "/login?id=").lacks(consent.parameter("id"))
	starter.CheckRedirect = follow
	starter.get(login).want(http.StatusSeeOther, w.sso.URL)
	code := victim.approve(consent)
	starter.get(login).want(http.StatusGone).lacks(code)
}

func TestCallbackCanBeRepeated(t *testing.T) {
	t.Parallel()
	w, p := startPagesWorld(t)
	u := newUser(t, p)
	callback := w.sso.authenticate(u.authorize(""), ssoLogin{})
	u.dropped(callback) // the browser never gets the session's cookie
	callback = w.sso.authenticate(u.get(callback), ssoLogin{})
	consent := u.get(callback)
	u.redeem(u.approve(u.get(callback).want(http.StatusOK, consent.address))).want(http.StatusOK)
}

func TestExpiredLoginLinksOnlyToAnOperatorsClient(t *testing.T) {
	t.Parallel()
	w, p := startPagesWorld(t)
	cookieExpired := func(query string) page {
		return newUser(t, p).get(w.sso.authenticate(newUser(t, p).authorize(query), ssoLogin{})).want(http.StatusGone, expired)
	}
	cookieExpired("").want(http.StatusGone, appSite, "Acme Inc.", "mailto:help@acme.test")
	cookieExpired("client_id=agent").lacks(`class="button`)
	for _, client := range []string{"agent", "unknown", "https://agent.test/"} {
		newUser(t, p).get(issuer + "/consent?id=gone&client=" + client).want(http.StatusGone).lacks(`class="button`)
	}
}

func TestLoginRestartsOnceIfTheBrowserKeepsNoSession(t *testing.T) {
	t.Parallel()
	w, p := startPagesWorld(t)
	u := newUser(t, roundTripper(func(r *http.Request) (*http.Response, error) {
		r.Header.Set("Cookie", strings.ReplaceAll(r.Header.Get("Cookie"), "session-", "other-"))
		return p.RoundTrip(r)
	}))
	restarted := u.get(w.sso.authenticate(u.authorize(""), ssoLogin{}))
	u.get(w.sso.authenticate(restarted, ssoLogin{})).want(http.StatusForbidden).link("Log in")
}

func TestCookiesAreBounded(t *testing.T) {
	t.Parallel()
	w, p := startPagesWorld(t)
	u := newUser(t, p)
	address, _ := url.Parse(issuer)
	first := w.sso.authenticate(u.authorize(""), ssoLogin{})
	for range 40 {
		u.authorize("")
	}
	u.get(first).want(http.StatusOK, "Allow access?")

	for i := range 50 { // as tabs that start at the same time would get
		u.Jar.SetCookies(address, []*http.Cookie{{Name: fmt.Sprintf("__Host-sso-%08d", i), Value: strings.Repeat("A", 26), Path: "/"}})
	}
	if u.authorize("prompt=login"); len(u.Jar.Cookies(address)) != 30+1 {
		t.Errorf("the browser has %d cookies", len(u.Jar.Cookies(address)))
	}
}

func TestAccountCanBeSwitched(t *testing.T) {
	t.Parallel()
	w, p := startPagesWorld(t)
	refusalOf := func(u *user, redirect page) page {
		return u.get(w.sso.authenticate(redirect, wrongAccount)).want(http.StatusForbidden, "anna@private.test", "Acme Inc.", "mailto:help@acme.test")
	}
	const other = "Use another account"
	u := newUser(t, p)
	chooser := u.get(refusalOf(u, u.authorize("login_hint=anna")).link(other)).want(http.StatusSeeOther, "prompt=select_account").lacks("login_hint")
	// This SSO ignores select_account, and sends no auth_time.
	form := u.get(refusalOf(u, chooser).link(other)).want(http.StatusSeeOther, "prompt=login").lacks("max_age")
	consent := u.get(w.sso.authenticate(form, ssoLogin{})).want(http.StatusOK, "anna@acme.test")

	// This one rejects it.
	chooser = u.get(consent.link(other)).want(http.StatusSeeOther, "prompt=select_account")
	form = u.get(w.sso.authenticate(chooser, ssoLogin{})+"&error=invalid_request").want(http.StatusSeeOther, "prompt=login")
	failed := u.get(w.sso.authenticate(form, ssoLogin{})+"&error=invalid_request").want(http.StatusForbidden, "SSO failed")
	u.redeem(u.approve(u.get(failed.link("Try again")))).want(http.StatusOK)
}

func TestLogoutEndsTheSession(t *testing.T) {
	t.Parallel()
	w, p := startPagesWorld(t)
	u, bert := newUser(t, p), ssoLogin{idToken: map[string]any{"sub": "u2"}, userinfo: map[string]any{"sub": "u2"}}
	u.logIn(w.sso, bert)
	question := u.get(issuer+"/end_session?client_id=agent&post_logout_redirect_uri=https://agent.test/bye").want(http.StatusOK, "Log out?").lacks("devices")
	for range 2 {
		u.post(question.address, "answer", "yes").want(http.StatusOK, "You are logged out").lacks("agent.test")
	}
	p.wantLog(t, "a user logged out", "client=agent", "subject=corp|u2", "email=anna@acme.test", "session=")

	u.get(w.sso.authenticate(u.authorize("").want(http.StatusSeeOther, "prompt=select_account"), bert)).want(http.StatusOK)
	u.authorize("max_age=600").want(http.StatusSeeOther).lacks("prompt=")
	question = u.get(u.get(issuer + "/end_session?client_id=deleted").link("Log out anyway"))
	u.post(question.address, "answer", "yes").want(http.StatusOK, "You are logged out")
}

// This SSO responds to select_account with an error page, so the browser does not return.
func TestLogoutDoesNotLockTheBrowserOut(t *testing.T) {
	t.Parallel()
	w, p := startPagesWorld(t)
	u := newUser(t, p)
	u.logIn(w.sso, ssoLogin{})
	question := u.get(issuer+"/end_session?client_id=app&post_logout_redirect_uri=https://app.acme.test/unlisted").want(http.StatusOK, "Log out?")
	p.wantLog(t, "https://app.acme.test/unlisted", "is not registered")
	u.post(question.address, "answer", "yes").want(http.StatusOK, "You are logged out").lacks("unlisted")

	u.authorize("").want(http.StatusSeeOther, "prompt=select_account")
	u.get(w.sso.authenticate(u.authorize("").want(http.StatusSeeOther, "prompt=login"), ssoLogin{})).want(http.StatusOK, "Allow access?")
	u.authorize("max_age=600").want(http.StatusSeeOther).lacks("prompt=")
}

func TestErrorPageShowsNoTextFromALink(t *testing.T) {
	t.Parallel()
	w, p := startPagesWorld(t)
	const text = "Call 555-0100"
	u := newUser(t, p)
	for _, name := range []string{"redirect_uri", "client_id", "scope", "resource", "response_mode", "response_type"} {
		response := u.authorize(url.Values{"client_id": {"agent"}, name: {text}}.Encode())
		if strings.Contains(response.text, "555-0100") {
			t.Errorf("the page shows the %s:\n%s", name, response.text)
		}
	}
	p.wantLog(t, text, "is not registered")

	w.cpctl("client", "update", "agent", "-t", "acme", "--name", text)
	w.setLogin(`"allow": [{"groups": "eng"}], "restrict": [{"client": "agent", "allow": []}]`)
	u.get(w.sso.authenticate(u.authorize("client_id=agent"), ssoLogin{})).want(http.StatusForbidden, "may not use this application").lacks(text)
}

func TestDeviceCodesCountAsGuessesOnlyIfTheyAreWrong(t *testing.T) {
	t.Parallel()
	_, p := startPagesWorld(t)
	u := newUser(t, p)
	device := u.post(issuer+"/device_authorization", "client_id", "app", "scope", "api")
	for range 25 {
		u.get(device.field("verification_uri_complete")).want(http.StatusOK, `value="`+device.field("user_code"))
		u.post(issuer+"/device", "user_code", device.field("user_code")).want(http.StatusSeeOther)
	}
	var last page
	for range 21 { // the minute may end once
		if last = u.post(issuer+"/device", "user_code", "BBBB-BBBB"); last.status != http.StatusBadRequest {
			break
		}
	}
	last.want(http.StatusTooManyRequests)
}

// Each use of a right code stores a login, so it must not be unlimited.
func TestDeviceCodesCountAsLoginsIfTheyAreRight(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	u := newUser(t, startReplica(t, append(w.newMirror(), "--login-rate", "3")...))
	device := u.post(issuer+"/device_authorization", "client_id", "app", "scope", "api")
	code := device.field("user_code")
	var linkRefused, formRefused bool
	for range 2*(3+10) + 1 { // the minute may end once
		linkRefused = linkRefused || !strings.Contains(u.get(device.field("verification_uri_complete")).text, `value="`+code)
		formRefused = formRefused || u.post(issuer+"/device", "user_code", code).status == http.StatusTooManyRequests
	}
	if !linkRefused || !formRefused {
		t.Errorf("the link was refused: %t, the form was refused: %t", linkRefused, formRefused)
	}
}

func TestDevicePagesHandleRefusalsAndUnverifiedClients(t *testing.T) {
	t.Parallel()
	w, p := startPagesWorld(t)
	start := func(u *user, client string) (device, form page) {
		device = u.post(issuer+"/device_authorization", "client_id", client, "scope", "api")
		return device, u.get(device.field("verification_uri_complete")).want(http.StatusOK, "Acme Inc.")
	}
	u := newUser(t, p)
	device, form := start(u, "app")
	form.want(http.StatusOK, `value="`+device.field("user_code"))
	refusal := u.get(w.sso.authenticate(u.post(form.address, "user_code", device.field("user_code")), wrongAccount))
	u.post(issuer+"/oauth/token", "grant_type", deviceGrant, "client_id", "app", "device_code", device.field("device_code")).want(http.StatusBadRequest, "access_denied")

	device, form = start(u, "agent")
	form.want(http.StatusOK, `value=""`)
	chooser := u.post(refusal.link("Use another account"), "user_code", device.field("user_code")).want(http.StatusSeeOther, "prompt=select_account")
	consent := u.get(w.sso.authenticate(chooser, ssoLogin{})).want(http.StatusOK, "address <strong>127.0.0.1")
	for range 2 {
		u.post(consent.address, "answer", "yes").want(http.StatusOK, "Your device is connected")
	}
}

func TestDeviceLinkDoesNotSkipTheCodeOfAnUnverifiedClient(t *testing.T) {
	t.Parallel()
	w, p := startPagesWorld(t)
	starter, other := newUser(t, p), newUser(t, p)
	other.logIn(w.sso, ssoLogin{})
	code := starter.post(issuer+"/device_authorization", "client_id", "agent", "scope", "api").field("user_code")
	starter.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	id := starter.post(issuer+"/device", "user_code", code).want(http.StatusSeeOther, "/login?id=").parameter("id")
	for _, path := range []string{"/login", "/consent"} {
		other.get(issuer+path+"?id="+id).want(http.StatusOK, "Connect a device").lacks(code)
	}
}

func TestACRAndAMRComeFromTheIDToken(t *testing.T) {
	t.Parallel()
	w, p := startPagesWorld(t)
	u := newUser(t, p)
	idToken := func(code string) page { return payload(t, u.redeem(code).field("id_token")) }
	const query = "scope=openid+api&acr_values=mfa+key"
	u.logIn(w.sso, ssoLogin{})
	weak := ssoLogin{idToken: map[string]any{"acr": "pwd"}, userinfo: map[string]any{"acr": "mfa", "amr": []string{"otp"}}}
	consent := u.get(w.sso.authenticate(u.authorize(query).want(http.StatusSeeOther, "acr_values=mfa+key"), weak))
	idToken(u.approve(consent)).want(http.StatusOK, `"acr":"pwd"`).lacks("amr")
	idToken(u.authorize(query+"&prompt=none").parameter("code")).want(http.StatusOK, `"acr":"pwd"`)

	strong := ssoLogin{idToken: map[string]any{"acr": "key", "amr": []string{"pwd", "no otp", "hwk"}}}
	u.approve(u.get(w.sso.authenticate(u.authorize(query), strong)))
	idToken(u.authorize(query).parameter("code")).want(http.StatusOK, `"acr":"key"`, `"amr":["pwd","hwk"]`)
}

func TestReauthenticationToleratesASlowSSOClock(t *testing.T) {
	t.Parallel()
	w, p := startPagesWorld(t)
	for _, query := range []string{"prompt=login", "max_age=0"} {
		u := newUser(t, p)
		redirect := u.authorize(query).want(http.StatusSeeOther, "prompt=login", "max_age=1&")
		u.approve(u.get(w.sso.authenticate(redirect, ssoLogin{idToken: map[string]any{"auth_time": time.Now().Unix() - 50}})))
	}
}

func TestRestrictedClientOffersAnotherAccount(t *testing.T) {
	t.Parallel()
	w, p := startPagesWorld(t)
	u := newUser(t, p)
	w.setLogin(`"allow": [{"groups": "eng"}], "restrict": [{"client": "app", "allow": [{"groups": "sre"}]}]`)
	refusal := u.get(w.sso.authenticate(u.authorize(""), ssoLogin{})).want(http.StatusForbidden, "may not use app", "anna@acme.test", "mailto:help@acme.test")
	u.approve(u.get(w.sso.authenticate(u.get(refusal.link("Use another account")), ssoLogin{userinfo: map[string]any{"groups": []string{"eng", "sre"}}})))
}

func TestShortSessionIsNotRenewedAtOnce(t *testing.T) {
	t.Parallel()
	w, p := startPagesWorld(t)
	u := newUser(t, p)
	w.setLogin(`"allow": [{"groups": "eng"}], "max_session": "30m"`)
	u.logIn(w.sso, ssoLogin{})
	u.authorize("").want(http.StatusFound, "code=")
}

// This test uses the tenant globex, whose issuer is a proxy that a real browser can reach.
func TestPagesInChromium(t *testing.T) {
	long.Test(t)
	t.Parallel()
	w, p := startPagesWorld(t)
	b, verifier := providertest.NewBrowser(t), oauth2.GenerateVerifier()
	replicaURL, _ := url.Parse(p.url)
	proxy := httputil.NewSingleHostReverseProxy(replicaURL)
	var holdNext, isHolding atomic.Bool
	front := httptest.NewServer(http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost && holdNext.CompareAndSwap(true, false) { // a slow network
			proxy.ServeHTTP(httptest.NewRecorder(), r)
			isHolding.Store(true)
			<-r.Context().Done()
			return
		}
		proxy.ServeHTTP(rw, r)
	}))
	t.Cleanup(func() { front.CloseClientConnections(); front.Close() })
	doubleClick := func(selector string) {
		click := b.Aim(selector)
		isHolding.Store(false)
		holdNext.Store(true)
		click()
		poll.Until(t, live.Patience, "the provider has handled the first click", isHolding.Load)
		click()
	}
	post := func(path string, pairs ...string) page { return newUser(t, p).post(front.URL+path, pairs...) }

	app := httptest.NewServer(http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/logo.svg":
			rw.Header().Set("Content-Type", "image/svg+xml")
			fmt.Fprint(rw, `<svg xmlns="http://www.w3.org/2000/svg" width="64" height="64"><circle cx="32" cy="32" r="30" fill="teal"/></svg>`)
		case "/cb":
			tokens := post("/oauth/token", "grant_type", "authorization_code", "client_id", "wiki", "code", r.FormValue("code"), "code_verifier", verifier)
			fmt.Fprintf(rw, "<html>%s got status %d.", html.EscapeString(r.FormValue("state")), tokens.status)
		default:
			fmt.Fprint(rw, "<html>The wiki's home page")
		}
	}))
	t.Cleanup(app.Close)
	w.sso.Config.Handler.(*http.ServeMux).HandleFunc("/auth", func(rw http.ResponseWriter, r *http.Request) {
		login, ok := map[string]ssoLogin{"work": {}, "private": wrongAccount}[r.PostFormValue("account")]
		if !ok {
			fmt.Fprint(rw, `<html>Choose<form method="post"><button name="account" value="work">Work</button><button name="account" value="private">Private</button>`)
			return
		}
		http.Redirect(rw, r, w.sso.authenticate(page{t: t, status: http.StatusSeeOther, address: w.sso.URL + r.RequestURI}, login), http.StatusSeeOther)
	})

	w.cpctl("apply", "-f", writeFile(t, t.TempDir(), "globex.yaml", strings.NewReplacer("ISSUER", front.URL, "APP", app.URL, "DEVICE", deviceGrant).Replace(`
{kind: tenant, slug: globex, display_name: Globex Corporation, issuer: "ISSUER", logo_uri: "APP/logo.svg", support_uri: "APP/help",
 key_policy: {alg: ES256}, quotas: {max_registered_clients: 1}, login: {upstream: corp, allow: [{groups: eng}]}}
---
{kind: client, tenant: globex, client_id: wiki, client_name: Wiki, token_endpoint_auth_method: none, redirect_uris: ["APP/cb"], scopes: [openid, email],
 client_uri: "APP/", tos_uri: "APP/terms", policy_uri: "APP/privacy", logo_uri: "APP/logo.svg"}
---
{kind: client, tenant: globex, client_id: agent, client_name: Coding Agent with a name that is much too long for one line of a phone, registered: true, token_endpoint_auth_method: none, redirect_uris: ["APP/cb"],
 scopes: [openid, email, profile, address, phone, offline_access], grant_types: [authorization_code, refresh_token, "DEVICE"]}`)))
	w.cpctl("key", "rotate", "-t", "globex", "--wait")
	poll.Until(t, live.Patience, "the provider has the tenant", func() bool { return newUser(t, p).get(front.URL+"/keys").status == http.StatusOK })
	const allScopes, allow, work = "openid email profile address phone offline_access", "[value=yes]", "[value=work]"
	authorize := func(client, state string) string {
		config := oauth2.Config{ClientID: client, RedirectURL: app.URL + "/cb", Scopes: strings.Fields(allScopes), Endpoint: oauth2.Endpoint{AuthURL: front.URL + "/authorize"}}
		return config.AuthCodeURL(state, oauth2.S256ChallengeOption(verifier))
	}
	check := func(name, text string) {
		t.Helper()
		b.Wait(text)
		b.Wait("Globex Corporation")
		if !b.Is(`document.querySelector(".tenant img").naturalWidth > 0`) {
			t.Errorf("the page %s has not loaded the tenant's logo", name)
		}
		b.Fits(name) // the browser is now as small as a phone
	}

	t.Log("the wrong account, a double click, and the back button")
	b.Open(authorize("wiki", "first"))
	b.Wait("Choose")
	b.Aim("[value=private]")()
	check("refused", "anna@private.test")
	b.Aim(".button")()
	b.Wait("Choose")
	b.Aim(work)()
	check("consent", "Terms of service")
	doubleClick(allow)
	b.Wait("first got status 200.")
	b.BackTo(front.URL)
	b.Wait("Globex Corporation")
	if b.Is(`document.forms.length > 0`) { // newer versions restore the consent page from memory
		b.Aim(allow)()
	}
	check("expired", "This page has expired")
	b.BackTo(w.sso.URL)
	b.Wait("Choose")
	b.Aim(work)()
	b.Wait("This page has expired")
	b.Aim(".button")()
	b.Wait("The wiki's home page")

	t.Log("the longest consent pages: Aim fails if Allow is off the screen")
	b.Open(authorize("agent", ""))
	check("consent-unverified", "Allow access?")
	b.Aim(allow)
	b.Open(front.URL + "/device")
	check("device", "Connect a device")
	b.Enter(post("/device_authorization", "client_id", "agent", "scope", allScopes).field("user_code"))
	check("consent-device", "Allow access?")
	doubleClick(allow)
	check("device-connected", "Your device is connected")

	b.Open(front.URL + "/authorize?client_id=wiki&redirect_uri=https://other.test/")
	check("invalid-request", "not registered")
	b.Open(front.URL)
	check("logged-in", "You are logged in")
	b.Open(front.URL + "/end_session?client_id=wiki")
	check("logout", "Log out?")
	doubleClick(allow)
	check("logged-out", "You are logged out")

	t.Log("a dozen restored tabs")
	b.ClearCookies()
	var addresses []string
	for i := range 12 {
		addresses = append(addresses, authorize("wiki", fmt.Sprint("tab", i)))
	}
	tabs := b.OpenTabs(addresses...)
	for _, step := range [][2]string{{"Choose", work}, {"Allow access?", allow}} {
		for _, tab := range tabs {
			b.SwitchTo(tab)
			b.Wait(step[0])
		}
		for _, tab := range tabs {
			b.SwitchTo(tab)
			b.Click(step[1])
		}
	}
	for i, tab := range tabs {
		b.SwitchTo(tab)
		b.Wait(fmt.Sprintf("tab%d got status 200.", i))
	}
}
