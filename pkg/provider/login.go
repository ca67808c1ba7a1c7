package provider

import (
	"crypto/rand"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/cpctl/cpctl/pkg/provider/internal/oauth"
	"github.com/cpctl/cpctl/pkg/reader"
)

const (
	// loginTime is how long a login may take.
	loginTime = 15 * time.Minute
	// codeTime is the lifetime of an authorization code.
	codeTime = time.Minute
	// authTimeTolerance allows for an AuthTime that comes from another machine's clock.
	authTimeTolerance = time.Minute
)

// Login is an authorization request that is waiting for the user to log in.
type Login struct {
	ID string // pass it to the next page, as in /consent?id=ID; only this user's browser may know it

	// Client is marked as Registered if it registered itself or comes from a metadata document. The
	// consent page should then say that it is unverified, and show the host of RedirectURI. A
	// client from a metadata document has the document's URL as its ClientID, and no Raw value.
	Client *reader.Client
	Tenant *reader.Tenant

	Scopes    []string  // the requested scopes; remove any that the user declines
	Subject   string    // the user's ID; empty until SignIn
	AuthTime  time.Time // when the user authenticated
	Prompt    []string  // none, login, consent or select_account (OpenID Connect Core section 3.1.2.1)
	MaxAge    *uint     // maximum seconds since the user last authenticated; nil for no limit
	LoginHint string    // the user name that the client suggests

	RedirectURI string   // where the user is sent afterward; empty for a device login
	Resources   []string // the services that the client requests access to (RFC 8707)
	ACRValues   []string // the requested authentication context classes, in order of preference
	UILocales   []string // the user's preferred languages
	HintSubject string   // the only user who may log in, if the client sent an id_token_hint

	// ACREssential means that the client gets no code unless ACR is one of ACRValues. KeycloakParameters has
	// the request's kc_action, kc_idp_hint and ui_locales, to be passed on. Both are set only in Keycloak mode.
	ACREssential       bool
	KeycloakParameters map[string]string

	// UserCode is set for a device login. An attacker can ask a user to enter such a code, so always
	// show it with the client's name and ask for confirmation, even if no scope needs consent.
	UserCode string

	// DeviceAddress is the IP address that started a device login, if it is known.
	DeviceAddress string

	// The application may set these before SignIn or Grant. They become the acr, amr and sid claims of
	// the ID token.
	ACR       string
	AMR       []string
	SessionID string

	grant *grant
	event Event // what Restrict has found out
}

// ErrNoLogin means that a login has expired or finished. The user must start again from the
// application.
var ErrNoLogin = errors.New("the login has expired or finished")

// pageError converts an error for the application's pages.
func pageError(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, errUnavailable):
		return errUnavailable // without the reason, because pages may show the error
	}
	return ErrNoLogin
}

// Login returns the login that the request's id parameter identifies. It returns [ErrNoLogin] if
// there is no such login or the client has since been disabled.
func (p *Provider) Login(r *http.Request) (*Login, error) { return p.LoginByID(r, r.FormValue("id")) }

// LoginByID is like [Provider.Login] for a request that has no id parameter, such as the response of another provider.
func (p *Provider) LoginByID(r *http.Request, id string) (*Login, error) {
	g, c, err := p.get(r.Context(), kindLogin, id)
	if err != nil {
		return nil, pageError(err)
	}
	return newLogin(id, c, g), nil
}

func newLogin(id string, c client, g *grant) *Login {
	request := g.Request
	return &Login{
		ID:                 id,
		Client:             c.Client,
		Tenant:             c.tenant,
		Scopes:             g.Scopes,
		Resources:          g.Resources,
		Subject:            g.Subject,
		AuthTime:           g.AuthTime,
		ACR:                g.ACR,
		AMR:                g.AMR,
		SessionID:          g.SessionID,
		Prompt:             request.Prompt,
		MaxAge:             request.MaxAge,
		LoginHint:          request.LoginHint,
		RedirectURI:        request.RedirectURI,
		ACRValues:          request.ACRValues,
		UILocales:          request.UILocales,
		HintSubject:        request.HintSubject,
		UserCode:           request.UserCode,
		DeviceAddress:      request.DeviceAddress,
		ACREssential:       request.ACREssential,
		KeycloakParameters: request.Keycloak,
		grant:              g,
	}
}

// Accepts reports whether a user's existing session satisfies the request's prompt, max_age and
// id_token_hint. If it does not, the user must log in again. So must a user who is asked for an essential ACR,
// except with prompt=none, because a second factor can expire before the session does.
func (l *Login) Accepts(subject string, authTime time.Time) bool {
	if l.ACREssential && !slices.Contains(l.Prompt, oauth.PromptNone) {
		return false
	}
	if slices.Contains(l.Prompt, oauth.PromptSelectAccount) {
		return false
	}
	return l.grant.allowsSubject(subject) && l.grant.isRecent(authTime)
}

func (g *grant) allowsSubject(subject string) bool {
	if subject == "" {
		return false
	}
	return g.Request.HintSubject == "" || g.Request.HintSubject == subject
}

// isRecent reports whether an authentication was within max_age when the login g started.
func (g *grant) isRecent(authTime time.Time) bool {
	started := g.Until.Add(-loginTime)
	return g.Request.MaxAge == nil || started.Sub(authTime).Seconds() <= float64(*g.Request.MaxAge)
}

// copyUser copies what the application knows about the user to g.
func (l *Login) copyUser(g *grant) {
	g.Subject, g.AuthTime, g.ACR, g.AMR, g.SessionID = l.Subject, l.AuthTime, l.ACR, l.AMR, l.SessionID
}

// SignIn records the authenticated user, for use by a later page such as a consent page. To prevent
// session fixation it assigns a new l.ID, because someone else may have started the login.
func (p *Provider) SignIn(r *http.Request, l *Login, subject string) error {
	return p.SignInAt(r, l, subject, time.Now())
}

// SignInAt is like [Provider.SignIn] for a user who authenticated earlier and still has a session.
func (p *Provider) SignInAt(r *http.Request, l *Login, subject string, authTime time.Time) error {
	next, rc := *l, receipt{SessionID: l.SessionID, Nonce: rand.Text()}
	next.ID, next.Subject, next.AuthTime = p.successor(l.ID, rc), subject, authTime
	next.copyUser(next.grant)
	if err := p.put(r.Context(), kindLogin, next.ID, next.grant); err != nil {
		return err
	}
	if err := p.retire(r.Context(), l.ID, rc); err != nil {
		return pageError(err)
	}
	*l = next
	return nil
}

// Grant redirects the browser to the client with an authorization code for l.Scopes. l.Subject and
// l.AuthTime must be set, either by [Provider.SignIn] or by the application. If the user is not the
// one in l.HintSubject, the client gets the error login_required.
func (p *Provider) Grant(w http.ResponseWriter, r *http.Request, l *Login) {
	p.finish(w, r, l, false, func(g *grant) error {
		tooOld := !g.isRecent(l.AuthTime.Add(authTimeTolerance))
		lacksAuthTime := l.Client.RequireAuthTime && l.AuthTime.IsZero()
		switch {
		case !g.allowsSubject(l.Subject):
			return because(oauth.LoginRequired, "the login has no user, or not the one in id_token_hint")
		case tooOld:
			return because(oauth.LoginRequired, "the user's authentication is older than max_age")
		case lacksAuthTime:
			return because(oauth.LoginRequired,
				"the client has require_auth_time, but the time of authentication is unknown")
		case !g.Request.allowsACR(l.ACR):
			code := oauth.AccessDenied
			if slices.Contains(l.Prompt, oauth.PromptNone) {
				code = oauth.LoginRequired
			}
			return because(code.Describe("the login does not have the required acr"),
				"the login's acr is %q, but the client requires one of %.200q",
				l.ACR, strings.Join(g.Request.ACRValues, " "))
		}
		return nil
	})
}

// Deny redirects the browser to the client with the error access_denied. If the client sent
// prompt=none, the error is login_required, or consent_required if l.Subject is an acceptable user.
func (p *Provider) Deny(w http.ResponseWriter, r *http.Request, l *Login) {
	p.finish(w, r, l, true, func(g *grant) error {
		if !slices.Contains(l.Prompt, oauth.PromptNone) {
			return because(oauth.AccessDenied, "the user or the login page declined")
		}
		isLoggedIn := g.allowsSubject(l.Subject) && g.isRecent(l.AuthTime)
		if isLoggedIn && g.Request.allowsACR(l.ACR) {
			return &oauth.Error{Code: "consent_required"}
		}
		return oauth.LoginRequired
	})
}

// finish ends a login, which is possible only once. The function decide returns the error for the
// client, or nil to grant access.
func (p *Provider) finish(w http.ResponseWriter, r *http.Request, l *Login, declined bool, decide func(*grant) error) {
	r = p.begin(r, p.Tenant(r), "authorize")
	ctx := r.Context()
	note(ctx, Event{Subject: l.Subject, Email: l.event.Email, SessionID: l.SessionID})
	g, c, err := p.get(ctx, kindLogin, l.ID)
	if err != nil {
		p.repeatOrRefuse(w, r, l, declined, err)
		return
	}
	denial := decide(g)
	l.copyUser(g)
	g.Scopes = c.allowed(l.Scopes)
	if denial == nil {
		if err := p.bindToLogout(ctx, c, g); err != nil {
			p.refuse(w, r, err)
			return
		}
		note(ctx, l.event)
		note(ctx, Event{Scopes: strings.Join(g.Scopes, " "), Audience: strings.Join(c.tokenAudience(g), " ")})
	}
	rc := receipt{Nonce: rand.Text(), Finished: g.Request, Declined: denial != nil}
	if denial == nil || errors.Is(denial, oauth.AccessDenied) { // only the user's decision is repeated
		rc.SessionID = l.SessionID
	}
	if g.Request.Device != "" {
		p.finishDevice(w, r, l.ID, g, rc, denial)
		return
	}
	if !p.checkRedirect(w, r, c, g.Request.RedirectURI) {
		return
	}

	code := p.successor(l.ID, rc)
	if denial == nil {
		g.Until = time.Now().Add(codeTime)
		err = p.put(ctx, kindCode, code, g)
	}
	if err == nil {
		err = p.retire(ctx, l.ID, rc)
	}
	switch {
	case err != nil:
		p.repeatOrRefuse(w, r, l, declined, err)
	case denial != nil && slices.Contains(g.Request.Prompt, oauth.PromptNone):
		p.respondErrorUnseen(w, r, c, g.Request, denial)
	case denial != nil:
		p.respondError(w, r, g.Request, denial)
	default:
		p.observe(r, nil)
		p.respond(w, r, g.Request, url.Values{"code": {code}})
	}
}

// Consent returns the requested scopes that need the user's consent. It returns none for a
// first-party client. Scopes whose consent setting is "implicit" are granted without asking.
func (p *Provider) Consent(r *http.Request, l *Login) (required []*reader.Scope, err error) {
	for _, name := range l.Scopes {
		scope, err := p.scope(r.Context(), name)
		if err != nil {
			return nil, err
		}
		needsConsent := scope != nil && scope.Consent == "required"
		if needsConsent && !l.Client.FirstParty {
			required = append(required, scope)
		}
	}
	return required, nil
}
