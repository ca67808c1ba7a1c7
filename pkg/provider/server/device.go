package server

import (
	"errors"
	"net/http"

	"github.com/cpctl/cpctl/pkg/provider"
	"github.com/cpctl/cpctl/pkg/reader"
)

// device asks for the code that a device shows (RFC 8628), and reports the result of its login.
func (s *Server) device(w http.ResponseWriter, r *http.Request) error {
	form := struct {
		Tenant        *reader.Tenant
		Code, Problem string
	}{Tenant: s.provider.Tenant(r), Code: r.FormValue("user_code")}
	if r.Method != http.MethodPost {
		switch r.FormValue("result") {
		case "granted":
			s.showMessage(w, r, message{
				Title: "Your device is connected",
				Text:  "You can close this page and return to your device.",
			})
		case "denied":
			s.showMessage(w, r, message{Title: "Your device was not connected", Text: "You can close this page."})
		default:
			if !s.mayFillIn(r, form.Code) {
				form.Code = ""
			}
			show(w, http.StatusOK, "device", form)
		}
		return nil
	}

	if !s.guesses.allow(r) {
		s.observe(r, provider.Event{Endpoint: "page", Error: "slow_down", Reason: errTooMany.Error()})
		w.Header().Set("Retry-After", "60")
		form.Problem = "Too many attempts. Please wait a minute and try again."
		show(w, http.StatusTooManyRequests, "device", form)
		return nil
	}
	login, err := s.provider.DeviceLogin(r, form.Code)
	if errors.Is(err, provider.ErrNoLogin) {
		s.observe(r, provider.Event{
			Endpoint: "page",
			Error:    "invalid_request",
			Reason:   "the user code is incorrect or has expired",
		})
		form.Problem = "This code is incorrect or has expired."
		show(w, http.StatusBadRequest, "device", form)
		return nil
	}
	if err != nil {
		return err
	}
	s.countAsLogin(r, &s.guesses)
	if login.Client.Registered {
		cookie := tenantCookie("device", login.Tenant)
		cookie.Value = login.UserCode
		http.SetCookie(w, cookie)
	}
	next := "/login" + loginQuery(login)
	if r.URL.Query().Has("account") {
		next += "&account=other"
	}
	s.redirect(w, r, next)
	return nil
}

// countAsLogin counts a right code as a login instead of a guess, because each use of it stores a new login.
// A caller who is beyond the limit on logins uses up guesses.
func (s *Server) countAsLogin(r *http.Request, guesses *limiter) {
	if s.starts.allow(r) {
		guesses.refund(r)
	}
}

// mayFillIn reports whether a code from a link is that of an operator's client. Anyone can register a client and
// send its link to a victim (RFC 8628 section 5.4). The result reveals valid codes, so it is rate limited.
func (s *Server) mayFillIn(r *http.Request, code string) bool {
	if code == "" || !s.links.allow(r) {
		return false
	}
	login, err := s.provider.DeviceLogin(r, code)
	if err == nil {
		s.countAsLogin(r, &s.links)
	}
	return err == nil && !login.Client.Registered
}

// skipsDeviceCode reports whether a login is for a self-registered client's device, and this browser has not entered
// its code. An attacker could otherwise enter the code, and send the victim a link to the next page.
func skipsDeviceCode(r *http.Request, login *provider.Login) bool {
	if login.UserCode == "" || !login.Client.Registered {
		return false
	}
	cookie, err := r.Cookie(tenantCookie("device", login.Tenant).Name)
	return err != nil || cookie.Value != login.UserCode
}

// guessesPerMinute limits the wrong codes that one caller can try at each replica. User codes are short
// enough to be guessed otherwise (RFC 8628 section 5.1).
const guessesPerMinute = 10
