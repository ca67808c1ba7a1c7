package zitadel

import (
	"context"
	"crypto/rand"
	"crypto/subtle"
	"encoding/json"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/zitadel/oidc/v3/pkg/oidc"
	"github.com/zitadel/oidc/v3/pkg/op"

	"github.com/cpctl/cpctl/pkg/reader"
)

// storage implements the library's storage interfaces.
type storage struct{ *Provider }

var (
	_ op.Storage                        = storage{}
	_ op.ClientCredentialsStorage       = storage{}
	_ op.CanSetUserinfoFromRequest      = storage{}
	_ op.CanGetPrivateClaimsFromRequest = storage{}
	_ op.CanTerminateSessionFromRequest = storage{}
)

// GetClientByClientID returns a client if it is currently usable.
func (s storage) GetClientByClientID(ctx context.Context, id string) (op.Client, error) {
	c, err := s.client(ctx, id)
	if err != nil {
		return nil, err
	}
	callOf(ctx).allowOrigin(c.doc)
	return c, nil
}

// AuthorizeClientIDSecret verifies a client secret, and that the request used the client's
// registered authentication method.
func (s storage) AuthorizeClientIDSecret(ctx context.Context, id, secret string) error {
	c, err := s.client(ctx, id)
	if err != nil {
		return err
	}
	if (c.AuthMethod() == oidc.AuthMethodBasic) != callOf(ctx).basic {
		return oidc.ErrInvalidClient()
	}
	s.checks <- struct{}{}
	defer func() { <-s.checks }()
	if !c.doc.CheckSecret([]byte(secret), time.Now()) {
		return oidc.ErrInvalidClient()
	}
	return nil
}

func (s storage) ClientCredentials(ctx context.Context, id, secret string) (op.Client, error) {
	if err := s.AuthorizeClientIDSecret(ctx, id, secret); err != nil {
		return nil, err
	}
	return s.GetClientByClientID(ctx, id)
}

func (s storage) ClientCredentialsTokenRequest(ctx context.Context, id string, scopes []string) (op.TokenRequest, error) {
	c, err := s.client(ctx, id)
	if err != nil {
		return nil, err
	}
	if len(scopes) == 0 {
		scopes = s.defaultScopes(c)
	}
	return newTokenRequest(&grant{Client: id, UID: c.doc.UID, Subject: id, Scopes: c.allowed(scopes)}), nil
}

// GetKeyByIDAndClientID returns a public key of a client that authenticates with private_key_jwt.
func (s storage) GetKeyByIDAndClientID(ctx context.Context, kid, id string) (*jose.JSONWebKey, error) {
	c, err := s.client(ctx, id)
	if err != nil {
		return nil, err
	}
	if c.AuthMethod() != oidc.AuthMethodPrivateKeyJWT {
		return nil, oidc.ErrInvalidClient()
	}
	key, err := s.clientKeys.find(ctx, c.doc, kid)
	if err != nil {
		slog.WarnContext(ctx, "cannot load the client's public keys", "tenant", c.tenant.Slug, "client", id, "error", err)
	}
	if key == nil {
		return nil, oidc.ErrInvalidClient()
	}
	return key, nil
}

// ValidateJWTProfileScopes rejects the JWT bearer grant. The library would otherwise accept it from
// any client that has a key, regardless of the client's grant_types.
func (s storage) ValidateJWTProfileScopes(context.Context, string, []string) ([]string, error) {
	return nil, oidc.ErrUnsupportedGrantType()
}

// signingKey adapts an exported key to [op.SigningKey].
type signingKey struct{ *reader.SigningKey }

func (k signingKey) ID() string { return k.KID }
func (k signingKey) Key() any   { return k.SigningKey.Key }
func (k signingKey) SignatureAlgorithm() jose.SignatureAlgorithm {
	return jose.SignatureAlgorithm(k.Alg)
}

func (s storage) SigningKey(ctx context.Context) (op.SigningKey, error) {
	key, err := s.signingKey(ctx)
	if err != nil {
		return nil, unavailable(ctx, err)
	}
	return signingKey{key}, nil
}

func (s storage) SignatureAlgorithms(ctx context.Context) ([]jose.SignatureAlgorithm, error) {
	keys, err := s.files.Keys(callOf(ctx).tenant.Slug)
	if err != nil {
		return nil, unavailable(ctx, err)
	}
	var all []jose.SignatureAlgorithm
	for _, k := range keys {
		if alg := jose.SignatureAlgorithm(k.Alg); k.State != "revoked" && !slices.Contains(all, alg) {
			all = append(all, alg)
		}
	}
	return all, nil
}

// publicKey adapts a JWK to [op.Key].
type publicKey struct{ jose.JSONWebKey }

func (k publicKey) ID() string  { return k.KeyID }
func (k publicKey) Key() any    { return k.JSONWebKey.Key }
func (k publicKey) Use() string { return k.JSONWebKey.Use }
func (k publicKey) Algorithm() jose.SignatureAlgorithm {
	return jose.SignatureAlgorithm(k.JSONWebKey.Algorithm)
}

// KeySet returns the public keys for verifying tokens that the tenant has issued.
func (s storage) KeySet(ctx context.Context) ([]op.Key, error) {
	text, err := s.files.JWKS(callOf(ctx).tenant.Slug)
	if err != nil {
		return nil, unavailable(ctx, err)
	}
	var set jose.JSONWebKeySet
	if err := json.Unmarshal(text, &set); err != nil {
		return nil, unavailable(ctx, err)
	}
	all := make([]op.Key, len(set.Keys))
	for i, key := range set.Keys {
		all[i] = publicKey{key}
	}
	return all, nil
}

// CreateAuthRequest starts a login. It enforces the cpctl settings that the library does not know
// about: the client's allowed scopes, and PKCE, for which only S256 is accepted.
func (s storage) CreateAuthRequest(ctx context.Context, r *oidc.AuthRequest, _ string) (op.AuthRequest, error) {
	c, err := s.client(ctx, r.ClientID)
	if err != nil {
		return nil, err
	}
	scopes := c.allowed(r.Scopes)
	switch {
	case len(scopes) == 0:
		return nil, oidc.ErrInvalidScope().WithDescription("none of the requested scopes is allowed for this client")
	case r.CodeChallenge == "" && (c.doc.RequirePKCE || c.isPublic()):
		return nil, oidc.ErrInvalidRequest().WithDescription("code_challenge is missing")
	case r.CodeChallenge != "" && r.CodeChallengeMethod != oidc.CodeChallengeMethodS256:
		return nil, oidc.ErrInvalidRequest().WithDescription("code_challenge_method must be S256")
	}

	g := &grant{Client: r.ClientID, UID: c.doc.UID, Scopes: scopes, Until: time.Now().Add(loginTime), Request: &authRequest{
		RedirectURI: r.RedirectURI, ResponseMode: r.ResponseMode, State: r.State, Nonce: r.Nonce, CodeChallenge: r.CodeChallenge,
		Prompt: r.Prompt, MaxAge: r.MaxAge, LoginHint: r.LoginHint,
	}}
	id := rand.Text()
	return codeRequest{newTokenRequest(g), id}, s.put(ctx, kindLogin, id, g)
}

// AuthRequestByID always fails. It backs the library's login callback endpoint, which is disabled
// because it would give the code to anyone who knows the login ID. See [Provider.Grant].
func (s storage) AuthRequestByID(context.Context, string) (op.AuthRequest, error) {
	return nil, oidc.ErrInvalidRequest()
}

// codeTime is the lifetime of an authorization code.
const codeTime = time.Minute

func (s storage) SaveAuthCode(ctx context.Context, id, code string) error {
	g, _, err := s.take(ctx, kindGranted, id)
	if err != nil {
		return err
	}
	g.Until = time.Now().Add(codeTime)
	return s.put(ctx, kindCode, code, g)
}

// AuthRequestByCode looks up a code without consuming it, because a client may retry the request
// with a different authentication method. The code is consumed when a token is issued.
func (s storage) AuthRequestByCode(ctx context.Context, code string) (op.AuthRequest, error) {
	g, _, err := s.get(ctx, kindCode, code)
	if err != nil {
		return nil, err
	}
	return codeRequest{newTokenRequest(g), code}, nil
}

// DeleteAuthRequest does nothing, because CreateAccessToken has already consumed the code.
func (s storage) DeleteAuthRequest(context.Context, string) error { return nil }

func (s storage) CreateAccessToken(ctx context.Context, r op.TokenRequest) (id string, until time.Time, err error) {
	t := r.(interface{ self() *tokenRequest }).self()
	if code, ok := r.(codeRequest); ok {
		if _, _, err := s.take(ctx, kindCode, code.id); err != nil {
			return "", until, err
		}
	}
	c, err := s.client(ctx, t.Client)
	if err != nil {
		return "", until, err
	}
	if c.AccessTokenType() == op.AccessTokenTypeJWT {
		t.audience = c.doc.Audience
	}
	access, _, _ := c.doc.Lifetimes(c.tenant)
	until, id = time.Now().Add(access), rand.Text()
	g := &grant{Client: t.Client, UID: t.UID, Subject: t.Subject, Scopes: t.scopes, Until: until}
	return id, until, s.put(ctx, kindAccess, id, g)
}

// GetPrivateClaimsFromRequest runs after the access token gets its audience and before the ID token
// is created. It clears the audience so that APIs will not accept the ID token.
func (s storage) GetPrivateClaimsFromRequest(_ context.Context, r op.TokenRequest, _ []string) (map[string]any, error) {
	t := r.(interface{ self() *tokenRequest }).self()
	t.audience = nil
	return map[string]any{"scope": strings.Join(t.scopes, " ")}, nil
}

// CreateAccessAndRefreshTokens issues refresh tokens that consist of a grant ID and a secret. For
// public clients, each refresh token is single-use and is rotated (RFC 9700 section 4.14). A rotated
// token keeps the expiry time of the original.
func (s storage) CreateAccessAndRefreshTokens(ctx context.Context, r op.TokenRequest, old string) (
	id, token string, until time.Time, err error,
) {
	id, until, err = s.CreateAccessToken(ctx, r)
	if err != nil {
		return "", "", until, err
	}
	t := r.(interface{ self() *tokenRequest }).self()
	c, err := s.client(ctx, t.Client)
	if err != nil {
		return "", "", until, err
	}
	if old != "" && !c.isPublic() {
		return id, old, until, nil
	}

	family, _, _ := strings.Cut(old, ".")
	g := *t.grant
	if old == "" {
		_, _, refresh := c.doc.Lifetimes(c.tenant)
		g.Request, g.Until = nil, time.Now().Add(refresh)
		family = rand.Text()
	} else if taken, _, err := s.take(ctx, kindRefresh, family); err != nil || !taken.isNewest(old) {
		return "", "", until, oidc.ErrInvalidGrant()
	}

	token = family + "." + rand.Text()
	g.Secret = hash(token)
	if err := s.put(ctx, kindRefresh, family, &g); err != nil {
		return "", "", until, err
	}
	return id, token, until, nil
}

func (g *grant) isNewest(token string) bool {
	return subtle.ConstantTimeCompare([]byte(hash(token)), []byte(g.Secret)) == 1
}

// TokenRequestByRefreshToken looks up a refresh token. If the token was already used, it revokes the
// whole grant, because reuse indicates that the token was stolen.
func (s storage) TokenRequestByRefreshToken(ctx context.Context, token string) (op.RefreshTokenRequest, error) {
	family, _, _ := strings.Cut(token, ".")
	g, _, err := s.get(ctx, kindRefresh, family)
	if err != nil {
		return nil, err
	}
	if !g.isNewest(token) {
		s.take(ctx, kindRefresh, family)
		return nil, oidc.ErrInvalidGrant()
	}
	return refreshRequest{newTokenRequest(g)}, nil
}

// GetRefreshTokenInfo always fails, because RevokeToken recognizes refresh tokens itself.
func (s storage) GetRefreshTokenInfo(context.Context, string, string) (string, string, error) {
	return "", "", op.ErrInvalidRefreshToken
}

// RevokeToken revokes a refresh token or an access token ID that belongs to client id. An unknown
// token is not an error (RFC 7009 section 2.2).
func (s storage) RevokeToken(ctx context.Context, token, _, id string) *oidc.Error {
	family, _, _ := strings.Cut(token, ".")
	for kind, key := range map[string]string{kindRefresh: family, kindAccess: token} {
		if g, _, err := s.get(ctx, kind, key); err == nil && g.Client == id {
			s.take(ctx, kind, key)
		}
	}
	return nil
}

// TerminateSessionFromRequest calls [Options.Logout] and returns the URL to redirect to.
func (s storage) TerminateSessionFromRequest(ctx context.Context, r *op.EndSessionRequest) (string, error) {
	t := callOf(ctx).tenant
	if s.options.Logout != nil && r.UserID != "" {
		if err := s.options.Logout(ctx, t.Slug, r.UserID); err != nil {
			return "", unavailable(ctx, err)
		}
	}
	if r.RedirectURI == "" {
		return t.Issuer + "/", nil
	}
	return r.RedirectURI, nil
}

func (s storage) TerminateSession(context.Context, string, string) error { return nil }

// claims returns the user's claims that the given scopes allow.
func (s storage) claims(ctx context.Context, subject string, scopes []string) (map[string]any, error) {
	t := callOf(ctx).tenant
	all, err := s.options.Claims(ctx, t.Slug, subject)
	if err != nil {
		return nil, unavailable(ctx, err)
	}
	out := map[string]any{}
	for _, name := range scopes {
		scope, err := s.files.Scope(t.Slug, name)
		if err != nil {
			continue // deleted since the login
		}
		for _, claim := range scope.Claims {
			if value, known := all[claim]; known {
				out[claim] = value
			}
		}
	}
	return out, nil
}

func (s storage) SetUserinfoFromRequest(ctx context.Context, info *oidc.UserInfo, r op.IDTokenRequest, scopes []string) error {
	claims, err := s.claims(ctx, r.GetSubject(), scopes)
	info.Subject, info.Claims = r.GetSubject(), claims
	return err
}

func (s storage) SetUserinfoFromToken(ctx context.Context, info *oidc.UserInfo, id, _, _ string) error {
	g, c, err := s.get(ctx, kindAccess, id)
	if err != nil {
		return err
	}
	callOf(ctx).allowOrigin(c.doc)
	if !slices.Contains(g.Scopes, oidc.ScopeOpenID) {
		return oidc.ErrAccessDenied().WithDescription("the token does not have the openid scope")
	}
	info.Subject = g.Subject
	info.Claims, err = s.claims(ctx, g.Subject, g.Scopes)
	return err
}

// SetIntrospectionFromToken describes a token to the client that it was issued to, or to an API in
// its audience.
func (s storage) SetIntrospectionFromToken(ctx context.Context, out *oidc.IntrospectionResponse, id, _, caller string) error {
	g, c, err := s.get(ctx, kindAccess, id)
	if err != nil {
		return err
	}
	if caller != g.Client && !slices.Contains(c.doc.Audience, caller) {
		return oidc.ErrAccessDenied()
	}
	out.Issuer, out.ClientID, out.Subject, out.Scope = c.tenant.Issuer, g.Client, g.Subject, g.Scopes
	out.Audience, out.Expiration, out.TokenType, out.JWTID = c.doc.Audience, oidc.FromTime(g.Until), oidc.BearerToken, id
	return nil
}

func (s storage) SetUserinfoFromScopes(context.Context, *oidc.UserInfo, string, string, []string) error {
	return nil
}

func (s storage) GetPrivateClaimsFromScopes(context.Context, string, string, []string) (map[string]any, error) {
	return nil, nil
}

func (s storage) Health(context.Context) error { return nil }
