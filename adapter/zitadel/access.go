package zitadel

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"

	"github.com/zitadel/oidc/v3/pkg/oidc"
)

// accessTokenID returns the ID under which an opaque or JWT access token is stored.
func (p *Provider) accessTokenID(ctx context.Context, token string) (string, error) {
	if text, err := p.crypto.Decrypt(token); err == nil {
		id, _, _ := strings.Cut(text, ":")
		return id, nil
	}
	claims, err := p.verifyToken(ctx, token)
	if err != nil {
		return "", err
	}
	return claims.JWTID, nil
}

// accessToken is a valid access token.
type accessToken struct {
	*grant
	id    string
	owner client
}

// lookUpAccessToken returns an access token if it is valid. Any error other than errUnavailable means
// that it is not.
func (p *Provider) lookUpAccessToken(ctx context.Context, token string) (accessToken, error) {
	id, err := p.accessTokenID(ctx, token)
	if err != nil {
		return accessToken{}, err
	}
	g, c, err := p.get(ctx, kindAccess, id)
	return accessToken{g, id, c}, err
}

// userinfo serves the UserInfo endpoint (OpenID Connect Core section 5.3).
func (p *Provider) userinfo(w http.ResponseWriter, r *http.Request) {
	form, err := p.credentialsForm(r)
	token := form.Get("access_token")
	if scheme, value, _ := strings.Cut(r.Header.Get("Authorization"), " "); strings.EqualFold(scheme, oidc.BearerToken) {
		token = strings.TrimSpace(value)
	}
	if err != nil {
		challenge(w, http.StatusBadRequest, "invalid_request")
		return
	}
	if token == "" {
		challenge(w, http.StatusUnauthorized, "")
		return
	}

	var claims map[string]any
	t, err := p.lookUpAccessToken(r.Context(), token)
	if err == nil {
		if t.isMachine() || !slices.Contains(t.Scopes, oidc.ScopeOpenID) {
			challenge(w, http.StatusForbidden, "insufficient_scope")
			return
		}
		allowOrigin(w, r, t.owner.Client)
		claims, err = p.userClaims(r.Context(), t.Subject, t.Scopes)
	}
	switch {
	case errors.Is(err, errUnavailable):
		p.writeError(w, r, err)
	case err != nil:
		challenge(w, http.StatusUnauthorized, "invalid_token")
	default:
		claims["sub"] = t.Subject
		writeJSON(w, http.StatusOK, claims)
	}
}

// challenge rejects a bearer token (RFC 6750 section 3). The code is empty if the request had no
// token. Every origin may read the response, because an invalid token identifies no client.
func challenge(w http.ResponseWriter, status int, code string) {
	h := w.Header()
	h.Set("Access-Control-Allow-Origin", "*")
	h.Set("Access-Control-Expose-Headers", "WWW-Authenticate")
	if code == "" {
		h.Set("WWW-Authenticate", `Bearer realm="userinfo"`)
		w.WriteHeader(status)
		return
	}
	h.Set("WWW-Authenticate", `Bearer realm="userinfo", error="`+code+`"`)
	writeJSON(w, status, map[string]string{"error": code})
}

// tokenParameter authenticates an introspection or revocation request, and returns the token that it is about.
func (p *Provider) tokenParameter(w http.ResponseWriter, r *http.Request) (client, string, error) {
	form, err := p.credentialsForm(r)
	if err != nil {
		return client{}, "", err
	}
	c, err := p.authenticate(w, r, form)
	if err == nil && form.Get("token") == "" {
		err = invalidRequest("token is missing")
	}
	return c, form.Get("token"), err
}

// introspect serves the introspection endpoint (RFC 7662).
func (p *Provider) introspect(w http.ResponseWriter, r *http.Request) {
	caller, token, err := p.tokenParameter(w, r)
	if err == nil && caller.isPublic() {
		err = oidc.ErrInvalidClient().WithDescription("a public client cannot introspect tokens")
	}
	if err != nil {
		p.writeError(w, r, err)
		return
	}
	t, err := p.lookUpAccessToken(r.Context(), token)
	switch {
	case errors.Is(err, errUnavailable):
		p.writeError(w, r, err)
	case err != nil || !t.owner.mayIntrospect(caller.ClientID, t.grant, p.options.Strict):
		writeJSON(w, http.StatusOK, &oidc.IntrospectionResponse{})
	default:
		writeJSON(w, http.StatusOK, &oidc.IntrospectionResponse{
			Active: true, Issuer: t.owner.tenant.Issuer, ClientID: t.Client, Subject: t.Subject, Scope: t.Scopes,
			Audience: t.owner.audience(t.grant), Expiration: oidc.FromTime(t.Until), TokenType: oidc.BearerToken, JWTID: t.id,
		})
	}
}

// revoke serves the revocation endpoint (RFC 7009). An unknown token is not an error.
func (p *Provider) revoke(w http.ResponseWriter, r *http.Request) {
	c, token, err := p.tokenParameter(w, r)
	if err == nil {
		err = p.revokeToken(r.Context(), c, token)
	}
	if err != nil && !errors.Is(err, oidc.ErrInvalidGrant()) {
		p.writeError(w, r, err)
		return
	}
	w.Header().Set("Cache-Control", "no-store")
}

// revokeToken revokes a refresh token or an access token if it belongs to c.
func (p *Provider) revokeToken(ctx context.Context, c client, token string) error {
	if familyID, secret, _ := strings.Cut(token, "."); !strings.Contains(secret, ".") { // access tokens have more dots
		g, err := p.read(ctx, kindRefresh, familyID)
		if err != nil || !c.owns(g) {
			return err
		}
		return p.revokeFamily(ctx, c, familyID)
	}
	id, err := p.accessTokenID(ctx, token)
	if err != nil {
		return err
	}
	g, err := p.read(ctx, kindAccess, id)
	if err != nil || !c.owns(g) {
		return err
	}
	return p.consume(ctx, kindAccess, id)
}
