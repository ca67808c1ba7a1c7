//go:build linux

package main

import (
	"crypto/sha256"
	_ "embed"
	"encoding/base64"
	"errors"
	"html/template"
	"log/slog"
	"net/http"

	"github.com/cpctl/cpctl/adapter/zitadel"
)

// pages serves everything that users see. Its paths are relative to the tenant's issuer.
type pages struct {
	provider *zitadel.Provider
	sessions sessions
	guesses  guessLimiter
}

// maxFormSize limits the body of a request for a page.
const maxFormSize = 16 << 10

// handler routes requests to the pages. It rejects forms that another site submits.
func (p *pages) handler() http.Handler {
	routes := map[string]func(http.ResponseWriter, *http.Request) error{
		"": p.home, "/": p.home, "/login": p.login, "/consent": p.consent, "/logout": p.logout, "/device": p.device,
	}
	router := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		page := routes[r.URL.Path]
		if page == nil {
			refuse(w, r, http.StatusNotFound, "Page not found.")
			return
		}
		switch err := page(w, r); {
		case errors.Is(err, zitadel.ErrNoLogin):
			refuse(w, r, http.StatusGone, "This page has expired. Please go back to the application and start again.")
		case err != nil:
			slog.ErrorContext(r.Context(), "cannot serve a page", "path", r.URL.Path, "error", err)
			refuse(w, r, http.StatusServiceUnavailable, "Login is temporarily unavailable. Please try again later.")
		}
	})
	return http.NewCrossOriginProtection().Handler(http.MaxBytesHandler(router, maxFormSize))
}

// redirect sends the browser to another page of the same tenant.
func (p *pages) redirect(w http.ResponseWriter, r *http.Request, path string) {
	http.Redirect(w, r, p.provider.URL(r, path), http.StatusSeeOther)
}

// refuse renders an error page that explains why the user cannot log in or out.
func refuse(w http.ResponseWriter, r *http.Request, status int, reason string) {
	title := "You cannot log in"
	if r.URL.Path == "/end_session" || r.URL.Path == "/logout" {
		title = "You cannot log out"
	}
	show(w, status, "message", message{title, reason})
}

// message is the data of a page with one paragraph.
type message struct{ Title, Text string }

func showMessage(w http.ResponseWriter, title, text string) {
	show(w, http.StatusOK, "message", message{title, text})
}

var (
	//go:embed pages.html
	pagesHTML string
	//go:embed style.css
	style string

	templates = template.Must(template.New("").Funcs(template.FuncMap{
		"style":   func() template.CSS { return template.CSS(style) },
		"explain": explainScope,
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
	h.Set("Referrer-Policy", "same-origin") // "no-referrer" would also hide the origin of our own forms
	w.WriteHeader(status)
	templates.ExecuteTemplate(w, name, data) // ignore errors: the browser may have disconnected
}
