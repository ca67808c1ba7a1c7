package provider_test

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"net/url"
	"testing"
	"time"

	"github.com/cpctl/cpctl/pkg/provider"
)

// The tests in this file call the methods that an application's pages use.

const essentialGold = `{"id_token": {"acr": {"essential": true, "value": "gold"}}}`

// startLogin returns a login of the client web, with the user that the login page would set.
func (s *scenario) startLogin(pairs ...string) *provider.Login {
	s.send("/page?id="+s.send("/authorize", authorization("web", pairs...)).get("id"), nil)
	login, err := s.provider.Login(s.pageRequest)
	s.must(err)
	s.session(login)
	s.lastLogin = login
	return login
}

// finish calls Grant or Deny.
func (s *scenario) finish(decide func(http.ResponseWriter, *http.Request, *provider.Login), l *provider.Login) response {
	r := response{httptest.NewRecorder(), object{}}
	decide(r, s.pageRequest, l)
	to, err := url.Parse(r.location())
	s.must(err)
	for name, values := range to.Query() {
		r.fields[name] = values[0]
	}
	return r
}

func TestResume(t *testing.T) {
	newScenario := newScenarios(t)
	unchanged := func(*scenario) {}
	for _, tt := range []struct {
		name, session string
		declined      bool
		change        change
		wantCode      bool
		wantErr       error
	}{
		{"same browser", "browser", false, unchanged, true, nil},
		{"another browser", "other", false, unchanged, false, provider.ErrNoLogin},
		{"another decision", "browser", true, unchanged, false, provider.ErrNoLogin},
		{"disabled client", "browser", false, disabledClient.change, false, provider.ErrNoLogin},
		{"redirect URI removed", "browser", false, field(webFile, "redirect_uris", nil), false, nil},
	} {
		t.Run("granted/"+tt.name, func(t *testing.T) {
			s := newScenario(t)
			login := s.startLogin()
			s.must(s.provider.SignIn(s.pageRequest, login, "anna"))
			want := s.want(s.finish(s.provider.Grant, login), http.StatusFound, "").location()
			if !tt.wantCode {
				want = ""
			}
			tt.change(s)
			w := httptest.NewRecorder()
			_, err := s.provider.Resume(w, s.pageRequest, tt.session, tt.declined)
			s.equal("the error", err, tt.wantErr)
			s.equal("the redirect", w.Header().Get("Location"), want)
		})
	}

	for session, want := range map[string]string{"browser": "anna", "other": ""} {
		t.Run("signed in/"+session, func(t *testing.T) {
			s := newScenario(t)
			login := s.startLogin()
			s.must(s.provider.SignIn(s.pageRequest, login, "anna"))
			resumed, err := s.provider.Resume(httptest.NewRecorder(), s.pageRequest, session, false)
			s.must(err)
			s.equal("the user", resumed.Subject, want)
			s.equal("whether the ID is that of anna's login", resumed.ID == login.ID, want == "anna")
		})
	}
}

// racingStore calls rival once, after the next Get has read its value. It is not a [provider.Swapper].
type racingStore struct {
	provider.Store
	rival func()
}

func (s *racingStore) Get(ctx context.Context, key string) ([]byte, error) {
	if rival := s.rival; rival != nil {
		s.rival = nil
		defer rival()
	}
	return s.Store.Get(ctx, key)
}

func TestLoginMethods(t *testing.T) {
	newScenario := newScenarios(t)
	t.Run("SignIn works once", func(t *testing.T) {
		for _, session := range []string{"browser", ""} {
			s := newScenario(t)
			first := s.startLogin()
			first.SessionID = session
			second := *first
			s.must(s.provider.SignIn(s.pageRequest, first, "anna"))
			s.equal("the second result", s.provider.SignIn(s.pageRequest, &second, "bert"), provider.ErrNoLogin)
		}
	})
	t.Run("SignIn loses a race", func(t *testing.T) {
		s := newScenario(t)
		store := &racingStore{Store: s.store}
		s.options.Store = store
		s.restart()
		first := s.startLogin()
		second := *first
		store.rival = func() { s.must(s.provider.SignIn(s.pageRequest, first, "anna")) }
		s.equal("the loser's result", s.provider.SignIn(s.pageRequest, &second, "bert"), provider.ErrNoLogin)
	})
	t.Run("Grant repeats its code only to the same browser", func(t *testing.T) {
		s := newScenario(t)
		login := s.startLogin()
		first := s.want(s.finish(s.provider.Grant, login), http.StatusFound, "")
		s.equal("the second code", s.finish(s.provider.Grant, login).get("code"), first.get("code"))
		login.SessionID = "other"
		s.want(s.finish(s.provider.Grant, login), http.StatusGone, "")
	})
	t.Run("Deny is final", func(t *testing.T) {
		s := newScenario(t)
		login := s.startLogin()
		for range 2 {
			s.want(s.finish(s.provider.Deny, login), http.StatusFound, "access_denied")
		}
		s.want(s.finish(s.provider.Grant, login), http.StatusGone, "")
	})
	t.Run("DenyDevice is final", func(t *testing.T) {
		s := newScenario(t)
		started := s.ok(s.post("/device_authorization", "web"))
		s.send("/page", nil)
		open := func() *provider.Login {
			login, err := s.provider.DeviceLogin(s.pageRequest, started.get("user_code"))
			s.must(err)
			s.session(login)
			return login
		}
		first, second := open(), open()
		s.must(s.provider.DenyDevice(s.pageRequest, first))
		s.want(s.finish(s.provider.Grant, second), http.StatusGone, "")
		s.want(s.post("/oauth/token", "web", "grant_type", deviceGrant, "device_code", started.get("device_code")), 400, "access_denied")
	})
	t.Run("Accepts no session for an essential acr", func(t *testing.T) {
		s := newScenario(t)
		keycloakMode(s)
		s.equal("the result without an acr", s.startLogin().Accepts("anna", time.Now()), true)
		s.equal("the result with an acr", s.startLogin("claims", essentialGold).Accepts("anna", time.Now()), false)
	})
	t.Run("Consent fails if a scope is unreadable", func(t *testing.T) {
		s := newScenario(t)
		field(scopeFile, "consent", "required")(s)
		login := s.startLogin("scope", "profile")
		required, err := s.provider.Consent(s.pageRequest, login)
		s.must(err)
		s.equal("the number of scopes", len(required), 1)
		damaged(scopeFile)(s)
		_, err = s.provider.Consent(s.pageRequest, login)
		s.equal("the error", err, "server_error")
	})

	for _, tt := range []struct {
		name         string
		change       change
		scopes, want string
	}{
		{"without the option", func(*scenario) {}, "[openid profile]", "<nil>"},
		{"drops a scope", restriction("profile", nil), "[openid]", "<nil>"},
		{"refuses the user", restriction("", &provider.Restriction{Reason: "only for staff"}), "[openid profile]", "only for staff"},
		{"cannot decide", restriction("", errors.New("timeout")), "[openid profile]", "server_error"},
	} {
		t.Run("Restrict "+tt.name, func(t *testing.T) {
			s := newScenario(t)
			tt.change(s)
			login := s.startLogin("scope", "openid profile")
			s.equal("the error", s.provider.Restrict(s.pageRequest, login), tt.want)
			s.equal("the scopes", login.Scopes, tt.scopes)
		})
	}
}
