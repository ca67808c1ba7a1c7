package zitadel

import (
	"context"
	"crypto/rand"
	"errors"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/zitadel/oidc/v3/pkg/oidc"
	"github.com/zitadel/oidc/v3/pkg/op"
)

// tokenResponse is a successful response of the token endpoint (RFC 6749 section 5.1).
type tokenResponse struct {
	AccessToken  string `json:"access_token"`
	TokenType    string `json:"token_type"`
	ExpiresIn    int64  `json:"expires_in"`
	Scope        string `json:"scope,omitempty"`
	RefreshToken string `json:"refresh_token,omitempty"`
	IDToken      string `json:"id_token,omitempty"`
}

// accessClaims are the claims of a JWT access token (RFC 9068 section 2.2). The library's type is
// marshaled twice to merge custom claims, which is too slow for the token endpoint.
type accessClaims struct {
	Issuer    string   `json:"iss"`
	Subject   string   `json:"sub"`
	Audience  []string `json:"aud"`
	Expiry    int64    `json:"exp"`
	IssuedAt  int64    `json:"iat"`
	NotBefore int64    `json:"nbf"`
	ClientID  string   `json:"client_id"`
	ID        string   `json:"jti"`
	Scope     string   `json:"scope"`
}

// issueAccessToken creates and stores an access token for g.
func (p *Provider) issueAccessToken(ctx context.Context, c client, g grant) (*tokenResponse, error) {
	lifetime, _, _ := c.Lifetimes(c.tenant)
	now, id := time.Now(), rand.Text()
	response := &tokenResponse{TokenType: oidc.BearerToken, ExpiresIn: int64(lifetime.Seconds()), Scope: strings.Join(g.Scopes, " ")}

	var err error
	if c.AccessTokenFormat == "opaque" {
		response.AccessToken, err = op.CreateBearerToken(id, "", p.crypto) // the subject is in the store
	} else {
		claims := accessClaims{
			Issuer: c.tenant.Issuer, Subject: g.Subject, Audience: c.audience(&g), ClientID: c.ClientID, ID: id,
			Expiry: now.Add(lifetime).Unix(), IssuedAt: now.Unix(), NotBefore: now.Unix(), Scope: response.Scope,
		}
		if len(claims.Audience) == 0 {
			claims.Audience = []string{c.ClientID}
		}
		typ := typeJWT
		if p.options.TypedAccessTokens || len(g.Resources) > 0 {
			typ = typeAccessToken
		}
		response.AccessToken, err = p.signAccessToken(c.tenant, typ, claims)
	}
	if err != nil {
		return nil, unavailable(ctx, err)
	}
	return response, p.put(ctx, kindAccess, id, &grant{
		Client: g.Client, UID: g.UID, Subject: g.Subject, Scopes: g.Scopes, Resources: g.Resources, Family: g.Family,
		Until: now.Add(lifetime),
	})
}

// issueUserTokens creates an access token, and an ID token if g has the openid scope. The resource
// parameters in form can narrow the access token's audience. The error may be [ErrNoUser].
func (p *Provider) issueUserTokens(ctx context.Context, c client, g grant, form url.Values) (*tokenResponse, error) {
	resources, err := c.selectResources(form["resource"], c.audience(&g))
	if err != nil {
		return nil, err
	}
	if len(resources) > 0 {
		g.Resources = resources
	}
	// This also runs without the openid scope, because it detects deleted users.
	claims, err := p.userClaims(ctx, g.Subject, slices.DeleteFunc(slices.Clone(g.Scopes), isUserinfoScope))
	if err != nil {
		return nil, err
	}
	response, err := p.issueAccessToken(ctx, c, g)
	if err != nil || !slices.Contains(g.Scopes, oidc.ScopeOpenID) {
		return response, err
	}
	if response.IDToken, err = p.createIDToken(c, &g, claims, response.AccessToken); err != nil {
		return nil, unavailable(ctx, err)
	}
	return response, nil
}

// isUserinfoScope reports whether a scope's claims belong in the userinfo response and not in the ID
// token (OpenID Connect Core section 5.4).
func isUserinfoScope(scope string) bool {
	return scope == oidc.ScopeProfile || scope == oidc.ScopeEmail || scope == oidc.ScopeAddress || scope == oidc.ScopePhone
}

func (p *Provider) createIDToken(c client, g *grant, userClaims map[string]any, accessToken string) (string, error) {
	key, err := p.signingKey(c.tenant, c.IDTokenSignedResponseAlg)
	if err != nil {
		return "", err
	}
	var nonce string
	if g.Request != nil {
		nonce = g.Request.Nonce
	}
	_, lifetime, _ := c.Lifetimes(c.tenant)
	claims := oidc.NewIDTokenClaims(c.tenant.Issuer, g.Subject, nil, time.Now().Add(lifetime), g.AuthTime, nonce, g.ACR, g.AMR, c.ClientID, 0)
	claims.SessionID, claims.Claims = g.SessionID, userClaims
	if p.options.Strict {
		claims.ClientID = "" // the library adds this claim of access tokens
	}
	if claims.AccessTokenHash, err = oidc.ClaimHash(accessToken, jose.SignatureAlgorithm(key.Alg)); err != nil {
		return "", err
	}
	return sign(key, typeJWT, claims)
}

// userClaims returns the user's claims that the given scopes allow. The error may be [ErrNoUser].
func (p *Provider) userClaims(ctx context.Context, subject string, scopes []string) (map[string]any, error) {
	all, err := p.options.Claims(ctx, tenantOf(ctx).Slug, subject)
	if errors.Is(err, ErrNoUser) {
		return nil, ErrNoUser
	}
	if err != nil {
		return nil, unavailable(ctx, err)
	}
	allowed := map[string]any{}
	for _, name := range scopes {
		scope, err := p.scope(ctx, name)
		if err != nil {
			return nil, err
		}
		if scope == nil {
			continue
		}
		for _, claim := range scope.Claims {
			if value, ok := all[claim]; ok {
				allowed[claim] = value
			}
		}
	}
	return allowed, nil
}
