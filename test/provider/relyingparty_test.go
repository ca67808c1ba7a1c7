//go:build integration && linux

package provider

import (
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"maps"
	"net/http"
	"net/url"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
)

// openIDProvider is a running cpctl-provider. It has two clients, named after their authentication methods:
// client_secret_basic and client_secret_post.
type openIDProvider struct {
	*replica
	sso     *fakeSSO
	secrets map[string]string
}

func startOpenIDProvider(t *testing.T) *openIDProvider {
	w := newWorld(t, 1)
	op := &openIDProvider{sso: w.sso, secrets: map[string]string{}}

	// The conformance plans need RS256, and clients that may omit PKCE.
	w.cpctl("tenant", "update", "acme", "--set", "key_policy.alg=RS256", "--set", "oauth_policy.require_pkce=false")
	for range 2 { // the first rotation activates the next key, which has the old algorithm
		w.cpctl("key", "rotate", "-t", "acme", "--emergency", "--reason", "conformance")
	}
	for _, method := range []string{"client_secret_basic", "client_secret_post"} {
		secretFile := filepath.Join(w.Dir, method)
		w.cpctl("client", "create", method, "-t", "acme", "--secret-out", secretFile,
			"--set", "token_endpoint_auth_method="+method, "--set", "require_pkce=false",
			"--set", `grant_types=["authorization_code", "refresh_token"]`,
			"--set", `scopes=["openid", "profile", "email", "address", "phone", "offline_access"]`,
			"--add", "redirect_uris="+appCallback, "--add", "post_logout_redirect_uris="+appAfterLogout)
		op.secrets[method] = strings.TrimSpace(readFile(t, secretFile))
	}
	op.replica = startReplica(t, w.newMirror()...)
	return op
}

// completeProfile is a user who has every standard claim, and has just authenticated.
func completeProfile() ssoLogin {
	claims := map[string]any{
		"updated_at": 1, "address": map[string]string{"country": "US"}, "phone_number": "+1 555 0100", "phone_number_verified": true,
	}
	for name := range strings.FieldsSeq(scopeClaims["profile"]) {
		if claims[name] == nil {
			claims[name] = "the " + name
		}
	}
	return ssoLogin{idToken: map[string]any{"auth_time": time.Now().Unix()}, userinfo: claims}
}

// relyingParty is an OpenID Connect client with a user's browser. It finds the provider's endpoints
// by discovery, and validates every response.
type relyingParty struct {
	*user
	op       *openIDProvider
	metadata map[string]any
	clientID string
	verifier string // for PKCE; may be empty
}

func (op *openIDProvider) newRelyingParty(t *testing.T) *relyingParty {
	rp := &relyingParty{user: newUser(t, op), op: op, clientID: "client_secret_basic"}
	rp.decode(rp.send(http.MethodGet, issuer+"/.well-known/openid-configuration", "", nil), http.StatusOK, &rp.metadata)
	return rp
}

func (rp *relyingParty) check(ok bool, format string, args ...any) {
	rp.t.Helper()
	if !ok {
		rp.t.Fatalf(format, args...)
	}
}

func (rp *relyingParty) must(err error) {
	rp.t.Helper()
	rp.check(err == nil, "%v", err)
}

func (rp *relyingParty) endpoint(field string) string {
	address, _ := rp.metadata[field].(string)
	return address
}

// offers reports whether a list in the metadata contains a value.
func (rp *relyingParty) offers(field, value string) bool {
	list, _ := rp.metadata[field].([]any)
	return slices.Contains(list, any(value))
}

// response is the response to a request that the client sends itself.
type response struct {
	page
	header http.Header
}

// backChannel returns an HTTP client without the browser's cookies.
func (rp *relyingParty) backChannel() *http.Client { return &http.Client{Transport: rp.op} }

func (rp *relyingParty) send(method, address, authorization string, form url.Values) response {
	rp.t.Helper()
	request, err := http.NewRequest(method, address, strings.NewReader(form.Encode()))
	rp.must(err)
	if form != nil {
		request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	}
	if authorization != "" {
		request.Header.Set("Authorization", authorization)
	}
	res, err := rp.backChannel().Do(request)
	p := rp.read(res, err)
	return response{p, res.Header}
}

func (rp *relyingParty) decode(r response, status int, into any) {
	rp.t.Helper()
	mediaType, _, _ := strings.Cut(r.header.Get("Content-Type"), ";")
	isJSON := mediaType == "application/json" || mediaType == "application/jwk-set+json"
	rp.check(r.status == status && isJSON, "want JSON with status %d, got %+v", status, r)
	rp.must(json.Unmarshal([]byte(r.text), into))
}

// request returns an authorization request. The parameters in query replace the defaults, and an
// empty value removes a parameter.
func (rp *relyingParty) request(query string) url.Values {
	request := url.Values{
		"client_id": {rp.clientID}, "redirect_uri": {appCallback}, "response_type": {"code"}, "scope": {"openid"},
		"state": {strings.Repeat(rand.Text(), 5)}, "nonce": {rand.Text()},
	}
	changes, err := url.ParseQuery(query)
	rp.must(err)
	for name, values := range changes {
		if request[name] = values; values[0] == "" {
			request.Del(name)
		}
	}
	return request
}

func (rp *relyingParty) open(request url.Values) page {
	rp.t.Helper()
	return rp.get(rp.endpoint("authorization_endpoint") + "?" + request.Encode())
}

// wantRedirect checks that the browser was sent to uri, and returns the parameters.
func (rp *relyingParty) wantRedirect(p page, uri string) url.Values {
	rp.t.Helper()
	target, query, _ := strings.Cut(p.address, "?")
	rp.check(target == uri, "want a redirect to %s, got %d at %s", uri, p.status, p.address)
	parameters, err := url.ParseQuery(query)
	rp.must(err)
	return parameters
}

// callback validates an authorization response, and returns its parameters.
func (rp *relyingParty) callback(request url.Values, p page) url.Values {
	rp.t.Helper()
	parameters := rp.wantRedirect(p, appCallback)
	rp.check(parameters.Get("state") == request.Get("state") && parameters.Get("iss") == issuer, "wrong state or iss in %v", parameters)
	return parameters
}

// errorDescription matches the characters that RFC 6749 section 5.2 allows.
var errorDescription = regexp.MustCompile(`^[ !#-\[\]-~]*$`)

// wantError checks that a request results in an error response, without showing a page.
func (rp *relyingParty) wantError(request url.Values, code string) {
	rp.t.Helper()
	parameters := rp.callback(request, rp.open(request))
	rp.check(parameters.Get("error") == code && errorDescription.MatchString(parameters.Get("error_description")), "want %s, got %v", code, parameters)
	for name := range parameters {
		rp.check(slices.Contains([]string{"error", "error_description", "state", "iss"}, name), "the error response has the parameter %s", name)
	}
}

// wantErrorPage checks that the provider shows an error instead of redirecting.
func (rp *relyingParty) wantErrorPage(p page, text string) {
	rp.t.Helper()
	rp.check(p.status == http.StatusBadRequest && strings.HasPrefix(p.address, issuer), "want an error page, got %d at %s", p.status, p.address)
	p.want(http.StatusBadRequest, text)
}

func (rp *relyingParty) wantInvalidGrant(r response) {
	rp.t.Helper()
	var body map[string]string
	rp.decode(r, http.StatusBadRequest, &body)
	rp.check(body["error"] == "invalid_grant" && errorDescription.MatchString(body["error_description"]), "want invalid_grant, got %v", body)
}

// tokens is a validated token response.
type tokens struct {
	AccessToken  string `json:"access_token"`
	RefreshToken string `json:"refresh_token"`
	IDToken      string `json:"id_token"`
	TokenType    string `json:"token_type"`
	ExpiresIn    int    `json:"expires_in"`

	claims     map[string]any // the ID token's claims
	authTime   int64
	code       string
	visitedSSO bool
}

// logIn runs the authorization code flow. See [relyingParty.request] for query.
func (rp *relyingParty) logIn(query string) tokens {
	rp.t.Helper()
	request := rp.request(query)
	return rp.finishLogin(request, rp.open(request))
}

// finishLogin fills in any pages from p onward, redeems the code, and uses the access token.
func (rp *relyingParty) finishLogin(request url.Values, p page) tokens {
	rp.t.Helper()
	visitedSSO := strings.HasPrefix(p.address, rp.op.sso.URL)
	if visitedSSO {
		p = rp.get(rp.op.sso.authenticate(p, completeProfile()))
	}
	if strings.Contains(p.text, "Allow access?") {
		p = rp.post(p.address, "answer", "yes")
	}
	parameters := rp.callback(request, p)
	rp.check(parameters.Has("code") && !parameters.Has("error"), "want a code, got %v", parameters)

	login := rp.checkTokens(rp.exchangeCode(parameters.Get("code")))
	login.code, login.visitedSSO = parameters.Get("code"), visitedSSO
	nonce, hasNonce := login.claims["nonce"].(string)
	rp.check(nonce == request.Get("nonce") && hasNonce == request.Has("nonce"), "the ID token has the nonce %q", nonce)
	rp.userinfo(login)
	return login
}

func (rp *relyingParty) exchangeCode(code string) response {
	rp.t.Helper()
	form := url.Values{"grant_type": {"authorization_code"}, "code": {code}, "redirect_uri": {appCallback}}
	if rp.verifier != "" {
		form.Set("code_verifier", rp.verifier)
	}
	return rp.exchange(form)
}

// exchange sends an authenticated request to the token endpoint.
func (rp *relyingParty) exchange(parameters url.Values) response {
	rp.t.Helper()
	form, secret := maps.Clone(parameters), rp.op.secrets[rp.clientID]
	var authorization string
	if rp.clientID == "client_secret_post" {
		form.Set("client_id", rp.clientID)
		form.Set("client_secret", secret)
	} else {
		authorization = "Basic " + base64.StdEncoding.EncodeToString([]byte(rp.clientID+":"+url.QueryEscape(secret)))
	}
	return rp.send(http.MethodPost, rp.endpoint("token_endpoint"), authorization, form)
}

// checkTokens validates a token response and its ID token (OpenID Connect Core section 3.1.3).
func (rp *relyingParty) checkTokens(r response) (t tokens) {
	rp.t.Helper()
	rp.decode(r, http.StatusOK, &t)
	rp.check(strings.Contains(r.header.Get("Cache-Control"), "no-store"), "the token response may be cached")
	rp.check(strings.EqualFold(t.TokenType, "Bearer") && t.ExpiresIn > 0, "the token response is %s", r.text)

	ctx := oidc.ClientContext(rp.t.Context(), rp.backChannel())
	verifier := oidc.NewVerifier(issuer, oidc.NewRemoteKeySet(ctx, rp.endpoint("jwks_uri")), &oidc.Config{ClientID: rp.clientID})
	idToken, err := verifier.Verify(ctx, t.IDToken) // checks the signature, iss, aud, exp and nbf
	rp.must(err)
	rp.must(idToken.VerifyAccessToken(t.AccessToken))
	rp.must(idToken.Claims(&t.claims))
	authTime, _ := t.claims["auth_time"].(float64)
	t.authTime = int64(authTime)
	for _, at := range []time.Time{idToken.IssuedAt, time.Unix(t.authTime, 0)} {
		rp.check(time.Since(at).Abs() < 5*time.Minute, "iat or auth_time is not recent: %v", t.claims)
	}
	rp.check(idToken.Subject == "corp|u1" && t.claims["azp"] == rp.clientID, "wrong sub or azp in %v", t.claims)
	return t
}

func (rp *relyingParty) userinfo(login tokens) map[string]any {
	rp.t.Helper()
	return rp.checkUserinfo(login, rp.send(http.MethodGet, rp.endpoint("userinfo_endpoint"), "Bearer "+login.AccessToken, nil))
}

// checkUserinfo checks the subject of a userinfo response and the types of its claims, and returns them.
func (rp *relyingParty) checkUserinfo(login tokens, r response) (claims map[string]any) {
	rp.t.Helper()
	rp.decode(r, http.StatusOK, &claims)
	rp.check(claims["sub"] == login.claims["sub"], "userinfo has the subject %v", claims["sub"])
	for name, value := range claims {
		var ok bool
		switch name {
		case "email_verified", "phone_number_verified":
			_, ok = value.(bool)
		case "updated_at":
			seconds, _ := value.(float64)
			ok = seconds > 0 && seconds <= float64(time.Now().Unix())
		case "address":
			fields, _ := value.(map[string]any)
			ok = len(fields) > 0
		default:
			text, _ := value.(string)
			ok = text != ""
		}
		rp.check(ok, "the claim %s is %#v", name, value)
	}
	return claims
}
