//go:build integration && linux

package provider

import (
	"crypto/rand"
	"crypto/rsa"
	"encoding/base64"
	"encoding/json"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
	"golang.org/x/oauth2"

	"github.com/cpctl/cpctl/test/support/long"
)

// TestProviderPassesOpenIDConformancePlans reimplements three test plans of the OpenID Foundation's conformance suite, with
// discovery and static clients. Each subtest has the name of the suite's test. What the suite reports
// as a warning is an error here, except where a comment says otherwise.
func TestProviderPassesOpenIDConformancePlans(t *testing.T) {
	t.Parallel()
	op := startOpenIDProvider(t)
	run := func(name string, plan []planTest) {
		t.Run(name, func(t *testing.T) {
			for _, test := range plan {
				t.Run(test.name, func(t *testing.T) { test.run(op.newRelyingParty(t)) })
			}
		})
	}
	run("oidcc-config-certification-test-plan", configPlan)
	run("oidcc-basic-certification-test-plan", basicPlan)
	run("oidcc-rp-initiated-logout-certification-test-plan", logoutPlan)
}

type planTest struct {
	name string
	run  func(*relyingParty)
}

var configPlan = []planTest{
	{"oidcc-discovery-endpoint-verification", func(rp *relyingParty) {
		rp.check(rp.metadata["issuer"] == issuer, "the issuer is %v", rp.metadata["issuer"])
		rp.checkEndpoints("authorization_endpoint", "token_endpoint", "userinfo_endpoint", "jwks_uri")
		for field, value := range map[string]string{
			"response_types_supported": "code", "subject_types_supported": "public", "id_token_signing_alg_values_supported": "RS256",
			"grant_types_supported": "authorization_code", "scopes_supported": "openid", "claims_supported": "sub",
			"token_endpoint_auth_methods_supported": "client_secret_basic", "code_challenge_methods_supported": "S256",
		} {
			rp.check(rp.offers(field, value), "%s lacks %s", field, value)
		}
		for field, value := range rp.metadata {
			if strings.HasSuffix(field, "_parameter_supported") {
				_, ok := value.(bool)
				rp.check(ok, "%s is not a boolean", field)
			} else if strings.HasSuffix(field, "_supported") {
				list, _ := value.([]any)
				rp.check(len(list) > 0, "%s is not a list with elements", field)
			}
		}

		var set jose.JSONWebKeySet
		rp.decode(rp.send(http.MethodGet, rp.endpoint("jwks_uri"), "", nil), http.StatusOK, &set)
		rp.check(len(set.Keys) > 0, "there are no keys")
		for _, key := range set.Keys {
			rp.check(key.Valid() && key.IsPublic(), "key %q is not a valid public key", key.KeyID)
			rp.check(key.KeyID != "" && len(set.Key(key.KeyID)) == 1, "the key ID %q is not unique", key.KeyID)
		}
	}},
}

var basicPlan = []planTest{
	{"oidcc-server", func(rp *relyingParty) {
		login := rp.logIn("")
		rp.check(len(login.code) >= 16, "the code %q has fewer than 128 bits", login.code)
		standard := strings.Fields("iss sub aud exp iat nbf jti auth_time nonce acr amr azp at_hash c_hash sid")
		for claim := range login.claims {
			rp.check(slices.Contains(standard, claim), "the ID token has the claim %s, which was not requested", claim)
		}
	}},
	{"oidcc-response-type-missing", func(rp *relyingParty) {
		rp.wantError(rp.request("response_type="), "invalid_request")
	}},
	{"oidcc-idtoken-signature", func(rp *relyingParty) {
		signed, err := jose.ParseSignedCompact(rp.logIn("").IDToken, []jose.SignatureAlgorithm{jose.RS256})
		rp.check(err == nil && signed.Signatures[0].Header.KeyID != "", "the ID token is not signed with RS256 and a key ID: %v", err)
	}},
	{"oidcc-idtoken-unsigned", func(rp *relyingParty) {
		rp.check(!rp.offers("id_token_signing_alg_values_supported", "none"), "the provider offers unsigned ID tokens")
		rp.t.Skip("the plan does not require unsigned ID tokens")
	}},
	{"oidcc-userinfo-get", func(rp *relyingParty) { rp.userinfo(rp.logIn("")) }},
	{"oidcc-userinfo-post-header", func(rp *relyingParty) {
		login := rp.logIn("")
		rp.checkUserinfo(login, rp.send(http.MethodPost, rp.endpoint("userinfo_endpoint"), "Bearer "+login.AccessToken, nil))
	}},
	{"oidcc-userinfo-post-body", func(rp *relyingParty) {
		login := rp.logIn("")
		rp.checkUserinfo(login, rp.send(http.MethodPost, rp.endpoint("userinfo_endpoint"), "", url.Values{"access_token": {login.AccessToken}}))
	}},
	{"oidcc-ensure-request-without-nonce-succeeds-for-code-flow", logsInWith("nonce=")},
	{"oidcc-scope-profile", returnsClaimsOf("openid profile")},
	{"oidcc-scope-email", returnsClaimsOf("openid email")},
	{"oidcc-scope-address", returnsClaimsOf("openid address")},
	{"oidcc-scope-phone", returnsClaimsOf("openid phone")},
	{"oidcc-scope-all", returnsClaimsOf("openid address email phone profile")},
	{"oidcc-alternate-happy-flow", func(rp *relyingParty) {
		request := rp.request("scope=email+openid")
		parameters := strings.Split(request.Encode(), "&")
		slices.Reverse(parameters)
		login := rp.finishLogin(request, rp.get(rp.endpoint("authorization_endpoint")+"?"+strings.Join(parameters, "&")))
		rp.check(rp.userinfo(login)["email"] != nil, "userinfo has no email")
	}},
	{"oidcc-display-page", logsInWith("display=page")},
	{"oidcc-display-popup", logsInWith("display=popup")},
	{"oidcc-prompt-login", func(rp *relyingParty) { rp.checkNewLogin(time.Second, "prompt=login") }},
	{"oidcc-prompt-none-not-logged-in", func(rp *relyingParty) { rp.checkLoggedOut() }},
	{"oidcc-prompt-none-logged-in", func(rp *relyingParty) { rp.checkSameLogin(rp.logIn(""), "prompt=none") }},
	{"oidcc-max-age-1", func(rp *relyingParty) { rp.checkNewLogin(2*time.Second, "max_age=1") }},
	{"oidcc-max-age-10000", func(rp *relyingParty) { rp.checkSameLogin(rp.logIn("max_age=15000"), "max_age=10000") }},
	{"oidcc-ensure-request-with-unknown-parameter-succeeds", logsInWith("extra=foobar")},
	{"oidcc-id-token-hint", func(rp *relyingParty) {
		first := rp.logIn("")
		rp.checkSameLogin(first, "prompt=none&id_token_hint="+first.IDToken)
	}},
	{"oidcc-login-hint", func(rp *relyingParty) {
		request := rp.request("login_hint=anna@acme.example")
		rp.finishLogin(request, rp.open(request).want(http.StatusSeeOther, "login_hint=anna%40acme.example"))
	}},
	{"oidcc-ui-locales", logsInWith("ui_locales=se")},
	{"oidcc-claims-locales", logsInWith("claims_locales=se")},
	{"oidcc-ensure-request-with-acr-values-succeeds", func(rp *relyingParty) {
		// The suite warns if acr is missing. The provider must not claim a level that the SSO did not confirm.
		acr := rp.logIn("acr_values=1+2").claims["acr"]
		rp.check(acr == nil, "the ID token claims the level %v", acr)
	}},
	{"oidcc-codereuse", func(rp *relyingParty) { rp.checkCodeReuse(0) }},
	{"oidcc-codereuse-30seconds", func(rp *relyingParty) { long.Test(rp.t); rp.checkCodeReuse(30 * time.Second) }},
	{"oidcc-ensure-registered-redirect-uri", func(rp *relyingParty) {
		rp.wantErrorPage(rp.open(rp.request("redirect_uri="+appCallback+"/other")), "redirect URI is not registered")
	}},
	{"oidcc-ensure-post-request-succeeds", func(rp *relyingParty) {
		request := rp.request("")
		rp.finishLogin(request, rp.read(rp.PostForm(rp.endpoint("authorization_endpoint"), request)))
	}},
	{"oidcc-server-client-secret-post", func(rp *relyingParty) {
		rp.check(rp.offers("token_endpoint_auth_methods_supported", "client_secret_post"), "client_secret_post is not offered")
		rp.clientID = "client_secret_post"
		rp.logIn("")
	}},
	{"oidcc-request-uri-unsigned-supported-correctly-or-rejected-as-unsupported", func(rp *relyingParty) {
		rp.check(rp.metadata["request_uri_parameter_supported"] == false, "the provider offers request_uri")
		rp.wantError(rp.request("request_uri=https://app.acme.test/request.jwt"), "request_uri_not_supported")
	}},
	{"oidcc-unsigned-request-object-supported-correctly-or-rejected-as-unsupported", func(rp *relyingParty) {
		rp.check(rp.metadata["request_parameter_supported"] != true, "the provider offers request objects")
		rp.wantError(rp.withRequestObject(rp.request("")), "request_not_supported")
	}},
	{"oidcc-claims-essential", func(rp *relyingParty) {
		// The suite warns if userinfo lacks the name. The provider does not offer the claims parameter.
		login := rp.logIn("claims=" + url.QueryEscape(`{"userinfo": {"name": {"essential": true}}}`))
		rp.check(login.claims["name"] == nil, "the ID token has the name")
		rp.check(rp.metadata["claims_parameter_supported"] != true || rp.userinfo(login)["name"] != nil, "userinfo has no name")
	}},
	{"oidcc-ensure-request-object-with-redirect-uri", func(rp *relyingParty) {
		request := rp.withRequestObject(rp.request(""))
		request.Set("redirect_uri", appCallback+"_invalid")
		rp.wantErrorPage(rp.open(request), "redirect URI is not registered")
	}},
	{"oidcc-refresh-token", func(rp *relyingParty) {
		rp.check(rp.offers("grant_types_supported", "refresh_token") && rp.offers("scopes_supported", "offline_access"), "refresh tokens are not offered")
		refresh := url.Values{"grant_type": {"refresh_token"}, "scope": {"openid offline_access"}}
		for _, rp.clientID = range []string{"client_secret_basic", "client_secret_post"} {
			first := rp.logIn("scope=openid+offline_access&prompt=consent")
			rp.check(regexp.MustCompile(`^[ -~]{16,}$`).MatchString(first.RefreshToken), "the refresh token is %q", first.RefreshToken)
			time.Sleep(time.Second) // iat has a resolution of one second

			refresh.Set("refresh_token", first.RefreshToken)
			second := rp.checkTokens(rp.exchange(refresh))
			rp.check(second.AccessToken != first.AccessToken && second.claims["iat"] != first.claims["iat"], "the tokens are not new")
			for _, claim := range []string{"iss", "sub", "aud", "azp", "auth_time"} {
				rp.check(toJSON(rp.t, first.claims[claim]) == toJSON(rp.t, second.claims[claim]), "the refresh changed %s", claim)
			}
			rp.userinfo(second)
		}
		rp.clientID = "client_secret_basic" // send the other client's refresh token
		rp.wantInvalidGrant(rp.exchange(refresh))
	}},
	{"oidcc-ensure-request-with-valid-pkce-succeeds", func(rp *relyingParty) {
		rp.verifier = oauth2.GenerateVerifier()
		rp.logIn("code_challenge_method=S256&code_challenge=" + oauth2.S256ChallengeFromVerifier(rp.verifier))
	}},
}

const (
	appAfterLogout = "https://app.example/logged-out"
	logoutState    = `a1!"#$%&'()*,-./:<=>?@[\]^_{|}~`
)

var logoutPlan = []planTest{
	{"oidcc-rp-initiated-logout-discovery-endpoint-verification", func(rp *relyingParty) { rp.checkEndpoints("end_session_endpoint") }},
	{"oidcc-rp-initiated-logout", func(rp *relyingParty) {
		query := rp.wantRedirect(rp.logOut(rp.logoutRequest()), appAfterLogout)
		rp.check(len(query) == 1 && query.Get("state") == logoutState, "the parameters are %v", query)
		rp.checkLoggedOut()
	}},
	{"oidcc-rp-initiated-logout-bad-post-logout-redirect-uri", rejectsLogoutTo("https://app.example/other")},
	{"oidcc-rp-initiated-logout-modified-id-token-hint", func(rp *relyingParty) {
		request := rp.logoutRequest()
		request.Set("id_token_hint", unsignedJWT(rp.payload(request.Get("id_token_hint"))))
		rp.checkHintIgnored(request)
	}},
	{"oidcc-rp-initiated-logout-no-id-token-hint", logsOutAfterConfirmation("id_token_hint")},
	{"oidcc-rp-initiated-logout-no-params", logsOutAfterConfirmation("id_token_hint", "post_logout_redirect_uri", "state")},
	{"oidcc-rp-initiated-logout-no-post-logout-redirect-uri", func(rp *relyingParty) {
		rp.logOut(rp.logoutRequest("post_logout_redirect_uri")).want(http.StatusOK, issuer, "You are logged out")
		rp.checkLoggedOut()
	}},
	{"oidcc-rp-initiated-logout-no-state", func(rp *relyingParty) {
		query := rp.wantRedirect(rp.logOut(rp.logoutRequest("state")), appAfterLogout)
		rp.check(len(query) == 0, "the parameters are %v", query)
		rp.checkLoggedOut()
	}},
	{"oidcc-rp-initiated-logout-only-state", logsOutAfterConfirmation("id_token_hint", "post_logout_redirect_uri")},
	{"oidcc-rp-initiated-logout-query-added-to-post-logout-redirect-uri", rejectsLogoutTo(appAfterLogout + "?foo=bar")},
	{"oidcc-rp-initiated-logout-bad-id-token-hint", func(rp *relyingParty) {
		// The hint has the same claims and key ID as the real one, but another key signs it.
		request := rp.logoutRequest()
		hint, err := jose.ParseSignedCompact(request.Get("id_token_hint"), []jose.SignatureAlgorithm{jose.RS256})
		rp.must(err)
		key, err := rsa.GenerateKey(rand.Reader, 2048)
		rp.must(err)
		signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.RS256, Key: jose.JSONWebKey{Key: key, KeyID: hint.Signatures[0].Header.KeyID}},
			new(jose.SignerOptions).WithType("JWT"))
		rp.must(err)
		var claims map[string]any
		rp.must(json.Unmarshal(hint.UnsafePayloadWithoutVerification(), &claims))
		forged, err := jwt.Signed(signer).Claims(claims).Serialize()
		rp.must(err)
		request.Set("id_token_hint", forged)
		rp.checkHintIgnored(request)
	}},
}

func logsInWith(query string) func(*relyingParty) {
	return func(rp *relyingParty) { rp.check(rp.logIn(query).visitedSSO, "the user was not sent to the SSO") }
}

// scopeClaims lists the claims of each scope (OpenID Connect Core section 5.4).
var scopeClaims = map[string]string{
	"openid":  "sub",
	"profile": "name family_name given_name middle_name nickname preferred_username profile picture website gender birthdate zoneinfo locale updated_at",
	"email":   "email email_verified",
	"address": "address",
	"phone":   "phone_number phone_number_verified",
}

func returnsClaimsOf(scopes string) func(*relyingParty) {
	return func(rp *relyingParty) {
		var want []string
		for scope := range strings.FieldsSeq(scopes) {
			rp.check(rp.offers("scopes_supported", scope), "the scope %s is not offered", scope)
			want = append(want, strings.Fields(scopeClaims[scope])...)
		}
		slices.Sort(want)
		login := rp.logIn("scope=" + url.QueryEscape(scopes))
		got := slices.Sorted(maps.Keys(rp.userinfo(login)))
		rp.check(slices.Equal(got, want), "userinfo has %v, want %v", got, want)
		for _, claim := range want {
			// The suite warns about the claims of email and profile in the ID token, but many applications need them there.
			onlyInUserinfo := claim == "address" || strings.HasPrefix(claim, "phone")
			rp.check(onlyInUserinfo == (login.claims[claim] == nil), "the ID token's %s is %v", claim, login.claims[claim])
		}
	}
}

func rejectsLogoutTo(uri string) func(*relyingParty) {
	return func(rp *relyingParty) {
		request := rp.logoutRequest()
		request.Set("post_logout_redirect_uri", uri)
		rp.checkHintIgnored(request)
	}
}

func logsOutAfterConfirmation(omitted ...string) func(*relyingParty) {
	return func(rp *relyingParty) {
		question := rp.logOut(rp.logoutRequest(omitted...)).want(http.StatusOK, "Log out?")
		rp.post(question.address, "answer", "yes").want(http.StatusOK, issuer, "You are logged out")
		rp.checkLoggedOut()
	}
}

// checkEndpoints checks that the metadata has the required endpoints, and that all endpoints use https.
func (rp *relyingParty) checkEndpoints(required ...string) {
	rp.t.Helper()
	for field := range rp.metadata {
		if strings.HasSuffix(field, "_endpoint") {
			required = append(required, field)
		}
	}
	for _, field := range required {
		rp.check(strings.HasPrefix(rp.endpoint(field), "https://"), "%s is %v", field, rp.metadata[field])
	}
}

// checkNewLogin checks that a request makes a user log in again when the last login has the given age.
func (rp *relyingParty) checkNewLogin(age time.Duration, query string) {
	rp.t.Helper()
	first := rp.logIn("")
	time.Sleep(age)
	second := rp.logIn(query)
	rp.check(second.visitedSSO && second.authTime > first.authTime, "the user did not log in again: %v and %v", first.claims, second.claims)
}

// checkSameLogin checks that a request uses the session of an earlier login.
func (rp *relyingParty) checkSameLogin(first tokens, query string) {
	rp.t.Helper()
	time.Sleep(time.Until(time.Unix(first.authTime+1, 0))) // so that a new auth_time would differ
	request := rp.request(query)
	result := rp.open(request)
	rp.wantRedirect(result, appCallback)
	second := rp.finishLogin(request, result)
	rp.check(second.authTime == first.authTime, "auth_time changed from %d to %d", first.authTime, second.authTime)
}

func (rp *relyingParty) checkCodeReuse(delay time.Duration) {
	rp.t.Helper()
	login := rp.logIn("")
	time.Sleep(delay)
	rp.userinfo(login)
	rp.wantInvalidGrant(rp.exchangeCode(login.code))
	response := rp.send(http.MethodGet, rp.endpoint("userinfo_endpoint"), "Bearer "+login.AccessToken, nil)
	rp.check(response.status == http.StatusUnauthorized, "the first access token got %d after the code was reused", response.status)
}

func (rp *relyingParty) checkLoggedOut() {
	rp.t.Helper()
	rp.wantError(rp.request("prompt=none"), "login_required")
}

// checkHintIgnored checks that the user is asked, and is not redirected afterward.
func (rp *relyingParty) checkHintIgnored(request url.Values) {
	rp.t.Helper()
	question := rp.logOut(request).want(http.StatusOK, "Log out?")
	rp.logIn("prompt=none")
	rp.post(question.address, "answer", "yes").want(http.StatusOK, issuer, "You are logged out")
}

// logoutRequest logs in, and returns a valid logout request without the omitted parameters.
func (rp *relyingParty) logoutRequest(omitted ...string) url.Values {
	rp.t.Helper()
	request := url.Values{"id_token_hint": {rp.logIn("").IDToken}, "post_logout_redirect_uri": {appAfterLogout}, "state": {logoutState}}
	for _, name := range omitted {
		request.Del(name)
	}
	return request
}

func (rp *relyingParty) logOut(request url.Values) page {
	rp.t.Helper()
	return rp.get(rp.endpoint("end_session_endpoint") + "?" + request.Encode())
}

// withRequestObject adds a request object with the same parameters to a request.
func (rp *relyingParty) withRequestObject(request url.Values) url.Values {
	object := map[string]string{}
	for name := range request {
		object[name] = request.Get(name)
	}
	request.Set("request", unsignedJWT([]byte(toJSON(rp.t, object))))
	return request
}

func toJSON(t testing.TB, value any) string {
	text, err := json.Marshal(value)
	must(t, err)
	return string(text)
}

func unsignedJWT(payload []byte) string {
	return base64.RawURLEncoding.EncodeToString([]byte(`{"alg":"none"}`)) + "." + base64.RawURLEncoding.EncodeToString(payload) + "."
}

func (rp *relyingParty) payload(token string) []byte {
	payload, err := base64.RawURLEncoding.DecodeString(strings.Split(token, ".")[1])
	rp.must(err)
	return payload
}
