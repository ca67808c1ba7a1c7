package server

import (
	"net/http"
	"slices"
	"time"

	"github.com/cpctl/cpctl/internal/login/loginrules"
	"github.com/cpctl/cpctl/pkg/provider"
	"github.com/cpctl/cpctl/pkg/reader"
)

// Another provider logs the same account in again without asking, unless it gets a prompt. This file
// chooses that prompt. The parameter "account" of /login is "other" if the user has asked for another account,
// and "login" if the other provider has rejected prompt=select_account.

// Values of the cookie "account", which only affects the prompt.
const (
	loggedOut = "logged-out" // the next login offers another account
	offered   = "offered"    // select_account has just been tried, and some providers ignore it

	// unanswered means that the browser left with select_account after a logout, and has not returned. Some
	// providers respond to that prompt with an error page of their own.
	unanswered = "unanswered"
)

// offeredTime is how long a second request for another account counts as a sign that the first had no effect.
const offeredTime = 2 * time.Minute

func accountCookie(r *http.Request, tenant *reader.Tenant) string {
	if cookie, err := r.Cookie(tenantCookie("account", tenant).Name); err == nil {
		return cookie.Value
	}
	return ""
}

// setAccountCookie deletes the cookie if lifetime is negative.
func setAccountCookie(w http.ResponseWriter, tenant *reader.Tenant, value string, lifetime time.Duration) {
	cookie := tenantCookie("account", tenant)
	cookie.Value, cookie.MaxAge = value, int(lifetime.Seconds())
	http.SetCookie(w, cookie)
}

// addAccountPrompt extends login.Prompt if the user may want another account. It leaves MaxAge as it is, because
// the client has not asked for a recent login.
func (s *Server) addAccountPrompt(w http.ResponseWriter, r *http.Request, login *provider.Login) error {
	requested, previous := r.URL.Query().Get("account"), accountCookie(r, login.Tenant)
	if loginrules.KeycloakMode(login.Tenant) {
		if ended, err := s.sessions.endedByBackend(r, login.Tenant); err != nil {
			return err
		} else if ended {
			previous = loggedOut
		}
	}
	clientNamesUser := login.LoginHint != "" || login.HintSubject != ""
	var prompt []string
	switch {
	case previous == loggedOut && loginrules.KeycloakMode(login.Tenant): // Keycloak ignores select_account
		prompt = []string{"login"}
	case requested == "login", requested != "" && previous == offered:
		prompt = []string{"select_account", "login"}
		setAccountCookie(w, login.Tenant, "", -time.Second)
	case requested != "":
		prompt = []string{"select_account"}
		setAccountCookie(w, login.Tenant, offered, offeredTime)
	case previous == loggedOut && !clientNamesUser:
		prompt = []string{"select_account"}
		setAccountCookie(w, login.Tenant, unanswered, maxSessionLifetime)
	case previous == unanswered && !clientNamesUser:
		prompt = []string{"select_account", "login"}
	}
	login.Prompt = slices.Concat(login.Prompt, prompt)
	return nil
}
