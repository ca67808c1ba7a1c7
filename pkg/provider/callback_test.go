package provider_test

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"github.com/cpctl/cpctl/pkg/provider"
	"github.com/cpctl/cpctl/pkg/provider/server"
	"github.com/cpctl/cpctl/pkg/reader"
)

func TestDeprecatedCallbackStillWorks(t *testing.T) {
	x := newFixture(t, nil, map[string]object{"spa": nil})
	s, err := server.New(x.files, server.Options{
		Provider: provider.Options{
			SecretKey: [32]byte{1}, KeyDir: testNode.KeyDir(), Store: x.store, Observe: x.observe,
			Claims: func(context.Context, string, string) (map[string]any, error) { return nil, nil },
		},
		Authenticate: func(w http.ResponseWriter, r *http.Request, login *provider.Login) (*server.Session, error) {
			http.Redirect(w, r, x.base+"/callback?state="+login.ID, http.StatusSeeOther)
			return nil, nil
		},
		//lint:ignore SA1019 released programs use it
		Callback: func(w http.ResponseWriter, r *http.Request, _ *reader.Tenant) (string, *server.Session, error) {
			switch id := r.FormValue("state"); r.FormValue("outcome") {
			case "redirect":
				http.Redirect(w, r, "https://sso.example/again", http.StatusSeeOther)
				return "", nil, nil
			case "expired":
				r.Form = url.Values{"client": {"spa"}}
				return "", nil, provider.ErrNoLogin
			case "failure":
				return id, nil, errors.New("the SSO is down")
			case "cancel":
				return id, nil, nil
			default:
				return id, &server.Session{Subject: "anna"}, nil
			}
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	get := func(address string) response {
		r := response{ResponseRecorder: httptest.NewRecorder()}
		s.ServeHTTP(r, httptest.NewRequest(http.MethodGet, address, nil))
		return r
	}
	for outcome, want := range map[string]string{
		"session": x.base + "/consent?id=", "redirect": "https://sso.example/again", "cancel": "error=access_denied",
		"failure": "Try again", "expired": "Back to spa",
	} {
		back := get(get(x.base + "/authorize?" + authorization("spa").Encode()).location()).location()
		if r := get(back + "&outcome=" + outcome); !strings.Contains(r.location()+r.Body.String(), want) {
			t.Errorf("%s: got %d to %q, want %q", outcome, r.Code, r.location(), want)
		}
	}
}
