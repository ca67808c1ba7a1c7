package zitadel

import (
	"net/url"
	"slices"
	"time"

	"github.com/zitadel/oidc/v3/pkg/oidc"
	"github.com/zitadel/oidc/v3/pkg/op"

	"github.com/cpctl/cpctl/pkg/reader"
)

// client adapts a cpctl client to [op.Client].
type client struct {
	doc    *reader.Client
	tenant *reader.Tenant
}

var _ op.Client = client{}

func (c client) GetID() string                    { return c.doc.ClientID }
func (c client) RedirectURIs() []string           { return c.doc.RedirectURIs }
func (c client) PostLogoutRedirectURIs() []string { return c.doc.PostLogoutRedirectURIs }
func (c client) AuthMethod() oidc.AuthMethod      { return oidc.AuthMethod(c.doc.TokenEndpointAuthMethod) }
func (c client) ResponseTypes() []oidc.ResponseType {
	return convert[oidc.ResponseType](c.doc.ResponseTypes)
}
func (c client) GrantTypes() []oidc.GrantType         { return convert[oidc.GrantType](c.doc.GrantTypes) }
func (c client) IsScopeAllowed(scope string) bool     { return slices.Contains(c.doc.Scopes, scope) }
func (c client) IDTokenUserinfoClaimsAssertion() bool { return false }
func (c client) ClockSkew() time.Duration             { return 0 }

func (c client) RestrictAdditionalIdTokenScopes() func([]string) []string     { return keepAllScopes }
func (c client) RestrictAdditionalAccessTokenScopes() func([]string) []string { return keepAllScopes }

// ApplicationType returns Web only for confidential clients, because the library treats every Web
// client as confidential.
func (c client) ApplicationType() op.ApplicationType {
	switch {
	case c.doc.ApplicationType == "native":
		return op.ApplicationTypeNative
	case c.isPublic():
		return op.ApplicationTypeUserAgent
	}
	return op.ApplicationTypeWeb
}

// DevMode makes the library allow http redirect URIs. cpctl accepts those only for loopback hosts.
func (c client) DevMode() bool { return true }

// LoginURL returns the URL of the login page under the tenant's issuer. The library passes no
// context here, which is why client holds its tenant.
func (c client) LoginURL(id string) string {
	return c.tenant.Issuer + "/login?id=" + url.QueryEscape(id)
}

func (c client) AccessTokenType() op.AccessTokenType {
	if c.doc.AccessTokenFormat == "opaque" {
		return op.AccessTokenTypeBearer
	}
	return op.AccessTokenTypeJWT
}

func (c client) IDTokenLifetime() time.Duration {
	_, id, _ := c.doc.Lifetimes(c.tenant)
	return id
}

func (c client) isPublic() bool { return c.doc.TokenEndpointAuthMethod == "none" }

// allowed returns the scopes that the client is allowed to request, without duplicates.
func (c client) allowed(scopes []string) []string {
	out := []string{}
	for _, s := range scopes {
		if c.IsScopeAllowed(s) && !slices.Contains(out, s) {
			out = append(out, s)
		}
	}
	return out
}

func keepAllScopes(scopes []string) []string { return scopes }

func convert[T ~string](in []string) []T {
	out := make([]T, len(in))
	for i, s := range in {
		out[i] = T(s)
	}
	return out
}
