package zitadel

import (
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base64"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/zitadel/oidc/v3/pkg/oidc"
)

// token serves the token endpoint.
func (p *Provider) token(w http.ResponseWriter, r *http.Request) {
	response, err := p.exchange(w, r)
	if err != nil {
		p.writeError(w, r, err)
		return
	}
	writeJSON(w, http.StatusOK, response)
}

func (p *Provider) exchange(w http.ResponseWriter, r *http.Request) (*tokenResponse, error) {
	form, err := p.credentialsForm(r)
	if err != nil {
		return nil, err
	}
	grantType := oidc.GrantType(form.Get("grant_type"))
	if grantType == "" {
		return nil, invalidRequest("grant_type is missing from the form in the request's body")
	}
	var serve func(*Provider, context.Context, client, url.Values) (*tokenResponse, error)
	switch {
	case grantType == oidc.GrantTypeClientCredentials:
		serve = (*Provider).exchangeCredentials
	case grantType == oidc.GrantTypeCode:
		serve = (*Provider).exchangeCode
	case grantType == oidc.GrantTypeRefreshToken:
		serve = (*Provider).exchangeRefreshToken
	case grantType == oidc.GrantTypeDeviceCode && p.options.DevicePage != "":
		serve = (*Provider).exchangeDeviceCode
	default:
		return nil, oidc.ErrUnsupportedGrantType()
	}

	c, err := p.authenticate(w, r, form)
	if errors.Is(err, errWrongMethod) && grantType == oidc.GrantTypeCode {
		// After any error, golang.org/x/oauth2 retries with another method and reports only the second
		// response. If the code is the problem, say so again.
		err = cmp.Or(p.checkCode(r.Context(), form), err)
	}
	if err != nil {
		return nil, err
	}
	if !c.hasGrantType(grantType) {
		return nil, oidc.ErrUnauthorizedClient().WithDescription("the client's grant_types do not include %s", grantType)
	}
	return serve(p, r.Context(), c, form)
}

// exchangeCredentials implements the client_credentials grant.
func (p *Provider) exchangeCredentials(ctx context.Context, c client, form url.Values) (*tokenResponse, error) {
	if c.isPublic() {
		return nil, oidc.ErrInvalidClient()
	}
	g, err := p.newGrant(ctx, c, form, p.options.Strict)
	if err != nil {
		return nil, err
	}
	g.Subject = c.ClientID
	return p.issueAccessToken(ctx, c, *g)
}

// newGrant returns a grant with the scopes and resources that a request asks for. For
// allByDefault, see [Provider.defaultScopes].
func (p *Provider) newGrant(ctx context.Context, c client, form url.Values, allByDefault bool) (*grant, error) {
	scopes, err := p.requestedScopes(ctx, c, form.Get("scope"), allByDefault)
	if err != nil {
		return nil, err
	}
	resources, err := c.selectResources(form["resource"], c.resources())
	if err != nil {
		return nil, err
	}
	return &grant{Client: c.ClientID, UID: c.UID, Scopes: scopes, Resources: resources}, nil
}

// usedCodeTime is how long the reuse of an authorization code revokes its tokens.
const usedCodeTime = 10 * time.Minute

// exchangeCode implements the authorization_code grant.
func (p *Provider) exchangeCode(ctx context.Context, c client, form url.Values) (*tokenResponse, error) {
	code := form.Get("code")
	if code == "" {
		return nil, invalidRequest("code is missing")
	}
	g, err := p.getFor(ctx, c, kindCode, code)
	reused := errors.Is(err, oidc.ErrInvalidGrant())
	if reused {
		g, err = p.getFor(ctx, c, kindUsedCode, code)
	}
	if err != nil {
		return nil, err
	}
	// These checks come first, so that a stolen code alone cannot revoke the client's tokens.
	if err := g.Request.checkRedemption(c, form); err != nil {
		return nil, err
	}
	familyID := p.familyID(code)
	if reused {
		return nil, p.rejectFamily(ctx, c, familyID) // RFC 6749 section 4.1.2
	}

	response, err := p.issueFirstTokens(ctx, c, *g, familyID, form)
	if err != nil {
		return nil, err
	}
	g.Until = time.Now().Add(usedCodeTime)
	if err := p.put(ctx, kindUsedCode, code, g); err != nil {
		return nil, err
	}
	first, err := p.remove(ctx, kindCode, code)
	if err != nil {
		return nil, err
	}
	if !first {
		return nil, p.rejectFamily(ctx, c, familyID)
	}
	return response, nil
}

// checkCode returns the reason why a request's code cannot be redeemed, or nil. It changes nothing.
func (p *Provider) checkCode(ctx context.Context, form url.Values) error {
	g, c, err := p.get(ctx, kindCode, form.Get("code"))
	if err != nil {
		return err
	}
	return g.Request.checkRedemption(c, form)
}

// checkRedemption checks that a token request matches the authorization request.
func (a *authRequest) checkRedemption(c client, form url.Values) error {
	verifier := form.Get("code_verifier")
	switch {
	case form.Get("redirect_uri") != a.RedirectURI:
		return oidc.ErrInvalidGrant().WithDescription("redirect_uri does not match the authorization request")
	case a.CodeChallenge == "" && (verifier != "" || c.isPublic()): // RFC 9700 section 4.8.2
		return oidc.ErrInvalidGrant().WithDescription("the authorization request had no code_challenge")
	case a.CodeChallenge != "" && (verifier == "" || oidc.NewSHACodeChallenge(verifier) != a.CodeChallenge):
		return oidc.ErrInvalidGrant().WithDescription("code_verifier does not match code_challenge")
	}
	return nil
}

// familyID derives the ID of a token family from the authorization code that starts it.
func (p *Provider) familyID(code string) string { return p.derive("family " + code) }

// derive returns a secret that is the same on all replicas.
func (p *Provider) derive(input string) string {
	mac := hmac.New(sha256.New, p.options.SecretKey[:])
	mac.Write([]byte(input))
	return base64.RawURLEncoding.EncodeToString(mac.Sum(nil)[:18])
}

// issueFirstTokens creates the tokens for a grant that a user has just approved.
func (p *Provider) issueFirstTokens(ctx context.Context, c client, g grant, familyID string, form url.Values) (*tokenResponse, error) {
	g.Family = hash(familyID)
	response, err := p.issueUserTokens(ctx, c, g, form)
	if errors.Is(err, ErrNoUser) {
		return nil, oidc.ErrInvalidGrant()
	}
	if err != nil {
		return nil, err
	}
	offline := g.Request.Offline || slices.Contains(g.Scopes, oidc.ScopeOfflineAccess)
	if !offline || !c.hasGrantType(oidc.GrantTypeRefreshToken) {
		return response, nil
	}

	response.RefreshToken = familyID + "." + rand.Text()
	_, _, lifetime := c.Lifetimes(c.tenant)
	g.Request, g.Secret, g.LastUse, g.Until = nil, hash(response.RefreshToken), time.Now(), time.Now().Add(lifetime)
	return response, p.put(ctx, kindRefresh, familyID, &g)
}

// exchangeRefreshToken implements the refresh_token grant. A refresh token consists of a family ID and
// a secret. A public client's token is rotated on each use (RFC 9700 section 4.14), and the new token
// keeps the expiry time of the first.
func (p *Provider) exchangeRefreshToken(ctx context.Context, c client, form url.Values) (*tokenResponse, error) {
	token := form.Get("refresh_token")
	if token == "" {
		return nil, invalidRequest("refresh_token is missing")
	}
	familyID, _, _ := strings.Cut(token, ".")
	g, err := p.getFor(ctx, c, kindRefresh, familyID)
	if err != nil {
		return nil, err
	}
	next := familyID + "." + rand.Text()
	if p.options.RefreshGracePeriod > 0 {
		next = familyID + "." + p.derive("refresh "+token) // so that concurrent requests agree on it
	}
	inGracePeriod := p.options.RefreshGracePeriod > 0 && time.Since(g.Rotated) < p.options.RefreshGracePeriod
	if inGracePeriod && g.hasSecret(next) {
		token = next
	}
	if !g.hasSecret(token) {
		return nil, p.rejectFamily(ctx, c, familyID) // reuse indicates that the token was stolen
	}
	if idle := c.RefreshIdleLifetime(c.tenant); idle > 0 && !g.LastUse.IsZero() && time.Since(g.LastUse) >= idle {
		return nil, oidc.ErrInvalidGrant().WithDescription("the refresh token has been idle for too long")
	}
	g.Family, g.LastUse = hash(familyID), time.Now()

	narrowed := *g
	if requested := strings.Fields(form.Get("scope")); len(requested) > 0 {
		if slices.ContainsFunc(requested, func(s string) bool { return !slices.Contains(g.Scopes, s) }) {
			return nil, oidc.ErrInvalidScope().WithDescription("a refresh cannot add scopes") // RFC 6749 section 6
		}
		narrowed.Scopes = c.allowed(requested)
	}
	response, err := p.issueUserTokens(ctx, c, narrowed, form)
	if errors.Is(err, ErrNoUser) {
		return nil, p.rejectFamily(ctx, c, familyID)
	}
	if err != nil {
		return nil, err
	}

	if !c.isPublic() {
		response.RefreshToken = token
		return response, p.put(ctx, kindRefresh, familyID, g)
	}
	if inGracePeriod { // another rotation would invalidate the token in the concurrent responses
		response.RefreshToken = token
		return response, nil
	}
	response.RefreshToken = next
	return response, p.rotate(ctx, c, familyID, g, next)
}

// rotate replaces the refresh token of g with next. It revokes the family if a concurrent request has
// replaced the token with a different one.
func (p *Provider) rotate(ctx context.Context, c client, familyID string, g *grant, next string) error {
	g.Secret, g.Rotated = hash(next), time.Now()
	if replaced, err := p.replace(ctx, kindRefresh, familyID, g.stored, g); replaced || err != nil {
		return err
	}
	if p.options.RefreshGracePeriod > 0 {
		if current, err := p.getFor(ctx, c, kindRefresh, familyID); err != nil || current.hasSecret(next) {
			return err
		}
	}
	return p.rejectFamily(ctx, c, familyID)
}

// hasSecret reports whether token is the newest refresh token of g.
func (g *grant) hasSecret(token string) bool {
	return subtle.ConstantTimeCompare([]byte(hash(token)), []byte(g.Secret)) == 1
}
