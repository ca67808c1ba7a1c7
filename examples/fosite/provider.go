// Package provider is an OAuth 2.0 server built on ory/fosite that reads clients and keys from a
// node's published files. Copy this file into your project. provider_test.go shows the parts that you
// supply: the HTTP handlers, the login, and token storage.
//
// It serves all tenants, with authorization codes, refresh tokens and JWT access tokens. It enforces the
// rules in docs/servers/authorization-server.md, with these gaps:
//
//   - For ID tokens, add fosite's OpenID Connect factories, and add the claims to [Session]. Then also
//     apply the client's OpenID Connect fields, such as default_max_age.
//   - A client with requirements is rejected, unless you list them in [Source.Handles].
//   - There is no client_credentials grant; see examples/authserver.
//   - Clients with private_key_jwt are rejected until you fill in JSONWebKeys from the client's JWKS.
//   - fosite handles neither CORS nor the JWKS endpoint. [reader.Cache.JWKS] returns the key set to serve.
//   - A redirect URI on localhost must match the registered port. Native apps can choose any port only
//     on 127.0.0.1 and [::1].
package provider

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"time"

	"github.com/go-jose/go-jose/v3"
	"github.com/ory/fosite"
	"github.com/ory/fosite/compose"
	"github.com/ory/fosite/handler/oauth2"
	"github.com/ory/fosite/handler/pkce"
	"github.com/ory/fosite/token/jwt"

	"github.com/cpctl/cpctl/pkg/reader"
)

// Store holds codes and tokens. Clients come from the published files, not from the Store.
type Store interface {
	fosite.Storage
	oauth2.CoreStorage
	oauth2.TokenRevocationStorage
	pkce.PKCERequestStorage
}

// Source holds the dependencies that all tenants share.
type Source struct {
	Store
	Files  *reader.Cache
	KeyDir string // --keys-dir of "cpctl mirror"
	Secret []byte // 32 random bytes, for codes and refresh tokens

	// Handles lists the client fields that your login and logout pages implement, such as
	// "backchannel_logout_uri". A client with any other requirement is rejected.
	Handles []string
}

// Provider is the OAuth 2.0 server for one tenant.
type Provider struct{ fosite.OAuth2Provider }

// Provider returns the server for a tenant. Use Files.Issuer to find the tenant of a request.
// Provider takes only microseconds, so call it for every request.
func (s Source) Provider(tenant string) Provider {
	t := &storage{Source: s, tenant: tenant}
	t.DefaultSigner = &jwt.DefaultSigner{GetPrivateKey: t.signingKey}
	config := &fosite.Config{
		GlobalSecret:             s.Secret,
		ClientSecretsHasher:      t,
		ScopeStrategy:            fosite.ExactScopeStrategy, // the default allows wildcards
		AudienceMatchingStrategy: fosite.ExactAudienceMatchingStrategy,
	}
	tokens := &oauth2.DefaultJWTStrategy{Signer: t, HMACSHAStrategy: compose.NewOAuth2HMACStrategy(config), Config: config}
	return Provider{compose.Compose(config, t, tokens, compose.OAuth2AuthorizeExplicitFactory, compose.OAuth2PKCEFactory,
		compose.OAuth2RefreshTokenGrantFactory, compose.OAuth2TokenIntrospectionFactory)}
}

// NewAuthorizeRequest extends fosite's validation with the client settings that only cpctl has.
func (p Provider) NewAuthorizeRequest(ctx context.Context, r *http.Request) (fosite.AuthorizeRequester, error) {
	request, err := p.OAuth2Provider.NewAuthorizeRequest(ctx, r)
	if err != nil {
		return request, err
	}
	c, form := request.GetClient().(*client), request.GetRequestForm()
	if uri := form.Get("redirect_uri"); uri != "" && !c.doc.AllowsRedirect(uri) { // fosite lets every client use any loopback port
		return fosite.NewAuthorizeRequest(), fosite.ErrInvalidRequest.WithHint("This redirect_uri is not registered.")
	}
	if c.doc.RequirePKCE && form.Get("code_challenge") == "" {
		return request, fosite.ErrInvalidRequest.WithHint("This client must send a code_challenge.")
	}
	if len(request.GetRequestedScopes()) == 0 {
		request.SetRequestedScopes(c.doc.DefaultScopes)
	}
	for _, service := range c.doc.Audience {
		request.GrantAudience(service)
	}
	return request, nil
}

// NewAccessRequest rejects codes and refresh tokens that were issued to a different client with the
// same ID: a deleted client, or a client of another tenant. It also applies the lifetimes of refresh
// tokens.
func (p Provider) NewAccessRequest(ctx context.Context, r *http.Request) (fosite.AccessRequester, error) {
	request, err := p.OAuth2Provider.NewAccessRequest(ctx, r, new(Session))
	if err != nil {
		return request, err
	}
	c, session, now := request.GetClient().(*client), request.GetSession().(*Session), time.Now()
	if session.LoginAt.IsZero() { // a session that was stored without the field
		session.LoginAt = now
	}
	_, _, lifetime := c.doc.Lifetimes(c.tenant)
	expires := session.LoginAt.Add(lifetime)
	if session.ClientUID != c.doc.UID || now.After(expires) {
		return request, fosite.ErrInvalidGrant
	}
	if idle := c.doc.RefreshIdleLifetime(c.tenant); idle > 0 && now.Add(idle).Before(expires) {
		expires = now.Add(idle)
	}
	session.SetExpiresAt(fosite.RefreshToken, expires) // fosite would restart the lifetime at each refresh
	session.JWTClaims.IssuedAt = now                   // fosite would reuse the issue time of the first token
	return request, nil
}

// Session is the state shared by an authorization code and the tokens issued for it.
type Session struct {
	oauth2.JWTSession
	ClientUID string
	LoginAt   time.Time
}

// NewSession returns the session of a user who has logged in.
func NewSession(request fosite.AuthorizeRequester, user string) *Session {
	c := request.GetClient().(*client)
	claims := &jwt.JWTClaims{Issuer: c.tenant.Issuer, Subject: user, Extra: map[string]any{"client_id": c.ID}}
	return &Session{oauth2.JWTSession{Subject: user, JWTClaims: claims}, c.doc.UID, time.Now()}
}

func (s *Session) Clone() fosite.Session {
	return &Session{*s.JWTSession.Clone().(*oauth2.JWTSession), s.ClientUID, s.LoginAt}
}

type client struct {
	*fosite.DefaultOpenIDConnectClient
	doc    *reader.Client
	tenant *reader.Tenant
}

func (c *client) GetEffectiveLifespan(_ fosite.GrantType, token fosite.TokenType, _ time.Duration) time.Duration {
	access, id, refresh := c.doc.Lifetimes(c.tenant)
	return map[fosite.TokenType]time.Duration{fosite.AccessToken: access, fosite.IDToken: id, fosite.RefreshToken: refresh}[token]
}

// storage gives fosite access to a tenant's clients, secrets and keys.
type storage struct {
	Source
	*jwt.DefaultSigner
	tenant string
}

func (s *storage) GetClient(_ context.Context, id string) (fosite.Client, error) {
	doc, tenant, err := s.Files.Usable(s.tenant, id)
	if err != nil {
		return nil, err
	}
	for _, need := range doc.Requirements() {
		if !need.Application || !slices.Contains(s.Handles, need.Field) {
			return nil, fmt.Errorf("client %s sets %s, which this server does not implement", id, need.Field)
		}
	}
	return &client{doc: doc, tenant: tenant, DefaultOpenIDConnectClient: &fosite.DefaultOpenIDConnectClient{
		TokenEndpointAuthMethod: doc.TokenEndpointAuthMethod,
		DefaultClient: &fosite.DefaultClient{
			ID: id, Secret: []byte(id), Public: doc.TokenEndpointAuthMethod == "none", RedirectURIs: doc.RedirectURIs,
			GrantTypes: doc.GrantTypes, ResponseTypes: doc.ResponseTypes, Scopes: doc.Scopes, Audience: doc.Audience,
		},
	}}, nil
}

// Compare verifies a client secret. A client can have several secrets, so GetClient gives fosite the
// client ID in place of a hash, and fosite passes it back here.
func (s *storage) Compare(_ context.Context, id, secret []byte) error {
	doc, _, err := s.Files.Usable(s.tenant, string(id))
	if err == nil && !doc.CheckSecret(secret, time.Now()) {
		err = errors.New("invalid client secret")
	}
	return err
}

func (s *storage) signingKey(context.Context) (any, error) {
	key, err := s.Files.SigningKey(s.tenant, filepath.Join(s.KeyDir, s.tenant+".jwk"))
	if err != nil {
		return nil, err
	}
	return &jose.JSONWebKey{Key: key.Key, KeyID: key.KID, Algorithm: key.Alg}, nil
}

// Decode verifies a token against all of the tenant's keys. fosite would use only the active key.
func (s *storage) Decode(_ context.Context, token string) (*jwt.Token, error) {
	return jwt.Parse(token, func(*jwt.Token) (any, error) {
		var keys jose.JSONWebKeySet
		text, err := s.Files.JWKS(s.tenant)
		if err == nil {
			err = json.Unmarshal(text, &keys)
		}
		return keys, err
	})
}
