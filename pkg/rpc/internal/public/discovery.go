package public

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/cpctl/cpctl/pkg/store"
)

// Paths relative to a tenant's issuer URL.
const (
	keysPath     = "/jwks.json"
	registerPath = "/register"
)

// metadata is an authorization server's discovery document (RFC 8414 section 2, OpenID Connect
// Discovery 1.0 section 3).
type metadata struct {
	Issuer string `json:"issuer"`
	store.Endpoints
	JWKSURI      string `json:"jwks_uri"`
	Registration string `json:"registration_endpoint,omitempty"`

	Scopes               []string `json:"scopes_supported"`
	ResponseTypes        []string `json:"response_types_supported"`
	GrantTypes           []string `json:"grant_types_supported"`
	SubjectTypes         []string `json:"subject_types_supported"`
	IDTokenAlgs          []string `json:"id_token_signing_alg_values_supported"`
	AuthMethods          []string `json:"token_endpoint_auth_methods_supported"`
	AuthAlgs             []string `json:"token_endpoint_auth_signing_alg_values_supported,omitempty"`
	RevocationMethods    []string `json:"revocation_endpoint_auth_methods_supported,omitempty"`
	CodeChallengeMethods []string `json:"code_challenge_methods_supported"`
	Claims               []string `json:"claims_supported"`
}

// metadata serves a tenant's discovery document. It responds with 404 if the tenant has no issuer
// or no endpoints.
func (h *Handler) metadata(w http.ResponseWriter, r *http.Request, img *store.Image, t *store.Tenant) {
	if t.Issuer == "" || t.Endpoints == (store.Endpoints{}) {
		refuse(w, notFound("this tenant has no endpoints"))
		return
	}

	methods := t.OAuthPolicy.TokenEndpointAuthMethodsAllowed
	scopes := scopesOf(img, t)
	m := metadata{
		Issuer:               t.Issuer,
		Endpoints:            t.Endpoints,
		JWKSURI:              issuerURL(t, keysPath),
		Scopes:               scopes,
		ResponseTypes:        []string{"code"},
		GrantTypes:           t.OAuthPolicy.GrantTypesAllowed,
		SubjectTypes:         []string{"public"},
		IDTokenAlgs:          signingAlgs(img, t),
		AuthMethods:          methods,
		CodeChallengeMethods: []string{"S256"},
		Claims:               claimsOf(img, t, scopes),
	}
	if slices.Contains(methods, store.AuthPrivateKeyJWT) {
		m.AuthAlgs = store.KeyAlgs()
	}
	if t.Registration != "" {
		m.Registration = issuerURL(t, registerPath)
	}
	if t.Endpoints.Revocation != "" {
		m.RevocationMethods = methods
	}

	b, err := json.Marshal(m)
	if err != nil {
		panic(err) // cannot happen: m contains only strings
	}
	serve(w, r, t, b)
}

// keys serves a tenant's JWKS.
func (h *Handler) keys(w http.ResponseWriter, r *http.Request, img *store.Image, t *store.Tenant) {
	doc := img.Get(store.JWKSPath(t.Slug))
	if doc == nil {
		refuse(w, notFound("this tenant has no signing keys"))
		return
	}
	serve(w, r, t, doc.Bytes)
}

// serve writes a JSON response that may be cached for as long as the tenant's JWKS.
func serve(w http.ResponseWriter, r *http.Request, t *store.Tenant, b []byte) {
	if r.Method != http.MethodGet && r.Method != http.MethodHead {
		refuseMethod(w, "GET")
		return
	}

	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", fmt.Sprintf("public, max-age=%d", int(time.Duration(t.KeyPolicy.JWKSMaxAge).Seconds())))
	w.Header().Set("ETag", fmt.Sprintf(`"%x"`, sha256.Sum256(b)))
	http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(b))
}

// issuerURL returns the URL of a path relative to the tenant's issuer.
func issuerURL(t *store.Tenant, path string) string { return strings.TrimSuffix(t.Issuer, "/") + path }

// scopesOf returns the scopes to advertise. If the tenant allows registration, it returns only the
// scopes that self-registered clients may have, because such clients request every advertised scope.
func scopesOf(img *store.Image, t *store.Tenant) []string {
	scopes := []string{}
	if t.Registration != "" {
		for _, name := range t.RegistrationScopes {
			if img.Get(store.ScopePath(t.Slug, name)) != nil {
				scopes = append(scopes, name)
			}
		}
		return scopes
	}
	for doc := range img.Scan("tenants/" + t.Slug + "/scopes/") {
		scopes = append(scopes, doc.Head.(*store.ScopeHead).Name)
	}
	return scopes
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
