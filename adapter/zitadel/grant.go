package zitadel

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"time"

	"github.com/zitadel/oidc/v3/pkg/oidc"
	"github.com/zitadel/oidc/v3/pkg/op"
)

// grant records the access that a client requested and a user granted. It is the value stored for
// each login, code and token.
type grant struct {
	Client   string    `json:"client"`
	UID      string    `json:"uid"` // the client's UID, so that a recreated client cannot use old grants
	Subject  string    `json:"subject,omitempty"`
	AuthTime time.Time `json:"auth_time,omitzero"`
	Scopes   []string  `json:"scopes"`

	Request *authRequest `json:"request,omitempty"` // cleared once tokens are issued
	Secret  string       `json:"secret,omitempty"`  // hash of the newest refresh token
	Until   time.Time    `json:"until"`
}

// authRequest has the parameters of a request to /authorize that are needed later.
type authRequest struct {
	RedirectURI   string            `json:"redirect_uri"`
	ResponseMode  oidc.ResponseMode `json:"response_mode,omitempty"`
	State         string            `json:"state,omitempty"`
	Nonce         string            `json:"nonce,omitempty"`
	CodeChallenge string            `json:"code_challenge,omitempty"`

	Prompt    []string `json:"prompt,omitempty"`
	MaxAge    *uint    `json:"max_age,omitempty"`
	LoginHint string   `json:"login_hint,omitempty"`
}

// Kinds of entries in the [Store].
const (
	kindLogin   = "login"
	kindGranted = "granted" // approved by the user, but no code has been issued yet
	kindCode    = "code"
	kindAccess  = "access"
	kindRefresh = "refresh"
)

// storeKey returns the [Store] key of an entry. The key depends on the tenant's UID, so a tenant
// that is deleted and recreated cannot see the old entries.
func storeKey(ctx context.Context, kind, id string) string {
	return kind + ":" + hash(callOf(ctx).tenant.UID+" "+id)
}

func hash(s string) string {
	sum := sha256.Sum256([]byte(s))
	return base64.RawURLEncoding.EncodeToString(sum[:])
}

func (p *Provider) put(ctx context.Context, kind, id string, g *grant) error {
	text, err := json.Marshal(g)
	if err == nil {
		err = p.options.Store.Put(ctx, storeKey(ctx, kind, id), text, g.Until)
	}
	if err != nil {
		return unavailable(ctx, err)
	}
	return nil
}

func (p *Provider) get(ctx context.Context, kind, id string) (*grant, client, error) {
	return p.load(ctx, kind, id, p.options.Store.Get)
}

func (p *Provider) take(ctx context.Context, kind, id string) (*grant, client, error) {
	return p.load(ctx, kind, id, p.options.Store.Take)
}

// loadFunc is [Store.Get] or [Store.Take].
type loadFunc func(ctx context.Context, key string) ([]byte, error)

// load returns a grant and its client. It removes scopes that the client is no longer allowed. If
// the grant has expired or the client is unusable, it returns invalid_grant or invalid_client.
func (p *Provider) load(ctx context.Context, kind, id string, from loadFunc) (*grant, client, error) {
	text, err := from(ctx, storeKey(ctx, kind, id))
	if err != nil {
		return nil, client{}, unavailable(ctx, err)
	}
	g := &grant{}
	if text == nil || json.Unmarshal(text, g) != nil || !time.Now().Before(g.Until) {
		return nil, client{}, oidc.ErrInvalidGrant()
	}
	c, err := p.client(ctx, g.Client)
	if err != nil {
		return nil, client{}, err
	}
	if c.doc.UID != g.UID {
		return nil, client{}, oidc.ErrInvalidGrant()
	}
	g.Scopes = c.allowed(g.Scopes)
	return g, c, nil
}

// tokenRequest adapts a grant to [op.TokenRequest], from which the library creates tokens.
type tokenRequest struct {
	*grant
	scopes   []string // scopes of the access token
	audience []string // audience of the access token; set only while that token is being created
}

func newTokenRequest(g *grant) *tokenRequest { return &tokenRequest{grant: g, scopes: g.Scopes} }

func (t *tokenRequest) self() *tokenRequest    { return t }
func (t *tokenRequest) GetAMR() []string       { return nil }
func (t *tokenRequest) GetAudience() []string  { return t.audience }
func (t *tokenRequest) GetAuthTime() time.Time { return t.AuthTime }
func (t *tokenRequest) GetClientID() string    { return t.Client }
func (t *tokenRequest) GetScopes() []string    { return t.scopes }
func (t *tokenRequest) GetSubject() string     { return t.Subject }

// codeRequest is a tokenRequest for the authorization code grant.
type codeRequest struct {
	*tokenRequest
	id string
}

var _ op.AuthRequest = codeRequest{}

func (c codeRequest) GetID() string                      { return c.id }
func (c codeRequest) GetACR() string                     { return "" }
func (c codeRequest) GetNonce() string                   { return c.Request.Nonce }
func (c codeRequest) GetRedirectURI() string             { return c.Request.RedirectURI }
func (c codeRequest) GetResponseType() oidc.ResponseType { return oidc.ResponseTypeCode }
func (c codeRequest) GetResponseMode() oidc.ResponseMode { return c.Request.ResponseMode }
func (c codeRequest) GetState() string                   { return c.Request.State }
func (c codeRequest) Done() bool                         { return c.Subject != "" }

func (c codeRequest) GetCodeChallenge() *oidc.CodeChallenge {
	if c.Request.CodeChallenge == "" {
		return nil
	}
	return &oidc.CodeChallenge{Challenge: c.Request.CodeChallenge, Method: oidc.CodeChallengeMethodS256}
}

// refreshRequest is a tokenRequest for the refresh token grant.
type refreshRequest struct{ *tokenRequest }

var _ op.RefreshTokenRequest = refreshRequest{}

// SetCurrentScopes narrows the scopes of the access token. The refresh token keeps its scopes.
func (r refreshRequest) SetCurrentScopes(scopes []string) { r.scopes = scopes }
