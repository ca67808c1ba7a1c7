package main

import (
	"crypto"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"
)

// startWithSSO starts a provider and its upstream, which the caller must close. The upstream signs with the
// tenant's ES256 key, and accepts a login's nonce as its code.
func (b *bench) startWithSSO(s *subject, flags ...string) (*httptest.Server, error) {
	t, encode := s.tenant, base64.RawURLEncoding.EncodeToString
	sso := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		issuer := "http://" + r.Host
		response := object{
			"issuer": issuer, "authorization_endpoint": issuer + "/authorize", "token_endpoint": issuer + "/token", "jwks_uri": issuer + "/jwks",
			"id_token_signing_alg_values_supported": []string{t.alg},
		}
		switch r.URL.Path {
		case "/jwks":
			response = object{"keys": []any{t.key.Public()}}
		case "/token":
			signed := encode(fmt.Appendf(nil, `{"alg":%q,"kid":%q}`, t.alg, t.key.KeyID)) + "." +
				encode(fmt.Appendf(nil, `{"iss":%q,"sub":"anna","aud":"cpctl","exp":%d,"iat":%d,"nonce":%q,"groups":["eng"]}`,
					issuer, time.Now().Add(lifetime).Unix(), time.Now().Unix(), r.FormValue("code")))
			signature, _ := sign(t.key.Key.(crypto.Signer), []byte(signed)) // without it, the login fails
			response = object{"access_token": "unused", "id_token": signed + "." + encode(signature)}
		}
		w.Header().Set("Content-Type", "application/json")
		json.NewEncoder(w).Encode(response)
	}))
	upstreams := filepath.Join(b.dir, fmt.Sprintf("upstreams-%d.yaml", len(b.processes)))
	err := os.WriteFile(upstreams, fmt.Appendf(nil, "%s: {issuer: %q, client_id: cpctl, tenants: [%s]}", upstream, sso.URL, t.slug), 0o600)
	if err == nil {
		err = b.providerServer(append([]string{"--upstreams", upstreams, "--login-rate", "0"}, flags...)...)(s)
	}
	if err != nil {
		sso.Close()
		return nil, err
	}
	return sso, nil
}

// verifier is the PKCE verifier of every login.
var verifier = strings.Repeat("v", 43)

// authorizeURL returns the URL that starts a login to webClient.
func (t *tenant) authorizeURL(state string) string {
	challenge := sha256.Sum256([]byte(verifier))
	return issuerOf(t.slug) + "/authorize?" + url.Values{
		"client_id": {webClient}, "response_type": {"code"}, "scope": {loginScopes}, "redirect_uri": {redirectURI}, "state": {state},
		"code_challenge": {base64.RawURLEncoding.EncodeToString(challenge[:])}, "code_challenge_method": {"S256"},
	}.Encode()
}

// browse requests a URL of the provider, and follows its redirects until one leads to another server, which must be
// at target. It returns the parameters of that redirect. It sends the cookies, and adds those that it receives.
func (s *subject) browse(location, target string, cookies map[string]*http.Cookie) (url.Values, error) {
	address, _, _ := strings.Cut(s.tokenURL, "/"+s.tenant.slug)
	for range 10 {
		path, atProvider := strings.CutPrefix(location, "https://"+host)
		if !atProvider {
			break
		}
		r, err := http.NewRequest(http.MethodGet, address+path, nil)
		if err != nil {
			return nil, err
		}
		r.Host = host
		for _, c := range cookies {
			r.AddCookie(c)
		}
		response, err := httpClient.Transport.RoundTrip(r)
		if err != nil {
			return nil, err
		}
		body, _ := io.ReadAll(response.Body) // only for the error
		response.Body.Close()
		if location = response.Header.Get("Location"); location == "" {
			return nil, fmt.Errorf("unexpected status %s: %s", response.Status, body)
		}
		for _, c := range response.Cookies() {
			cookies[c.Name] = c
		}
	}
	if !strings.HasPrefix(location, target) {
		return nil, fmt.Errorf("a login was redirected to %.200s, want %s", location, target)
	}
	_, query, _ := strings.Cut(location, "?")
	return url.ParseQuery(query)
}

// refreshServer returns a function that starts a provider and logs a user in. The subject then refreshes that
// user's tokens.
func (b *bench) refreshServer(flags ...string) func(*subject) error {
	return func(s *subject) error {
		sso, err := b.startWithSSO(s, flags...)
		if err != nil {
			return err
		}
		defer sso.Close()
		cookies := map[string]*http.Cookie{}
		query, err := s.browse(s.tenant.authorizeURL("state"), sso.URL, cookies)
		if err != nil {
			return err
		}
		callback := issuerOf(s.tenant.slug) + "/callback?" + url.Values{"state": query["state"], "code": query["nonce"]}.Encode()
		if query, err = s.browse(callback, redirectURI+"?code=", cookies); err != nil {
			return err
		}

		s.credentials, s.expect = func(int64) (string, string) { return webClient, secret }, `"id_token"`
		s.body = url.Values{"grant_type": {"authorization_code"}, "code": query["code"], "code_verifier": {verifier}, "redirect_uri": {redirectURI}}.Encode()
		tokens, err := s.tokens()
		s.body = url.Values{"grant_type": {"refresh_token"}, "refresh_token": {tokens.RefreshToken}}.Encode()
		return err
	}
}

// measureLogins prints the memory of a provider without Redis after many logins that never return from the upstream.
func (b *bench) measureLogins() error {
	t, err := b.single()
	if err != nil {
		return err
	}
	for _, stateSize := range []int{32, 8000} { // the provider accepts 8 KiB of parameters
		s := &subject{name: nameProvider, tenant: t}
		sso, err := b.startWithSSO(s)
		if err != nil {
			return err
		}
		defer sso.Close()
		authorize := t.authorizeURL(strings.Repeat("s", stateSize))
		startLogin := func() error {
			_, err := s.browse(authorize, sso.URL, map[string]*http.Cookie{})
			return err
		}
		var started atomic.Int64
		if err := repeat(startLogin, func() bool { return started.Add(1)+callers <= *logins }); err != nil {
			return err
		}

		memory, err := s.process.Memory()
		if err != nil {
			return err
		}
		fmt.Printf("%d unfinished logins with a state of %d bytes: %d MiB resident, %d MiB at the peak\n", *logins, stateSize, memory.Now>>20, memory.Most>>20)
	}
	return nil
}
