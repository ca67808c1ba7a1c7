//go:build integration && linux

package provider

import (
	"crypto/x509"
	"encoding/base64"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/go-jose/go-jose/v4"
)

const rolesManifests = `
kind: tenant
slug: acme
issuer: ` + issuer + `
gated: true
key_policy: {alg: ES256}
oauth_policy: {grant_types_allowed: [authorization_code, refresh_token, client_credentials, "urn:ietf:params:oauth:grant-type:token-exchange"]}
login: {upstream: corp, allow: [{groups: eng}]}
settings: {cpctl/keycloak: true}
---
{kind: scope, name: roles, consent: implicit, claims: [realm_access, resource_access]}
---
{kind: scope, name: admin}
---
{kind: client, client_id: app, token_endpoint_auth_method: none, redirect_uris: ["` + appCallback + `"], first_party: true,
  grant_types: [authorization_code, refresh_token], scopes: [openid, roles], settings: {cpctl/role-audiences: true, cpctl/service-claims: {partner: 1}}}
---
kind: client
client_id: job
client_secret: {file: realm.secret}
token_endpoint_auth_method: client_secret_post
grant_types: [client_credentials]
scopes: [roles, admin, profile]
settings:
  cpctl/role-audiences: true
  cpctl/keycloak: {realm_roles: [boss], client_roles: {api: [call]}}
  cpctl/service-claims: {preferred_username: robot, partner: 9007199254740993, email: job@acme.test}
---
{kind: client, client_id: api, client_secret: {file: realm.secret}, token_endpoint_auth_method: client_secret_post, grant_types: [client_credentials]}
---
{kind: client, client_id: middle, client_secret: {file: realm.secret}, token_endpoint_auth_method: client_secret_post,
  grant_types: ["urn:ietf:params:oauth:grant-type:token-exchange"], scopes: [roles, admin, profile], audience: [api],
  settings: {cpctl/role-audiences: true, cpctl/service-claims: {partner: 2}, cpctl/keycloak: {withheld_scopes: [admin]}}}
`

func TestKeycloakRolesAndClaims(t *testing.T) {
	t.Parallel()
	const ok, bad, inactive = http.StatusOK, http.StatusBadRequest, `"active":false`
	w := newEmptyWorld(t)
	change := func(command string) { w.cpctl(append(strings.Fields(command), "--wait-all")...) }
	writeFile(t, w.Dir, "realm.secret", realmSecret)
	w.cpctl("apply", "-f", writeFile(t, w.Dir, "acme.yaml", rolesManifests), "-t", "acme", "--yes")
	w.cpctl("key", "rotate", "-t", "acme")
	flags := w.newMirror()
	p := startReplica(t, append(flags, "--login-rate", "0")...)
	u := keycloakUser{newUser(t, p), w.sso}
	token := func(response page) string { t.Helper(); return response.want(ok).field("access_token") }
	claims := func(response page) page { t.Helper(); return response.tokenPart("access_token", 1) }
	logIn := func(query string) page {
		browser, roles := newUser(t, p), map[string]any{"roles": []string{"call"}}
		person := map[string]any{"acr": "gold", "auth_time": 1700000000, "resource_access": map[string]any{"api": roles, "app": roles, "middle": roles}}
		return browser.redeem(browser.get(w.sso.authenticate(browser.authorize(query), ssoLogin{idToken: person})).parameter("code"))
	}

	// Keycloak's libraries find their claims and the realm's key.
	first := logIn("scope=openid+roles")
	claims(first).want(ok, `"typ":"Bearer"`, `"acr":"gold"`, `"auth_time":1700000000`, `"azp":"app"`).lacks("partner")
	first.tokenPart("id_token", 1).want(ok, `"typ":"ID"`, `"aud":["app"]`)
	der, err := base64.StdEncoding.DecodeString(u.get(issuer).field("public_key"))
	must(t, err)
	key, err := x509.ParsePKIXPublicKey(der)
	must(t, err)
	jws, err := jose.ParseSignedCompact(token(first), []jose.SignatureAlgorithm{jose.ES256})
	must(t, err)
	_, err = jws.Verify(key)
	must(t, err)
	r, _ := http.NewRequest(http.MethodGet, issuer, nil)
	r.Header.Set("Accept", "text/html")
	u.read(u.Do(r)).want(ok, "logged out")

	// A derived audience lets an API introspect, but not exchange.
	claims(first).want(ok, `"aud":["app","api","middle"]`)
	claims(logIn("scope=openid")).want(ok, `"aud":["app"]`)
	u.introspect(token(first)).want(ok, `"aud":["app","api","middle"]`, `"acr":"gold"`)
	u.introspect(token(u.service("job", "roles"))).want(ok, `"aud":["job","api"]`, "robot")
	u.exchange(token(first)).want(bad, "not meant for this client")

	// Restrictions remove it, and refuse no login.
	change(`tenant update acme --set login.restrict=[{"client":"api","allow":[]},{"resource":"middle","allow":[{"groups":"eng"}]}]`)
	u.introspect(token(first)).want(ok, inactive)
	claims(u.refresh(first)).want(ok, `"aud":["app","middle"]`)
	change(`tenant update acme --set login.restrict=[{"resource":"api","allow":[]},{"resource":"middle","allow":[]}]`)
	restricted := logIn("scope=roles")
	claims(restricted).want(ok, `"aud":["app"]`)

	// A request that selects an API gets none, unlike one that a restriction narrows.
	change("client update app -t acme --add audience=middle --add audience=" + ledger)
	change(`tenant update acme --set login.restrict=[{"resource":"` + ledger + `","allow":[]}]`)
	u.introspect(token(restricted)).want(ok, inactive)
	refresh := func(tokens page, audience string) page {
		return u.as("app", "/token", "grant_type", "refresh_token", "refresh_token", tokens.field("refresh_token"), "audience", audience)
	}
	narrowed, selected := refresh(logIn("scope=roles"), ledger), logIn("scope=roles&audience=middle")
	claims(narrowed).want(ok, `"aud":["middle","api"]`)
	claims(refresh(narrowed, "middle")).want(ok, `"aud":["middle"]`)
	refresh(selected, ledger).want(bad, "invalid_target")
	claims(u.refresh(selected)).want(ok, `"aud":["middle"]`)
	u.introspect(token(selected)).want(ok, inactive)
	change("tenant update acme --set login.restrict=[]")
	for _, format := range []string{"jwt", "opaque"} {
		change("client update app -t acme --set access_token_format=" + format)
		original := token(logIn("scope=roles"))
		u.introspect(original).want(ok, `"active":true`)
		u.introspect(token(u.exchange(original))).want(ok, `"aud":["api"]`, `"acr":"gold"`)
	}

	// Fixed claims belong to their service.
	change("client update job -t acme --add audience=middle --add audience=" + ledger)
	job := u.service("job", "roles admin profile")
	claims(job).want(ok, `"partner":9007199254740993`, `"email_verified":false`, `"typ":"Bearer"`)
	exchanged := u.exchange(token(job)).wantScope("roles admin profile")
	claims(exchanged).want(ok, "robot", "boss").lacks("partner")

	// Tokens name their own client.
	claims(job).want(ok, `"azp":"job"`)
	claims(exchanged).want(ok, `"azp":"middle"`)
	u.introspect(token(exchanged)).want(ok, `"azp":"middle"`)
	u.introspect(token(logIn("scope=roles"))).want(ok, `"azp":"app"`) // an opaque token

	// A removed role and a withheld scope apply to earlier tokens.
	api := httptest.NewServer(http.HandlerFunc(serveTestAPI))
	t.Cleanup(api.Close)
	g := w.startGate("gate", w.GateToken("ledger", "-t", "acme"), "-t", "acme", "--resource", ledger, "--to", api.URL, "--pass-token")
	stream, bystander := g.open(token(job)), g.open(token(u.service("job", "profile")))
	change(`client update job -t acme --set settings.cpctl/keycloak={"realm_roles":[],"withheld_scopes":["admin"]}`)
	if !stream.isClosed() || bystander.isClosed() {
		t.Errorf("the stream is closed: %t; the bystander's: %t", stream.isClosed(), bystander.isClosed())
	}
	for _, response := range []page{job, exchanged, u.exchange(token(job))} {
		u.introspect(token(response)).wantScope("roles profile").lacks("boss")
	}
	job = u.service("job", "roles")
	g.send(http.MethodGet, "/", token(job)).want(ok).lacks("job@acme.test")
	change("client update job -t acme --set settings.cpctl/keycloak=null")
	g.send(http.MethodGet, "/", token(job)).want(http.StatusUnauthorized)
	u.introspect(token(job)).want(ok, inactive)

	change("tenant update acme --set settings.cpctl/keycloak=yes")
	change("scope create gone -t acme")
	change(`client update api -t acme --set settings.cpctl/keycloak={"withheld_scopes":["gone"]}`)
	change("scope delete gone -t acme --yes")
	runProvider(t, nil, append(flags, "--check")...).want(0, "warning: settings.cpctl/keycloak counts as false", `warning: client "api": settings`)
	plain := u.post(issuer+"/oauth/token", "grant_type", "client_credentials", "client_id", "job", "client_secret", realmSecret)
	claims(plain).lacks("robot").lacks("Bearer")
	u.get(issuer).lacks("public_key")
}

// Hiding a role from a client changes its tokens, but not the decisions of the provider or a gate.
func TestKeycloakHiddenRolesStillCountInRules(t *testing.T) {
	t.Parallel()
	const ok = http.StatusOK
	w := newEmptyWorld(t)
	change := func(command string) { w.cpctl(append(strings.Fields(command), "--wait-all")...) }
	writeFile(t, w.Dir, "realm.secret", realmSecret)
	w.cpctl("apply", "-f", writeFile(t, w.Dir, "acme.yaml", rolesManifests), "-t", "acme", "--yes")
	w.cpctl("key", "rotate", "-t", "acme")
	p := startReplica(t, append(w.newMirror(), "--login-rate", "0")...)
	api := httptest.NewServer(http.HandlerFunc(serveTestAPI))
	t.Cleanup(api.Close)
	g := w.startGate("gate", w.GateToken("ledger", "-t", "acme"), "-t", "acme", "--resource", ledger, "--to", api.URL)
	change(`client update app -t acme --add audience=middle --add audience=` + ledger + ` --set settings.cpctl/visible-roles={"realm_roles":["user"]}`)
	change(`client update middle -t acme --set settings.cpctl/visible-roles={"realm_roles":["intern"]}`)
	change(`tenant update acme --set login.restrict=[{"client":"app","allow":[{"realm_access.roles":"intern"}]}]`)

	browser := newUser(t, p)
	person := map[string]any{
		"realm_access":    map[string]any{"roles": []string{"user", "intern"}},
		"resource_access": map[string]any{"api": map[string]any{"roles": []string{"call"}}},
	}
	tokens := browser.redeem(browser.get(w.sso.authenticate(browser.authorize("scope=openid+roles"), ssoLogin{idToken: person})).parameter("code"))
	tokens.tokenPart("access_token", 1).want(ok, `"realm_access":{"roles":["user"]}`).lacks(`"api"`)
	token := tokens.field("access_token")
	g.send(http.MethodGet, "/", token).want(ok)

	// The setting of the client that makes an exchange applies to its result, also for a service.
	u := keycloakUser{browser, w.sso}
	u.exchange(token).tokenPart("access_token", 1).want(ok, `"realm_access":{"roles":["intern"]}`)
	change("client update job -t acme --add audience=middle")
	u.exchange(u.service("job", "roles").field("access_token")).want(ok).tokenPart("access_token", 1).lacks("boss")

	change(`tenant update acme --set login.deny=[{"realm_access.roles":"other"}]`)
	g.send(http.MethodGet, "/", token).want(ok)
	change(`tenant update acme --set login.deny=[{"realm_access.roles":"intern"}]`)
	g.send(http.MethodGet, "/", token).want(http.StatusUnauthorized)
	u.refresh(tokens).want(http.StatusBadRequest, "invalid_grant")
}
