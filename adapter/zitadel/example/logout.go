//go:build linux

package main

import "net/http"

// logout asks the user to confirm a logout, unless the request has an ID token from the current session.
func (p *pages) logout(w http.ResponseWriter, r *http.Request) error {
	logout, err := p.provider.LogoutRequest(r)
	if err != nil {
		return err
	}
	session, err := p.sessions.current(r, logout.Tenant)
	if err != nil {
		return err
	}
	var subject string
	if session != nil {
		subject = session.Subject
	}
	hintIsCurrent := session != nil && session.ID == logout.HintSessionID

	switch answer := r.PostFormValue("answer"); {
	case answer == "yes", hintIsCurrent:
		p.provider.FinishLogout(w, r, logout, subject) // calls sessions.endAll
	case answer == "no":
		p.redirect(w, r, "/")
	default:
		show(w, http.StatusOK, "logout", logout)
	}
	return nil
}

// home shows whether the user is logged in. A logout without a redirect URI ends here.
func (p *pages) home(w http.ResponseWriter, r *http.Request) error {
	session, err := p.sessions.current(r, p.provider.Tenant(r))
	switch {
	case err != nil:
		return err
	case session == nil:
		showMessage(w, "You are logged out", "You can close this page.")
	default:
		showMessage(w, "You are logged in", "You are logged in as "+session.Subject+".")
	}
	return nil
}
