package ssoprovider

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"

	"github.com/cpctl/cpctl/internal/base/claims"
	"github.com/cpctl/cpctl/internal/login/loginrules"
	"github.com/cpctl/cpctl/pkg/provider/server"
)

// This file is the OpenID Connect client that talks to an upstream.

// upstreamClient follows no redirects, which could send the client secret elsewhere. It reuses no connections,
// because all logins would share one HTTP/2 connection, and keep using it after a NAT has silently dropped it.
var upstreamClient = &http.Client{
	Transport:     &http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true},
	Timeout:       8 * time.Second,
	CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
}

// permanent marks an error that lasts until an operator changes the upstream or its settings.
type permanent struct{ error }

func (e permanent) Unwrap() []error { return []error{e.error, server.ErrMisconfigured} }

func permanentf(format string, args ...any) error { return permanent{fmt.Errorf(format, args...)} }

// withStatus marks err as permanent unless the status of the upstream's response invites a retry.
func withStatus(err error, status int) error {
	if status >= 500 || status == http.StatusRequestTimeout || status == http.StatusTooManyRequests {
		return err
	}
	return permanent{err}
}

// maxResponseSize limits an upstream's documents, and thereby the claims that are saved for a session, in bytes.
const maxResponseSize = 1 << 20

// getJSON fetches a document from an upstream. The access token is optional. Errors omit the response's body.
func getJSON(ctx context.Context, address, accessToken string, into any) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return err
	}
	request.Header.Set("Cache-Control", "no-cache") // a proxy's copy could lack a new key
	if accessToken != "" {
		request.Header.Set("Authorization", "Bearer "+accessToken)
	}
	response, err := upstreamClient.Do(request)
	if _, untrusted := errors.AsType[*tls.CertificateVerificationError](err); untrusted {
		return permanent{err}
	} else if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return withStatus(fmt.Errorf("%s responded with status %d", address, response.StatusCode), response.StatusCode)
	}
	body, err := io.ReadAll(io.LimitReader(response.Body, maxResponseSize))
	if err == nil && json.Unmarshal(body, into) != nil {
		return permanentf("the response of %s is not the expected JSON object of at most 1 MiB", address)
	}
	return err
}

// client returns the OAuth configuration for logins that return to the URL callback.
func (u *upstream) client(callback string) (*oauth2.Config, *metadata, error) {
	m, err := u.discover()
	if err != nil {
		return nil, nil, err
	}
	config := &oauth2.Config{ClientID: u.ClientID, RedirectURL: callback, Scopes: u.Scopes}
	config.Endpoint.AuthURL, config.Endpoint.TokenURL = m.AuthURL, m.TokenURL
	if !slices.Contains(u.Scopes, oidc.ScopeOpenID) {
		config.Scopes = append([]string{oidc.ScopeOpenID}, u.Scopes...)
	}
	if config.ClientSecret, err = u.ClientSecret.read(); err != nil {
		return nil, nil, permanentf("client_secret of upstream %q: %w", u.name, err)
	}
	return config, m, nil
}

// tokenError is an error response of an upstream's token endpoint.
type tokenError struct {
	status            int
	code, description string
}

func (e *tokenError) Error() string {
	return fmt.Sprintf("the upstream's token endpoint responded with status %d: %s %s", e.status, e.code, e.description)
}

// rejectsClient reports whether the upstream did not accept the client's credentials.
func (e *tokenError) rejectsClient() bool {
	return e.status == http.StatusUnauthorized || e.code == "invalid_client" || e.code == "unauthorized_client"
}

// exchange redeems a code. An upstream may accept the client secret only in the header or only in the form,
// depending on the client, so exchange tries both and remembers which one works.
func (u *upstream) exchange(ctx context.Context, config *oauth2.Config, code, verifier string) (*oauth2.Token, error) {
	inForm := u.secretInForm.Load() || config.ClientSecret == ""
	tokens, err := requestTokens(ctx, config, inForm, code, verifier)
	if e, ok := errors.AsType[*tokenError](err); ok && e.code != "invalid_grant" && config.ClientSecret != "" {
		if tokens, err = requestTokens(ctx, config, !inForm, code, verifier); err == nil {
			u.secretInForm.Store(!inForm)
		} else if !e.rejectsClient() && err.Error() != e.Error() {
			// The first request may have spent the code, and then only its response has the reason.
			err = fmt.Errorf("%v; on a second attempt, %w", e, err)
		}
	}
	return tokens, err
}

// requestTokens sends one token request.
func requestTokens(ctx context.Context, config *oauth2.Config, secretInForm bool, code, verifier string) (*oauth2.Token, error) {
	config.Endpoint.AuthStyle = authStyle(secretInForm)
	tokens, err := config.Exchange(oidc.ClientContext(ctx, upstreamClient), code, oauth2.VerifierOption(verifier))
	err = withoutBody(err, code, config.ClientSecret)
	// Gitea uses one error code for a wrong secret and an unknown code, and this description only for the latter.
	if e, ok := errors.AsType[*tokenError](err); ok && e.code == "unauthorized_client" && e.description == "client is not authorized" {
		e.code = "invalid_grant"
	}
	return tokens, err
}

func authStyle(secretInForm bool) oauth2.AuthStyle {
	if secretInForm {
		return oauth2.AuthStyleInParams
	}
	return oauth2.AuthStyleInHeader
}

// withoutBody converts the error of a token request. It omits the response's body, which could contain tokens.
func withoutBody(err error, credentials ...string) error {
	if e, ok := errors.AsType[*oauth2.RetrieveError](err); ok {
		status := e.Response.StatusCode
		return withStatus(&tokenError{status, e.ErrorCode, redact(e.ErrorDescription, credentials...)}, status)
	}
	return err
}

// userClaims returns the claims of a login's ID token, and those from the userinfo endpoint, where some
// upstreams put the email address and the groups.
func (m *metadata) userClaims(ctx context.Context, clientID, nonce string, tokens *oauth2.Token) (sources, error) {
	raw, _ := tokens.Extra("id_token").(string)
	user, id, err := m.idTokenClaims(ctx, clientID, raw)
	if err != nil {
		return sources{}, err
	}
	if id.Nonce != nonce {
		return sources{}, permanentf("the ID token has the wrong nonce")
	}
	info, err := m.userinfoClaims(ctx, tokens)
	if err != nil { // without these claims, a deny rule might not match
		return sources{}, fmt.Errorf(`%w; if it never works, give the upstream "userinfo: false"`, err)
	}
	if info != nil && info.Text("sub") != id.Subject {
		return sources{}, permanentf("the userinfo response is about another user")
	}
	return sources{exactClaims{user}, exactClaims{info}}, nil
}

// idTokenClaims verifies an ID token, except for its nonce.
func (m *metadata) idTokenClaims(ctx context.Context, clientID, raw string) (claims.Set, *oidc.IDToken, error) {
	id, err := m.verify(ctx, clientID, raw)
	if err != nil {
		return nil, nil, err
	}
	var user exactClaims
	if err := id.Claims(&user); err != nil {
		return nil, nil, err
	}
	party := user.Text("azp")
	isOnlyAudience := party == "" && len(id.Audience) == 1
	switch {
	case id.Subject == "" || user.Set["sub"] != id.Subject:
		return nil, nil, permanentf("the ID token has no subject")
	case party != clientID && !isOnlyAudience:
		return nil, nil, permanentf("the ID token was issued to another client")
	case m.skipsUserinfo:
		user.Set[loginrules.ClaimPartial] = true
	}
	return user.Set, id, nil
}

// userinfoClaims returns nil if the upstream's userinfo endpoint is not used. It does not use go-oidc, which
// would reject a response in which email_verified is null.
func (m *metadata) userinfoClaims(ctx context.Context, tokens *oauth2.Token) (claims.Set, error) {
	if m.skipsUserinfo || m.UserInfoURL == "" {
		return nil, nil
	}
	var info exactClaims
	err := getJSON(ctx, m.UserInfoURL, tokens.AccessToken, &info)
	if err == nil && info.Text("sub") == "" {
		err = permanentf("the response has no sub")
	}
	if err != nil {
		return nil, fmt.Errorf("the userinfo request failed: %w", err)
	}
	return info.Set, nil
}

// redact removes credentials from an upstream's error message.
func redact(message string, credentials ...string) string {
	for _, credential := range credentials {
		if credential != "" {
			message = strings.ReplaceAll(message, credential, "(redacted)")
		}
	}
	return message
}
