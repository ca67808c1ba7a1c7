package convert

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/pkg/store"
)

var now = time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)

func convert(format string, documents ...string) (*Result, error) {
	var all []json.RawMessage
	for _, document := range documents {
		all = append(all, json.RawMessage(document))
	}
	return Convert([]File{{Name: "export.json", Documents: all}}, Options{Format: format, Tenant: "acme", Now: now})
}

func TestFormatsAreRecognized(t *testing.T) {
	for document, format := range map[string]string{
		`{"realm":"Shop","clients":[{"clientId":"web"}]}`:                                                              "keycloak",
		`{"clientId":"web","publicClient":true}`:                                                                       "keycloak",
		`{"client_id":"web","scope":"openid","redirect_uris":["https://a.example/cb"]}`:                                "hydra",
		`{"client_id":"web","public":true,"authorization_policy":"one_factor","redirect_uris":["https://a.example/"]}`: "authelia",
		`{"issuer":"https://a.example","staticClients":[{"id":"web","redirectURIs":["https://a.example/cb"]}]}`:        "dex",
		`{"client_id":"web","name":"Web","callbacks":["https://a.example/cb"],"jwt_configuration":{"alg":"RS256"}}`:    "auth0",
		`{"secrets":{},"clients":[{"client_id":"web","client_auth_method":"none"}]}`:                                   "other",
		`{"clients":[{"client_id":"web","authorization_policy":"one_factor"}]}`:                                        "authelia",
		`{"id":"web","name":"Web","redirectURIs":["https://a.example/cb"]}`:                                            "dex",
		`{"client_id":"web","redirect_uris":["https://a.example/cb"]}`:                                                 "hydra",
		`{"clients":[{"client_id":"web","scope":"openid","grant_types":["client_credentials"]}]}`:                      "hydra",
		`{"id":"web","name":"Web","secret":"a secret","redirectURIs":["https://a.example/cb"]}`:                        "dex",
		`{"ClientId":"web","AllowedGrantTypes":["authorization_code"],"RedirectUris":["https://a.example/cb"]}`:        "other",
	} {
		if r, err := convert("", document); err != nil || r.Format != format {
			t.Errorf("%s: %v, %v, want %s", document, r, err, format)
		}
	}
}

func TestConvertFindsClientsInTheOutputOfTools(t *testing.T) {
	for _, document := range []string{
		`{"kind":"List","items":[{"apiVersion":"dex.coreos.com/v1","kind":"OAuth2Client","metadata":{"name":"x"},"id":"a","secret":"s","redirectURIs":["https://a.example/cb"]}]}`,
		`{"kind":"List","items":[{"kind":"OAuth2Client","metadata":{"name":"a"},"spec":{"grantTypes":["client_credentials"],"scope":"jobs","secretName":"s"}}]}`,
		`{"kind":"OAuth2Client","metadata":{"name":"a"},"spec":{"grantTypes":["client_credentials"],"scope":"jobs","secretName":"s"}}`,
		`{"kind":"List","items":[{"kind":"OAuthClient","metadata":{"name":"a"},"secret":"s","redirectURIs":["https://a.example/cb"],"grantMethod":"auto"}]}`,
		`{"values":{"root_module":{"resources":[{"type":"okta_group","values":{"name":"x"}}],"child_modules":[{"resources":[
			{"type":"okta_app_oauth","values":{"client_id":"a","label":"A","type":"web","grant_types":["client_credentials"]}}]}]}}}`,
		`{"spring":{"security":{"oauth2":{"authorizationserver":{"client":{"x":{"registration":{"client-id":"a","authorization-grant-types":["client_credentials"]}}}}}}}}`,
		`{"oauth":{"clients":{"a":{"secret":"s","authorized-grant-types":"client_credentials","authorities":"jobs.run"}}}}`,
		`{"config":{"issuer":"https://a.example","staticClients":[{"id":"a","secret":"s","redirectURIs":["https://a.example/cb"]}]}}`,
		`{"resources":[{"client_id":"a","authorized_grant_types":["client_credentials"],"scope":["uaa.none"],"authorities":["jobs.run"],"lastModified":1}]}`,
		`{"kind":"List","items":[{"kind":"KeycloakRealmImport","spec":{"realm":{"realm":"r","clients":[{"clientId":"a"}]}}}]}`,
		`{"kind":"Config","staticClients":[{"id":"a","secret":"s","redirectURIs":["https://a.example/cb"]}]}`,
		`{"Logging":{},"IdentityServer":{"Clients":[{"ClientId":"a","AllowedGrantTypes":["client_credentials"],"AllowedScopes":["jobs"]}]}}`,
		`{"http":{"public_base":"https://a.example/"},"clients":[{"client_id":"a","client_auth_method":"client_secret_basic","client_secret":"s"}]}`,
	} {
		r, err := convert("", document)
		if err != nil {
			t.Errorf("%s: %v", document, err)
			continue
		}
		if o := r.Objects[len(r.Objects)-1]; o.Name != "client/acme/a" || o.Rejected != "" {
			t.Errorf("%s gives %s: %s", document, o.Name, o.Rejected)
		}
	}
}

// A client with few fields gets the format of the others in its list.
func TestAllClientsInAListGetTheSameFormat(t *testing.T) {
	r, err := convert("", `{"client_id":"a","client_secret":"x"}`, `{"client_id":"b","authorization_policy":"one_factor"}`)
	if err != nil {
		t.Fatal(err)
	}
	for _, o := range r.Objects {
		if o.Ref.Kind == "client" {
			assert.Contains(t, string(o.Manifest), "groups", "Authelia adds the groups scope by default")
		}
	}
}

func TestStrayFieldDoesNotOverrideTheSpecifiedFormat(t *testing.T) {
	const client = `{"client_id":"a","client_secret":"s","redirect_uris":["https://a.example/cb"],`
	for format, stray := range map[string]string{"hydra": "scopes", "authelia": "scope"} {
		r, err := convert(format, client+`"`+stray+`":"openid"}`)
		if err != nil {
			t.Fatalf("%s: %v", format, err)
		}
		if report := fmt.Sprint(r.Report(true)); r.Format != format || !strings.Contains(report, stray+": not a known field of") {
			t.Errorf("read as %s, want %s with a line about %s: %s", r.Format, format, stray, report)
		}
	}
	if _, err := convert("hydra", client+`"scopes":["openid"],"authorization_policy":"two_factor"}`); err == nil {
		t.Error("a client with two fields of Authelia is read as a Hydra client")
	}
}

func TestConvertRejectsUnusableInput(t *testing.T) {
	hundred := strings.Split(strings.TrimSuffix(strings.Repeat(`{"name":"x","app_type":"spa"} `, 100), " "), " ")
	for _, c := range []struct {
		why, format string
		documents   []string
	}{
		{"cannot detect the format", "", []string{`{"some": "thing"}`}},
		{"not in the format dex: its fields are those of Keycloak", "dex", []string{`{"clientId":"web"}`}},
		{"those of Keycloak", "auth0", []string{`{"realm":"a","clients":[{"clientId":"web","name":"Web"}]}`}},
		{"those of Keycloak", "hydra", []string{`{"clientId":"web","publicClient":true,"redirectUris":["https://a.example/cb"]}`}},
		{"cannot detect the format", "", []string{`{"description":"web"}`}},
		{"a list of objects", "", []string{`7`}},
		{"contains no clients", "keycloak", []string{`{"realm":"acme","clients":[]}`}},
		{"two configurations with different settings cannot both become the tenant acme", "", []string{`{"realm":"a","clients":[{"clientId":"web"}]}`, `{"realm":"b","clients":[{"clientId":"web"}]}`}},
		{"cannot both become the tenant acme", "", []string{`{"realm":"a","clients":[{"clientId":"web"}]}`, `{"clients":[{"clientId":"x"}]}`, `{"realm":"b","clients":[{"clientId":"web"}]}`}},
		{"cannot both become the tenant acme", "", []string{`{"realm":"a","clients":[{"clientId":"web"}]}`, `{"issuer":"https://a.example","staticClients":[{"id":"x"}]}`}},
		{"it has more pages", "", []string{`{"items":[{"client_id":"web"}],"next_page_token":"x"}`}},
		{"it has more pages", "", []string{`{"items":[{"client_id":"web"}],"is_last_page":false}`}},
		{"it has more pages", "", []string{`{"items":[{"client_id":"a"}],"next_page_token":"x"}`, `{"client_id":"b","scope":"x"}`}},
		{"it has more pages", "auth0", hundred},
		{"it has more pages", "", []string{`{"clients":[{"client_id":"a","app_type":"spa"}],"start":0,"limit":1,"total":2}`}},
		{"it has more pages", "", []string{`{"clients":[{"client_id":"a","app_type":"spa"}],"next":"x"}`}},
		{"it has more pages", "", []string{`{"resources":[{"client_id":"a","authorities":["jobs.run"]}],"totalResults":2}`}},
	} {
		if _, err := convert(c.format, c.documents...); err == nil || !strings.Contains(err.Error(), c.why) {
			t.Errorf("%.80s: %v, want %q", c.documents, err, c.why)
		}
	}
	if _, err := convert("", `{"items":[{"client_id":"a"}],"next_page_token":"x"}`, `{"items":[{"client_id":"b"}],"next_page_token":""}`); err != nil {
		t.Errorf("all pages together: %v", err)
	}
	if _, err := convert("", `{"clients":[{"client_id":"a","app_type":"spa"}],"total":2}`, `{"clients":[{"client_id":"b","app_type":"spa"}],"total":2}`); err != nil {
		t.Errorf("as many clients as the pages say: %v", err)
	}
	if r, err := convert("auth0", append(hundred, `{"clients":[]}`)...); err != nil || r.Totals().Clients != 100 {
		t.Errorf("a page and the empty one after it: %v", err)
	}
}

// A placeholder or a masked value never becomes a secret.
func TestConvertSecrets(t *testing.T) {
	for text, want := range map[string]string{
		"a secret": "a secret", "$plaintext$a secret": "a secret", "{noop}a secret": "a secret", "p$ssw0rd": "p$ssw0rd",
		"${WEB}": "env WEB", "${env.WEB}": "env WEB", "${WEB:usual}": "env WEB", "$(env:WEB)": "env WEB", "$WEB": "env WEB", "##WEB##": "env WEB", "@@WEB@@": "env WEB",
		`{{ env "WEB" }}`: "env WEB", `$plaintext${{ mustEnv "WEB" }}`: "env WEB",
		"__WEB__": "env WEB", "((web))": "", "WEB_SECRET_PLACEHOLDER": "", `{"path":"/run/web"}`: "", "kQ$(9xPz71": "kQ$(9xPz71", "x{{8Zqq11": "x{{8Zqq11", "$base64$YWJj": "",
		"#{WebSecret}#": "", "$web_secret": "", "<your secret>": "", "web-##STAGE##": "", "$aB3x!z91kq": "$aB3x!z91kq",
		"$dex.web.secret": "", "!ENV WEB": "", "ENC[AES256_GCM,data:YWJj]": "", "ref+vault://dex#/web": "", "<path:dex#web>": "", "%WEB%": "",
		`{{ secret "/run/web" }}`: "", "${vault.web}": "", "$(file:web)": "", "*****": "", "REDACTED": "", "<redacted>": "", "$scrypt$ln=14$c2FsdA$aGFzaA": "",
	} {
		r, err := convert("hydra", `{"client_id":"web","redirect_uris":["https://a.example/cb"],"client_secret":`+string(encode(text))+`}`)
		if err != nil {
			t.Fatal(err)
		}
		o := r.Objects[len(r.Objects)-1]
		got := o.Secret
		if o.SecretEnv != "" {
			got = "env " + o.SecretEnv
		}
		if got != want || o.NeedsSecret != (want == "") {
			t.Errorf("%s gives %q, want %q; needs one: %v", text, got, want, o.NeedsSecret)
		}
	}
}

// An imported client has the rights that it had at the old server, and no others.
func TestConvertPreservesClientPermissions(t *testing.T) {
	const dex, realm = `{"issuer":"https://dex.example","staticClients":[{"id":"a","secret":"s","redirectURIs":["https://a.example/cb"]`, `{"realm":"r","enabled":true,"clients":[{"clientId":"a"`
	for document, wants := range map[string][]string{
		`{"client_id":"a","client_secret":"s","authorization_policy":"one_factor","consent_mode":"implicit","scopes":["offline_access"],"redirect_uris":["https://a.example/cb"]}`: {"!first_party", "consent_mode: users were asked"},
		`{"client_id":"a","client_secret":"s","authorization_policy":"one_factor","consent_mode":"implicit","scopes":["openid"],"redirect_uris":["https://a.example/cb"]}`:         {`"first_party":true`},
		dex + `,"grantTypes":["client_credentials"],"requirePkce":true}]}`:                                                                                                                                          {"authorization_code", "refresh_token", `"require_pkce":false`, "grantTypes: not a known field of Dex", `"name":"groups","claims":["groups"]`, "absoluteLifetime: these tokens had no lifetime"},
		realm + `,"publicClient":true,"standardFlowEnabled":false,"attributes":{"oidc.ciba.grant.enabled":"true"}}]}`:                                                                                               {"has no grant type"},
		realm + `,"standardFlowEnabled":false,"serviceAccountsEnabled":true,"attributes":{"access.token.lifespan":"2592000"}}]}`:                                                                                    {`"access_token_ttl":"10h"`},
		realm + `,"protocolMappers":[{"name":"m","protocolMapper":"oidc-usermodel-property-mapper","config":{"claim.name":"sub"}}]}]}`:                                                                              {"decision client/acme/a: m: the authorization server must generate the same `sub`"},
		`{"realm":"r","enabled":true,"attributes":{"frontendUrl":"http://kc.example"},"clients":[{"clientId":"a","attributes":{"oidc.ciba.grant.enabled":"true"}}]}`:                                                {"grant-type:ciba", "decision tenant/acme: issuer: must use https"},
		realm + `,"clientAuthenticatorType":"client-jwt","attributes":{"jwt.credential.public.key":"MCowBQYDK2VuAyEAGb9ECWmEzf6FQbrBZ9w7lshQhqowtrbLDFw4rXAxZmI="}}]}`:                                              {"no readable public key"},
		realm + `,"enabled":false,"redirectUris":["https://a.example/*"]}]}`:                                                                                                                                        {`"enabled":false`, "!remove `enabled: false`"},
		`{"ClientId":"a","AllowedGrantTypes":["client_credentials"],"ClientSecrets":[{"Value":"K7gNU3sdo+OL0wNhqoVWhr3g6s1xYv72ol/pe/Unols=","Expiration":"2031-01-01T00:00:00"}]}`:                                 {"decision client/acme/a: Expiration: the secret was due to expire on 2031-01-01"},
		`{"ClientId":"a","AllowedGrantTypes":["client_credentials"],"ClientSecrets":[{"Value":"one"},{"Value":"two","Expiration":"2031-01-01T00:00:00"}]}`:                                                          {"!was due to expire", "additional secrets are not imported"},
		`{"ClientId":"a","AllowedGrantTypes":["client_credentials"],"ClientSecrets":[{"Type":"Thumbprint","Value":"00112233"}]}`:                                                                                    {"a credential of type Thumbprint"},
		realm + `,"attributes":{"oauth2.device.authorization.grant.enabled":"TRUE"}}]}`:                                                                                                                             {"grant-type:device_code"},
		realm + `,"attributes":{"access.token.lifespan":"$(env:TTL)"}}]}`:                                                                                                                                           {`!"access_token_ttl":"10h"`, `"access_token_ttl":"5m"`, "the default of Keycloak is used"},
		`{"realm":"r","accessTokenLifespan":"${TTL}","clients":[{"clientId":"a"}]}`:                                                                                                                                 {`!"access_token_ttl":"10h"`, `"access_token_ttl":"5m"`},
		`{"client_id":"a","app_type":"spa","refresh_token":{"expiration_type":"##END##"}}`:                                                                                                                          {`expiration_type has the invalid value "##END##"`},
		`{"clients":[{"client_id":"a","scope":"x","grant_types":["client_credentials"]}]}`:                                                                                                                          {"!not a known field of"},
		`{"jwt":{"token":{"policy":{"accessTokenValiditySeconds":120}}},"oauth":{"clients":{"a":{"authorized-grant-types":"client_credentials"}}}}`:                                                                 {`"access_token_ttl":"2m"`, "!12h"},
		`{"client_id":"a","token_endpoint_auth_method":"private_key_jwt","jwks_uri":"https://a.example/k","grant_types":["implicit"]}`:                                                                              {`"token_endpoint_auth_method":"private_key_jwt"`},
		realm + `,"publicClient":"yes","attributes":{"oauth2.device.authorization.grant.enabled":"yes"}}]}`:                                                                                                         {`"token_endpoint_auth_method":"none"`, "!device_code"},
		`{"client_id":"a","public":"yes","authorization_policy":"one_factor"}`:                                                                                                                                      {`"token_endpoint_auth_method":"none"`},
		`{"realm":"r","clients":[{"clientId":"${ID}"}]}`:                                                                                                                                                            {`client_id "${ID}" must be`},
		`{"client_id":"a","scope":"openid ${MORE}","redirect_uris":["https://a.example/cb"],"default_max_age":3.6e3}`:                                                                                               {`"scopes":["openid"]`, "${MORE} is a placeholder", `"default_max_age":3600`},
		`{"ClientId":"a","AllowedGrantTypes":["client_credentials"],"ClientSecrets":["a text"],"AllowedScopes":["jobs"]}`:                                                                                           {"!the export has no secret"},
		`{"client_id":"a","authorized-grant-types":"authorization_code,refresh_token","scope":"menu.read","secret":"s","redirect-uri":"https://a.example/cb"}`:                                                      {`"audience":["a"]`, "offline_access", "before the last dot"},
		`{"client_id":"a","client_secret":"s","scope":"openid","redirect_uris":["https://a.example/cb"]}`:                                                                                                           {`"access_token_format":"opaque"`},
		`{"client_id":"a","label":"A","type":"browser","token_endpoint_auth_method":"none","redirect_uris":["https://a.example/cb"]}`:                                                                               {`"allowed_cors_origins":["https://a.example"]`},
		`{"resourceServers":[{"token_lifetime":7200},{"token_lifetime":300},{}],"clients":[{"client_id":"a","app_type":"spa"}]}`:                                                                                    {`"access_token_ttl":"5m"`, "action tenant/acme: resourceServers.token_lifetime: "},
		`{"client_id":"a","authorized_grant_types":["authorization_code"],"redirect_uri":["https://a.example/cb"],"lastModified":1}`:                                                                                {"client_secret_basic", "the export has no secret"},
		`{"client_id":"a","authorized-grant-types":"client_credentials","scope":"uaa.admin","authorities":"jobs.read","secret":"s"}`:                                                                                {`"scopes":["jobs.read"]`},
		`{"kind":"OAuthClient","apiVersion":"oauth.openshift.io/v1","metadata":{"name":"a"},"redirectURIs":["https://a.example/"],"grantMethod":"deny"}`:                                                            {`"enabled":false`},
		`{"client_id":"a","label":"A","type":"service","token_endpoint_auth_method":"private_key_jwt","jwks":[{"kty":"OKP","crv":"Ed25519","kid":"k","x":"11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo","n":null}]}`: {"private_key_jwt", "!Not imported:"},
	} {
		r, err := convert("", `{"apiVersion":"v1","kind":"Namespace","metadata":{"name":"apps"}}`, `{"realm":"r","users":[{}]}`, document)
		if err != nil {
			t.Errorf("%s: %v", document, err)
			continue
		}
		got := describe(r, nil) + strings.Join(r.Report(true), "\n")
		for _, want := range wants {
			part, isAbsent := strings.CutPrefix(want, "!")
			if strings.Contains(got, part) == isAbsent || r.Totals().Clients != 1 {
				t.Errorf("%s gives no %q:\n%s", document, want, got)
			}
		}
	}
}

func TestConvertParsesLifetimes(t *testing.T) {
	for text, want := range map[string]string{
		`1.2096e+06`: "336h", `"1.2096e+06"`: "336h", `600.0`: "10m", `"600"`: "10m", `600`: "10m", `"1h0m0s"`: "1h",
		`"2 days"`: "48h", `"1 day and 12 hours"`: "36h", `"1M"`: "720h", `"1m"`: "1m", `"90 minutes"`: "1h30m",
		`"PT8H"`: "8h", `"P2D"`: "48h", `"1w"`: "168h", `"2 months"`: "1440h",
		`"soon"`: "", `"5 parsecs"`: "", `"1h later"`: "", `1e300`: "", `"NaN"`: "",
	} {
		r, err := convert("auth0", `{"client_id":"a","app_type":"spa","jwt_configuration":{"lifetime_in_seconds":`+text+`}}`)
		if err != nil {
			t.Fatal(err)
		}
		o := r.byName["client/acme/a"]
		got, _ := o.target["id_token_ttl"].(store.Duration)
		isAtTheTop := slices.ContainsFunc(o.Notes, func(n Note) bool { return n.Decide && strings.HasSuffix(n.Field, "_seconds") })
		if got.String() != cmp.Or(want, "10h") || isAtTheTop != (want == "") {
			t.Errorf("%s is %q, want %q; notes: %v", text, got, want, o.Notes)
		}
	}
}

// The losses include values that cannot be parsed and values that apply would reject.
func TestReportListsLostSecuritySettingsFirst(t *testing.T) {
	const client = `{"client_id":"a","client_secret":"s","scope":"openid","redirect_uris":["https://a.example/cb","https://b.example/cb"],`
	for document, want := range map[string]string{
		`{"issuer":"${ISSUER}","staticClients":[{"id":"a"}]}`:                                                    "issuer: ${ISSUER} is a placeholder",
		`{"oauth2":{"pkce":{"enforce":"$PKCE"}},"staticClients":[{"id":"a"}]}`:                                   `oauth2.pkce.enforce: the invalid value "$PKCE"`,
		`{"staticClients":[{"id":"a","allowedConnectors":["${LDAP}"]}]}`:                                         "allowedConnectors: ${LDAP} is a placeholder",
		`{"client_id":"a","client_secret":"s","redirect_uris":["https://a.example/cb"]}`:                         "format: read as Ory Hydra, but Authelia fits",
		`{"client_id":"a","lifespan":"short","authorization_policy":"one_factor"}`:                               "lifespan: the file defines no lifespan with this name",
		`{"client_id":"a","scope":"openid","grant_types":["implicit"],"redirect_uris":["https://a.example/cb"]}`: "implicit: the client needed no secret",
		`{"oauth":{"clients":{"a":{"authorized-grant-types":"client_credentials"}}}}`:                            "other settings: ",
		client + `"default_max_age":"soon"}`:                                                                     "default_max_age: ",
		client + `"backchannel_logout_uri":"/logout"}`:                                                           "backchannel_logout_uri: ",
		client + `"client_secret_expires_at":2e9}`:                                                               "client_secret_expires_at: the secret was due to expire on 2033-05-18",
	} {
		r, err := convert("", document)
		if err != nil {
			t.Fatal(err)
		}
		lines := r.Report(true)
		end := 1 + slices.IndexFunc(append(lines[1:], ""), func(line string) bool { return !strings.HasPrefix(line, " ") })
		if lines[0] != sectionTitles[decisions] || !strings.Contains(strings.Join(lines[:end], "\n"), want) {
			t.Errorf("%q is not in the first part of\n%s", want, strings.Join(lines, "\n"))
		}
	}
}

// docs/reference/import.md must show the same command as the hint, which has it on one line.
func TestIncompleteExportErrorShowsTheExportCommand(t *testing.T) {
	docs, err := os.ReadFile("../../../../../docs/reference/import.md")
	if err != nil {
		t.Fatal(err)
	}
	docs = regexp.MustCompile(`(?:( do| &&| \|)| \\)\n\s*`).ReplaceAll(docs, []byte("$1 ")) // continued lines
	docs = regexp.MustCompile(`\n\s*`).ReplaceAll(docs, []byte("; "))
	for document, begins := range map[string]string{
		`{"items":[{"client_id":"a"}],"next_page_token":"x"}`:                           "hydra list oauth2-clients",
		`{"clients":[{"client_id":"a","app_type":"spa"}],"total":2}`:                    "a0deploy export",
		`{"resources":[{"client_id":"a","authorities":["jobs.run"]}],"totalResults":2}`: "/oauth/clients?count=",
	} {
		var invalid *store.Error
		_, err := convert("", document)
		require.ErrorAs(t, err, &invalid, document)
		_, command, _ := strings.Cut(invalid.Hint, "\n  ")
		if !strings.Contains(command, begins) || !strings.Contains(string(docs), command) {
			t.Errorf("the hint is %q, want a command with %q that the docs have", invalid.Hint, begins)
		}
	}
}

func TestExpiredSecretsAreNotImported(t *testing.T) {
	for _, document := range []string{
		`{"client_id":"a","scope":"x","grant_types":["client_credentials"],"client_secret":"s","client_secret_expires_at":1.5e9}`,
		`{"client_id":"a","scope":"x","grant_types":["client_credentials"],"client_secret":"${S}","client_secret_expires_at":1500000000}`,
		`{"clientId":"a","serviceAccountsEnabled":true,"secret":"s","attributes":{"client.secret.expiration.time":"1500000000"}}`,
		`{"registration":{"client-id":"a","authorization-grant-types":["client_credentials"],"client-secret":"{noop}s",
			"client-secret-expires-at":"2020-01-01T00:00:00Z"}}`,
	} {
		r, err := convert("", document)
		if err != nil {
			t.Fatal(err)
		}
		if o := r.byName["client/acme/a"]; o.Secret+o.SecretEnv != "" || !o.NeedsSecret {
			t.Errorf("%s has the secret %q; %s", document, o.Secret+o.SecretEnv, o.Rejected)
		}
	}
}

// A rejected client does not affect the others, and the report lists what was dropped.
func TestValidateDropsWhatApplyWouldReject(t *testing.T) {
	r, err := convert("hydra", `{"items":[
		{"client_id":"good","client_secret":"s","redirect_uris":["https://a.example/cb"],"post_logout_redirect_uris":["https://a.example/*","https://b.example/*","http://a.example/bye"],"scope":"openid a\"b","logo_uri":"ftp://a.example/logo","tos_uri":"https://a.example/tos"},
		{"client_id":"twice","grant_types":["client_credentials"],"logo_uri":"ftp://a.example/logo"}, {"client_id":"twice","grant_types":["client_credentials"]},
		{"client_id":"by-key","grant_types":["client_credentials"],"token_endpoint_auth_method":"private_key_jwt","jwks":{"keys":[{"kty":"OKP","crv":"Ed25519","x":"11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo","d":"nWGxne_9WmC6hEr0kuwsxERJxWl7MmkZcDusAxyuf2A"}]}}, 7]}`)
	if err != nil {
		t.Fatal(err)
	}
	totals := r.Totals()
	assert.Equal(t, 5, totals.Clients, "Clients")
	assert.Equal(t, 2, totals.Imported, "Imported")
	assert.Equal(t, 2, totals.Noted, "Noted")
	assert.Equal(t, 3, totals.Rejected, "Rejected")
	good := r.Objects[slices.IndexFunc(r.Objects, func(o *Object) bool { return o.Ref.Name == "good" })]
	if uris := fmt.Sprint(good.target["post_logout_redirect_uris"]); uris != "[http://a.example/bye]" {
		t.Errorf("after a logout: %s", uris)
	}
	report := strings.Join(r.Report(true), "\n")
	for _, line := range []string{"good, twice: logo_uri: ", `scope: scope name "a\"b" must contain only`, "twice: has the same ID as an earlier client", "by-key: token_endpoint_auth_method private_key_jwt requires jwks or jwks_uri (RFC 7591 section 2); jwks: "} {
		if !strings.Contains(report, line) {
			t.Errorf("%q is not in\n%s", line, report)
		}
	}
}

// An expired secret is never imported, whatever the format of its expiry.
func TestSecretsOfIdentityServer(t *testing.T) {
	for secret, want := range map[string]string{
		`{"Value":"a"}`: "a", `{"value":"a","expiration":"2031-01-01T00:00:00"}`: "a", `{"Value":"a","Expiration":"2031-01-01T00:00:00+02:00"}`: "a",
		`{"Value":"a","Expiration":"2020-01-01T00:00:00Z"}`: "", `{"Value":"a","Expiration":"2020-01-01T00:00:00.12"}`: "", `{"Value":"a","Expiration":"soon"}`: "",
		`{"Value":"a","Expiration":"2020-01-01T00:00:00Z"},{"Value":"b","Type":"SharedSecret"}`: "b",
		`{"Value":"a"},{"Value":"b","Expiration":"2020-01-01T00:00:00Z"}`:                       "a",
	} {
		r, err := convert("", `{"ClientId":"a","AllowedGrantTypes":["hybrid"],"AllowedScopes":["openid"],"RedirectUris":["https://a.example/cb"],"ClientSecrets":[`+secret+`]}`)
		if err != nil {
			t.Fatal(err)
		}
		if o := r.Objects[len(r.Objects)-1]; o.Secret != want || o.Rejected != "" {
			t.Errorf("%s gives %q, want %q; %s", secret, o.Secret, want, o.Rejected)
		}
	}
}

func TestReportMentionsPartlyImportedSettings(t *testing.T) {
	for document, want := range map[string]string{
		`{"client_id":"a","authorized-grant-types":"authorization_code,client_credentials","scope":"openid","authorities":"openid,admin","redirect-uri":"https://a.example/cb"}`:           "users would get these scopes too",
		`{"clientId":"a","redirectUris":["https://a.example/*","https://a.example/cb"]}`:                                                                                                   "add exact ones to post_logout_redirect_uris",
		`{"metadata":{"name":"a"},"grantMethod":"auto","redirectURIs":["https://a.example/cb"]}`:                                                                                           "add the ones that it needs",
		`{"clientId":"a","enabled":"maybe","publicClient":true,"redirectUris":["https://a.example/cb"]}`:                                                                                   `enabled has the invalid value "maybe"`,
		`{"client_id":"a","name":"A","callbacks":["https://a.example/cb"],"jwt_configuration":{"alg":"HS256"}}`:                                                                            "must accept its algorithm",
		`{"clientId":"a","secret":"s","redirectUris":["https://a.example/cb"],"attributes":{"id.token.signed.response.alg":"HS256"}}`:                                                      "signed with the tenant's key",
		`{"clientId":"a","redirectUris":["https://a.example/cb"],"attributes":{"minimum.acr.value":"1"}}`:                                                                                  "logins below this level",
		`{"clients":[{"client_id":"a","name":"A","callbacks":["https://a.example/cb"]}],"guardianFactors":[{"name":"sms","enabled":false},{"name":"otp","enabled":true}]}`:                 "users have these second factors",
		`{"identity_providers":{"oidc":{"cors":{"endpoints":["token"],"allowed_origins":["*"]},"clients":[{"client_id":"a","redirect_uris":["https://a.example/cb"]}]}}}`:                  "allows every site",
		`{"ClientId":"a","AllowedGrantTypes":["authorization_code"],"AllowedScopes":["openid"],"RedirectUris":["https://a.example/cb"],"ClientSecrets":[{"Value":"one"},{"Value":"two"}]}`: "additional secrets are not imported",
	} {
		r, err := convert("", document)
		if err != nil {
			t.Fatal(err)
		}
		if report := fmt.Sprint(r.Report(true)); !strings.Contains(report, want) {
			t.Errorf("%q is not in %s", want, report)
		}
	}
}

// The cases cover commas in strings, long numbers, units, and fields with an old and a new name.
func TestConvertPreservesValues(t *testing.T) {
	for document, want := range map[string]string{
		`{"clientId":"a","publicClient":true,"redirectUris":["https://a.example/cb?x=1,2"],"attributes":{"default.acr.values":"1"}}`:                                                `https://a.example/cb?x=1,2 "default_acr_values":["1"]`,
		`{"staticClients":[{"id":"a","secret":"s","redirectURIs":["/dex/device/callback","https://a.example/cb?x=1,2"]}]}`:                                                          `https://a.example/cb?x=1,2`,
		`{"client_id":"a","grant_types":["client_credentials"],"metadata":{"customer":312345678901234567}}`:                                                                         `312345678901234567`,
		`{"registration":{"clientId":"a","clientAuthenticationMethods":[],"authorizationGrantTypes":["client_credentials"]},"token":{"accessTokenTimeToLive":300000}}`:              `"access_token_ttl":"5m" client_secret_basic`,
		`{"identity_providers":{"oidc":{"clients":[{"client_id":"new","id":"old","client_name":"New","description":"Old","redirect_uris":["https://a.example/cb"]}]}}}`:             `"client_id":"new" "client_name":"New"`,
		`{"kind":"OAuth2Client","metadata":{"name":"x"},"spec":{"clientName":"Shop","grantTypes":["authorization_code"],"scopeArray":["offline"],"redirectUris":["https://a.io"]}}`: `"client_name":"Shop" "offline_access"`,
	} {
		r, err := convert("", document)
		if err != nil {
			t.Fatal(err)
		}
		for _, part := range strings.Fields(want) {
			if manifest := string(r.Objects[len(r.Objects)-1].Manifest); !strings.Contains(manifest, part) {
				t.Errorf("%s is not in %s", part, manifest)
			}
		}
	}
}

func TestRealmSettingsApplyInAnyFileOrder(t *testing.T) {
	r, err := convert("keycloak", `{"clientId":"alone","publicClient":true}`, `{"realm":"a","displayName":"Acme","enabled":true,"clients":[{"clientId":"web"}]}`)
	if err != nil {
		t.Fatal(err)
	}
	assert.Contains(t, string(r.Objects[0].Manifest), `"display_name":"Acme"`)
}

func TestLifetimeOfZeroUsesTheServersDefault(t *testing.T) {
	for document, want := range map[string]string{
		`{"realm":"a","ssoSessionIdleTimeout":0,"clients":[{"clientId":"web"}]}`:                                                  `"refresh_token_idle_ttl":"30m"`,
		`{"identity_providers":{"oidc":{"lifespans":{"refresh_token":0},"clients":[{"client_id":"web","redirect_uris":["x"]}]}}}`: `"refresh_token_idle_ttl":"1h30m"`,
	} {
		r, err := convert("", document)
		if err != nil {
			t.Fatal(err)
		}
		if tenant := string(r.Objects[0].Manifest); !strings.Contains(tenant, want) {
			t.Errorf("%s gives %s, want %s", document, tenant, want)
		}
	}
}

// FuzzConvert checks that every object has either a manifest or a reason for its rejection.
func FuzzConvert(f *testing.F) {
	for _, format := range formats() {
		f.Add(format.Name, `{"client_id":"x","clientId":"x","id":"x","redirect_uris":["*"],"secret":7}`)
	}
	f.Add("keycloak", `{"realm":"x","clientScopes":[{"name":1}],"clients":[{"clientId":"x","attributes":{"jwks.string":"{"}}]}`)
	f.Add("keycloak", `{"clientId":"x","protocolMappers":[{"protocolMapper":"oidc-audience-mapper","config":{"access.token.claim":"true"}}]}`)
	f.Add("auth0", `{"name":"x","callbacks":["http://a/*"],"refresh_token":{"token_lifetime":-1}}`)
	f.Add("hydra", `{"client_id":"x","default_max_age":true,"client_name#ja":[]}`)
	f.Fuzz(func(t *testing.T, format, document string) {
		r, err := convert(format, document)
		if err != nil {
			return
		}
		for _, o := range r.Objects {
			if (o.Rejected == "") != (o.Manifest != nil) {
				t.Fatalf("%s is rejected (%q) and has the manifest %s", o.Name, o.Rejected, o.Manifest)
			}
			if o.Rejected != "" && o.NeedsSecret {
				t.Fatalf("%s is rejected and needs a secret", o.Name)
			}
		}
	})
}
