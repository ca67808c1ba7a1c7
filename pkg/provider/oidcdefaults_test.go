package provider_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/oauth2"
)

// By default, zitadel/oidc allows every client the scopes profile, email, phone,
// address and offline_access.
func TestClientGetsOnlyItsAllowedScopes(t *testing.T) {
	x := newTenant(t, "--confidential", "--scope", "openid", "--scope", "email", "--set", `default_scopes=["openid"]`,
		"--grant-type", "authorization_code", "--grant-type", "refresh_token")
	app, _ := x.app("openid", "email", "profile", "phone", "address", "offline_access")
	token := x.login(app)
	if got := claims(t, token.AccessToken)["scope"]; got != "openid email" || token.RefreshToken != "" {
		t.Errorf("the client has the scopes %v, and refresh token %q", got, token.RefreshToken)
	}

	app.Scopes = nil
	if got := claims(t, x.login(app).AccessToken)["scope"]; got != "openid" {
		t.Errorf("without scopes the client gets %v", got)
	}
}

// By default, zitadel/oidc has no require_pkce and accepts the plain method.
func TestPKCEIsRequiredWithS256(t *testing.T) {
	x := newTenant(t, "--confidential")
	app, _ := x.app("openid")
	challenge := oauth2.SetAuthURLParam("code_challenge", verifier)
	for name, options := range map[string][]oauth2.AuthCodeOption{
		"none":             nil,
		"plain by default": {challenge},
		"plain":            {challenge, oauth2.SetAuthURLParam("code_challenge_method", "plain")},
	} {
		_, _, answer := x.follow(app.AuthCodeURL("state", options...))
		assert.Equal(t, "invalid_request", answer.Get("error"), name)
		assert.Empty(t, answer.Get("code"), name)
	}
	_, err := app.Exchange(t.Context(), x.code(app), oauth2.VerifierOption(strings.Repeat("x", 43)))
	refused(t, err, "invalid_grant")

	x.update("--set", "require_pkce=false")
	if _, _, answer := x.follow(app.AuthCodeURL("state")); answer.Get("code") == "" {
		t.Errorf("where it is not required: %v", answer)
	}
}

// By default, zitadel/oidc exposes the text of a storage error, or returns the wrong
// error code.
func TestErrorsUseOAuthErrorCodes(t *testing.T) {
	x := newTenant(t, "--confidential")
	app, _ := x.app("openid")
	for name, change := range map[string]func(*oauth2.Config){
		"another secret":    func(c *oauth2.Config) { c.ClientSecret = "x" },
		"an unknown client": func(c *oauth2.Config) { c.ClientID = "nobody" },
	} {
		other := *app
		change(&other)
		for _, style := range []oauth2.AuthStyle{oauth2.AuthStyleInHeader, oauth2.AuthStyleInParams} {
			other.Endpoint.AuthStyle = style
			_, err := other.Exchange(t.Context(), x.code(app), oauth2.VerifierOption(verifier))
			if assert.ErrorContains(t, err, "_client", name) {
				assert.NotContains(t, err.Error(), "server_error", name)
			}
		}
	}
	other := *app
	other.ClientSecret = "x"
	code := x.code(app)
	if _, err := other.Exchange(t.Context(), code, oauth2.VerifierOption(verifier)); err == nil {
		t.Error("a code is accepted without the secret")
	}
	for range 2 {
		_, err := app.Exchange(t.Context(), code, oauth2.VerifierOption(verifier))
		if err != nil {
			refused(t, err, "invalid_grant")
			return
		}
	}
	t.Error("a code is accepted twice")
}

// By default, zitadel/oidc allows every CORS origin, with credentials.
func TestCORSAllowsOnlyTheClientsOrigins(t *testing.T) {
	x := newTenant(t, "--public", "--set", `allowed_cors_origins=["https://shop.example"]`)
	app, _ := x.app("openid")
	token := x.login(app)
	for origin, want := range map[string]string{"https://shop.example": "https://shop.example", "https://evil.example": ""} {
		for _, path := range []string{"/userinfo", "/oauth/token"} {
			r, err := http.NewRequest("POST", x.issuer+path, strings.NewReader(url.Values{
				"grant_type": {"authorization_code"}, "client_id": {"shop"}, "redirect_uri": {callback},
				"code": {x.code(app)}, "code_verifier": {verifier},
			}.Encode()))
			if err != nil {
				t.Fatal(err)
			}
			r.Header.Set("Origin", origin)
			r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
			r.Header.Set("Authorization", "Bearer "+token.AccessToken)
			if path == "/oauth/token" {
				r.Header.Del("Authorization")
			}
			res, err := http.DefaultClient.Do(r)
			if err != nil {
				t.Fatal(err)
			}
			res.Body.Close()
			h := res.Header
			assert.Equal(t, 200, res.StatusCode, "%s from %s", path, origin)
			assert.Equal(t, want, h.Get("Access-Control-Allow-Origin"), "%s from %s", path, origin)
			assert.Empty(t, h.Get("Access-Control-Allow-Credentials"), "%s from %s", path, origin)
		}
	}
}

// Without CORS headers on an error response, a browser app sees only a network error.
func TestTokenErrorsHaveCORSHeaders(t *testing.T) {
	x := newTenant(t, "--public", "--set", `allowed_cors_origins=["https://shop.example"]`)
	r, err := http.NewRequest("POST", x.issuer+"/oauth/token", strings.NewReader(url.Values{
		"grant_type": {"authorization_code"}, "client_id": {"shop"}, "redirect_uri": {callback},
		"code": {"wrong"}, "code_verifier": {verifier},
	}.Encode()))
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("Origin", "https://shop.example")
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	res, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	res.Body.Close()
	if got := res.Header.Get("Access-Control-Allow-Origin"); res.StatusCode != 400 || got != "https://shop.example" {
		t.Errorf("%s for origin %q", res.Status, got)
	}
}

// zitadel/oidc assumes that web applications are confidential, and rejects http
// redirect URIs for public ones.
func TestPublicWebClientMayRedirectToLoopback(t *testing.T) {
	x := newTenant(t, "--public", "--redirect-uri", "http://127.0.0.1:3000/cb")
	app, _ := x.app("openid")
	app.RedirectURL = "http://127.0.0.1:3000/cb"
	browser := http.Client{CheckRedirect: func(r *http.Request, _ []*http.Request) error {
		if r.URL.Host == "127.0.0.1:3000" {
			return http.ErrUseLastResponse
		}
		return nil
	}}
	res, err := browser.Get(app.AuthCodeURL("state", oauth2.S256ChallengeOption(verifier)))
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	to, err := res.Location()
	require.NoError(t, err, res.Status)
	require.NotEmpty(t, to.Query().Get("code"), "no code in %s", to)
	if _, err := app.Exchange(t.Context(), to.Query().Get("code"), oauth2.VerifierOption(verifier)); err != nil {
		t.Error(err)
	}

	app.RedirectURL = "http://127.0.0.1:3000/other"
	status, body, _ := x.follow(app.AuthCodeURL("state"))
	if status != http.StatusBadRequest || !strings.Contains(body, "not registered") {
		t.Errorf("another address: %d %s", status, body)
	}
}

// zitadel/oidc asks for the login page's URL without passing the issuer.
func TestLoginPageIsUnderTheIssuerURL(t *testing.T) {
	x := newTenant(t, "--public")
	app, _ := x.app("openid")
	browser := http.Client{CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	res, err := browser.Get(app.AuthCodeURL("state", oauth2.S256ChallengeOption(verifier)))
	if err != nil {
		t.Fatal(err)
	}
	res.Body.Close()
	if to := res.Header.Get("Location"); !strings.HasPrefix(to, x.issuer+"/login?id=") {
		t.Errorf("the login page is %s", to)
	}
}

// By default, zitadel/oidc serves the same metadata for all issuers, and its JWKS has
// no Cache-Control.
func TestMetadataAndKeysArePerTenant(t *testing.T) {
	x := newTenantWithAlg(t, "RS256", "--public")
	x.cpctl("scope", "create", "orders", "-t", x.slug)
	var m struct {
		Issuer    string   `json:"issuer"`
		Scopes    []string `json:"scopes_supported"`
		Responses []string `json:"response_types_supported"`
		Grants    []string `json:"grant_types_supported"`
		Keys      string   `json:"jwks_uri"`
	}
	_, text, _ := x.follow(x.issuer + "/.well-known/openid-configuration")
	if err := json.Unmarshal([]byte(text), &m); err != nil {
		t.Fatal(err)
	}
	assert.Equal(t, x.issuer, m.Issuer)
	assert.Contains(t, m.Scopes, "orders")
	assert.Equal(t, []string{"code"}, m.Responses)
	assert.NotContains(t, m.Grants, "implicit")
	res, err := http.Get(m.Keys)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	set, err := io.ReadAll(res.Body)
	want := x.cpctl("key", "jwks", "-t", x.slug) + "\n"
	assert.NoError(t, err)
	assert.Equal(t, want, string(set))
	assert.Equal(t, "public, max-age=900", res.Header.Get("Cache-Control"))
}

// zitadel/oidc identifies a client only by its client ID, so a recreated client would
// inherit its predecessor's grants.
func TestRecreatedClientInheritsNoGrants(t *testing.T) {
	x := newTenant(t, "--public", offline)
	app, _ := x.app("openid", "offline_access")
	token, code := x.login(app), x.code(app)
	x.cpctl("client", "delete", "shop", "-t", x.slug, "--yes")
	x.create("shop", "--public", offline)
	_, err := app.TokenSource(t.Context(), &oauth2.Token{RefreshToken: token.RefreshToken}).Token()
	refused(t, err, "invalid_grant")
	_, err = app.Exchange(t.Context(), code, oauth2.VerifierOption(verifier))
	refused(t, err, "invalid_grant")
}

// By default, zitadel/oidc gives ID tokens the audience of access tokens, so APIs
// would accept them. It also cannot parse an opaque token whose subject has a colon,
// or a JWT signed with ES384 or EdDSA.
func TestTokensHaveTheRightAudienceAndSubject(t *testing.T) {
	x := newTenantWithAlg(t, "RS256", "--confidential", "--set", `audience=["https://api.example"]`)
	app, p := x.app("openid")
	token := x.login(app)
	if got := claims(t, token.AccessToken)["aud"]; len(got.([]any)) != 1 || got.([]any)[0] != "https://api.example" {
		t.Errorf("the access token is for %v", got)
	}
	if got := claims(t, token.Extra("id_token").(string))["aud"]; len(got.([]any)) != 1 || got.([]any)[0] != "shop" {
		t.Errorf("the ID token is for %v", got)
	}

	x.update("--set", "access_token_format=opaque")
	token = x.login(app)
	info, err := p.UserInfo(t.Context(), app.TokenSource(t.Context(), token))
	require.NoError(t, err)
	assert.Equal(t, user, info.Subject)
	assert.NotEqual(t, 2, strings.Count(token.AccessToken, "."), "%s must not be a JWT", token.AccessToken)

	x.update("--set", "access_token_format=jwt")
	x.cpctl("tenant", "update", x.slug, "--set", "key_policy.alg=EdDSA")
	for range 2 { // the first rotation activates the existing next key
		x.cpctl("key", "rotate", "-t", x.slug, "--emergency", "--reason", "test")
	}
	x.export()
	token = x.login(app)
	info, err = p.UserInfo(t.Context(), app.TokenSource(t.Context(), token))
	require.NoError(t, err)
	assert.Equal(t, user, info.Subject)
	assert.Equal(t, "EdDSA", header(t, token.AccessToken)["alg"])
}

func TestRefreshTokenIsSingleUse(t *testing.T) {
	x := newTenant(t, "--public", offline)
	app, _ := x.app("openid", "offline_access")
	refresh := func(token *oauth2.Token) (*oauth2.Token, error) {
		return app.TokenSource(t.Context(), &oauth2.Token{RefreshToken: token.RefreshToken}).Token()
	}
	first := x.login(app)
	second, err := refresh(first)
	if err != nil {
		t.Fatal(err)
	}
	_, err = refresh(first)
	refused(t, err, "invalid_grant")
	_, err = refresh(second) // reuse revokes the whole token family
	refused(t, err, "invalid_grant")
}

func TestPrivateKeyJWTAuthentication(t *testing.T) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	public := jose.JSONWebKey{Key: &key.PublicKey, KeyID: "k1", Algorithm: "ES256", Use: "sig"}
	set, err := json.Marshal(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{public}})
	if err != nil {
		t.Fatal(err)
	}
	published := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.Write(set) }))
	defer published.Close()
	x := newTenant(t, "--token-endpoint-auth-method", "private_key_jwt", "--set", "jwks="+string(set))
	app, _ := x.app("openid")
	app.Endpoint.AuthStyle = oauth2.AuthStyleInParams

	for _, name := range []string{"k1", "k2", "published", "k1", "k2"} {
		if name == "published" {
			x.update("--set", "jwks=null", "--set", "jwks_uri="+published.URL)
			continue
		}
		signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: jose.JSONWebKey{Key: key, KeyID: name}}, nil)
		if err != nil {
			t.Fatal(err)
		}
		now := time.Now().Unix()
		text, err := json.Marshal(map[string]any{"iss": "shop", "sub": "shop", "aud": x.issuer, "iat": now, "exp": now + 60})
		if err != nil {
			t.Fatal(err)
		}
		jws, err := signer.Sign(text)
		if err != nil {
			t.Fatal(err)
		}
		assertion, err := jws.CompactSerialize()
		if err != nil {
			t.Fatal(err)
		}
		_, err = app.Exchange(t.Context(), x.code(app), oauth2.VerifierOption(verifier),
			oauth2.SetAuthURLParam("client_assertion", assertion),
			oauth2.SetAuthURLParam("client_assertion_type", "urn:ietf:params:oauth:client-assertion-type:jwt-bearer"))
		if (err == nil) != (name == "k1") {
			t.Errorf("key %s: %v", name, err)
		}
	}
}

func TestMachineTokenIsActiveUntilRevoked(t *testing.T) {
	x := newTenant(t, "--confidential", "--grant-type client_credentials --grant-type authorization_code --scope email")
	post := func(path string, form url.Values) (out map[string]any) {
		r, err := http.NewRequest("POST", x.issuer+path, strings.NewReader(form.Encode()))
		if err != nil {
			t.Fatal(err)
		}
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		r.SetBasicAuth("shop", url.QueryEscape(x.secret))
		res, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		defer res.Body.Close()
		text, err := io.ReadAll(res.Body)
		if err == nil && len(text) > 0 {
			err = json.Unmarshal(text, &out)
		}
		require.NoError(t, err, "%s: %s %s", path, res.Status, text)
		require.Equal(t, http.StatusOK, res.StatusCode, "%s: %s", path, text)
		return out
	}
	answer := post("/oauth/token", url.Values{"grant_type": {"client_credentials"}, "scope": {"email phone"}})
	token, _ := answer["access_token"].(string)
	got := post("/oauth/introspect", url.Values{"token": {token}})
	assert.Equal(t, true, got["active"], "active")
	assert.Equal(t, "email", got["scope"])
	assert.Equal(t, "shop", got["sub"])
	post("/revoke", url.Values{"token": {token}})
	if got := post("/oauth/introspect", url.Values{"token": {token}}); got["active"] != false {
		t.Errorf("after it was revoked it is %v", got)
	}
}

// On a store failure, zitadel/oidc would return invalid_grant, and the client would
// discard its refresh token.
func TestRefreshTokenSurvivesAStoreFailure(t *testing.T) {
	x := newTenant(t, "--confidential", offline)
	app, _ := x.app("openid", "offline_access")
	token := &oauth2.Token{RefreshToken: x.login(app).RefreshToken}
	testStore.broken.Store(true)
	defer testStore.broken.Store(false)
	_, err := app.TokenSource(t.Context(), token).Token()
	refused(t, err, "temporarily_unavailable")
	if strings.Contains(err.Error(), "postgres") {
		t.Errorf("the response leaks the store's error: %v", err)
	}

	testStore.broken.Store(false)
	for range 2 { // two processes of one application may refresh at the same time
		if _, err := app.TokenSource(t.Context(), token).Token(); err != nil {
			t.Error(err)
		}
	}
	id, _, _ := strings.Cut(token.RefreshToken, ".")
	_, err = app.TokenSource(t.Context(), &oauth2.Token{RefreshToken: id + ".guessed"}).Token()
	refused(t, err, "invalid_grant")
}
