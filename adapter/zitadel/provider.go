package zitadel

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"github.com/zitadel/oidc/v3/pkg/oidc"
	"github.com/zitadel/oidc/v3/pkg/op"

	"github.com/cpctl/cpctl/pkg/reader"
)

// Options configures a [Provider]. All fields except Logout and Refuse are required.
type Options struct {
	// SecretKey encrypts authorization codes and opaque access tokens. It must be 32 random bytes,
	// and all replicas of the provider must use the same key.
	SecretKey [32]byte

	// Store holds logins in progress, authorization codes and tokens.
	Store Store

	// KeyDir is the directory to which "cpctl key export --all --out-dir DIR --follow" writes the
	// signing keys.
	KeyDir string

	// Claims returns all claims of a user, by name. A client receives only the claims that its
	// granted scopes list in cpctl.
	Claims func(ctx context.Context, tenant, subject string) (map[string]any, error)

	// Pages handles every request that is not for a protocol endpoint. URL.Path is relative to the
	// issuer, so redirects must start with Login.Tenant.Issuer. The provider sends browsers to /login
	// (see [Provider.Login]), and to / after a logout that has no redirect URI.
	Pages http.Handler

	// Logout is called when a user logs out of a client. It should end the user's sessions.
	Logout func(ctx context.Context, tenant, subject string) error

	// Refuse renders an error page when a login cannot proceed, for example because the client is
	// disabled. It must not redirect. If Refuse is nil, the error is sent as plain text.
	Refuse func(w http.ResponseWriter, r *http.Request, status int, reason string)
}

// Provider is an OpenID provider for all tenants of a node. It identifies the tenant by the
// request's host and path, so a reverse proxy must preserve the Host header.
type Provider struct {
	options    Options
	reader     *reader.Reader
	files      *reader.Cache
	op         *op.Provider
	clientKeys clientKeys
	checks     chan struct{} // limits concurrent secret checks, each of which can need 19 MiB or more
}

// New returns a provider for the tenants in a node's published files.
func New(files *reader.Reader, o Options) (*Provider, error) {
	if o.Store == nil || o.KeyDir == "" || o.Claims == nil || o.Pages == nil || o.SecretKey == [32]byte{} {
		return nil, errors.New("options SecretKey, Store, KeyDir, Claims and Pages are required")
	}
	if o.Refuse == nil {
		o.Refuse = func(w http.ResponseWriter, _ *http.Request, status int, reason string) { http.Error(w, reason, status) }
	}

	p := &Provider{
		options: o, reader: files, files: reader.NewCache(files),
		clientKeys: clientKeys{sets: map[string]fetchedKeys{}}, checks: make(chan struct{}, runtime.GOMAXPROCS(0)),
	}
	config := &op.Config{
		CodeMethodS256: true, AuthMethodPost: true, AuthMethodPrivateKeyJWT: true, GrantTypeRefreshToken: true,
		AuthorizationResponseIssParameterSupported: true,
	}
	issuer := func(bool) (op.IssuerFromRequest, error) {
		return func(r *http.Request) string { return callOf(r.Context()).tenant.Issuer }, nil
	}
	algorithms := []string{"RS256", "RS384", "RS512", "PS256", "PS384", "PS512", "ES256", "ES384", "ES512", "EdDSA"}
	var err error
	p.op, err = op.NewProvider(config, storage{p}, issuer,
		op.WithCORSOptions(nil), // the library's defaults allow any origin, with credentials; see allowOrigin
		op.WithCrypto(crypto{op.NewAES256GCMCrypto(o.SecretKey, "")}),
		op.WithAccessTokenVerifierOpts(op.WithSupportedAccessTokenSigningAlgorithms(algorithms...)), // the default is only a subset
		op.WithIDTokenHintVerifierOpts(op.WithSupportedIDTokenHintSigningAlgorithms(algorithms...)))
	return p, err
}

// crypto omits the subject from opaque access tokens, because the library cannot parse a token whose
// subject contains a colon. The subject is read from the store instead.
type crypto struct{ op.Crypto }

func (c crypto) Encrypt(s string) (string, error) {
	if id, _, found := strings.Cut(s, ":"); found {
		s = id + ":"
	}
	return c.Crypto.Encrypt(s)
}

// call holds per-request state. It travels in the context, because that is all the library passes
// to the storage methods.
type call struct {
	tenant *reader.Tenant
	w      http.ResponseWriter
	origin string
	basic  bool // the request uses HTTP Basic authentication
	failed bool // a server-side error occurred
}

type callKey struct{}

func callOf(ctx context.Context) *call { return ctx.Value(callKey{}).(*call) }

// ServeHTTP implements http.Handler.
func (p *Provider) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	slug, path, err := p.files.Issuer(r.Host, r.URL.Path)
	var tenant *reader.Tenant
	if err == nil {
		tenant, err = p.files.Tenant(slug)
	}
	if err != nil {
		p.refuse(w, r, err)
		return
	}

	_, _, basic := r.BasicAuth()
	r = r.WithContext(context.WithValue(r.Context(), callKey{}, &call{tenant, w, r.Header.Get("Origin"), basic, false}))
	address := *r.URL
	address.Path, address.RawPath = path, ""
	r.URL = &address
	switch path {
	case "/.well-known/openid-configuration":
		p.metadata(w, r)
	case "/keys":
		p.keys(w, r)
	case "/authorize":
		p.authorize(w, r)
	case "/oauth/token":
		p.token(w, r)
	case "/oauth/introspect", "/userinfo", "/revoke", "/end_session":
		p.delegate(w, r)
	default:
		p.options.Pages.ServeHTTP(w, r)
	}
}

// refuse renders the error page for err.
func (p *Provider) refuse(w http.ResponseWriter, r *http.Request, err error) {
	switch {
	case errors.Is(err, reader.ErrNotFound):
		p.options.Refuse(w, r, http.StatusNotFound, "Page not found.")
	case errors.Is(err, oidc.ErrInvalidClient()):
		p.options.Refuse(w, r, http.StatusForbidden, "Login is not enabled for this application. Please contact its administrator.")
	case errors.Is(err, oidc.ErrInvalidGrant()):
		p.options.Refuse(w, r, http.StatusGone, "This page has expired. Please go back to the application and log in again.")
	default:
		slog.ErrorContext(r.Context(), "request failed", "error", err)
		p.options.Refuse(w, r, http.StatusServiceUnavailable, "Login is temporarily unavailable. Please try again later.")
	}
}

// delegate passes a request to the library, but handles CORS preflight requests itself. A preflight
// does not identify the client, so it is always allowed. The origin is checked on the actual
// request; see allowOrigin.
func (p *Provider) delegate(w http.ResponseWriter, r *http.Request) {
	if r.Method == http.MethodOptions && r.Header.Get("Access-Control-Request-Method") != "" {
		h := w.Header()
		h.Set("Access-Control-Allow-Origin", r.Header.Get("Origin"))
		h.Set("Access-Control-Allow-Methods", "GET, POST")
		h.Set("Access-Control-Allow-Headers", "Authorization, Content-Type")
		h.Add("Vary", "Origin")
		w.WriteHeader(http.StatusNoContent)
		return
	}
	w.Header().Set("Cache-Control", "no-store")
	p.op.ServeHTTP(&retryWriter{ResponseWriter: w, call: callOf(r.Context())}, r)
}

// retryWriter replaces an error response with a 503 if the cause was a failure of the store or the
// files. The library would return invalid_grant, which makes clients discard their refresh token.
type retryWriter struct {
	http.ResponseWriter
	call     *call
	replaced bool
}

func (a *retryWriter) WriteHeader(status int) {
	if a.call.failed && status >= http.StatusBadRequest {
		a.replaced = true
		tryAgain(a.ResponseWriter)
		return
	}
	a.ResponseWriter.WriteHeader(status)
}

func (a *retryWriter) Write(b []byte) (int, error) {
	if a.replaced {
		return len(b), nil
	}
	return a.ResponseWriter.Write(b)
}

func tryAgain(w http.ResponseWriter) {
	w.Header().Set("Retry-After", "1")
	writeJSON(w, http.StatusServiceUnavailable, map[string]string{"error": "temporarily_unavailable"})
}

// allowOrigin sets the CORS headers if the request's origin is one of the client's allowed origins.
func (c *call) allowOrigin(doc *reader.Client) {
	if c.w.Header().Get("Access-Control-Allow-Origin") == "" && c.origin != "" && slices.Contains(doc.AllowedCORSOrigins, c.origin) {
		c.w.Header().Set("Access-Control-Allow-Origin", c.origin)
		c.w.Header().Add("Vary", "Origin")
	}
}

// token serves the token endpoint. While no signing key is available, as just after "cpctl key
// revoke", it returns 503 early, so that the code or refresh token is not consumed.
func (p *Provider) token(w http.ResponseWriter, r *http.Request) {
	c := callOf(r.Context())
	if doc, err := p.files.Client(c.tenant.Slug, r.PostFormValue("client_id")); err == nil {
		c.allowOrigin(doc) // set early, so that a browser app can also read error responses
	}
	if _, err := p.signingKey(r.Context()); err != nil && r.Method == http.MethodPost {
		slog.WarnContext(r.Context(), "cannot issue tokens without a signing key", "error", err)
		tryAgain(w)
		return
	}
	p.delegate(w, r)
}

func (p *Provider) signingKey(ctx context.Context) (*reader.SigningKey, error) {
	slug := callOf(ctx).tenant.Slug
	return p.files.SigningKey(slug, filepath.Join(p.options.KeyDir, slug+".jwk"))
}

// authorize validates the client and the redirect URI, whose errors must not cause a redirect, and
// then passes the request to the library.
func (p *Provider) authorize(w http.ResponseWriter, r *http.Request) {
	err := r.ParseForm()
	id, uri := r.Form["client_id"], r.Form["redirect_uri"]
	if err != nil || len(id) != 1 || len(uri) != 1 {
		p.options.Refuse(w, r, http.StatusBadRequest, "The application sent an invalid login request.")
		return
	}
	c, err := p.client(r.Context(), id[0])
	if err != nil {
		p.refuse(w, r, err)
		return
	}
	if !c.doc.AllowsRedirect(uri[0]) {
		p.options.Refuse(w, r, http.StatusBadRequest, "The application's redirect URI is not registered: "+uri[0])
		return
	}

	if r.Form.Get("scope") == "" { // the library rejects an empty scope
		r.Form.Set("scope", strings.Join(p.defaultScopes(c), " "))
	}
	p.op.ServeHTTP(w, r)
}

// client returns a client if it is currently usable. It returns only the library's own error type,
// because the library would expose the text of any other error to the caller.
func (p *Provider) client(ctx context.Context, id string) (client, error) {
	doc, tenant, err := p.files.Usable(callOf(ctx).tenant.Slug, id)
	switch {
	case err == nil:
		return client{doc, tenant}, nil
	case errors.Is(err, reader.ErrNotFound), errors.Is(err, reader.ErrDisabled), errors.Is(err, reader.ErrSuspended):
		return client{}, oidc.ErrInvalidClient()
	}
	return client{}, unavailable(ctx, err)
}

// defaultScopes returns the scopes to use for a request that specifies none.
func (p *Provider) defaultScopes(c client) []string {
	if len(c.doc.DefaultScopes) > 0 {
		return c.doc.DefaultScopes
	}
	return slices.DeleteFunc(slices.Clone(c.doc.Scopes), func(name string) bool {
		scope, err := p.files.Scope(c.tenant.Slug, name)
		return err != nil || !scope.Default
	})
}

// unavailable logs an internal error and returns a generic server_error for the client.
func unavailable(ctx context.Context, err error) *oidc.Error {
	call := callOf(ctx)
	call.failed = true
	slog.ErrorContext(ctx, "cannot access the store or the published files", "tenant", call.tenant.Slug, "error", err)
	return oidc.ErrServerError()
}

// keys serves the tenant's JWKS exactly as the node published it.
func (p *Provider) keys(w http.ResponseWriter, r *http.Request) {
	t := callOf(r.Context()).tenant
	set, err := p.files.JWKS(t.Slug)
	if err != nil {
		p.refuse(w, r, err)
		return
	}
	w.Header().Set("Content-Type", "application/jwk-set+json")
	w.Header().Set("Cache-Control", fmt.Sprintf("public, max-age=%d", int(t.KeyPolicy.JWKSMaxAge.Std().Seconds())))
	w.Header().Set("Access-Control-Allow-Origin", "*")
	w.Write(set)
}

// metadata serves the tenant's discovery document. The library's would be the same for all tenants.
func (p *Provider) metadata(w http.ResponseWriter, r *http.Request) {
	t := callOf(r.Context()).tenant
	scopes, err := p.reader.Scopes(t.Slug)
	if err != nil {
		p.refuse(w, r, err)
		return
	}

	ctx := op.ContextWithIssuer(r.Context(), t.Issuer)
	m := op.CreateDiscoveryConfig(ctx, p.op, storage{p})
	m.ScopesSupported = scopes
	m.ResponseTypesSupported = []string{"code"}
	m.GrantTypesSupported = []oidc.GrantType{oidc.GrantTypeCode, oidc.GrantTypeRefreshToken, oidc.GrantTypeClientCredentials}
	m.DeviceAuthorizationEndpoint, m.ClaimsSupported = "", nil
	assertions := []string{"RS256", "PS256", "ES256"}
	m.TokenEndpointAuthSigningAlgValuesSupported = assertions
	m.IntrospectionEndpointAuthSigningAlgValuesSupported = assertions
	m.RevocationEndpointAuthSigningAlgValuesSupported = assertions
	w.Header().Set("Access-Control-Allow-Origin", "*")
	writeJSON(w, http.StatusOK, m)
}

func writeJSON(w http.ResponseWriter, status int, body any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	json.NewEncoder(w).Encode(body)
}
