//go:build integration && linux

package provider

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"maps"
	"math"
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
)

// This file is the part of TestPeerKeycloak that compares both servers for every client and person.

// knownDifferences lists the facts that the move may add (+) or remove (-). The manual's limits must contain
// limit, and the urgent or general sections of the import's report must match report.
var knownDifferences = []struct{ fact, limit, report string }{
	// Access
	{`.reports service \S+ realm_access.roles=(admin|viewer)`, "rename or add roles", "reports: mapper rename"},
	{`-reports service \S+ groups\b.*`, "roles in other claims", "reports: service account: .*groups"},
	{`\+\S+ \S+ \S+ scope=roles|\+job\S* service \S+ scope=payroll`, "lists every granted scope", "scope payroll: access tokens did not list"},

	// Audiences
	{`\+(kiosk|partner|reports|spa|web|wiki)\S* \S+ \S+ aud=ITSELF`, "its own ID in `aud`", "its own ID in `aud`"},
	{`-\S+\+optional \S+ \S+ aud=ledger-api`, "An optional scope adds no audience", "added the audience ledger-api"},
	{`\+\S+ \S+ \S+ aud is a list`, "`aud` is always a list", ""},

	// Claims
	{`.\S+ service \S+ sub=.*`, "A service's `sub` is its client ID", "client ID as `sub`"},
	{`.job\S* service \S+ email_verified=.*`, "`email_verified` is never true", "job: service account: .*email_verified"},
	{`-\S+ service \S+ acr=.*`, "Its tokens lack `acr`", ""},
	{`-wiki\S* \S+ \S+ site=intranet`, "a client's own mappers", "wiki: protocolMappers: .*site"},
	{`-py \S+ userinfo hr_name=.*`, "only the claims that the SSO sends", "only those that the SSO sends"},
	{`\+\S+ \S+ userinfo (realm|resource)_access\..*`, "Userinfo has roles too", ""},
	{`-\S+ \S+ (access|refreshed|introspection) (sid|allowed-origins)\b.*`, "no `sid` or `allowed-origins`", ""},
	{`-\S+ \S+ introspection (username|iat)=.*`, "lacks `username` and `iat`", ""},
	{`-\S+ \S+ id jti=.*`, "ID tokens have no `jti`", ""},
	{`\+\S+ \S+ \S+ (client_id|nbf|c_hash|client_uid|secret_ref|cpctl_role_aud)\b.*`, "`client_id`, `nbf`, `c_hash`, `client_uid`, `secret_ref` and `cpctl_role_aud`", ""},
}

// facts is a set of lines such as "wiki clerk access aud=account", which name a client, a subject, and something
// that the server gave them. A client's name ends in "+optional" if the request had its optional scopes.
// A value that equals the client's ID is written as ITSELF.
type facts map[string]bool

// volatileClaims differ between two tokens of the same server, so only their presence counts.
var volatileClaims = []string{"exp", "iat", "nbf", "auth_time", "jti", "sid", "at_hash", "c_hash"}

func (f facts) addClaims(prefix string, document page) {
	var claims map[string]any
	must(document.t, json.Unmarshal([]byte(document.want(http.StatusOK).text), &claims))
	if issued, ok := claims["iat"].(float64); ok && claims["active"] == nil {
		claims["minutes"] = math.Round((claims["exp"].(float64) - issued) / 60)
	}
	for name, value := range claims {
		switch {
		case slices.Contains(volatileClaims, name):
			f.add(prefix+name, "*")
		case name == "scope":
			for scope := range strings.FieldsSeq(value.(string)) {
				f.add(prefix+name, scope)
			}
		default:
			f.add(prefix+name, value)
		}
	}
}

func (f facts) add(name string, value any) {
	switch value := value.(type) {
	case map[string]any:
		for field, item := range value {
			f.add(name+"."+field, item)
		}
	case []any:
		f[name+" is a list"] = true
		for _, item := range value {
			f.add(name, item)
		}
	case string:
		if client := name[:strings.IndexAny(name, "+ ")]; value == client {
			value = "ITSELF"
		}
		f[name+"="+value] = true
	default:
		f[fmt.Sprintf("%s=%T(%[2]v)", name, value)] = true
	}
}

type realmClient struct {
	ClientID, ClientAuthenticatorType  string
	PublicClient                       bool
	RedirectURIs, OptionalClientScopes []string
}

// observe requests a token of each client in a realm, for itself and for each person.
func (c *company) observe(t *testing.T, realmJSON string) facts {
	var realm struct {
		Clients []realmClient
		Users   []struct{ Username, ServiceAccountClientID string }
	}
	must(t, json.Unmarshal([]byte(realmJSON), &realm))
	observed := facts{}
	for _, client := range realm.Clients {
		requests := map[string]string{client.ClientID: ""}
		if len(client.OptionalClientScopes) > 0 {
			requests[client.ClientID+"+optional"] = strings.Join(client.OptionalClientScopes, " ")
		}
		for name, scope := range requests {
			form := []string{"grant_type", "client_credentials"}
			if scope != "" { // Keycloak rejects an empty one
				form = append(form, "scope", scope)
			}
			c.addTokens(t, observed, name+" service ", client, c.requestToken(t, client, form...))
			for _, person := range realm.Users {
				if person.ServiceAccountClientID == "" && len(client.RedirectURIs) > 0 {
					c.addTokens(t, observed, name+" "+person.Username+" ", client, c.tryLogin(t, client, person.Username, scope))
				}
			}
		}
	}
	return observed
}

func (c *company) addTokens(t *testing.T, f facts, prefix string, client realmClient, response page) {
	token := response.field("access_token")
	if f.add(prefix+"admitted", token != ""); token == "" {
		return
	}
	f.addClaims(prefix+"access ", payload(t, token))
	introspection := newUser(t, http.DefaultTransport).post(c.endpoints+"/token/introspect", "client_id", "orders-api", "client_secret", realmSecret, "token", token)
	f.addClaims(prefix+"introspection ", introspection)
	if response.field("id_token") != "" {
		f.addClaims(prefix+"id ", response.tokenPart("id_token", 1))
		f.addClaims(prefix+"userinfo ", getWithToken(t, c.endpoints+"/userinfo", token))
	}
	if refreshToken := response.field("refresh_token"); refreshToken != "" {
		f.addClaims(prefix+"refreshed ", c.requestToken(t, client, "grant_type", "refresh_token", "refresh_token", refreshToken).tokenPart("access_token", 1))
	}
}

// requestToken calls the token endpoint with the client's kind of credentials.
func (c *company) requestToken(t *testing.T, client realmClient, pairs ...string) page {
	if client.ClientAuthenticatorType == "client-jwt" {
		signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.RS256, Key: c.key}, nil)
		must(t, err)
		assertion, err := jwt.Signed(signer).Claims(jwt.Claims{
			Issuer: client.ClientID, Subject: client.ClientID, Audience: jwt.Audience{c.server + "/realms/acme"}, ID: rand.Text(),
			IssuedAt: jwt.NewNumericDate(time.Now()), Expiry: jwt.NewNumericDate(time.Now().Add(time.Minute)),
		}).Serialize()
		must(t, err)
		pairs = append(pairs, "client_assertion_type", "urn:ietf:params:oauth:client-assertion-type:jwt-bearer", "client_assertion", assertion)
	} else if !client.PublicClient {
		pairs = append(pairs, "client_secret", realmSecret)
	}
	return newUser(t, http.DefaultTransport).post(c.endpoints+"/token", append(pairs, "client_id", client.ClientID)...)
}

// tryLogin returns the token response of a login, or the page that refuses it.
func (c *company) tryLogin(t *testing.T, client realmClient, person, scope string) page {
	callback := strings.TrimSuffix(client.RedirectURIs[0], "*")
	u := newUserUntil(t, callback)
	result := u.logInAtKeycloak(c.endpoints+"/auth?"+url.Values{
		"client_id": {client.ClientID}, "response_type": {"code"}, "scope": {strings.TrimSpace("openid " + scope)}, "redirect_uri": {callback},
		"code_challenge": {oauth2.S256ChallengeFromVerifier(u.verifier)}, "code_challenge_method": {"S256"},
	}.Encode(), person)
	if !strings.HasPrefix(result.address, callback) {
		return result
	}
	return c.requestToken(t, client, "grant_type", "authorization_code", "code", result.parameter("code"), "redirect_uri", callback, "code_verifier", u.verifier)
}

// compareFacts fails for a difference that is not announced, and for a known difference that no longer occurs.
func compareFacts(t *testing.T, before, after facts, report string) {
	all, differences := maps.Clone(before), []string{}
	maps.Copy(all, after)
	for _, fact := range slices.Sorted(maps.Keys(all)) {
		if !after[fact] {
			differences = append(differences, "-"+fact)
		} else if !before[fact] {
			differences = append(differences, "+"+fact)
		}
	}
	t.Logf("%d of %d facts differ", len(differences), len(all))
	for _, token := range []string{"job service access", "job service introspection", "web clerk access", "web clerk refreshed"} {
		if fact := token + " azp=ITSELF"; !before[fact] || !after[fact] {
			t.Errorf("%q is %t at Keycloak and %t at the provider, want true at both", fact, before[fact], after[fact])
		}
	}

	_, limits, _ := strings.Cut(readFile(t, "../../docs/tokens/keycloak.md"), "\n## Limits\n")
	for _, known := range knownDifferences {
		matches := regexp.MustCompile("^(" + known.fact + ")$").MatchString
		if !slices.ContainsFunc(differences, matches) {
			t.Errorf("no difference matches %s", known.fact)
		}
		if !strings.Contains(limits, known.limit) {
			t.Errorf("the manual's limits lack %q", known.limit)
		}
		if !regexp.MustCompile(known.report).MatchString(report) {
			t.Errorf("the report does not match %s:\n%s", known.report, report)
		}
		differences = slices.DeleteFunc(differences, matches)
	}
	if len(differences) > 0 {
		t.Errorf("the manual's limits omit these differences:\n%s", strings.Join(differences, "\n"))
	}
}
