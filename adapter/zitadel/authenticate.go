package zitadel

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
	"github.com/zitadel/oidc/v3/pkg/oidc"

	"github.com/cpctl/cpctl/pkg/reader"
)

var errWrongMethod = oidc.ErrInvalidClient().WithDescription("the request does not use the client's token_endpoint_auth_method")

// authenticate returns the client that sent a request, after checking that the request used the
// client's registered authentication method. A public client is only identified. Every endpoint that
// authenticates clients calls this function.
func (p *Provider) authenticate(w http.ResponseWriter, r *http.Request, form url.Values) (client, error) {
	ctx := r.Context()
	presented, err := readCredentials(r, form)
	if err != nil {
		return client{}, err
	}
	c, err := p.client(ctx, presented.clientID)
	if err != nil {
		return client{}, err
	}
	allowOrigin(w, r, c.Client)

	var secret *reader.Secret
	switch {
	case c.isPublic() && presented.assertion == nil: // there is nothing to check
	case c.TokenEndpointAuthMethod != string(presented.method):
		err = errWrongMethod
	case presented.assertion != nil:
		err = p.checkAssertion(ctx, c, presented.assertion, r.URL.Path)
	default:
		secret, err = p.checkSecret(ctx, c, presented.secret)
	}
	if err != nil {
		return client{}, err
	}
	if !p.options.DisableUseReports && !c.isDocument() {
		p.uses.Used(c.Client, secret)
	}
	return c, nil
}

// credentials are what a request presents to authenticate a client. They have not been verified.
type credentials struct {
	method    oidc.AuthMethod
	clientID  string
	secret    string
	assertion *assertion
}

// readCredentials returns a request's credentials. An assertion takes precedence over the
// Authorization header, which takes precedence over a secret in the form.
func readCredentials(r *http.Request, form url.Values) (credentials, error) {
	if text := form.Get("client_assertion"); text != "" {
		a, ok := parseAssertion(text)
		if !ok || form.Get("client_assertion_type") != oidc.ClientAssertionTypeJWTAssertion {
			return credentials{}, invalidAssertion("is not a supported JWT")
		}
		if id := form.Get("client_id"); id != "" && id != a.Issuer {
			return credentials{}, invalidAssertion("was not issued by client_id")
		}
		return credentials{method: oidc.AuthMethodPrivateKeyJWT, clientID: a.Issuer, assertion: a}, nil
	}
	if user, password, ok := r.BasicAuth(); ok {
		id, idErr := url.QueryUnescape(user)
		secret, secretErr := url.QueryUnescape(password)
		if idErr != nil || secretErr != nil {
			return credentials{}, oidc.ErrInvalidClient().WithDescription("the Basic credentials are not form-encoded")
		}
		return credentials{method: oidc.AuthMethodBasic, clientID: id, secret: secret}, nil
	}
	return credentials{method: oidc.AuthMethodPost, clientID: form.Get("client_id"), secret: form.Get("client_secret")}, nil
}

// maxCheckWait is how long a request waits for its turn to compute a slow hash.
const maxCheckWait = 10 * time.Second

// checkSecret returns the client's secret that matches. Only a check that needs a slow hash has to wait.
func (p *Provider) checkSecret(ctx context.Context, c client, secret string) (*reader.Secret, error) {
	match, decided := c.MatchSecretFast([]byte(secret), time.Now())
	if !decided {
		select {
		case p.checks <- struct{}{}:
			defer func() { <-p.checks }()
		case <-time.After(maxCheckWait):
			return nil, errUnavailable
		case <-ctx.Done():
			return nil, errUnavailable
		}
		// The secret may have been revoked during the wait.
		current, err := p.client(ctx, c.ClientID)
		if err != nil {
			return nil, err
		}
		if current.UID == c.UID {
			match = current.MatchSecret([]byte(secret), time.Now())
		}
	}
	if match == nil {
		return nil, oidc.ErrInvalidClient()
	}
	return match, nil
}

// assertion is a JWT with which a client authenticates (RFC 7523).
type assertion struct {
	jwt.Claims
	jws *jose.JSONWebSignature
}

const (
	// maxAssertionAge limits how long an assertion is valid, and therefore how long it must be remembered.
	maxAssertionAge = time.Hour
	// clockSkew is how far the clock of a client or of another replica may differ from ours.
	clockSkew = time.Minute
)

func parseAssertion(text string) (a *assertion, ok bool) {
	jws, err := jose.ParseSignedCompact(text, algorithms)
	if err != nil {
		return nil, false
	}
	a = &assertion{jws: jws}
	return a, json.Unmarshal(jws.UnsafePayloadWithoutVerification(), &a.Claims) == nil
}

func invalidAssertion(problem string) error {
	return oidc.ErrInvalidClient().WithDescription("client_assertion %s", problem)
}

// checkAssertion verifies an assertion that was sent to the endpoint at path, and marks it as used.
func (p *Provider) checkAssertion(ctx context.Context, c client, a *assertion, path string) error {
	now, until := time.Now(), a.Expiry.Time()
	if a.IssuedAt != nil && until.Sub(a.IssuedAt.Time()) > maxAssertionAge {
		until = a.IssuedAt.Time().Add(maxAssertionAge)
	}
	audiences := []string{c.tenant.Issuer, issuerURL(c.tenant, pathToken), issuerURL(c.tenant, path)}
	header := a.jws.Signatures[0].Header
	switch {
	case a.Subject != c.ClientID:
		return invalidAssertion("must have the client's ID as sub")
	case !slices.ContainsFunc(audiences, a.Audience.Contains):
		return invalidAssertion("must have the issuer or the token endpoint as aud")
	case !now.Before(until):
		return invalidAssertion("has expired or has no exp")
	case a.NotBefore.Time().After(now.Add(clockSkew)), a.IssuedAt.Time().After(now.Add(clockSkew)):
		return invalidAssertion("is not valid yet")
	case until.After(now.Add(maxAssertionAge + clockSkew)):
		return invalidAssertion("must expire within an hour")
	case c.TokenEndpointAuthSigningAlg != "" && header.Algorithm != c.TokenEndpointAuthSigningAlg:
		return invalidAssertion("must be signed with the client's token_endpoint_auth_signing_alg")
	}

	keys, err := p.clientKeys(ctx, c, header.KeyID)
	if err != nil {
		return err
	}
	if _, ok := verifySignature(a.jws, keys); !ok {
		return invalidAssertion("is not signed with one of the client's keys")
	}

	key := storeKey(ctx, kindAssertion, c.UID+" "+a.identity())
	first, err := p.swap(ctx, key, nil, []byte(rand.Text()), until.Add(clockSkew))
	if err == nil && !first {
		return invalidAssertion("has already been used")
	}
	return err
}

// identity returns a string that is the same for every replay of the assertion. Without a jti, that
// is the first half of the signature, because anyone can change the second half of an ECDSA signature.
func (a *assertion) identity() string {
	if a.ID != "" {
		return "jti " + a.ID
	}
	signature := a.jws.Signatures[0].Signature
	return "signature " + base64.RawURLEncoding.EncodeToString(signature[:len(signature)/2])
}
