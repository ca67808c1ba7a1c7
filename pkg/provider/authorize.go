package provider

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"errors"
	"html/template"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cpctl/cpctl/internal/login/loginrules"
	"github.com/cpctl/cpctl/pkg/provider/internal/oauth"
)

// responseModes are the supported values of response_mode.
var responseModes = []oauth.ResponseMode{
	oauth.ResponseModeQuery,
	oauth.ResponseModeFragment,
	oauth.ResponseModeFormPost,
}

// authorize serves the authorization endpoint. It validates the request and sends the browser to the
// application's login page.
func (p *Provider) authorize(w http.ResponseWriter, r *http.Request) {
	// Errors in the client or the redirect URI must not cause a redirect.
	form, formErr := parseForm(r)
	const invalid = "The application sent an invalid login request."
	if len(form["client_id"]) != 1 || len(form["redirect_uri"]) > 1 {
		err := cmp.Or(formErr, invalidRequest("client_id is missing, or client_id or redirect_uri is repeated"))
		p.showError(w, r, err, http.StatusBadRequest, invalid)
		return
	}
	c, err := p.client(r.Context(), form.Get("client_id"))
	if err != nil {
		p.refuse(w, r, err)
		return
	}
	copyResponseParameters(form)
	// A redirect would have to repeat the oversized state, which proxies reject.
	if err := checkStoredSize(form); err != nil {
		p.showLoginError(w, r, err)
		return
	}
	request := &authRequest{RedirectURI: form.Get("redirect_uri"), State: form.Get("state")}
	if request.RedirectURI == "" {
		// OAuth 2.1 section 4.1.1 allows this, but OpenID Connect does not.
		if len(c.RedirectURIs) != 1 || hasOpenID(form.Get("scope")) {
			p.showError(w, r, invalidRequest("redirect_uri is missing"), http.StatusBadRequest, invalid)
			return
		}
		request.RedirectURI, request.DefaultRedirect = c.RedirectURIs[0], true
	}
	if !p.checkRedirect(w, r, c, request.RedirectURI) {
		return
	}

	id := rand.Text()
	err = cmp.Or(request.setResponseMode(c, form), formErr)
	if err == nil {
		err = p.startLogin(r.Context(), c, id, request, form)
	}
	if err != nil {
		p.respondErrorUnseen(w, r, c, request, err)
		return
	}
	redirect(w, r, p.URL(r, "/login?id="+id+c.linkParameter()))
}

// copyResponseParameters fills in state and response_mode from a request object, so that the client can read the
// error. The object needs no verification, because every request that has one is refused.
func copyResponseParameters(form url.Values) {
	parts := strings.SplitN(form.Get("request"), ".", 4)
	if len(parts) != 3 {
		return
	}
	var object map[string]any
	payload, err := base64.RawURLEncoding.DecodeString(parts[1])
	if err != nil || json.Unmarshal(payload, &object) != nil {
		return
	}
	for _, name := range []string{"state", "response_mode"} {
		if value, ok := object[name].(string); ok && form.Get(name) == "" {
			form.Set(name, value)
		}
	}
}

// linkParameter names the client in the URL of a page, which can then link to it after the login or logout has
// expired. Anyone can change the parameter, so pages must not link to self-registered clients.
func (c client) linkParameter() string {
	if c.Client == nil || c.Registered {
		return ""
	}
	return "&client=" + url.QueryEscape(c.ClientID)
}

// checkRedirect reports whether the client may use a redirect URI. If not, it renders an error page.
func (p *Provider) checkRedirect(w http.ResponseWriter, r *http.Request, c client, uri string) bool {
	ok := c.AllowsRedirect(uri)
	if !ok {
		err := because(oauth.InvalidRequest, "the redirect URI %.200q is not registered", uri)
		// The page omits the URI, because anyone can make it say anything. The log has it.
		p.showError(w, r, err, http.StatusBadRequest,
			"The application's redirect URI is not registered. Please contact its administrator.")
	}
	return ok
}

func (a *authRequest) setResponseMode(c client, form url.Values) error {
	mode := cmp.Or(oauth.ResponseMode(form.Get("response_mode")), oauth.ResponseModeQuery)
	if !slices.Contains(responseModes, mode) {
		return invalidRequest("response_mode must be query, fragment or form_post")
	}
	if len(c.ResponseModes) > 0 && !slices.Contains(c.ResponseModes, string(mode)) {
		return invalidRequest("the client's response_modes do not include " + string(mode))
	}
	a.ResponseMode = mode
	return nil
}

// startLogin validates the rest of an authorization request, and stores it as the login id.
func (p *Provider) startLogin(ctx context.Context, c client, id string, request *authRequest, form url.Values) error {
	if err := checkCodeRequest(c, form); err != nil {
		return err
	}
	g, err := p.newUserGrant(ctx, c, request, form)
	if err != nil {
		return err
	}
	request.Nonce, request.CodeChallenge = form.Get("nonce"), form.Get("code_challenge")
	request.LoginHint, request.UILocales = form.Get("login_hint"), strings.Fields(form.Get("ui_locales"))

	if text := form.Get("max_age"); text != "" {
		seconds, err := strconv.ParseUint(text, 10, 0)
		if err != nil {
			return invalidRequest("max_age must be a number of seconds")
		}
		request.MaxAge = new(uint(seconds))
	}
	request.Prompt = strings.Fields(form.Get("prompt"))
	if len(request.Prompt) > 1 && slices.Contains(request.Prompt, oauth.PromptNone) {
		return invalidRequest("prompt=none cannot be combined with other values")
	}
	if slices.Contains(request.Prompt, oauth.PromptLogin) {
		request.MaxAge = new(uint(0))
	}
	if hint := form.Get("id_token_hint"); hint != "" {
		claims, err := p.verifyHint(ctx, hint)
		if errors.Is(err, errUnavailable) {
			return err
		}
		if err != nil {
			return oauth.LoginRequired.Describe("id_token_hint is invalid")
		}
		request.HintSubject = claims.Subject
	}

	g.Until = time.Now().Add(loginTime)
	return p.put(ctx, kindLogin, id, g)
}

// checkCodeRequest checks that a request is for the authorization code flow, with PKCE where required.
func checkCodeRequest(c client, form url.Values) error {
	responseType, challenge := form.Get("response_type"), form.Get("code_challenge")
	needsPKCE := c.RequirePKCE || c.isPublic()
	switch {
	case form.Get("request") != "":
		return oauth.RequestNotSupported
	case form.Get("request_uri") != "":
		return &oauth.Error{Code: "request_uri_not_supported"}
	case responseType == "":
		return invalidRequest("response_type is missing")
	case responseType != string(oauth.ResponseTypeCode):
		return &oauth.Error{Code: "unsupported_response_type"}
	case !slices.Contains(c.ResponseTypes, responseType) || !c.hasGrantType(oauth.GrantTypeCode):
		return oauth.UnauthorizedClient.Describe("the client may not use authorization codes")
	case challenge == "" && needsPKCE:
		return errNoChallenge(c)
	case challenge != "" && form.Get("code_challenge_method") != string(oauth.CodeChallengeMethodS256):
		return invalidRequest("code_challenge_method must be S256")
	}
	return nil
}

func errNoChallenge(c client) error {
	if c.isPublic() {
		return invalidRequest("code_challenge is missing; a public client must use PKCE")
	}
	return invalidRequest("code_challenge is missing; turn on PKCE in the application, or set require_pkce=false for the client")
}

// newUserGrant returns a grant that a user must approve, and fills in the client's defaults in request.
func (p *Provider) newUserGrant(ctx context.Context, c client, request *authRequest, form url.Values) (*grant, error) {
	scope, resources := form.Get("scope"), c.inferResources(requestedResources(form, c.Audience), c.resources())
	// An MCP client that does not know its resource's scopes requests only offline_access, or falls back to the
	// scopes of OpenID Connect. If none of those is allowed, it gets its default scopes (RFC 6749 section 3.3).
	isMCP := c.Registered && strings.Join(resources, "") != ""
	requested := strings.Fields(scope)
	named := slices.DeleteFunc(slices.Clone(requested), func(s string) bool { return s == oauth.ScopeOfflineAccess })
	onlyOffline := len(requested) > 0 && len(named) == 0
	onlyOpenID := hasOpenID(scope) && len(c.allowed(named)) == 0
	lacksAPIScopes := onlyOffline || onlyOpenID
	if isMCP && lacksAPIScopes {
		defaults, err := p.defaultScopes(ctx, c, true)
		if err != nil {
			return nil, err
		}
		scope = strings.Join(slices.Concat([]string{scope}, defaults), " ")
	}
	g, err := p.newGrant(ctx, c, scope, true, resources)
	if err != nil {
		return nil, err
	}
	g.Request, g.Requested = request, form.Get("scope")

	// offline_access is defined by OpenID Connect, so a plain OAuth client does not know to request it, and
	// neither does an MCP client. If the scope is there anyway, the user's consent to it decides.
	isOpenID := hasOpenID(g.Requested) && slices.Contains(g.Scopes, oauth.ScopeOpenID)
	knowsOfflineAccess := isOpenID && !isMCP
	request.Offline = !knowsOfflineAccess && !slices.Contains(g.Scopes, oauth.ScopeOfflineAccess)

	if request.ACRValues = strings.Fields(form.Get("acr_values")); len(request.ACRValues) == 0 {
		request.ACRValues = c.DefaultACRValues
	}
	if c.DefaultMaxAge != nil {
		request.MaxAge = new(uint(*c.DefaultMaxAge))
	}
	if loginrules.KeycloakMode(c.tenant) {
		err = p.readKeycloakOptions(request, form)
	}
	return g, err
}

// hasOpenID reports whether a scope parameter makes a request one of OpenID Connect.
func hasOpenID(scope string) bool { return slices.Contains(strings.Fields(scope), oauth.ScopeOpenID) }

// isOpenRedirect reports whether a client's URI needs a page that names it. Anyone can register a client for
// any site, so redirecting to it would make the issuer an open redirector (RFC 9700 section 4.11.2).
func (c client) isOpenRedirect(uri string) bool {
	isUnverified := c.Registered && !c.FirstParty
	return isUnverified && oauth.LeavesDevice(uri)
}

// respondErrorUnseen is respondError for a request for which the user has not seen a page.
func (p *Provider) respondErrorUnseen(w http.ResponseWriter, r *http.Request, c client, request *authRequest, err error) {
	switch {
	case !c.isOpenRedirect(request.RedirectURI):
		p.respondError(w, r, request, err)
	case errors.Is(err, errUnavailable):
		p.refuse(w, r, err)
	default:
		p.showLoginError(w, r, err)
	}
}

// showLoginError renders an error that would otherwise go to the client's redirect URI.
func (p *Provider) showLoginError(w http.ResponseWriter, r *http.Request, err error) {
	p.showError(w, r, err, http.StatusBadRequest, "The application's login request failed ("+describe(err)+").")
}

// respondError sends an error to the client's redirect URI.
func (p *Provider) respondError(w http.ResponseWriter, r *http.Request, request *authRequest, err error) {
	p.observe(r, err)
	e := oauth.From(err)
	parameters := url.Values{"error": {string(e.Code)}}
	if e.Description != "" {
		parameters.Set("error_description", e.Description)
	}
	p.respond(w, r, request, parameters)
}

// respond sends an authorization response to the client's redirect URI, which the caller has validated.
func (p *Provider) respond(w http.ResponseWriter, r *http.Request, request *authRequest, parameters url.Values) {
	parameters.Set("iss", p.Tenant(r).Issuer) // RFC 9207
	if request.State != "" {
		parameters.Set("state", request.State)
	}
	switch request.ResponseMode {
	case oauth.ResponseModeFormPost:
		w.Header().Set("Content-Type", "text/html; charset=utf-8")
		w.Header().Set("Cache-Control", "no-store")
		formPost.Execute(w, map[string]any{"Action": template.URL(request.RedirectURI), "Parameters": parameters})
	case oauth.ResponseModeFragment:
		redirect(w, r, request.RedirectURI+"#"+parameters.Encode())
	default:
		redirect(w, r, withQuery(request.RedirectURI, parameters))
	}
}

// formPost is the page for response_mode=form_post.
var formPost = template.Must(template.New("").Parse(`<!doctype html>
<html lang="en"><head><meta charset="utf-8"><title>Returning to the application</title></head>
<body onload="document.forms[0].submit()"><form method="post" action="{{.Action}}">
{{range $name, $values := .Parameters}}<input type="hidden" name="{{$name}}" value="{{index $values 0}}"/>
{{end}}<noscript><button>Continue</button></noscript>
</form></body></html>
`))

// withQuery adds parameters to a URI that has no fragment. They replace parameters of the same name.
func withQuery(uri string, parameters url.Values) string {
	base, query, _ := strings.Cut(uri, "?")
	kept := slices.DeleteFunc(strings.Split(query, "&"), func(pair string) bool {
		name, _, _ := strings.Cut(pair, "=")
		return pair == "" || parameters.Has(name)
	})
	return base + "?" + strings.Join(append(kept, parameters.Encode()), "&")
}

// redirect sends the browser to an absolute URL.
func redirect(w http.ResponseWriter, r *http.Request, address string) {
	w.Header().Set("Cache-Control", "no-store")
	status := http.StatusFound
	if r.Method == http.MethodPost {
		status = http.StatusSeeOther // so that no browser sends the form again (RFC 9700 section 4.12)
	}
	http.Redirect(w, r, address, status)
}
