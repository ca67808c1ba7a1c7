//go:build integration && linux

package provider

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
	"golang.org/x/oauth2"
)

// fakeSSO is an upstream whose responses a test can distort. TestRealSSOs and TestManual use real ones.
type fakeSSO struct {
	*httptest.Server
	logins sync.Map // by code, which is also the access token

	grants        sync.Map // logins by refresh token, each of which works once
	refreshes     atomic.Int32
	onRefresh     atomic.Pointer[func(*ssoLogin)]
	beforeRefresh atomic.Pointer[func()] // runs before the token is used up
	reused        sync.Map               // the time at which a spent refresh token was last sent, by subject
	keysDown      atomic.Bool
}

// change sets a function that changes the response to each refresh. It gets the original login, and may block.
func (s *fakeSSO) change(f func(*ssoLogin)) { s.onRefresh.Store(&f) }

// ssoLogin is what the SSO says about a login. The claims extend or replace those of a user in the group
// eng, and nil removes one.
type ssoLogin struct {
	idToken, userinfo map[string]any

	// These affect only a refresh. With a status, it fails with the error code, and does not spend the token.
	status                int
	code                  string
	noIDToken, keepsToken bool

	request url.Values
}

// malformedCode is a code that the SSO rejects with invalid_request instead of invalid_grant.
const malformedCode = "malformed"

func newFakeSSO(t testing.TB) *fakeSSO {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(t, err)
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: key}, nil)
	must(t, err)
	mux := http.NewServeMux()
	s := &fakeSSO{Server: httptest.NewServer(mux)}
	t.Cleanup(s.Close)
	handle := func(path string, respond func(r *http.Request) (status int, body any)) {
		mux.HandleFunc(path, func(w http.ResponseWriter, r *http.Request) {
			status, body := respond(r)
			w.Header().Set("Content-Type", "application/json")
			w.WriteHeader(status)
			json.NewEncoder(w).Encode(body)
		})
	}
	with := func(claims, changes map[string]any) map[string]any {
		maps.Copy(claims, changes)
		maps.DeleteFunc(claims, func(_ string, value any) bool { return value == nil })
		return claims
	}

	issue := func(accessToken string, l ssoLogin, nonce any) map[string]string {
		idToken, _ := jwt.Signed(signer).Claims(with(map[string]any{
			"iss": s.URL, "aud": "cpctl", "sub": "u1", "exp": time.Now().Add(time.Minute).Unix(), "nonce": nonce,
		}, l.idToken)).Serialize()
		return map[string]string{"access_token": accessToken, "token_type": "Bearer", "id_token": idToken}
	}
	withRefreshToken := func(tokens map[string]string, l ssoLogin) map[string]string {
		if strings.Contains(l.request.Get("scope"), "offline_access") {
			tokens["refresh_token"] = fmt.Sprint("sso-refresh-", rand.Text(), " ", l.idToken["sub"])
			s.grants.Store(tokens["refresh_token"], l)
		}
		return tokens
	}
	refresh := func(token string) (int, any) {
		s.refreshes.Add(1)
		if wait := s.beforeRefresh.Load(); wait != nil {
			(*wait)()
		}
		stored, ok := s.grants.LoadAndDelete(token)
		if !ok {
			_, subject, _ := strings.Cut(token, " ")
			s.reused.Store(subject, time.Now())
			return http.StatusBadRequest, map[string]string{"error": "invalid_grant", "error_description": "unknown token " + token}
		}
		l := stored.(ssoLogin)
		l.idToken, l.userinfo = maps.Clone(l.idToken), maps.Clone(l.userinfo)
		if change := s.onRefresh.Load(); change != nil && *change != nil {
			(*change)(&l)
		}
		if l.status != 0 || l.keepsToken {
			s.grants.Store(token, stored)
		}
		if l.status != 0 {
			return l.status, map[string]string{"error": l.code, "error_description": "refused " + token}
		}
		accessToken := "sso-code-" + rand.Text()
		s.logins.Store(accessToken, l)
		tokens := issue(accessToken, l, nil)
		if l.noIDToken {
			delete(tokens, "id_token")
		}
		if l.keepsToken {
			return http.StatusOK, tokens
		}
		return http.StatusOK, withRefreshToken(tokens, stored.(ssoLogin))
	}

	handle("/.well-known/openid-configuration", func(*http.Request) (int, any) {
		return http.StatusOK, map[string]any{
			"issuer": s.URL, "authorization_endpoint": s.URL + "/auth", "token_endpoint": s.URL + "/token", "userinfo_endpoint": s.URL + "/me",
			"jwks_uri": s.URL + "/keys", "id_token_signing_alg_values_supported": []string{"ES256"}, "authorization_response_iss_parameter_supported": true,
		}
	})
	handle("/keys", func(*http.Request) (int, any) {
		if s.keysDown.Load() {
			return http.StatusBadGateway, nil
		}
		return http.StatusOK, jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: key.Public()}}}
	})
	handle("/token", func(r *http.Request) (int, any) {
		if r.PostFormValue("client_secret") != ssoSecret { // only client_secret_post, which a client has to find out
			return http.StatusUnauthorized, map[string]string{"error": "invalid_client", "error_description": "wrong secret " + r.PostFormValue("client_secret")}
		}
		if r.PostFormValue("grant_type") == "refresh_token" {
			return refresh(r.PostFormValue("refresh_token"))
		}
		code := r.PostFormValue("code")
		if code == "" || code == malformedCode {
			return http.StatusBadRequest, map[string]string{"error": "invalid_request"}
		}
		stored, _ := s.logins.Load(code)
		l, ok := stored.(ssoLogin)
		if !ok || l.request.Get("code_challenge") != oauth2.S256ChallengeFromVerifier(r.PostFormValue("code_verifier")) {
			return http.StatusBadRequest, map[string]string{"error": "invalid_grant", "error_description": "unknown code " + code}
		}
		return http.StatusOK, withRefreshToken(issue(code, l, l.request.Get("nonce")), l)
	})
	handle("/me", func(r *http.Request) (int, any) {
		stored, _ := s.logins.Load(strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer "))
		claims := with(map[string]any{"sub": "u1", "email": "anna@acme.test", "email_verified": true, "groups": []string{"eng"}}, stored.(ssoLogin).userinfo)
		if status, ok := claims["error"].(int); ok {
			return status, nil
		}
		if claims["error"] != nil {
			return http.StatusInternalServerError, claims
		}
		return http.StatusOK, claims
	})
	return s
}

// authenticate takes the provider's redirect to the SSO, and returns the URL to which the SSO sends the browser back.
func (s *fakeSSO) authenticate(redirect page, l ssoLogin) (callback string) {
	redirect.t.Helper()
	address, _ := url.Parse(redirect.want(http.StatusSeeOther, s.URL+"/auth?").address)
	l.request = address.Query()
	code := "sso-code-" + rand.Text()
	s.logins.Store(code, l)
	return l.request.Get("redirect_uri") + "?" + url.Values{"code": {code}, "state": {l.request.Get("state")}, "iss": {s.URL}}.Encode()
}
