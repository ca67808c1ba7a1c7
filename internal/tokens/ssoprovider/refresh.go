package ssoprovider

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"

	"github.com/cpctl/cpctl/pkg/provider/server"
)

// This file has the requests of a recheck (OpenID Connect Core section 12).

// errSessionEnded means that the user must log in at the upstream again. It does not tell whether the
// user was disabled, or only the refresh token has expired.
var errSessionEnded = errors.New("the upstream no longer confirms the session")

// errUserinfoRefused fails a recheck even if the ID token is valid. Gitea keeps issuing tokens for a disabled
// user, and only its userinfo endpoint refuses them. It does not end the session, because a proxy's error
// page looks the same.
var errUserinfoRefused = errors.New("the upstream refused its own access token, so the user may be disabled")

// errInvalidIDToken does not fail a recheck that userinfo can confirm, because some upstreams repeat an expired token.
var errInvalidIDToken = errors.New("the new ID token could not be verified")

// errNotRenewed means that a source of claims is missing although nothing has failed. An upstream need not send a new
// ID token, and some repeat the old one.
var errNotRenewed = errors.New("the upstream accepted the refresh, but renewed only some claims or none")

// endsSession reports whether the upstream has rejected a refresh because the user must log in again. Entra ID,
// Auth0 and Google have their own codes for that.
func (e *tokenError) endsSession() bool {
	return slices.Contains([]string{"invalid_grant", "interaction_required", "login_required", "consent_required", "mfa_required", "admin_policy_enforced"}, e.code)
}

// isRefusal reports whether err is an OAuth error in response to a refresh that may concern only that session.
func isRefusal(err error) bool {
	e, ok := errors.AsType[*tokenError](err)
	if !ok || e.endsSession() || slices.Contains([]string{"", "invalid_client", "temporarily_unavailable"}, e.code) {
		return false
	}
	return e.status == http.StatusBadRequest || e.status == http.StatusForbidden
}

// refresh uses the refresh token, and replaces it if the response has another. It repeats the request only
// if the upstream has rejected the client, because the token may have been spent after any other error.
func (g *upstreamGrant) refresh(ctx context.Context, config *oauth2.Config) (*oauth2.Token, error) {
	client := *upstreamClient
	client.Timeout = 0
	ctx, cancel := context.WithTimeout(oidc.ClientContext(ctx, &client), refreshTime)
	defer cancel()
	request := func(secretInForm bool) (*oauth2.Token, error) {
		config.Endpoint.AuthStyle = authStyle(secretInForm || config.ClientSecret == "")
		tokens, err := config.TokenSource(ctx, &oauth2.Token{RefreshToken: g.RefreshToken}).Token()
		if err != nil {
			return nil, withoutBody(err, g.RefreshToken, config.ClientSecret)
		}
		g.RefreshToken, g.SecretInForm = cmp.Or(tokens.RefreshToken, g.RefreshToken), secretInForm
		return tokens, nil
	}

	tokens, err := request(g.SecretInForm)
	if e, ok := errors.AsType[*tokenError](err); ok && !e.endsSession() && e.rejectsClient() && config.ClientSecret != "" {
		first := err
		tokens, err = request(!g.SecretInForm)
		if e, ok := errors.AsType[*tokenError](err); ok && e.code == "invalid_client" {
			err = first // the upstream does not accept the other method, which says nothing about the session
		}
	}
	if e, ok := errors.AsType[*tokenError](err); ok && e.endsSession() {
		err = fmt.Errorf("%w: %w", errSessionEnded, err)
	}
	return tokens, err
}

// renewedClaims returns the claims of the sources that answer after a refresh, and an error if one does not.
// The ID token needs no nonce, and may be missing.
func (m *metadata) renewedClaims(ctx context.Context, clientID string, tokens *oauth2.Token, previous sources) (fresh sources, _ error) {
	idErr := errors.New("the upstream's response has no new ID token")
	if raw, _ := tokens.Extra("id_token").(string); raw != "" {
		switch user, id, err := m.idTokenClaims(ctx, clientID, raw); {
		case err != nil:
			idErr = fmt.Errorf("%w: %w", errInvalidIDToken, err)
		case user.Text("iat") == previous.IDToken.Text("iat") && !id.IssuedAt.IsZero() && time.Since(id.IssuedAt) > time.Minute:
			// The upstream has repeated an old ID token.
		default:
			fresh.IDToken.Set, idErr = user, nil
		}
	}
	var infoErr error
	fresh.Userinfo.Set, infoErr = m.userinfoClaims(ctx, tokens)
	if errors.Is(infoErr, server.ErrMisconfigured) { // not a mere outage
		infoErr = fmt.Errorf("%w: %w", errUserinfoRefused, infoErr)
	}

	subject := cmp.Or(previous.IDToken.Text("sub"), previous.Userinfo.Text("sub"))
	for _, answer := range []exactClaims{fresh.IDToken, fresh.Userinfo} {
		if answer.Set != nil && answer.Text("sub") != subject {
			return sources{}, fmt.Errorf("%w: its response is about another user", errSessionEnded)
		}
	}
	_, idExpired := errors.AsType[*oidc.TokenExpiredError](idErr)
	idFailed := errors.Is(idErr, errInvalidIDToken) && !idExpired
	switch {
	case idFailed || infoErr != nil:
		return fresh, errors.Join(idErr, infoErr)
	case idErr != nil:
		return fresh, fmt.Errorf("%w: %w", errNotRenewed, idErr)
	case fresh.Userinfo.Set == nil:
		return fresh, fmt.Errorf("%w: its userinfo endpoint is not used", errNotRenewed)
	}
	return fresh, nil
}
