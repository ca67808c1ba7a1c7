package reader

import (
	"encoding/json"
	"errors"
	"io/fs"
)

// Tenant holds the fields of a tenant that an authorization server needs. Raw is the complete JSON
// document.
type Tenant struct {
	head

	Slug            string                     `json:"slug"`
	UID             string                     `json:"uid"` // changes if the tenant is deleted and created again
	DisplayName     string                     `json:"display_name"`
	State           string                     `json:"state"` // active, suspended
	Issuer          string                     `json:"issuer"`
	DefaultLanguage string                     `json:"default_language"`
	TokenPolicy     TokenPolicy                `json:"token_policy"`
	OAuthPolicy     OAuthPolicy                `json:"oauth_policy"`
	KeyPolicy       KeyPolicy                  `json:"key_policy"`
	Labels          map[string]string          `json:"labels"`
	Settings        map[string]json.RawMessage `json:"settings"`
	Revision        uint64                     `json:"revision"`
	Raw             json.RawMessage            `json:"-"`
}

// TokenPolicy holds the default token lifetimes for clients that do not set their own.
type TokenPolicy struct {
	AccessTokenTTL    Duration `json:"access_token_ttl"`
	IDTokenTTL        Duration `json:"id_token_ttl"`
	RefreshTokenTTL   Duration `json:"refresh_token_ttl"`
	MaxAccessTokenTTL Duration `json:"max_access_token_ttl"`
}

// OAuthPolicy restricts the tenant's clients. All existing clients comply with it.
type OAuthPolicy struct {
	GrantTypesAllowed               []string `json:"grant_types_allowed"`
	TokenEndpointAuthMethodsAllowed []string `json:"token_endpoint_auth_methods_allowed"`
	RequirePKCE                     bool     `json:"require_pkce"`
}

// KeyPolicy holds the key rotation settings that an authorization server needs.
type KeyPolicy struct {
	Alg        string   `json:"alg"`
	JWKSMaxAge Duration `json:"jwks_max_age"` // Cache-Control max-age for the JWKS
}

// Tenant returns a tenant.
func (v *View) Tenant(slug string) (*Tenant, error) {
	if !isSlug(slug) {
		return nil, notFound("tenant", slug)
	}
	t, raw, err := readDocument(v, "tenants/"+slug+"/tenant.json", "tenant", slug, func(t *Tenant) bool { return t.Slug == slug })
	if err == nil {
		t.Raw = raw
	}
	return t, err
}

// Tenants returns the sorted slugs of all tenants.
func (v *View) Tenants() ([]string, error) {
	slugs, err := v.list("tenants", func(name string) (string, bool) { return name, isSlug(name) })
	if errors.Is(err, fs.ErrNotExist) {
		return []string{}, nil
	}
	return slugs, err
}
