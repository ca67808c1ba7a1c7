package public

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/pkg/store"
)

// metadata is an authorization server's discovery document (RFC 8414 section 2, OpenID Connect
// Discovery 1.0 section 3). It has no empty lists or strings (RFC 8414 section 3.2).
type metadata jsonObject

// requiredMetadata lists the fields that a tenant can override but not remove.
var requiredMetadata = []string{
	"jwks_uri", "response_types_supported", "subject_types_supported",
	"id_token_signing_alg_values_supported",
}

// grantEndpoints maps a grant type to the endpoint that it needs in addition to the token endpoint.
var grantEndpoints = map[string]string{
	store.GrantAuthorizationCode:        "authorization_endpoint",
	"implicit":                          "authorization_endpoint",
	store.GrantDeviceCode:               "device_authorization_endpoint",
	"urn:openid:params:grant-type:ciba": "backchannel_authentication_endpoint",
}

// metadataFor derives the tenant's metadata from its policy, keys and scopes, and applies its
// server_metadata. The grant types are not yet limited to those that have an endpoint.
func metadataFor(img *store.Image, t *store.Tenant) metadata {
	m := metadata{}
	_ = json.Unmarshal(encode(t.Endpoints), &m) // cannot fail: the value was just encoded
	scopes := scopesOf(img, t)
	m.set("issuer", t.Issuer)
	m.set("jwks_uri", issuerURL(t, keysPath))
	m.set("scopes_supported", scopes)
	m.set("claims_supported", claimsOf(img, t, scopes))
	m.set("response_types_supported", []string{"code"})
	m.set("grant_types_supported", t.OAuthPolicy.GrantTypesAllowed)
	m.set("subject_types_supported", []string{"public"})
	m.set("id_token_signing_alg_values_supported", signingAlgs(img, t))
	m.set("token_endpoint_auth_methods_supported", t.OAuthPolicy.TokenEndpointAuthMethodsAllowed)
	m.set("code_challenge_methods_supported", []string{"S256"})
	if t.Registration != "" {
		m.set("registration_endpoint", issuerURL(t, registerPath))
	}

	for name, value := range t.ServerMetadata {
		if !isEmpty(value) || !slices.Contains(requiredMetadata, name) {
			m.set(name, value)
		}
	}

	const revocationMethods = "revocation_endpoint_auth_methods_supported"
	if m.has("revocation_endpoint") && t.ServerMetadata[revocationMethods] == nil {
		m.set(revocationMethods, m.list("token_endpoint_auth_methods_supported"))
	}
	m.addAssertionAlgs()
	return m
}

// addAssertionAlgs lists the signing algorithms of each endpoint that accepts JWT client assertions.
// RFC 8414 section 2 requires these lists, and forbids "none" in them.
func (m metadata) addAssertionAlgs() {
	fallback := store.KeyAlgs()
	for _, endpoint := range []string{"token_endpoint", "revocation_endpoint", "introspection_endpoint"} {
		name := endpoint + "_auth_signing_alg_values_supported"
		methods := m.list(endpoint + "_auth_methods_supported")
		algs := slices.DeleteFunc(m.list(name), func(alg string) bool { return alg == "none" })
		switch {
		case len(algs) > 0 && endpoint == "token_endpoint":
			fallback = algs
		case len(algs) > 0:
		case slices.Contains(methods, store.AuthPrivateKeyJWT):
			algs = fallback
		case slices.Contains(methods, "client_secret_jwt"):
			algs = []string{"HS256"}
		}
		m.set(name, algs)
	}
}

// removeUnreachableGrants removes the grant types whose endpoints are missing.
func (m metadata) removeUnreachableGrants() {
	m.set("grant_types_supported", slices.DeleteFunc(m.list("grant_types_supported"), func(grant string) bool {
		return !m.has("token_endpoint") || m.lacksEndpointFor(grant)
	}))
}

// lacksEndpointFor reports whether the grant type needs an endpoint of its own that is missing.
func (m metadata) lacksEndpointFor(grant string) bool {
	endpoint, needed := grantEndpoints[grant]
	return needed && !m.has(endpoint)
}

// describesServer reports whether the metadata has any endpoint of an authorization server.
func (m metadata) describesServer() bool {
	for name := range m {
		if strings.HasSuffix(name, "_endpoint") && name != "registration_endpoint" {
			return true
		}
	}
	return false
}

// set sets a field, or removes it if the value is empty.
func (m metadata) set(name string, value any) {
	m[name] = encode(value)
	if isEmpty(m[name]) {
		delete(m, name)
	}
}

// has reports whether a field is present and not false.
func (m metadata) has(name string) bool { return m[name] != nil && string(m[name]) != "false" }

// list returns the value of a field that is a list of strings, or nil.
func (m metadata) list(name string) (items []string) {
	_ = json.Unmarshal(m[name], &items) // leaves items nil if the field is missing or not a list
	return items
}

// scopesOf returns the scopes to advertise. If the tenant allows registration, it returns only the
// scopes that self-registered clients may have, because such clients request every advertised scope,
// and openid, which OpenID Connect Discovery 1.0 section 3 requires.
func scopesOf(img *store.Image, t *store.Tenant) []string {
	scopes := []string{}
	if t.Registration != "" {
		scopes = registrationScopes(img, t)
		if !slices.Contains(scopes, "openid") {
			scopes = slices.Insert(scopes, 0, "openid")
		}
		return scopes
	}
	for doc := range img.Scan("tenants/" + t.Slug + "/scopes/") {
		scopes = append(scopes, doc.Head.(*store.ScopeHead).Name)
	}
	return scopes
}

// registrationScopes returns the existing scopes that self-registered clients may have.
func registrationScopes(img *store.Image, t *store.Tenant) []string {
	return slices.DeleteFunc(append([]string{}, t.RegistrationScopes...), func(name string) bool {
		return img.Get(store.ScopePath(t.Slug, name)) == nil
	})
}

// claimsOf returns the claims of the given scopes, plus "sub", which every ID token has.
func claimsOf(img *store.Image, t *store.Tenant, scopes []string) []string {
	claims := []string{"sub"}
	for _, name := range scopes {
		if scope, err := store.Stored[store.Scope](img.Get(store.ScopePath(t.Slug, name))); err == nil {
			claims = append(claims, scope.Claims...)
		}
	}
	slices.Sort(claims)
	return slices.Compact(claims)
}

// signingAlgs returns the tenant's token signing algorithms.
func signingAlgs(img *store.Image, t *store.Tenant) []string {
	doc := img.Get(store.KeysetPath(t.Slug))
	if doc == nil {
		return append([]string{t.KeyPolicy.Alg}, t.MoreKeyAlgs...)
	}
	head := doc.Head.(*store.KeysetHead)
	return append([]string{head.Alg}, strings.Fields(head.MoreAlgs)...)
}
