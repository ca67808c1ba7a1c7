package server

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/cpctl/cpctl/internal/login/loginrules"
	"github.com/cpctl/cpctl/pkg/provider"
	"github.com/cpctl/cpctl/pkg/provider/internal/oauth"
	"github.com/cpctl/cpctl/pkg/reader"
)

// login identifies the user, by the browser's session if the client accepts that, or else through the
// application.
func (s *Server) login(w http.ResponseWriter, r *http.Request) error {
	login, err := s.provider.Login(r)
	if err != nil {
		return s.resume(w, r, err)
	}
	if err := s.identify(w, r, login); err != nil {
		s.failLogin(w, r, provider.Event{Endpoint: "page"}, login, nil, err)
	}
	return nil
}

func (s *Server) identify(w http.ResponseWriter, r *http.Request, login *provider.Login) error {
	if skipsDeviceCode(r, login) {
		s.redirect(w, r, "/device")
		return nil
	}
	if r.Method != http.MethodPost && !r.URL.Query().Has("account") {
		session, err := s.acceptableSession(r, login)
		if err != nil {
			return err
		}
		if session != nil {
			return s.signIn(w, r, login, session)
		}
	}
	if slices.Contains(login.Prompt, "none") {
		s.provider.Deny(w, r, login)
		return nil
	}

	if !s.attempts.allow(r) {
		return errTooMany
	}
	if err := s.addAccountPrompt(w, r, login); err != nil {
		return err
	}
	if session, err := s.options.Authenticate(w, r, login); session != nil || err != nil {
		s.finishAuthentication(w, r, login, session, err)
	}
	return nil
}

// resume handles a request whose login could not be loaded because of err. After a double click or with the
// back button, an earlier request has taken the login further.
func (s *Server) resume(w http.ResponseWriter, r *http.Request, err error) error {
	if !errors.Is(err, provider.ErrNoLogin) {
		return err
	}
	if !s.attempts.allow(r) { // Resume may store a login
		return errTooMany
	}
	session, err := s.sessions.current(r, s.provider.Tenant(r))
	if err != nil {
		return err
	}
	login, err := s.provider.Resume(w, r, cmp.Or(session, &Session{}).ID, r.PostFormValue("answer") == "no")
	switch {
	case login == nil:
		return err
	case login.Subject == "":
		s.redirect(w, r, "/login"+loginQuery(login))
	default:
		s.redirect(w, r, "/consent"+loginQuery(login))
	}
	return nil
}

// loginQuery returns the query of a login's pages.
func loginQuery(login *provider.Login) string { return pageQuery(login.ID, linkedClient(login)) }

func pageQuery(loginID, client string) string {
	if client == "" {
		return "?id=" + url.QueryEscape(loginID)
	}
	return "?id=" + url.QueryEscape(loginID) + "&client=" + url.QueryEscape(client)
}

// linkedClient returns the client to which a login's error pages link, or "". See [Server.applicationLink].
func linkedClient(login *provider.Login) string {
	if login.Client.Registered || login.UserCode != "" {
		return ""
	}
	return login.Client.ClientID
}

// acceptableSession returns the browser's session if it satisfies the request and the user is still allowed.
func (s *Server) acceptableSession(r *http.Request, login *provider.Login) (*Session, error) {
	session, err := s.sessions.current(r, login.Tenant)
	if session == nil || err != nil {
		return nil, err
	}
	lacksAuthTime := login.Client.RequireAuthTime && session.AuthTime.IsZero()
	if lacksAuthTime || !login.Accepts(session.Subject, session.AuthTime) { // prompt, max_age and id_token_hint
		return nil, nil
	}
	_, until, err := s.checkUser(r.Context(), login, session)
	if errors.Is(err, provider.ErrNoUser) || errors.Is(err, provider.ErrUnconfirmed) {
		return nil, nil // a new login may bring other claims, or another user
	}
	if err != nil {
		return nil, err
	}
	if !s.usesOtherProvider() {
		return session, nil
	}
	if needsRenewal(login, session, until) || s.wouldRefuse(r, *login, session) {
		return nil, nil
	}
	return session, nil
}

// wouldRefuse reports whether a restriction refuses an interactive login with the session's claims. The user may
// have joined a group since then, which a new login at the other provider shows.
func (s *Server) wouldRefuse(r *http.Request, login provider.Login, session *Session) bool {
	if slices.Contains(login.Prompt, "none") {
		return false
	}
	login.Subject, login.SessionID = session.Subject, session.ID
	_, restricted := errors.AsType[*provider.Restriction](s.provider.Restrict(r, &login))
	return restricted
}

// maxRenewalTime caps the period in which a login renews a session, which is otherwise its last quarter. Tokens
// end with their session, so without a renewal, a new client would have to log in again soon.
const maxRenewalTime = time.Hour

// needsRenewal reports whether to send the user to the other provider, because the session's tokens would end
// soon, at until, because it may lack the requested ACRValues, or because the client asks for one of Keycloak's
// actions. The new session may be no better, so a login that already has a user is not sent again.
func needsRenewal(login *provider.Login, session *Session, until time.Time) bool {
	if login.Subject != "" || slices.Contains(login.Prompt, "none") {
		return false
	}
	endsSoon := !until.IsZero() && time.Until(until) < min(until.Sub(session.started)/4, maxRenewalTime)
	// Keycloak lets a level expire before the session does, and only Keycloak knows when.
	hasCurrentACR := slices.Contains(login.ACRValues, session.ACR) && !loginrules.KeycloakMode(login.Tenant)
	needsACR := len(login.ACRValues) > 0 && !hasCurrentACR
	return endsSoon || needsACR || login.KeycloakParameters["kc_action"] != ""
}

// finishAuthentication starts the session that the application returned, or shows its error.
func (s *Server) finishAuthentication(w http.ResponseWriter, r *http.Request, login *provider.Login, session *Session, err error) {
	event := provider.Event{Endpoint: "login", Client: login.Client.ClientID}
	if err == nil {
		session.setDefaults()
		var claims map[string]any
		claims, _, err = s.checkUser(r.Context(), login, session)
		session.email, _ = claims["email"].(string)
		event.Subject, event.Email, event.SessionID = session.Subject, session.email, session.ID
	}
	if err == nil {
		err = s.sessions.start(w, r, login.Tenant, session)
	}
	state := accountCookie(r, login.Tenant)
	awaitsAccountChoice := state == loggedOut || state == unanswered
	if session != nil && awaitsAccountChoice {
		setAccountCookie(w, login.Tenant, offered, offeredTime)
	}
	if err == nil {
		err = s.signIn(w, r, login, session)
	}
	if err != nil {
		s.failLogin(w, r, event, login, session, err)
		return
	}
	s.observe(r, event)
}

// checkUser returns [provider.ErrNoUser] if the token endpoint would reject the user. Unless until is zero,
// the user's tokens end at that time.
func (s *Server) checkUser(ctx context.Context, login *provider.Login, session *Session) (claims map[string]any, until time.Time, err error) {
	switch o := s.options.Provider; {
	case session.Subject == "":
		err = errors.New("the application returned a session without a subject")
	case o.SessionClaims != nil:
		claims, until, err = o.SessionClaims(ctx, provider.Session{
			Tenant:  login.Tenant,
			Client:  login.Client,
			Subject: session.Subject,
			ID:      session.ID,
			Issuing: true,
		})
	default:
		claims, err = o.Claims(ctx, login.Tenant.Slug, session.Subject)
	}
	return claims, until, err
}

// signIn continues with the consent page.
func (s *Server) signIn(w http.ResponseWriter, r *http.Request, login *provider.Login, session *Session) error {
	var again string
	if login.Subject != "" {
		again = "&again=1" // keeps the consent page from restarting the login a second time
	}
	login.SessionID = session.ID
	describesAuthentication := session.ACR != "" || session.AMR != ""
	if describesAuthentication || again != "" { // otherwise, Authenticate may have set them in login
		login.ACR, login.AMR = session.ACR, strings.Fields(session.AMR)
	}
	switch err := s.provider.SignInAt(r, login, session.Subject, session.AuthTime); {
	case errors.Is(err, provider.ErrNoLogin): // a concurrent request has signed in, and the login page resumes after it
		s.redirect(w, r, "/login"+loginQuery(login))
	case err != nil:
		return err
	default:
		s.redirect(w, r, "/consent"+loginQuery(login)+again)
	}
	return nil
}

// consent finishes the login of a user who has signed in.
func (s *Server) consent(w http.ResponseWriter, r *http.Request) error {
	login, err := s.provider.Login(r)
	if err != nil {
		return s.resume(w, r, err)
	}
	session, err := s.sessions.current(r, login.Tenant)
	switch {
	case err != nil:
		return err
	case session != nil && session.Subject == login.Subject:
		if err := s.approve(w, r, login, session); err != nil {
			event := provider.Event{
				Endpoint:  "page",
				Client:    login.Client.ClientID,
				Subject:   session.Subject,
				SessionID: session.ID,
			}
			s.failLogin(w, r, event, login, session, err)
		}
	case r.Method != http.MethodPost && !r.URL.Query().Has("again"):
		// Another tab has replaced or ended the session. Start again, but only once: the browser may reject cookies.
		s.redirect(w, r, "/login"+loginQuery(login))
	default:
		err := &Refusal{
			Message: "Your session has ended or changed. Please log in first.",
			Reason:  "the browser has no session for this login",
		}
		page := s.errorPage(w, r, provider.Event{Endpoint: "page"}, err)
		page.Action = link{"Log in", s.provider.URL(r, "/login"+loginQuery(login))}
		s.showMessage(w, r, page)
	}
	return nil
}

// approve asks the user to approve the request, unless no approval is needed, and finishes the login.
func (s *Server) approve(w http.ResponseWriter, r *http.Request, login *provider.Login, session *Session) error {
	login.SessionID = session.ID
	err := s.provider.Restrict(r, login)
	switch restriction, restricted := errors.AsType[*provider.Restriction](err); {
	case restricted && slices.Contains(login.Prompt, "none"):
		login.Subject = "" // the client gets login_required, and an interactive login then explains the refusal
		s.provider.Deny(w, r, login)
		return nil
	case restricted:
		target := cmp.Or(restriction.Resource, login.Client.ClientName, login.Client.ClientID)
		if restriction.Resource == "" && login.Client.Registered {
			target = "this application" // its name could be any sentence
		}
		return &Refusal{
			Message: "Your account may not use " + target + ". Please contact its administrator.",
			Reason:  restriction.Reason,
		}
	case err != nil:
		return err
	}

	scopes, err := s.provider.Consent(r, login)
	if err != nil {
		return err
	}
	approved, err := s.sessions.hasConsent(r.Context(), session, login.Client, scopes)
	if err != nil {
		return err
	}
	mustAsk := !approved || alwaysNeedsApproval(login)

	switch answer := r.PostFormValue("answer"); {
	case answer == "no", mustAsk && slices.Contains(login.Prompt, "none"):
		s.provider.Deny(w, r, login)
	case answer == "yes":
		if err := s.sessions.saveConsent(r.Context(), session, login.Client, scopes); err != nil {
			return err
		}
		s.provider.Grant(w, r, login)
	case mustAsk:
		show(w, http.StatusOK, "consent", consentPage{login, session.displayName(), scopes, s.otherAccountURL(r, login)})
	default:
		s.provider.Grant(w, r, login)
	}
	return nil
}

// alwaysNeedsApproval reports whether the user must approve a login even if its scopes need no further consent.
func alwaysNeedsApproval(login *provider.Login) bool {
	if slices.Contains(login.Prompt, "consent") {
		return true
	}
	// Anybody can start a login for a self-registered client or a device.
	c := login.Client
	if c.Registered || login.UserCode != "" {
		return true
	}
	// Any local program can choose a loopback port for a public client (RFC 8252 section 8.6).
	isPublicThirdParty := c.TokenEndpointAuthMethod == "none" && !c.FirstParty
	choosesPort := !slices.Contains(c.RedirectURIs, login.RedirectURI)
	return isPublicThirdParty && choosesPort
}

func (s *Server) otherAccountURL(r *http.Request, login *provider.Login) string {
	return s.provider.URL(r, "/login"+loginQuery(login)+"&account=other")
}

// consentPage is the data of the consent template.
type consentPage struct {
	*provider.Login
	User            string
	Asked           []*reader.Scope
	OtherAccountURL string
}

// Permissions returns the length of the list on the page.
func (c consentPage) Permissions() int { return len(c.Asked) + len(c.Resources) }

// Destination describes who receives the authorization code. Unlike its name and logo, a client
// cannot fake this.
func (c consentPage) Destination() string {
	uri, err := url.Parse(c.RedirectURI)
	switch {
	case err != nil || c.RedirectURI == "":
		return ""
	case !oauth.IsWebScheme(uri.Scheme) || uri.Host == "": // the host of a custom scheme proves nothing
		return localApplication + " (" + uri.Scheme + ":)"
	case uri.Hostname() == "localhost" || net.ParseIP(uri.Hostname()).IsLoopback():
		return localApplication + " (" + uri.Hostname() + ")"
	}
	return asciiHost(uri)
}

// IsLocal reports whether the code goes to the user's own device, where any program can receive it.
func (c consentPage) IsLocal() bool { return strings.HasPrefix(c.Destination(), localApplication) }

const localApplication = "an application on this device"

// DocumentHost returns the host of the client's metadata document, or "" if it has none.
func (c consentPage) DocumentHost() string {
	if uri, err := url.Parse(c.Client.ClientID); err == nil && uri.Scheme == "https" {
		return asciiHost(uri)
	}
	return ""
}

// asciiHost percent-encodes non-ASCII characters, which could make one host look like another.
func asciiHost(uri *url.URL) string {
	return strings.TrimPrefix((&url.URL{Host: uri.Host}).String(), "//")
}

// standardScopes explains the scopes that every tenant has.
var standardScopes = map[string]string{
	"openid":         "Confirm who you are.",
	"profile":        "See your name, picture, birthday and other profile details.",
	"email":          "See your email address.",
	"address":        "See your postal address.",
	"phone":          "See your phone number.",
	"offline_access": "Keep this access when you are not using the application.",
}

// explainScope tells the user what a scope allows, including the claims that it reveals.
func explainScope(scope *reader.Scope) string {
	if standard := standardScopes[scope.Name]; standard != "" {
		return cmp.Or(scope.Description, standard)
	}
	if len(scope.Claims) == 0 {
		return scope.Description
	}
	last := len(scope.Claims) - 1
	claims := strings.TrimPrefix(strings.Join(scope.Claims[:last], ", ")+" and "+scope.Claims[last], " and ")
	claims = strings.ReplaceAll(claims, "_", " ")
	if scope.Description == "" {
		return "See your " + claims + "."
	}
	return scope.Description + " It also reveals your " + claims + "."
}
