//go:build integration

package node_test

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"io"
	"maps"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"

	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/long"
)

// installOIDCProvider copies examples/oidc-provider to a temporary directory, installs its
// dependencies, and returns the path of its server.
func installOIDCProvider(t *testing.T) string {
	t.Helper()
	if exec.Command("node", "-e", "URL.parse('')").Run() != nil {
		t.Skip("oidc-provider needs a newer version of Node.js")
	}
	dir := t.TempDir()
	for _, name := range []string{"node", "oidc-provider"} {
		if out, err := exec.Command("cp", "-R", "../"+name, dir).CombinedOutput(); err != nil {
			t.Fatalf("copy %s: %v\n%s", name, err, out)
		}
	}
	live.InstallNPM(t, filepath.Join(dir, "oidc-provider"))
	return filepath.Join(dir, "oidc-provider", "server.mjs")
}

// relyingParty is a confidential client of examples/oidc-provider.
type relyingParty struct {
	*example
	t                            *testing.T
	issuer, id, secret, callback string
}

const codeVerifier = "a-code-verifier-with-at-least-43-characters-in-it"

// newRelyingParty creates a client. Each setting has the form FIELD=VALUE.
func newRelyingParty(t *testing.T, e *example, id string, settings ...string) *relyingParty {
	t.Helper()
	rp := &relyingParty{example: e, t: t, issuer: e.url + "/acme", id: id, callback: "https://" + id + ".example/cb"}
	args := []string{"client", "create", id, "-t", "acme", "--confidential", "--redirect-uri", rp.callback, "-o", "json",
		"--grant-type", "authorization_code", "--grant-type", "refresh_token", "--grant-type", "client_credentials",
		"--scope", "openid", "--scope", "offline_access", "--scope", "orders:read"}
	for _, setting := range settings {
		args = append(args, "--set", setting)
	}
	rp.secret = live.Decode[live.Written](t, e.cpctl(args...)).ClientSecret
	return rp
}

// post sends an authenticated request, and returns the JSON response.
func (rp *relyingParty) post(path string, form url.Values, dpopProof string) map[string]any {
	rp.t.Helper()
	req, err := http.NewRequest(http.MethodPost, rp.issuer+path, strings.NewReader(form.Encode()))
	if err != nil {
		rp.t.Fatal(err)
	}
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	req.Header.Set("Accept", "application/json")
	if dpopProof != "" {
		req.Header.Set("DPoP", dpopProof)
	}
	req.SetBasicAuth(rp.id, rp.secret)
	res, err := http.DefaultClient.Do(req)
	return rp.decode(res, err)
}

func (rp *relyingParty) decode(res *http.Response, err error) (body map[string]any) {
	rp.t.Helper()
	if err == nil {
		defer res.Body.Close()
		err = json.NewDecoder(res.Body).Decode(&body)
	}
	if err != nil {
		rp.t.Fatalf("no JSON response: %v\n%s", err, rp.stderrText())
	}
	return body
}

func (rp *relyingParty) wantError(response map[string]any, code string) {
	rp.t.Helper()
	if response["error"] != code {
		rp.t.Errorf("got %v, want the error %s\n%s", response, code, rp.stderrText())
	}
}

func (rp *relyingParty) authorizationRequest() url.Values {
	challenge := sha256.Sum256([]byte(codeVerifier))
	return url.Values{
		"client_id": {rp.id}, "redirect_uri": {rp.callback}, "response_type": {"code"}, "scope": {"openid offline_access"}, "prompt": {"consent"},
		"code_challenge": {base64.RawURLEncoding.EncodeToString(challenge[:])}, "code_challenge_method": {"S256"},
	}
}

// authorize logs in as anna in a new browser, and returns the parameters of the redirect to the client.
func (rp *relyingParty) authorize(request url.Values) url.Values {
	rp.t.Helper()
	jar, _ := cookiejar.New(nil)
	browser := &http.Client{Jar: jar, CheckRedirect: func(next *http.Request, _ []*http.Request) error {
		if !strings.HasPrefix(next.URL.String(), rp.issuer+"/") {
			return http.ErrUseLastResponse
		}
		return nil
	}}
	res, err := browser.Get(rp.issuer + "/auth?" + request.Encode())
	for _, prompt := range []string{"login", "consent", ""} {
		if err != nil {
			rp.t.Fatal(err)
		}
		page, _ := io.ReadAll(res.Body)
		res.Body.Close()
		if location, err := res.Location(); err == nil {
			return location.Query()
		}
		if res.StatusCode != http.StatusOK || prompt == "" {
			rp.t.Fatalf("%s: got %s, want a redirect or a prompt\n%s\n%s",
				res.Request.URL, res.Status, page, rp.stderrText())
		}
		res, err = browser.PostForm(res.Request.URL.String(), url.Values{"prompt": {prompt}, "login": {"anna"}})
	}
	return nil
}

// login runs the authorization code flow, and returns the token response.
func (rp *relyingParty) login(request url.Values) map[string]any {
	rp.t.Helper()
	redirect := rp.authorize(request)
	tokens := rp.post("/token", url.Values{
		"grant_type": {"authorization_code"}, "code": redirect["code"], "redirect_uri": {rp.callback}, "code_verifier": {codeVerifier},
	}, "")
	if tokens["id_token"] == nil {
		rp.t.Fatalf("redirect %v, token response %v\n%s", redirect, tokens, rp.stderrText())
	}
	return tokens
}

func (rp *relyingParty) refresh(tokens map[string]any) map[string]any {
	rp.t.Helper()
	token, _ := tokens["refresh_token"].(string)
	return rp.post("/token", url.Values{"grant_type": {"refresh_token"}, "refresh_token": {token}}, "")
}

func (rp *relyingParty) introspect(token any) map[string]any {
	rp.t.Helper()
	text, _ := token.(string)
	return rp.post("/token/introspection", url.Values{"token": {text}}, "")
}

// publishedKeys fetches the key set that the discovery document names.
func (rp *relyingParty) publishedKeys() (keys jose.JSONWebKeySet) {
	rp.t.Helper()
	uri, _ := rp.decode(http.Get(rp.issuer + "/.well-known/openid-configuration"))["jwks_uri"].(string)
	text, _ := json.Marshal(rp.decode(http.Get(uri)))
	if err := json.Unmarshal(text, &keys); err != nil {
		rp.t.Fatal(err)
	}
	return keys
}

// idToken verifies the ID token of a token response.
func (rp *relyingParty) idToken(tokens map[string]any, keys jose.JSONWebKeySet) (kid, subject string) {
	rp.t.Helper()
	text, _ := tokens["id_token"].(string)
	token, err := jose.ParseSignedCompact(text, []jose.SignatureAlgorithm{jose.ES256})
	if err != nil {
		rp.t.Fatalf("parse the ID token in %v: %v", tokens, err)
	}
	var claims struct{ Sub string }
	payload, err := token.Verify(keys)
	if err == nil {
		err = json.Unmarshal(payload, &claims)
	}
	if err != nil {
		rp.t.Fatal(err)
	}
	return token.Signatures[0].Header.KeyID, claims.Sub
}

// dpopProof returns a proof for the token endpoint (RFC 9449), and the thumbprint of its key.
func (rp *relyingParty) dpopProof() (proof, thumbprint string) {
	rp.t.Helper()
	key, _ := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: key}, (&jose.SignerOptions{EmbedJWK: true}).WithType("dpop+jwt"))
	if err != nil {
		rp.t.Fatal(err)
	}
	claims, _ := json.Marshal(map[string]any{"jti": rand.Text(), "htm": "POST", "htu": rp.issuer + "/token", "iat": time.Now().Unix()})
	signed, err := signer.Sign(claims)
	if err != nil {
		rp.t.Fatal(err)
	}
	proof, _ = signed.CompactSerialize()
	sum, _ := (&jose.JSONWebKey{Key: key.Public()}).Thumbprint(crypto.SHA256)
	return proof, base64.RawURLEncoding.EncodeToString(sum)
}

func TestOIDCProvider(t *testing.T) {
	long.Test(t) // it downloads packages
	t.Parallel()
	e := startServer(t, installOIDCProvider(t), "acme")
	e.cpctl("tenant", "create", "acme", "--issuer", e.url+"/acme", "--set", "key_policy.alg=ES256")
	e.cpctl("scope", "create", "orders:read", "-t", "acme")
	e.cpctl("key", "rotate", "-t", "acme")
	e.exportKeys()
	clientCredentials := url.Values{"grant_type": {"client_credentials"}, "scope": {"orders:read"}}

	t.Run("DPoP", func(t *testing.T) {
		rp := newRelyingParty(t, e, "dpop", "dpop_bound_access_tokens=true")
		rp.wantError(rp.post("/token", clientCredentials, ""), "invalid_grant")
		proof, thumbprint := rp.dpopProof()
		tokens := rp.post("/token", clientCredentials, proof)
		confirmation, _ := rp.introspect(tokens["access_token"])["cnf"].(map[string]any)
		if tokens["token_type"] != "DPoP" || confirmation["jkt"] != thumbprint {
			t.Errorf("the token %v is bound to %v, want %s", tokens, confirmation, thumbprint)
		}
	})

	t.Run("introspection", func(t *testing.T) {
		api, other := newRelyingParty(t, e, "api"), newRelyingParty(t, e, "other")
		token := newRelyingParty(t, e, "job", `audience=["api"]`).post("/token", clientCredentials, "")["access_token"]
		if forAPI, forOther := api.introspect(token), other.introspect(token); forAPI["active"] != true || forOther["active"] != false {
			t.Errorf("the token's audience gets %v, and another client gets %v", forAPI, forOther)
		}
	})

	t.Run("PAR", func(t *testing.T) {
		rp := newRelyingParty(t, e, "par", "require_pushed_authorization_requests=true")
		if redirect := rp.authorize(rp.authorizationRequest()); redirect.Get("error") != "invalid_request" {
			t.Errorf("a request that was not pushed got %v", redirect)
		}
		uri, _ := rp.post("/request", rp.authorizationRequest(), "")["request_uri"].(string)
		rp.login(url.Values{"client_id": {rp.id}, "request_uri": {uri}})
	})

	t.Run("pairwise subjects", func(t *testing.T) {
		subject := func(rp *relyingParty) string {
			_, sub := rp.idToken(rp.login(rp.authorizationRequest()), rp.publishedKeys())
			return sub
		}
		a, b := newRelyingParty(t, e, "a", "subject_type=pairwise"), newRelyingParty(t, e, "b", "subject_type=pairwise")
		first, again, other, public := subject(a), subject(a), subject(b), subject(newRelyingParty(t, e, "public"))
		if public != "anna" {
			t.Errorf("public subject = %q, want anna", public)
		}
		if first == public {
			t.Errorf("pairwise subject = %q, want it to differ from the public one", first)
		}
		if again != first {
			t.Errorf("pairwise subject at the second login = %q, want %q", again, first)
		}
		if first == other {
			t.Errorf("two clients got the pairwise subject %q, want different ones", first)
		}
	})

	t.Run("disabled and re-created client", func(t *testing.T) {
		rp := newRelyingParty(t, e, "shop")
		tokens := rp.login(rp.authorizationRequest())
		e.cpctl("client", "update", "shop", "-t", "acme", "--enabled=false")
		rp.wantError(rp.refresh(tokens), "invalid_client")
		e.cpctl("client", "update", "shop", "-t", "acme", "--enabled=true")
		if tokens = rp.refresh(tokens); tokens["error"] != nil {
			t.Errorf("after enabling the client: %v", tokens)
		}

		e.cpctl("client", "delete", "shop", "-t", "acme", "--yes")
		recreated := newRelyingParty(t, e, "shop")
		rp.wantError(rp.refresh(tokens), "invalid_client") // the client still sends the old secret
		recreated.wantError(recreated.refresh(tokens), "invalid_grant")
	})

	t.Run("client settings", func(t *testing.T) {
		rp := newRelyingParty(t, e, "settings", "access_token_ttl=7m", `audience=["https://orders.example"]`)
		request := func(name, value string) map[string]any {
			form := maps.Clone(clientCredentials)
			form.Set(name, value)
			return rp.post("/token", form, "")
		}
		if tokens := request("resource", "https://orders.example"); tokens["expires_in"] != 420.0 || tokens["scope"] != "orders:read" {
			t.Errorf("got %v, want orders:read for 420 seconds", tokens)
		}
		rp.wantError(request("resource", "https://other.example"), "invalid_target")
		rp.wantError(request("scope", "email"), "invalid_scope")

		for _, change := range []struct{ setting, wantError string }{
			{"scopes=[]", "invalid_scope"},
			{"token_endpoint_auth_method=client_secret_post", "invalid_client"},
			{"token_endpoint_auth_method=client_secret_basic", "invalid_scope"},
			{"tls_client_certificate_bound_access_tokens=true", "invalid_client"},
		} {
			e.cpctl("client", "update", rp.id, "-t", "acme", "--set", change.setting)
			rp.wantError(rp.post("/token", clientCredentials, ""), change.wantError)
		}
	})

	t.Run("refresh lifetimes", func(t *testing.T) {
		rp := newRelyingParty(t, e, "lifetimes", "refresh_token_ttl=10h")
		times := func(tokens map[string]any) (issued, expires float64) {
			token := rp.introspect(tokens["refresh_token"])
			issued, _ = token["iat"].(float64)
			expires, _ = token["exp"].(float64)
			return issued, expires
		}
		tokens := rp.login(rp.authorizationRequest())
		login, _ := times(tokens)
		poll.Until(t, live.Patience, "three seconds have passed", func() bool { return time.Now().Unix() >= int64(login)+3 })
		tokens = rp.refresh(tokens)
		if _, expires := times(tokens); expires-login < 35999 || expires-login > 36001 {
			t.Errorf("the refreshed token expires %v seconds after the login, want 10 hours", expires-login)
		}

		e.cpctl("client", "update", rp.id, "-t", "acme", "--set", "refresh_token_idle_ttl=1h")
		if issued, expires := times(rp.refresh(tokens)); expires-issued < 3599 || expires-issued > 3601 {
			t.Errorf("the refreshed token expires after %v seconds, want 1 hour", expires-issued)
		}
	})

	t.Run("key rotation", func(t *testing.T) {
		rp := newRelyingParty(t, e, "rotation")
		cachedKeys := rp.publishedKeys()
		before := rp.login(rp.authorizationRequest())
		e.cpctl("key", "rotate", "-t", "acme", "--emergency", "--reason", "test")
		e.exportKeys()

		after := rp.refresh(before)
		oldKey, _ := rp.idToken(before, rp.publishedKeys())
		newKey, _ := rp.idToken(after, cachedKeys) // the next key was published in advance
		if newKey == oldKey {
			t.Errorf("the key %s still signs", oldKey)
		}
		hinted := rp.authorizationRequest()
		hinted.Set("id_token_hint", before["id_token"].(string))
		rp.login(hinted)

		// A revoked key stops signing even before its successor is exported.
		e.cpctl("key", "revoke", newKey, "-t", "acme", "--reason", "test", "--yes")
		rp.wantError(rp.refresh(after), "temporarily_unavailable")
		e.exportKeys()
		if kid, _ := rp.idToken(rp.refresh(after), rp.publishedKeys()); kid == newKey {
			t.Errorf("the revoked key %s still signs", kid)
		}
	})
}
