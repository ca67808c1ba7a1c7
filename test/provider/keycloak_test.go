//go:build integration && linux

package provider

import (
	"crypto/ed25519"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/cpctl/cpctl/test/live"
)

const (
	keycloakEndpoints = issuer + "/protocol/openid-connect"
	realmSecret       = "kXq3Zr8LwN5vBt7YcM2pHd9GfJ4sAe6U"
)

// smallRealm has placeholders for a secret and a JWKS.
const smallRealm = `{"realm": "acme", "enabled": true, "defaultSignatureAlgorithm": "ES256",
"roles": {"realm": [{"name": "user"}, {"name": "admin"}, {"name": "relay"}], "client": {"middle": [{"name": "call"}]}},
"scopeMappings": [{"clientScope": "admin", "roles": ["admin"]}],
"defaultDefaultClientScopes": ["email", "roles", "read", "admin"],
"users": [
	{"serviceAccountClientId": "job", "enabled": true, "realmRoles": ["user"], "clientRoles": {"middle": ["call"]}},
	{"serviceAccountClientId": "middle", "enabled": true, "realmRoles": ["relay"]},
	{"serviceAccountClientId": "retired", "enabled": false}],
"clients": [
	{"clientId": "app", "publicClient": true, "redirectUris": ["https://app.acme.test/cb"], "attributes": {"oauth2.device.authorization.grant.enabled": "true"}},
	{"clientId": "job", "secret": %[1]q, "serviceAccountsEnabled": true},
	{"clientId": "retired", "secret": %[1]q, "serviceAccountsEnabled": true},
	{"clientId": "api", "secret": %[1]q, "standardFlowEnabled": false},
	{"clientId": "middle", "secret": %[1]q, "serviceAccountsEnabled": true, "attributes": {"standard.token.exchange.enabled": "true"}},
	{"clientId": "signed", "clientAuthenticatorType": "client-jwt", "serviceAccountsEnabled": true, "attributes": {"use.jwks.string": "true", "jwks.string": %[2]q}}]}`

// newEmptyWorld returns a world in which the test creates the tenant.
func newEmptyWorld(t *testing.T) *world {
	w := &world{Cluster: live.Found(t, 1), t: t, sso: newFakeSSO(t)}
	writeFile(t, w.Dir, "corp.secret", ssoSecret)
	w.writeUpstreams("tenants: [acme]")
	w.mirrorToken = w.MirrorToken("provider", "--all-tenants", "--signing-keys")
	return w
}

// keycloakUser sends the requests of applications that were written for Keycloak.
type keycloakUser struct {
	*user
	sso *fakeSSO
}

func (u keycloakUser) as(client, path string, pairs ...string) page {
	u.t.Helper()
	return u.post(keycloakEndpoints+path, append(pairs, "client_id", client, "client_secret", realmSecret)...)
}

func (u keycloakUser) service(client, scope string) page {
	u.t.Helper()
	return u.as(client, "/token", "grant_type", "client_credentials", "scope", scope)
}

func (u keycloakUser) exchange(token string) page {
	u.t.Helper()
	return u.as("middle", "/token", "grant_type", "urn:ietf:params:oauth:grant-type:token-exchange",
		"subject_token", token, "subject_token_type", "urn:ietf:params:oauth:token-type:access_token")
}

func (u keycloakUser) introspect(token string) page {
	u.t.Helper()
	return u.as("api", "/token/introspect", "token", token)
}

// logInAs logs in as a person whose name is also their only role, unless the browser has a session.
func (u keycloakUser) logInAs(name, scope string) page {
	u.t.Helper()
	response := u.authorize("scope=" + scope)
	if response.parameter("code") == "" {
		claims := map[string]any{"sub": name, "realm_access": map[string]any{"roles": []string{name}}}
		response = u.get(u.sso.authenticate(response, ssoLogin{idToken: claims, userinfo: claims}))
	}
	return u.redeem(response.parameter("code")).want(http.StatusOK)
}

// approveDevice connects a device with the browser's session, and returns the device's token request.
func (u keycloakUser) approveDevice() func() page {
	u.t.Helper()
	device := u.as("app", "/auth/device", "scope", "openid").want(http.StatusOK)
	u.post(u.post(issuer+"/device", "user_code", device.field("user_code")).address, "answer", "yes").want(http.StatusOK, "is connected")
	return func() page {
		return u.as("app", "/token", "grant_type", deviceGrant, "device_code", device.field("device_code"))
	}
}

func (u keycloakUser) logOut(tokens page) page {
	u.t.Helper()
	return u.navigate(keycloakEndpoints + "/logout?id_token_hint=" + tokens.field("id_token"))
}

// corsCredentials returns the header without which a browser hides the token endpoint's responses from keycloak-js.
func (u keycloakUser) corsCredentials(origin string) string {
	r, _ := http.NewRequest(http.MethodPost, issuer+"/oauth/token", strings.NewReader("client_id=app&grant_type=refresh_token"))
	r.Header = http.Header{"Origin": {origin}, "Content-Type": {"application/x-www-form-urlencoded"}}
	response, err := u.Do(r)
	u.read(response, err)
	return response.Header.Get("Access-Control-Allow-Credentials")
}

// tokenPart decodes one of the dot-separated parts of a token in a response.
func (p page) tokenPart(name string, i int) page {
	p.t.Helper()
	return payload(p.t, "."+strings.Split(p.want(http.StatusOK, name).field(name), ".")[i]+".")
}

// TestKeycloakMode imports a realm, and replays the requests of the applications in TestPeerKeycloak.
func TestKeycloakMode(t *testing.T) {
	t.Parallel()
	const ok, bad = http.StatusOK, http.StatusBadRequest
	w := newEmptyWorld(t)
	change := func(command string) { w.cpctl(append(strings.Fields(command), "--wait")...) }
	public, private, _ := ed25519.GenerateKey(nil)
	keys, _ := json.Marshal(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: public, KeyID: "k"}}})
	config := filepath.Join(w.Dir, "config")
	importRealm := []string{"import", writeFile(t, w.Dir, "realm.json", fmt.Sprintf(smallRealm, realmSecret, keys)), "--keycloak-mode", "--out", config}
	w.cpctl(importRealm...)
	tenant := filepath.Join(config, "tenants", "acme")
	writeFile(t, tenant, "tenant.yaml", readFile(t, tenant+"/tenant.yaml")+
		"login: {upstream: corp, allow: [{groups: eng}], restrict: [{scope: admin, allow: [{realm_access.roles: admin}]}]}\n")
	w.cpctl(importRealm...) // it opens the restricted scope
	w.cpctl("apply", "-f", config, "--yes")
	change("tenant update acme --set gated=true --set issuer=" + issuer)
	change("key rotate -t acme")
	change("scope update read -t acme --add claims=realm_access")
	change("client update app -t acme --add audience=api --add audience=middle --add audience=" + ledger)
	change("client update middle -t acme --add audience=api")
	flags := w.newMirror()
	p := startReplica(t, append(flags, "--login-rate", "0")...)
	browser := func(t *testing.T) keycloakUser { return keycloakUser{newUser(t, p), w.sso} }
	sendAssertion := func(u keycloakUser, address string) page {
		signer, _ := jose.NewSigner(jose.SigningKey{Algorithm: jose.EdDSA, Key: jose.JSONWebKey{Key: private, KeyID: "k"}}, nil)
		assertion, _ := jwt.Signed(signer).Claims(map[string]any{
			"iss": "signed", "sub": "signed", "aud": keycloakEndpoints + "/token", "jti": rand.Text(), "exp": time.Now().Add(time.Hour).Unix(),
		}).Serialize()
		return u.post(address, "grant_type", "client_credentials", "client_assertion", assertion,
			"client_assertion_type", "urn:ietf:params:oauth:client-assertion-type:jwt-bearer")
	}

	t.Run("endpoints", func(t *testing.T) {
		u := browser(t)
		change("tenant create nested --issuer " + keycloakEndpoints) // it must not take over the paths
		metadata := u.get(issuer + "/.well-known/openid-configuration")
		for _, path := range strings.Fields("/auth /auth/device /token /token/introspect /certs /userinfo /revoke /logout") {
			metadata.want(ok, keycloakEndpoints+path+`"`)
		}
		u.get(keycloakEndpoints+"/certs").want(ok, `"kid"`)
		u.get(keycloakEndpoints+"/auth?client_id=app&response_type=code").want(http.StatusFound, appCallback, "code_challenge")
		u.post(keycloakEndpoints+"/userinfo", "access_token", u.logInAs("user", "openid").field("access_token")).want(ok, "anna@acme.test")
		sendAssertion(u, keycloakEndpoints+"/token").want(ok)
		change("tenant update nested --set issuer=https://nested.acme.test")

		limited := newUser(t, startReplica(t, append(flags, "--login-rate", "1")...))
		limited.get(keycloakEndpoints + "/auth").want(bad)
		for _, path := range []string{"/auth", "/auth/device", "/logout"} {
			limited.get(keycloakEndpoints + path) // in case a minute has just passed
			limited.get(keycloakEndpoints + path).want(http.StatusTooManyRequests)
		}
	})

	t.Run("services", func(t *testing.T) {
		u := browser(t)
		const roles = `"realm_access":{"roles":["user"]},"resource_access":{"middle":{"roles":["call"]}}`
		job := u.service("job", "openid admin")
		job.tokenPart("access_token", 0).want(ok, `"typ":"JWT"`)
		job.tokenPart("access_token", 1).want(ok, roles, "email roles read", `"aud":["middle"]`).lacks("admin")
		exchanged := u.exchange(job.field("access_token"))
		exchanged.tokenPart("access_token", 1).want(ok, roles)
		u.introspect(exchanged.field("access_token")).want(ok, roles)
		u.service("middle", "admin").tokenPart("access_token", 1).want(ok, "relay").lacks("admin")
		u.service("retired", "").want(http.StatusUnauthorized)
		u.service("api", "").want(bad, "unauthorized_client")
	})

	t.Run("restrictions apply to default scopes", func(t *testing.T) {
		u := browser(t)
		tokens := u.logInAs("user", "openid")
		tokens.tokenPart("access_token", 1).want(ok, `"scope":"openid email roles read"`)
		u.as("app", "/token", "grant_type", "refresh_token", "refresh_token", tokens.field("refresh_token"), "scope", "read").want(ok, `"scope":"read email roles"`)
		u.exchange(browser(t).logInAs("admin", "openid").field("access_token")).want(ok, "read admin")
	})

	t.Run("ID tokens", func(t *testing.T) {
		u := browser(t)
		tokens := u.logInAs("admin", "openid+roles")
		tokens.tokenPart("access_token", 1).want(ok, `"roles":["admin"]`)
		tokens.tokenPart("id_token", 1).want(ok, "anna@acme.test").lacks("roles")
		u.introspect(tokens.field("id_token")).want(ok, `"active":false`)
		u.exchange(tokens.field("id_token")).want(bad, "not an active access token")
		g := w.startGate("gate", w.GateToken("app", "-t", "acme"), "-t", "acme", "--resource", ledger)
		g.send(http.MethodGet, "/check", tokens.field("access_token")).want(ok)
		g.send(http.MethodGet, "/check", tokens.field("id_token")).want(http.StatusUnauthorized)
	})

	t.Run("keycloak-js", func(t *testing.T) {
		u := browser(t)
		u.get(keycloakEndpoints+"/3p-cookies/step1.html").want(ok, `postMessage("unsupported"`)
		tokens := u.logInAs("user", "openid")
		tokens.tokenPart("refresh_token", 1).want(ok, `{"jti":`)
		u.refresh(tokens).tokenPart("refresh_token", 1).want(ok, `{"jti":`)
		if own, other := u.corsCredentials("https://app.acme.test"), u.corsCredentials("https://other.test"); own != "true" || other != "" {
			t.Errorf("credentials are allowed: %q for the client's origin, and %q for another", own, other)
		}
	})

	t.Run("logout", func(t *testing.T) {
		u, bystander := browser(t), browser(t).logInAs("admin", "openid")
		for range 2 {
			online, offline, elsewhere := u.refresh(u.logInAs("user", "openid")), u.logInAs("user", "openid+offline_access"), browser(t).logInAs("user", "openid")
			exchanged, code := u.exchange(online.field("access_token")).want(ok), u.authorize("scope=openid").parameter("code")
			u.logOut(online).want(ok, "You are logged out")
			u.refresh(online).want(bad, "invalid_grant")
			u.refresh(elsewhere).want(bad, "invalid_grant")
			u.redeem(code).want(bad, "invalid_grant")
			u.introspect(online.field("access_token")).want(ok, `"active":false`)
			u.introspect(exchanged.field("access_token")).want(ok, `"active":false`)
			u.refresh(offline).want(ok)
			u.authorize("scope=openid").want(http.StatusSeeOther, "prompt=login")
		}
		u.refresh(bystander).want(ok)

		tokens, withoutCookie := u.logInAs("user", "openid"), browser(t)
		withoutCookie.post(withoutCookie.logOut(tokens).address, "answer", "yes").want(ok, "You are logged out")
		u.refresh(tokens).want(bad, "invalid_grant")
		u.refresh(u.logInAs("user", "openid")).want(ok)
	})

	t.Run("logout without a cookie and with an unregistered redirect", func(t *testing.T) {
		tokens, u := browser(t).logInAs("user", "openid"), browser(t)
		question := u.navigate(keycloakEndpoints + "/logout?post_logout_redirect_uri=https://app.acme.test/page&id_token_hint=" + tokens.field("id_token"))
		u.post(question.address, "answer", "yes").want(ok, "You are logged out")
		u.refresh(tokens).want(bad, "invalid_grant")
	})

	t.Run("devices", func(t *testing.T) {
		u := browser(t)
		login := u.logInAs("user", "openid")
		tokens, latePoll := u.approveDevice()().wantScope("openid email roles read"), u.approveDevice()
		tokens.tokenPart("id_token", 1).lacks("roles")
		tokens = u.refresh(tokens).wantScope("openid email roles read")
		u.logOut(login)
		u.refresh(tokens).want(bad, "invalid_grant")
		latePoll().want(bad, "access_denied")
	})

	t.Run("logout while the mode is briefly off", func(t *testing.T) {
		u := browser(t)
		tokens, bystander := u.logInAs("user", "openid"), browser(t).logInAs("admin", "openid")
		change("tenant update acme --set settings.cpctl/keycloak=null")
		u.get(issuer+"/end_session?id_token_hint="+tokens.field("id_token")).want(ok, "You are logged out")
		change("tenant update acme --set settings.cpctl/keycloak=true")
		u.refresh(tokens).want(bad, "invalid_grant")
		u.refresh(bystander).want(ok)
	})

	t.Run("logins from before the mode", func(t *testing.T) {
		u := browser(t)
		change("tenant update acme --set settings.cpctl/keycloak=null")
		used, unused, offline := u.logInAs("early", "read"), u.logInAs("early", "read"), u.logInAs("early", "openid+offline_access")
		change("tenant update acme --set settings.cpctl/keycloak=true")
		used = u.refresh(used).wantScope("read")
		u.logOut(offline).want(ok, "You are logged out")
		u.refresh(used).want(bad, "invalid_grant")
		u.refresh(unused).want(bad, "invalid_grant")
		u.refresh(offline).want(ok)
	})

	t.Run("turned off", func(t *testing.T) {
		u := browser(t)
		earlier := u.logInAs("user", "openid")
		change("tenant update acme --set settings.cpctl/keycloak=false")
		u.refresh(earlier).want(bad, "invalid_grant")
		u.get(issuer + "/.well-known/openid-configuration").want(ok).lacks("openid-connect")
		u.get(keycloakEndpoints + "/certs").want(http.StatusNotFound)
		u.get(keycloakEndpoints + "/3p-cookies/step1.html").want(http.StatusNotFound)
		sendAssertion(u, issuer+"/oauth/token").want(http.StatusUnauthorized, "aud")
		u.logInAs("user", "openid+roles").want(ok, `"scope":"openid roles"`).lacks("refresh_token").tokenPart("id_token", 1).want(ok, "realm_access")
		service := u.post(issuer+"/oauth/token", "grant_type", "client_credentials", "client_id", "middle", "client_secret", realmSecret)
		service.tokenPart("access_token", 0).want(ok, "at+jwt")
		service.tokenPart("access_token", 1).lacks("relay").lacks("admin")
		if u.corsCredentials("https://app.acme.test") != "" {
			t.Error("credentials are allowed")
		}
	})

	t.Run("logout with a refresh token, in any tenant", func(t *testing.T) {
		u := browser(t)
		const endpoint = issuer + "/end_session"
		tokens := u.logInAs("user", "openid+offline_access")
		token := tokens.field("refresh_token")
		u.post(endpoint, "refresh_token", token).want(http.StatusUnauthorized)
		u.post(endpoint, "refresh_token", token, "client_id", "api", "client_secret", "wrong").want(http.StatusUnauthorized)
		u.post(endpoint, "refresh_token", token, "client_id", "api", "client_secret", realmSecret).want(bad, "invalid_grant")
		u.post(endpoint, "refresh_token", tokens.field("access_token"), "client_id", "app").want(bad, "invalid_grant")
		u.get(endpoint + "?client_id=app&refresh_token=" + url.QueryEscape(token)).want(http.StatusUnauthorized)
		tokens = u.refresh(tokens).want(ok)
		u.post(endpoint, "refresh_token", tokens.field("refresh_token"), "client_id", "app", "id_token_hint", tokens.field("id_token")).want(http.StatusNoContent)
		u.refresh(tokens).want(bad, "invalid_grant")
	})
}

func TestKeycloakModeIgnoresRolesInARegistration(t *testing.T) {
	t.Parallel()
	w, p := startMCPWorld(t)
	w.cpctl("scope", "update", "api", "-t", "acme", "--add", "claims=realm_access")
	w.cpctl("tenant", "update", "acme", "--set", "settings.cpctl/keycloak=true")
	w.allowForRegistration("api")
	w.cpctl("token", "create", "--role", "registrar", "--name", "partners", "-t", "acme", "--out", w.Dir+"/registrar.token")
	u := newUser(t, p)
	send := func(method, address, token, more string) page {
		r, _ := http.NewRequest(method, address, strings.NewReader(`{"grant_types": ["client_credentials"], "registered": false,
			"default_scopes": ["email"], "settings": {"cpctl/keycloak": {"realm_roles": ["admin"]}}`+more+`}`))
		r.Header.Set("Authorization", "Bearer "+strings.TrimSpace(token))
		return u.read(u.Do(r))
	}
	c := send(http.MethodPost, issuer+"/register", readFile(t, w.Dir+"/registrar.token"), "").want(http.StatusCreated)
	wantNoRoles := func() {
		t.Helper()
		u.post(keycloakEndpoints+"/token", "grant_type", "client_credentials", "client_id", c.field("client_id"), "client_secret", c.field("client_secret"),
			"scope", "api").wantScope("api").tokenPart("access_token", 1).lacks("realm_access").lacks("partner_number")
	}
	wantNoRoles()
	send(http.MethodPut, c.field("registration_client_uri"), c.field("registration_access_token"), `, "client_id": "`+c.field("client_id")+`"`).want(http.StatusOK)
	w.cpctl("tenant", "update", "acme", "--display-name", "Updated", "--wait") // the provider then has the update
	wantNoRoles()
	w.cpctl("client", "update", c.field("client_id"), "-t", "acme", "--set", `settings.cpctl/keycloak.realm_roles=["admin"]`,
		"--set", "settings.cpctl/service-claims.partner_number=7", "--wait")
	wantNoRoles()
}
