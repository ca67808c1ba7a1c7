package zitadel

import (
	"crypto/rand"
	"errors"
	"net/http"
	"time"

	"github.com/zitadel/oidc/v3/pkg/oidc"
	"github.com/zitadel/oidc/v3/pkg/op"

	"github.com/cpctl/cpctl/pkg/reader"
)

// loginTime is how long a login may take.
const loginTime = 15 * time.Minute

// Login is an authorization request that is waiting for the user to log in.
type Login struct {
	ID     string // pass it to the next page, as in /consent?id=ID; only this user's browser may know it
	Client *reader.Client
	Tenant *reader.Tenant

	Scopes    []string  // the requested scopes; remove any that the user declines
	Subject   string    // the user's ID; empty until SignIn
	AuthTime  time.Time // when the user authenticated
	Prompt    []string  // none, login, consent or select_account (OpenID Connect Core section 3.1.2.1)
	MaxAge    *uint     // maximum seconds since the user last authenticated; nil for no limit
	LoginHint string    // the user name that the client suggests

	grant *grant
}

// ErrNoLogin means that a login has expired or finished. The user must start again from the
// application.
var ErrNoLogin = errors.New("the login has expired or finished")

// Login returns the login that the request's id parameter identifies. It returns [ErrNoLogin] if
// there is no such login or the client has since been disabled.
func (p *Provider) Login(r *http.Request) (*Login, error) {
	id := r.FormValue("id")
	g, c, err := p.get(r.Context(), kindLogin, id)
	if errors.Is(err, oidc.ErrServerError()) {
		return nil, err
	}
	if err != nil {
		return nil, ErrNoLogin
	}
	return &Login{
		ID: id, Client: c.doc, Tenant: c.tenant, Scopes: g.Scopes, Subject: g.Subject, AuthTime: g.AuthTime,
		Prompt: g.Request.Prompt, MaxAge: g.Request.MaxAge, LoginHint: g.Request.LoginHint, grant: g,
	}, nil
}

// SignIn records the authenticated user, for use by a later page such as a consent page. To prevent
// session fixation it assigns a new l.ID, because someone else may have started the login.
func (p *Provider) SignIn(r *http.Request, l *Login, subject string) error {
	if _, _, err := p.take(r.Context(), kindLogin, l.ID); err != nil {
		return ErrNoLogin
	}
	l.ID, l.Subject, l.AuthTime = rand.Text(), subject, time.Now()
	l.grant.Subject, l.grant.AuthTime = l.Subject, l.AuthTime
	return p.put(r.Context(), kindLogin, l.ID, l.grant)
}

// Grant redirects the browser to the client with an authorization code for l.Scopes. l.Subject and
// l.AuthTime must be set, either by [Provider.SignIn] or by the application.
func (p *Provider) Grant(w http.ResponseWriter, r *http.Request, l *Login) {
	p.finish(w, r, l, func(r *http.Request, req codeRequest) {
		if !req.Done() {
			op.AuthRequestError(w, r, req, oidc.ErrLoginRequired(), p.op)
			return
		}
		if err := p.put(r.Context(), kindGranted, req.id, req.grant); err != nil {
			p.refuse(w, r, err)
			return
		}
		op.AuthResponse(req, p.op, w, r)
	})
}

// Deny redirects the browser to the client with the error access_denied, or login_required if the
// client sent prompt=none.
func (p *Provider) Deny(w http.ResponseWriter, r *http.Request, l *Login) {
	p.finish(w, r, l, func(r *http.Request, req codeRequest) {
		reason := oidc.ErrAccessDenied()
		if len(l.Prompt) == 1 && l.Prompt[0] == oidc.PromptNone {
			reason = oidc.ErrLoginRequired()
		}
		op.AuthRequestError(w, r, req, reason, p.op)
	})
}

// finish consumes a login and calls respond. A login can be finished only once.
func (p *Provider) finish(w http.ResponseWriter, r *http.Request, l *Login, respond func(*http.Request, codeRequest)) {
	g, c, err := p.take(r.Context(), kindLogin, l.ID)
	if err != nil {
		p.refuse(w, r, err)
		return
	}
	g.Subject, g.AuthTime, g.Scopes = l.Subject, l.AuthTime, c.allowed(l.Scopes)
	r = r.WithContext(op.ContextWithIssuer(r.Context(), c.tenant.Issuer))
	respond(r, codeRequest{newTokenRequest(g), rand.Text()})
}

// Consent returns the requested scopes that need the user's consent. It returns none for a
// first-party client. Scopes whose consent setting is "implicit" are granted without asking.
func (p *Provider) Consent(r *http.Request, l *Login) (required []*reader.Scope, err error) {
	for _, name := range l.Scopes {
		scope, err := p.files.Scope(l.Tenant.Slug, name)
		if err != nil && !errors.Is(err, reader.ErrNotFound) {
			return nil, unavailable(r.Context(), err)
		}
		if err == nil && scope.Consent == "required" && !l.Client.FirstParty {
			required = append(required, scope)
		}
	}
	return required, nil
}
