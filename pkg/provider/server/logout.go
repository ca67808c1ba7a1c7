package server

import (
	"errors"
	"net/http"

	"github.com/cpctl/cpctl/pkg/provider"
)

// logout asks the user to confirm a logout, unless the request has an ID token from the current session.
func (s *Server) logout(w http.ResponseWriter, r *http.Request) error {
	logout, err := s.provider.LogoutRequest(r)
	if errors.Is(err, provider.ErrNoLogin) { // only the redirect to the client needs the request
		logout = &provider.LogoutRequest{Tenant: s.provider.Tenant(r)}
	} else if err != nil {
		return err
	}
	session, err := s.sessions.current(r, logout.Tenant)
	if err != nil {
		return err
	}
	var subject string
	if session != nil {
		subject, logout.Email, logout.SessionID = session.Subject, session.email, session.ID
	}
	hintIsCurrent := session != nil && session.ID == logout.HintSessionID

	switch answer := r.PostFormValue("answer"); {
	case logout.ID == "" && session == nil: // a double click, or the back button
		return s.home(w, r)
	case answer == "yes", hintIsCurrent:
		setAccountCookie(w, logout.Tenant, loggedOut, maxSessionLifetime)
		s.provider.FinishLogout(w, r, logout, subject) // calls sessions.endAll
	case answer == "no":
		s.redirect(w, r, "/")
	default:
		show(w, http.StatusOK, "logout", logout)
	}
	return nil
}

// home shows whether the user is logged in. A logout without a redirect URI ends here.
func (s *Server) home(w http.ResponseWriter, r *http.Request) error {
	session, err := s.sessions.current(r, s.provider.Tenant(r))
	switch {
	case err != nil:
		return err
	case session == nil:
		s.showMessage(w, r, message{
			Title: "You are logged out",
			Text:  "You can close this page, or choose an account at your next login.",
		})
	default:
		s.showMessage(w, r, message{
			Title:   "You are logged in",
			Account: session.displayName(),
			Action:  link{"Log out", s.provider.URL(r, "/logout")},
		})
	}
	return nil
}
