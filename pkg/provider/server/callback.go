package server

import (
	"net/http"

	"github.com/cpctl/cpctl/pkg/provider"
	"github.com/cpctl/cpctl/pkg/provider/internal/oauth"
)

// CallbackResult is the outcome of a login at another provider. See [Options.HandleCallback].
type CallbackResult struct {
	// LoginID is the ID of the login that Authenticate was called for.
	LoginID string

	// Client is the ID of that login's client, to which the error page links if the login has expired.
	Client string

	// Session is the user's new session. It is nil if the user canceled.
	Session *Session

	// Restart sends the browser back to the login page, and ignores Session. With ForceLogin, Authenticate
	// then gets prompt=login, for a provider that has rejected prompt=select_account.
	Restart, ForceLogin bool
}

func (s *Server) usesOtherProvider() bool {
	return s.options.HandleCallback != nil
}

// callback handles a user who returns from another provider.
func (s *Server) callback(w http.ResponseWriter, r *http.Request) error {
	result, err := s.options.HandleCallback(r, s.provider.Tenant(r))
	s.continueLogin(w, r, result, err)
	return nil
}

// continueLogin responds to the result and the error of a callback.
func (s *Server) continueLogin(w http.ResponseWriter, r *http.Request, result CallbackResult, err error) {
	loginPage := "/login" + pageQuery(result.LoginID, result.Client)
	if result.ForceLogin {
		loginPage += "&account=login"
	}
	login, loginErr := s.provider.LoginByID(r, result.LoginID)
	needsLoginPage := result.Restart || loginErr != nil // that page resumes a login that has been used
	switch {
	case err == nil && needsLoginPage:
		s.redirect(w, r, loginPage)
	case loginErr != nil:
		page := s.errorPage(w, r, provider.Event{Endpoint: "login"}, err)
		page.client = result.Client
		s.showMessage(w, r, page)
	case result.Session != nil || err != nil:
		s.finishAuthentication(w, r, login, result.Session, err)
	case login.Client.Registered && oauth.LeavesDevice(login.RedirectURI):
		// The user may not have seen a page, so a redirect would make the issuer an open redirector.
		s.finishAuthentication(w, r, login, nil, &Refusal{
			Message: "The login was canceled.",
			Reason:  "the login was canceled",
		})
	default:
		s.provider.Deny(w, r, login)
	}
}
