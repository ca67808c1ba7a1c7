package server

import (
	"errors"
	"net/http"
	"strings"

	"github.com/cpctl/cpctl/pkg/provider"
)

// codeUnavailable is the Error of an event for a failure of the server, its store or another provider.
const codeUnavailable = "temporarily_unavailable"

// fail shows the error page for err, and reports it as the reason of the event e.
func (s *Server) fail(w http.ResponseWriter, r *http.Request, e provider.Event, err error) {
	s.showMessage(w, r, s.errorPage(w, r, e, err))
}

// failLogin is fail for a login that still exists, so that the page can offer a way forward. The session is
// nil if the user is not known.
func (s *Server) failLogin(w http.ResponseWriter, r *http.Request, e provider.Event, login *provider.Login, session *Session, err error) {
	page := s.errorPage(w, r, e, err)
	page.client = linkedClient(login)
	refused := page.Status == http.StatusForbidden
	switch {
	case errors.Is(err, provider.ErrNoLogin): // HandleCallback may have found that the login is another browser's
	case errors.Is(err, ErrMisconfigured): // another attempt would fail too
	case refused && session != nil:
		page.Title = "Access denied"
		page.Account, page.Action = session.displayName(), link{"Use another account", s.otherAccountURL(r, login)}
	default:
		page.Action = link{"Try again", s.provider.URL(r, "/login"+loginQuery(login))}
	}

	if refused && login.UserCode != "" { // the device would otherwise poll until its code expires
		if err := s.provider.DenyDevice(r, login); err != nil && !errors.Is(err, provider.ErrNoLogin) {
			s.fail(w, r, e, err)
			return
		}
		page.Text += " To try again, start a new login on your device."
		page.Action.URL = s.provider.URL(r, "/device")
		if session != nil {
			page.Action.URL += "?account=other"
		}
	}
	s.showMessage(w, r, page)
}

// errorPage reports err as the reason of the event e, and returns the page for it.
func (s *Server) errorPage(w http.ResponseWriter, r *http.Request, e provider.Event, err error) message {
	var status int
	var text string
	switch refusal, isRefusal := errors.AsType[*Refusal](err); {
	case isRefusal:
		e.Error, status = "access_denied", http.StatusForbidden
		text = refusal.Message
	case errors.Is(err, provider.ErrNoUser):
		e.Error, status = "access_denied", http.StatusForbidden
		text = "Your account may not use this application. Please contact its administrator."
	case errors.Is(err, provider.ErrNoLogin):
		e.Error, status = "invalid_request", http.StatusGone
	case errors.Is(err, errTooMany):
		w.Header().Set("Retry-After", "60")
		e.Error, status = "slow_down", http.StatusTooManyRequests
		text = "Too many attempts. Please wait a minute and try again."
	case errors.Is(err, ErrMisconfigured):
		e.Error, status = codeUnavailable, http.StatusServiceUnavailable
		text = "Login is not set up correctly. Please contact the application's administrator."
	default:
		e.Error, status = codeUnavailable, http.StatusServiceUnavailable
		text = "Login is temporarily unavailable. Please try again later."
	}
	e.Reason = err.Error()
	s.observe(r, e)
	return s.errorMessage(r, status, text)
}

// refuse implements [provider.Options.Refuse]. A request for an unknown issuer usually comes from a program
// with a wrong URL, so it gets plain text.
func (s *Server) refuse(w http.ResponseWriter, r *http.Request, status int, reason string) {
	if status == http.StatusNotFound && s.provider.Tenant(r) == nil {
		http.Error(w,
			"No tenant has an issuer that matches this URL. The host, port and path must be those of the issuer.",
			status)
		return
	}
	s.showMessage(w, r, s.errorMessage(r, status, reason))
}

// errorMessage returns a page that explains why the user cannot log in or out.
func (s *Server) errorMessage(r *http.Request, status int, reason string) message {
	m, tenant := message{Status: status, Title: "You cannot log in", Text: reason}, s.provider.Tenant(r)
	switch {
	case strings.HasSuffix(provider.StandardPath(r.URL.Path), "/end_session") || r.URL.Path == "/logout":
		m.Title = "You cannot log out"
		if tenant != nil && status < http.StatusInternalServerError {
			m.Action = link{"Log out anyway", s.provider.URL(r, "/logout")}
		}
	case status == http.StatusGone && tenant != nil:
		m.Title = "This page has expired"
		m.Text = "This login has finished or was open for too long. Please go back to the application."
		if session, _ := s.sessions.current(r, tenant); session != nil {
			m.Account = session.displayName()
		}
	}
	return m
}
