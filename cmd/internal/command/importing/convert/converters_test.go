package convert

import (
	"fmt"
	"strings"
	"testing"
)

// codeExample shows the effect of a field that code reads, rather than a rule. The result for document
// contains want if its %s is replaced with on, but not if it is replaced with off.
type codeExample struct {
	field, document, on, off, want string
}

const ed25519PublicKey = "MCowBQYDK2VwAyEAGb9ECWmEzf6FQbrBZ9w7lshQhqowtrbLDFw4rXAxZuE="

var codeExamples = []codeExample{
	// Keycloak
	{"realm", `{"realm":%s,"attributes":{"frontendUrl":"https://kc.example"},"clients":[{"clientId":"a"}]}`, `"shop"`, `"r"`, "/realms/shop"},
	{"attributes.frontendUrl", `{"realm":"r","attributes":{"frontendUrl":%s},"clients":[{"clientId":"a"}]}`, `"https://kc.example/"`, `""`, `"issuer":"https://kc.example/realms/r"`},
	{"rootUrl", `{"clientId":"a","rootUrl":%s,"redirectUris":["/cb"]}`, `"https://a.example/"`, `""`, `"redirect_uris":["https://a.example/cb"]`},
	{"attributes.client.secret.expiration.time", `{"clientId":"a","secret":"s","attributes":{"client.secret.expiration.time":%s}}`, `"0"`, `"1500000000"`, "secret=s"},
	{"attributes.jwt.credential.kid", `{"clientId":"a","clientAuthenticatorType":"client-jwt","attributes":{"jwt.credential.public.key":"` + ed25519PublicKey + `","jwt.credential.kid":%s}}`, `"k1"`, `""`, `"kid":"k1"`},
	{"attributes.x509.subjectdn", `{"clientId":"a","clientAuthenticatorType":"client-x509","attributes":{"x509.subjectdn":%s}}`, `"CN=a"`, `"CN=.*"`, `"tls_client_auth_subject_dn"`},
	{"attributes.x509.allow.regex.pattern.comparison", `{"clientId":"a","clientAuthenticatorType":"client-x509","attributes":{"x509.subjectdn":"CN=a+b","x509.allow.regex.pattern.comparison":%s}}`, `"true"`, `"false"`, "is a pattern"},
	{"protocolMappers", `{"clientId":"a","protocolMappers":[{"protocolMapper":"oidc-audience-mapper","config":{"included.custom.audience":"api","access.token.claim":%s}}]}`, `"true"`, `"false"`, `"audience":["api"]`},
	{"protocolMappers", `{"realm":"r","clientScopes":[{"name":"hr","protocolMappers":[{"config":{"claim.name":%s}}]}],"clients":[{"clientId":"a"}]}`, `"team"`, `""`, `"claims":["team"]`},
	{"mappers of scopes", `{"realm":"r","clientScopes":[{"name":"hr","protocolMappers":[{"protocolMapper":"oidc-audience-mapper","config":{"included.custom.audience":"api","access.token.claim":"true"}}]}],
		"clients":[{"clientId":"a",%s:["hr"]}]}`, `"defaultClientScopes"`, `"optionalClientScopes"`, `"audience":["api"]`},
	{"scopeMappings", `{"realm":"r","scopeMappings":[{"clientScope":"pay","roles":[%s]}],"defaultRoles":["staff"],"clients":[{"clientId":"a"}]}`, `"clerk"`, `"staff"`, "decision tenant/acme: scope pay: only users with the role clerk"},
	{"scopeMappings", `{"realm":"r","scopeMappings":[{"clientScope":"offline_access","roles":["offline_access"]}],"defaultRole":{"name":"d"},
		"roles":{"realm":[{"name":"d","composites":{"realm":[%s]}}]},"clients":[{"clientId":"a"}]}`, ``, `"offline_access"`, "decision tenant/acme: scope offline_access"},
	{"clientScopeMappings", `{"realm":"r","clientScopeMappings":{"hr":[{%s:"pay","roles":["clerk"]}]},"clients":[{"clientId":"a"}]}`, `"clientScope"`, `"client"`, "scope pay: only users with the role hr/clerk"},
	{"browserFlow", `{"realm":"r","browserFlow":%s,"clients":[{"clientId":"a"}]}`, `"strict"`, `"browser"`, "decision tenant/acme: browserFlow"},
	{"browserFlow", `{"realm":"r","authenticationFlows":[{"alias":"browser","authenticationExecutions":[{"flowAlias":"otp","requirement":%s}]},
		{"alias":"otp","authenticationExecutions":[{"authenticator":"auth-otp-form","requirement":"REQUIRED"},{"flowAlias":"browser"}]}],"clients":[{"clientId":"a"}]}`,
		`"REQUIRED"`, `"CONDITIONAL"`, "decision tenant/acme: browserFlow: logins required auth-otp-form"},
	{"browserFlow", `{"realm":"r","users":[{"credentials":[{"type":%s}]}],"clients":[{"clientId":"a"}]}`, `"otp"`, `"password"`, "decision tenant/acme: browserFlow"},

	{"fullScopeAllowed", `{"clientId":"a","fullScopeAllowed":%s}`, `false`, `true`, `"cpctl/visible-roles":`},

	// Hydra
	{"next_page_token", `{"items":[{"client_id":"a"}],"next_page_token":%s}`, `"x"`, `""`, "more pages"},
	{"is_last_page", `{"items":[{"client_id":"a"}],"is_last_page":%s}`, `false`, `true`, "more pages"},
	{"client_secret_expires_at", `{"client_id":"a","scope":"x","client_secret":"s","client_secret_expires_at":%s}`, `0`, `1500000000`, "secret=s"},
	{"client_name#ja", `{"client_id":"a","scope":"x","client_name#ja":%s}`, `"Mise"`, `""`, `"client_name#ja":"Mise"`},

	// Authelia
	{"session.cookies.authelia_url", `{"session":{"cookies":[{"authelia_url":%s}]},"identity_providers":{"oidc":{"clients":[{"client_id":"a"}]}}}`, `"https://Auth.example/"`, `""`, `"issuer":"https://auth.example"`},
	{"identity_providers.oidc.lifespans.custom", `{"identity_providers":{"oidc":{"lifespans":{"custom":{%s:{"access_token":"7m"}}},"clients":[{"client_id":"a","lifespan":"short"}]}}}`, `"short"`, `"long"`, `"access_token_ttl":"7m"`},
	{"lifespan", `{"identity_providers":{"oidc":{"lifespans":{"custom":{"short":{"access_token":"7m"}}},"clients":[{"client_id":"a","lifespan":%s}]}}}`, `"short"`, `""`, `"access_token_ttl":"7m"`},
	{"authorization_policy", `{"identity_providers":{"oidc":{"authorization_policies":{"few":{"default_policy":%s}},"clients":[{"client_id":"a","authorization_policy":"few"}]}}}`, `"deny"`, `"two_factor"`, `{"client":"a","allow":[]}`},

	// Dex
	{"secretEnv", `{"staticClients":[{"id":"a","secretEnv":%s}]}`, `"A_SECRET"`, `""`, "env=A_SECRET"},

	// Auth0
	{"customDomains.domain", `{"customDomains":[{"domain":%s}],"clients":[{"client_id":"a","app_type":"spa"}]}`, `"id.example"`, `"x.example"`, `"issuer":"https://id.example/"`},
	{"customDomains.status", `{"customDomains":[{"domain":"id.example","status":%s}],"clients":[{"client_id":"a","app_type":"spa"}]}`, `"ready"`, `"pending"`, `"issuer":"https://id.example/"`},
	{"customDomains.is_default", `{"customDomains":[{"domain":"x.example"},{"domain":"id.example","is_default":%s}],"clients":[{"client_id":"a","app_type":"spa"}]}`, `true`, `false`, `"issuer":"https://id.example/"`},
	{"resourceServers.token_lifetime", `{"resourceServers":[{"token_lifetime":7200},{"token_lifetime":%s}],"clients":[{"client_id":"a","app_type":"spa"}]}`, `420`, `9000`, `"access_token_ttl":"7m"`},
	{"clientGrants", `{"clientGrants":[{"client_id":%s,"audience":"https://api.example","scope":["read:bills"]}],"clients":[{"client_id":"a","name":"Job","app_type":"non_interactive"}]}`, `"Job"`, `"b"`, `"audience":["https://api.example"]`},
	{"API", `{"clientGrants":[{"client_id":"a","audience":"bills","allow_all_scopes":%s}],"resourceServers":[{"identifier":"bills","scopes":[{"value":"read:bills"}]}],
		"clients":[{"client_id":"a","app_type":"non_interactive"}]}`, `true`, `false`, `"scopes":["read:bills"]`},
	{"total", `{"total":%s,"clients":[{"client_id":"a","app_type":"spa"}]}`, `2`, `1`, "more pages"},
	{"next", `{"next":%s,"clients":[{"client_id":"a","app_type":"spa"}]}`, `"x"`, `""`, "more pages"},
	{"client_authentication_methods.tls_client_auth.credentials.subject_dn", `{"client_id":"a","app_type":"non_interactive","client_authentication_methods":{"tls_client_auth":{"credentials":[{"subject_dn":%s}]}}}`, `"C=US\nCN=a"`, `"CN=b"`, `"CN=a,C=US"`},

	// Other servers
	{"AllowedScopes", `{"ApiScopes":[{"Name":"jobs","Enabled":%s}],"Clients":[{"ClientId":"a","AllowedGrantTypes":["client_credentials"],"AllowedScopes":["jobs"]}]}`, `true`, `false`, `"scopes":["jobs"]`},
	{"authorities", `{"oauth":{"clients":{"a":{"secret":"s","authorized-grant-types":"client_credentials","authorities":%s}}}}`, `"bills.read,bills.late.write,uaa.none,plain"`, `"uaa.none"`, `"audience":["a","bills","bills.late"]`},
	{"ClientSecrets", `{"ClientId":"a","AllowedGrantTypes":["client_credentials"],"ClientSecrets":[{"Value":"s","Type":%s}]}`, `"SharedSecret"`, `"X509Name"`, "secret=s"},
	{"registration.client-secret-expires-at", `{"registration":{"client-id":"a","authorization-grant-types":["client_credentials"],"client-secret":"{noop}s","client-secret-expires-at":%s}}`, `"2040-01-01T00:00:00Z"`, `"2020-01-01T00:00:00Z"`, "secret=s"},
}

func TestRulesImplementedInCodeTakeEffect(t *testing.T) {
	for _, e := range codeExamples {
		for _, value := range []string{e.on, e.off} {
			got := describe(convert("", fmt.Sprintf(e.document, value)))
			if want := value == e.on; strings.Contains(got, e.want) != want {
				t.Errorf("%s = %s: result contains %q: %t, want %t\n%s", e.field, value, e.want, !want, want, got)
			}
		}
	}
}

// describe returns everything that a conversion produced, as text. It has a line for each manifest
// and one for each significant note, such as "decision client/acme/a: FIELD: TEXT".
func describe(r *Result, err error) string {
	if err != nil {
		return err.Error()
	}
	var b strings.Builder
	for _, o := range r.Objects {
		fmt.Fprintf(&b, "%s %s secret=%s env=%s rejected=%s\n", o.Name, o.Manifest, o.Secret, o.SecretEnv, o.Rejected)
		for _, n := range o.Notes {
			severity := "notice"
			if n.Action {
				severity = "action"
			} else if n.Decide {
				severity = "decision"
			}
			if n.isSignificant() {
				fmt.Fprintf(&b, "%s %s: %s: %s\n", severity, o.Name, n.Field, n.Detail)
			}
		}
	}
	return b.String()
}
