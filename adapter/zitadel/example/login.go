//go:build linux

package main

import (
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/adapter/zitadel"
	"github.com/cpctl/cpctl/pkg/reader"
)

// login identifies the user, by the browser's session if the client accepts that, or else by a form.
func (p *pages) login(w http.ResponseWriter, r *http.Request) error {
	login, err := p.provider.Login(r)
	if err != nil {
		return err
	}
	var session *loginSession
	if r.Method == http.MethodPost {
		subject, err := authenticate(r, login.Tenant.Slug)
		if subject != "" && err == nil {
			session, err = p.sessions.start(w, r, login.Tenant, subject)
		}
		if err != nil {
			return err
		}
	} else {
		if session, err = p.sessions.current(r, login.Tenant); err != nil {
			return err
		}
		if session != nil && !login.Accepts(session.Subject, session.AuthTime) { // prompt, max_age and id_token_hint
			session = nil
		}
	}

	switch {
	case session != nil:
		if err := p.provider.SignInAt(r, login, session.Subject, session.AuthTime); err != nil {
			return err
		}
		p.redirect(w, r, "/consent?id="+url.QueryEscape(login.ID))
	case slices.Contains(login.Prompt, "none"):
		p.provider.Deny(w, r, login)
	default:
		show(w, http.StatusOK, "login", login)
	}
	return nil
}

// consent asks the user to approve the request, unless no approval is needed, and finishes the login.
func (p *pages) consent(w http.ResponseWriter, r *http.Request) error {
	login, err := p.provider.Login(r)
	if err != nil {
		return err
	}
	session, err := p.sessions.current(r, login.Tenant)
	if err != nil {
		return err
	}
	if session == nil || session.Subject != login.Subject {
		refuse(w, r, http.StatusForbidden, "Please go back to the application and log in first.")
		return nil
	}
	login.SessionID = session.ID

	scopes, err := p.provider.Consent(r, login)
	if err != nil {
		return err
	}
	approved, err := p.sessions.hasConsent(r.Context(), session, login.Client, scopes)
	if err != nil {
		return err
	}
	// Anybody can start a login for a self-registered client or a device, so these always need approval.
	mustAsk := !approved || login.Client.Registered || login.UserCode != "" || slices.Contains(login.Prompt, "consent")

	switch answer := r.PostFormValue("answer"); {
	case answer == "no", mustAsk && slices.Contains(login.Prompt, "none"):
		p.provider.Deny(w, r, login)
	case answer == "yes":
		if err := p.sessions.saveConsent(r.Context(), session, login.Client, scopes); err != nil {
			return err
		}
		p.provider.Grant(w, r, login)
	case mustAsk:
		show(w, http.StatusOK, "consent", consentPage{login, scopes})
	default:
		p.provider.Grant(w, r, login)
	}
	return nil
}

// consentPage is the data of the consent template.
type consentPage struct {
	*zitadel.Login
	Asked []*reader.Scope
}

// Destination describes who receives the authorization code. Unlike its name and logo, a client
// cannot fake this.
func (c consentPage) Destination() string {
	uri, err := url.Parse(c.RedirectURI)
	switch {
	case err != nil || c.RedirectURI == "":
		return ""
	case uri.Scheme != "https" && uri.Scheme != "http":
		return "an application on this device (" + uri.Scheme + ":)"
	case uri.Hostname() == "localhost" || net.ParseIP(uri.Hostname()).IsLoopback():
		return "an application on this device (" + uri.Hostname() + ")"
	}
	return asciiHost(uri)
}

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

// explainScope returns a sentence that tells the user what a scope allows.
func explainScope(scope *reader.Scope) string {
	switch {
	case scope.Description != "":
		return scope.Description
	case standardScopes[scope.Name] != "":
		return standardScopes[scope.Name]
	case len(scope.Claims) > 0:
		return "See your " + strings.ReplaceAll(strings.Join(scope.Claims, ", "), "_", " ") + "."
	}
	return ""
}
