//go:build linux

package main

import (
	"context"
	"crypto/sha256"
	_ "embed"
	"encoding/base64"
	"errors"
	"html/template"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/adapter/zitadel"
	"github.com/cpctl/cpctl/pkg/reader"
)

// pages serves the provider's login and consent pages.
type pages struct{ provider *zitadel.Provider }

// claims returns a user's claims. In this example, the only one is the name entered at login.
func claims(_ context.Context, _, subject string) (map[string]any, error) {
	return map[string]any{"name": subject, "preferred_username": subject}, nil
}

func (p *pages) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path != "/login" && r.URL.Path != "/consent" {
		refuse(w, r, http.StatusNotFound, "Page not found.")
		return
	}
	login, err := p.provider.Login(r)
	switch {
	case errors.Is(err, zitadel.ErrNoLogin):
		refuse(w, r, http.StatusGone, "This page has expired. Please go back to the application and log in again.")
	case err != nil:
		refuse(w, r, http.StatusServiceUnavailable, "Login is temporarily unavailable. Please try again later.")
	case r.URL.Path == "/login":
		p.login(w, r, login)
	default:
		p.consent(w, r, login)
	}
}

// login asks for the user's name. A real login page would also check a password.
func (p *pages) login(w http.ResponseWriter, r *http.Request, login *zitadel.Login) {
	name := strings.TrimSpace(r.PostFormValue("name"))
	if slices.Contains(login.Prompt, "none") {
		p.provider.Deny(w, r, login) // this example has no sessions, so a silent login always fails
		return
	}
	if r.Method != http.MethodPost || name == "" || len(name) > 100 {
		show(w, http.StatusOK, "login", login)
		return
	}
	if err := p.provider.SignIn(r, login, name); err != nil {
		refuse(w, r, http.StatusGone, "This page has expired. Please go back to the application and log in again.")
		return
	}
	http.Redirect(w, r, login.Tenant.Issuer+"/consent?id="+url.QueryEscape(login.ID), http.StatusSeeOther)
}

// consent asks the user to approve the scopes that the client requested.
func (p *pages) consent(w http.ResponseWriter, r *http.Request, login *zitadel.Login) {
	asked, err := p.provider.Consent(r, login)
	switch {
	case login.Subject == "":
		refuse(w, r, http.StatusForbidden, "Please log in first.")
	case err != nil:
		refuse(w, r, http.StatusServiceUnavailable, "Login is temporarily unavailable. Please try again later.")
	case r.PostFormValue("answer") == "no":
		p.provider.Deny(w, r, login)
	case r.PostFormValue("answer") == "yes" || len(asked) == 0:
		p.provider.Grant(w, r, login)
	default:
		show(w, http.StatusOK, "consent", struct {
			*zitadel.Login
			Asked []*reader.Scope
		}{login, asked})
	}
}

// refuse renders an error page that explains why the user cannot log in.
func refuse(w http.ResponseWriter, _ *http.Request, status int, reason string) {
	show(w, status, "refused", reason)
}

var (
	//go:embed pages.html
	pagesHTML string
	//go:embed style.css
	style string

	templates = template.Must(template.New("").Funcs(template.FuncMap{
		"style": func() template.CSS { return template.CSS(style) },
	}).Parse(pagesHTML))
	styleHash = sha256.Sum256([]byte(style))
)

// show renders a page. Its Content Security Policy allows only the inline style and images such as
// the client's logo, and forbids framing.
func show(w http.ResponseWriter, status int, name string, data any) {
	h := w.Header()
	h.Set("Content-Type", "text/html; charset=utf-8")
	h.Set("Content-Security-Policy", "default-src 'none'; img-src https: http://127.0.0.1:*; "+
		"frame-ancestors 'none'; base-uri 'none'; style-src 'sha256-"+base64.StdEncoding.EncodeToString(styleHash[:])+"'")
	h.Set("Cache-Control", "no-store")
	h.Set("Referrer-Policy", "no-referrer")
	w.WriteHeader(status)
	templates.ExecuteTemplate(w, name, data) // ignore errors: the browser may have disconnected
}
