//go:build integration && linux

package provider

import (
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"testing"
)

// navigate is get with the Accept header of a browser that follows a link.
func (u *user) navigate(address string) page {
	u.t.Helper()
	r, _ := http.NewRequest(http.MethodGet, address, nil)
	r.Header.Set("Accept", "text/html,*/*;q=0.8")
	return u.read(u.Do(r))
}

// newKeycloakWorld returns a world in Keycloak mode, whose client app needs no consent, and the flags of a provider.
func newKeycloakWorld(t *testing.T) (*world, []string) {
	w := newWorld(t, 1)
	w.cpctl("tenant", "update", "acme", "--set", "settings.cpctl/keycloak=true")
	w.cpctl("client", "update", "app", "-t", "acme", "--set", "first_party=true", "--add", "scopes=offline_access", "--add", "post_logout_redirect_uris="+appCallback)
	return w, append(w.newMirror(), "--login-rate", "0")
}

func TestKeycloakLoginOptions(t *testing.T) {
	t.Parallel()
	const toSSO, toApp = http.StatusSeeOther, http.StatusFound
	const gold = `{"id_token":{"acr":{"essential":true,"values":["gold","platinum"]}}}`
	needsGold := "claims=" + url.QueryEscape(gold)
	w, flags := newKeycloakWorld(t)
	p := startReplica(t, flags...)
	finish := func(u *user, redirect page, acr any) page {
		u.t.Helper()
		return u.get(w.sso.authenticate(redirect, ssoLogin{idToken: map[string]any{"acr": acr}}))
	}

	t.Run("essential acr", func(t *testing.T) {
		u := newUser(t, p)
		for _, acr := range []any{nil, "silver"} {
			finish(u, u.authorize(needsGold+"&acr_values=silver"), acr).want(toApp, "error=access_denied", "acr").lacks("code=")
			u.authorize(needsGold+"&prompt=none").want(toApp, "error=login_required")
			u.authorize("prompt=none").want(toApp, "code=")
		}
		for range 2 { // the second time, the session already has the level
			redirect := u.authorize(needsGold+"&scope=openid").want(toSSO, needsGold, "acr_values=gold+platinum")
			u.redeem(finish(u, redirect, "platinum").parameter("code")).tokenPart("id_token", 1).want(http.StatusOK, `"acr":"platinum"`)
		}
		u.authorize(needsGold+"&prompt=none").want(toApp, "code=")
	})

	t.Run("essential acr of a device", func(t *testing.T) {
		for acr, status := range map[string]int{"silver": http.StatusBadRequest, "gold": http.StatusOK} {
			u := newUser(t, p)
			device := u.post(issuer+"/device_authorization", "client_id", "app", "claims", gold)
			u.post(finish(u, u.post(issuer+"/device", "user_code", device.field("user_code")), acr).address, "answer", "yes")
			u.post(issuer+"/oauth/token", "client_id", "app", "grant_type", deviceGrant, "device_code", device.field("device_code")).want(status).lacks("pending")
		}
	})

	t.Run("voluntary acr", func(t *testing.T) {
		for _, query := range []string{"acr_values=gold", strings.Replace(needsGold, "true", "false", 1), "claims={"} {
			u := newUser(t, p)
			finish(u, u.authorize(query), "silver").want(toApp, "code=")
		}
	})

	t.Run("a session's level may have expired", func(t *testing.T) {
		u := newUser(t, p)
		finish(u, u.authorize("acr_values=gold"), "gold").want(toApp, "code=")
		u.authorize("").want(toApp, "code=")
		u.authorize("acr_values=gold&prompt=none").want(toApp, "code=")
		redirect := u.authorize("acr_values=gold&scope=openid").want(toSSO, "acr_values=gold")
		u.redeem(finish(u, redirect, "silver").parameter("code")).tokenPart("id_token", 1).want(http.StatusOK, `"acr":"silver"`)

		w.cpctl("client", "update", "app", "-t", "acme", "--add", "default_acr_values=silver", "--wait")
		defer w.cpctl("client", "update", "app", "-t", "acme", "--remove", "default_acr_values=silver", "--wait")
		finish(u, u.authorize("").want(toSSO, "acr_values=silver"), "silver").want(toApp, "code=")
	})

	t.Run("forwarded parameters", func(t *testing.T) {
		u := newUser(t, p)
		u.authorize("kc_idp_hint=").want(toSSO, "kc_idp_hint=&").lacks("kc_action")
		finish(u, u.authorize("kc_idp_hint=corp&ui_locales=de+en").want(toSSO, "kc_idp_hint=corp", "ui_locales=de+en"), nil)
		u.authorize("kc_idp_hint=corp&ui_locales=de").want(toApp, "code=")
		finish(u, u.authorize("kc_action=UPDATE_PASSWORD").want(toSSO, "kc_action=UPDATE_PASSWORD"), nil).want(toApp, "code=")
		for _, name := range []string{"claims", "kc_action", "kc_idp_hint"} {
			u.authorize(name+"="+strings.Repeat("x", 9000)).want(toApp, "invalid_request", name)
		}
	})

	t.Run("turned off", func(t *testing.T) {
		w.cpctl("tenant", "update", "acme", "--set", "settings.cpctl/keycloak=false", "--wait")
		defer w.cpctl("tenant", "update", "acme", "--set", "settings.cpctl/keycloak=true", "--wait")
		u := newUser(t, p)
		redirect := u.authorize(needsGold + "&kc_action=UPDATE_PASSWORD&ui_locales=de").lacks("claims=").lacks("kc_action").lacks("ui_locales")
		finish(u, redirect, "silver").want(toApp, "code=")
		u.authorize("acr_values=silver").want(toApp, "code=")
	})

	t.Run("the upstream's parameters take precedence", func(t *testing.T) {
		w.writeUpstreams(`tenants: [acme], authorization_parameters: {kc_idp_hint: staff, claims: "{}", acr_values: silver}`)
		u := newUser(t, startReplica(t, flags...))
		redirect := u.authorize(needsGold+"&kc_idp_hint=corp").want(toSSO, "kc_idp_hint=staff", "claims=%7B%7D", "acr_values=gold")
		finish(u, redirect, "silver").want(toApp, "error=access_denied")
	})
}

func TestKeycloakBackendLogout(t *testing.T) {
	t.Parallel()
	const ok, bad, toSSO, toApp = http.StatusOK, http.StatusBadRequest, http.StatusSeeOther, http.StatusFound
	const ended, question = "The session has ended", `name="answer"`
	w, flags := newKeycloakWorld(t)
	p := startReplica(t, flags...)
	browser := func(t *testing.T) keycloakUser { return keycloakUser{newUser(t, p), w.sso} }
	logoutURL := func(tokens page) string { return issuer + "/end_session?id_token_hint=" + tokens.field("id_token") }

	t.Run("ends one browser's session", func(t *testing.T) {
		u, phone, backend := browser(t), browser(t), newUser(t, p)
		online, offline, elsewhere := u.logInAs("anna", "openid"), u.logInAs("anna", "openid+offline_access"), phone.logInAs("anna", "openid")
		backend.get(logoutURL(online)).want(ok, ended)
		u.refresh(online).want(bad, "invalid_grant")
		u.post(issuer+"/userinfo", "access_token", online.field("access_token")).want(http.StatusUnauthorized)
		u.authorize("prompt=none").want(toApp, "login_required")
		for range 2 {
			u.authorize("").want(toSSO, "prompt=login")
		}
		u.refresh(offline).want(ok)
		phone.refresh(elsewhere).want(ok)
		phone.authorize("").want(toApp, "code=")

		// The old ID token has no effect on the next session.
		next := u.logInAs("anna", "openid")
		backend.get(logoutURL(online)).want(ok, ended)
		u.refresh(next).want(ok)
		u.authorize("").want(toApp, "code=")
		u.authorize("kc_action=CONFIGURE_TOTP").want(toSSO).lacks("prompt=")
	})

	t.Run("after more visits to the SSO", func(t *testing.T) {
		for hint := range 3 {
			u := browser(t)
			logins := []page{u.logInAs("anna", "openid"), u.logInAs("anna", "openid&kc_action=CONFIGURE_TOTP"), u.logInAs("anna", "openid&acr_values=gold")}
			newUser(t, p).post(keycloakEndpoints+"/logout", "id_token_hint", logins[hint].field("id_token")).want(ok, ended)
			for _, tokens := range logins {
				u.refresh(tokens).want(bad, "invalid_grant")
			}
			u.authorize("").want(toSSO, "prompt=login")
		}
	})

	t.Run("only repetitions count toward the login rate", func(t *testing.T) {
		const rate = 3
		limited := startReplica(t, append(flags, "--login-rate", strconv.Itoa(rate))...)
		var address string
		for range rate - 1 {
			address = logoutURL(keycloakUser{newUser(t, limited), w.sso}.logInAs("anna", "openid"))
			newUser(t, limited).get(address).want(ok, ended)
		}
		newUser(t, limited).get(address).want(ok, ended)
		newUser(t, limited).get(address).want(http.StatusTooManyRequests)
	})

	t.Run("spares the browser's next user", func(t *testing.T) {
		u := browser(t)
		anna, ben := u.logInAs("anna", "openid"), u.logInAs("ben", "openid&prompt=select_account")
		newUser(t, p).get(logoutURL(anna)).want(ok, ended)
		u.refresh(ben).want(ok)
		u.authorize("").want(toApp, "code=")
	})

	t.Run("with only one of the cookies", func(t *testing.T) {
		address, _ := url.Parse(issuer)
		for _, lost := range []string{"__Host-session-acme", "__Host-chain-acme"} {
			u := browser(t)
			newUser(t, p).get(logoutURL(u.logInAs("anna", "openid"))+"&post_logout_redirect_uri="+appCallback).want(toApp, appCallback)
			before := len(u.Jar.Cookies(address))
			if u.Jar.SetCookies(address, []*http.Cookie{{Name: lost, Path: "/", MaxAge: -1}}); len(u.Jar.Cookies(address)) == before {
				t.Fatalf("the browser had no cookie %s", lost)
			}
			u.authorize("").want(toSSO, "prompt=login")
		}
	})

	t.Run("with an invalid hint", func(t *testing.T) {
		u := browser(t)
		tokens := u.logInAs("anna", "openid")
		for _, address := range []string{logoutURL(tokens) + "AAAA", issuer + "/end_session?id_token_hint=" + tokens.field("access_token")} {
			newUser(t, p).get(address).want(bad, "not been logged out", "id_token_hint")
			browser(t).navigate(address).want(ok, question)
			u.get(address).want(ok, question)
		}
		u.refresh(tokens).want(ok)
	})

	t.Run("other logouts ask first", func(t *testing.T) {
		u, other, backend := browser(t), browser(t), newUser(t, p)
		tokens := u.logInAs("anna", "openid")
		other.logInAs("ben", "openid")
		other.get(logoutURL(tokens)).want(ok, question)
		browser(t).navigate(logoutURL(tokens)).want(ok, question)
		backend.get(issuer+"/end_session").want(ok, question)
		backend.get(logoutURL(tokens) + "&client_id=batch").want(bad)
		u.refresh(tokens).want(ok)

		w.cpctl("tenant", "update", "acme", "--set", "settings.cpctl/keycloak=false", "--wait")
		backend.get(logoutURL(tokens)).want(ok, question)
		u.authorize("").want(toApp, "code=")
	})

	t.Run("a browser's link may have a refresh token", func(t *testing.T) {
		u := browser(t)
		for _, token := range []string{u.logInAs("anna", "openid+offline_access").field("refresh_token"), ""} {
			u.logInAs("anna", "openid")
			form := u.navigate(issuer+"/end_session?client_id=app&refresh_token="+token).want(ok, question)
			u.post(form.address, "answer", "yes").want(ok, "You are logged out")
		}
	})
}
