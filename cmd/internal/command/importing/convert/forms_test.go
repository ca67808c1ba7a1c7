package convert

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/cpctl/cpctl/pkg/store"
)

const oktaApp = `{"id":"0oa1","orn":"orn:okta:x","name":"oidc_client","label":"Kiosk","status":"ACTIVE","signOnMode":"OPENID_CONNECT",
	"created":"2024-01-01T00:00:00.000Z","lastUpdated":"2024-01-01T00:00:00.000Z","accessibility":{"selfService":false},"visibility":{"hide":{"web":true}},
	"credentials":{"signing":{"kid":"k"},"oauthClient":{"autoKeyRotation":true,"client_id":"0oa1","token_endpoint_auth_method":"none","pkce_required":true}},
	"settings":{"app":{},"notes":{"admin":"Lobby"},"oauthClient":{"application_type":"browser","grant_types":["authorization_code","refresh_token"],
		"redirect_uris":["https://kiosk.example/cb"],"refresh_token":{"rotation_type":"ROTATE","leeway":30},"dpop_bound_access_tokens":true,
		"idp_initiated_login":{"mode":"DISABLED"},"consent_method":"REQUIRED"}},
	"_links":{"accessPolicy":{"href":"https://acme.example/policies/1"}}}`

func TestConvertAcceptsEachServersExportFormats(t *testing.T) {
	const uaaClients = `"clients":{"a":{"secret":"s","authorized-grant-types":"authorization_code","redirect-uri":"https://a.example/cb","scope":"old","scopes":["openid","profile"]}}`
	const uaa = `{"jwt":{"policy":{"accessTokenValiditySeconds":420}},` + uaaClients + `}`
	fromBOSH := []string{`"client_id":"a"`, `"openid","profile"]`, `!"old"`, `"access_token_ttl":"7m"`, "!router"}
	fromSpring := []string{`"client_id":"a"`, `"issuer":"https://id.example"`, `"redirect_uris":["https://a.example/1","https://a.example/2"]`, `"access_token_ttl":"7m"`, "secret=s "}
	const identityClient = `"Clients":[{"ClientId":"a","AllowedGrantTypes":["client_credentials"],"AllowedScopes":["desk","bills.read","bills.void"]}]`
	const identityScopes = `"IdentityResources":[{"Name":"desk","DisplayName":"Your desk","UserClaims":["floor"]}],"ApiScopes":[{"Name":"bills.void","Enabled":false}],
		"ApiResources":[{"Name":"bills"},{"Name":"old","Enabled":false}]`
	fromIdentityServer := []string{`"scopes":["desk","bills.read"]`, "!scope/acme/bills.void", "the scope bills.void is disabled",
		`"display_name":"Your desk"`, `"claims":["floor"]`, "an API is disabled"}

	for name, c := range map[string]struct{ documents, want []string }{
		"Okta API": {[]string{oktaApp}, []string{
			`"client_id":"0oa1"`, `"token_endpoint_auth_method":"none"`, `"redirect_uris":["https://kiosk.example/cb"]`, `"description":"Lobby"`,
			`"dpop_bound_access_tokens":true`, `!"first_party":true`, "decision client/acme/0oa1: refresh_token.rotation_type", "decision client/acme/0oa1: _links.accessPolicy",
		}},
		"Okta API with other applications": {[]string{
			`{"label":"Wiki","status":"ACTIVE","signOnMode":"SAML_2_0","settings":{"signOn":{}}}`,
			`{"label":"Dashboard","status":"ACTIVE","signOnMode":"OPENID_CONNECT","_links":{"users":{"href":"x"}}}`,
			`{"label":"Job","status":"INACTIVE","signOnMode":"OPENID_CONNECT","credentials":{"oauthClient":{"client_id":"job","token_endpoint_auth_method":"private_key_jwt"}},
				"settings":{"oauthClient":{"application_type":"service","jwks":{"keys":[{"kid":"retired","status":"INACTIVE"},
				{"kty":"OKP","crv":"Ed25519","kid":"current","use":null,"status":"ACTIVE","x":"Gb9ECWmEzf6FQbrBZ9w7lshQhqowtrbLDFw4rXAxZuE"}]}}}}`,
		}, []string{"rejected=uses a protocol other", "rejected=is built into Okta", `"grant_types":["client_credentials"]`, `"enabled":false`, `"current"`, "!retired", `!"offline_access"`}},
		"Okta API, first page":       {slices.Repeat([]string{oktaApp}, 20), []string{"more pages"}},
		"Okta Terraform, 20 clients": {slices.Repeat([]string{`{"label":"A","type":"service"}`}, 20), []string{"client/acme/A"}},
		"Zitadel API": {[]string{`{"details":{"totalResult":"2"},"result":[
			{"id":"1","details":{"sequence":"4"},"state":"APP_STATE_ACTIVE","name":"Kiosk","oidcConfig":{"clientId":"207","redirectUris":["https://kiosk.example/cb"],
				"grantTypes":["OIDC_GRANT_TYPE_AUTHORIZATION_CODE"],"authMethodType":"OIDC_AUTH_METHOD_TYPE_NONE","clockSkew":"0s"}},
			{"id":"3","state":"APP_STATE_ACTIVE","name":"Bills","apiConfig":{"clientId":"407"}}]}`,
		}, []string{`"client_id":"207"`, `"token_endpoint_auth_method":"none"`, `"https://kiosk.example/cb"`, "rejected=is an API", "decision client/acme/207: project checks"}},
		"Zitadel API, first page": {[]string{`{"details":{"totalResult":"2"},"result":[{"name":"A","oidcConfig":{"clientId":"a"}}]}`}, []string{"more pages"}},

		"BOSH manifest": {[]string{`{"instance_groups":[{"jobs":[{"name":"gorouter","properties":{"uaa":{"clients":{"router":{"secret":"s"}}}}},
			{"name":"uaa","properties":{"uaa":` + uaa + `}}]}]}`}, fromBOSH},
		"BOSH job":        {[]string{`{"properties":{"uaa":` + uaa + `}}`}, fromBOSH},
		"BOSH properties": {[]string{`{"uaa":` + uaa + `}`}, fromBOSH},
		"BOSH uaa":        {[]string{uaa}, fromBOSH},
		"BOSH clients":    {[]string{`{` + uaaClients + `}`}, fromBOSH[:3]},
		"UAA authorities without their grant": {[]string{`{"delete":{"clients":["a"]},"oauth":{"clients":{"a":{"authorized-grant-types":"implicit",
			"redirect-uri":"https://a.example/cb","scope":"openid","authorities":"uaa.admin"}}}}`}, []string{`"scopes":["openid"]`, "decision tenant/acme: delete.clients"}},

		"Spring with dotted keys": {[]string{`{"spring.security":{"oauth2.authorizationServer":{"issuer":"https://id.example","client[my.app]":{
			"registration.clientId":"a","token.access_token_time_to_live":"7m","registration":{"client-secret":"{noop}s","authorization-grant-types":"authorization_code",
			"redirect-uris[10]":"https://a.example/2","redirect-uris[9]":"https://a.example/1"}}}}}`}, fromSpring},
		"Spring with environment variables": {[]string{strings.NewReplacer("@", "SPRING_SECURITY_OAUTH2_AUTHORIZATIONSERVER_", "%", "CLIENT_A_REGISTRATION_").Replace(
			`{"@ISSUER":"https://id.example","@%CLIENTID":"a","@%CLIENT_SECRET":"{noop}s","@%AUTHORIZATIONGRANTTYPES":"authorization_code",
			"@%REDIRECTURIS_0_":"https://a.example/1","@%REDIRECTURIS_1_":"https://a.example/2","@CLIENT_A_TOKEN_ACCESSTOKENTIMETOLIVE":"7m"}`)}, fromSpring},
		"Spring with a profile": {[]string{`{"spring":{"config.activate.on-profile":"dev","security.oauth2.authorizationserver.client.a.registration":{
			"client-id":"a","authorization-grant-types":"client_credentials"}}}`}, []string{"decision client/acme/a: on-profile"}},

		"IdentityServer":              {[]string{`{"IdentityServer":{` + identityScopes + `,` + identityClient + `}}`}, fromIdentityServer},
		"IdentityServer in two files": {[]string{`{` + identityClient + `}`, `{"IdentityServerData":{` + identityScopes + `}}`}, fromIdentityServer},
		"IdentityServer with clients in both files": {[]string{`{"A":1,"B":1,"C":1,"D":1,` + identityClient + `}`,
			`{` + identityScopes + `,"Clients":[{"ClientId":"b","AllowedGrantTypes":["client_credentials"]}]}`}, fromIdentityServer},
	} {
		wantParts(t, name, describe(convert("", c.documents...)), c.want...)
	}
}

func TestWrongExportFormatErrorSaysWhatToExport(t *testing.T) {
	for _, document := range []string{
		`"text"`,
		`{"type":"replace","path":"/instance_groups/name=uaa/jobs/name=uaa/properties/uaa/clients/a?","value":{}}`,
		`{"version":4,"resources":[{"mode":"managed","type":"okta_app_oauth","instances":[]}]}`,
		`{"values":{"root_module":{"resources":[{"type":"auth0_client","values":{"name":"A"}}]}}}`,
	} {
		_, err := convert("", document)
		if e, ok := errors.AsType[*store.Error](err); !ok || e.Hint != ExportHint {
			t.Errorf("%s: got %v, want an error that says what to export", document, err)
		}
	}
}
