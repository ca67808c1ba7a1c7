package provider_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/cpctl/cpctl/pkg/provider"
)

const formType = "application/x-www-form-urlencoded"

// rawRequest returns a POST with the given body, from the client web.
func (x *fixture) rawRequest(path, contentType, body string) *http.Request {
	r := httptest.NewRequest(http.MethodPost, x.base+path, strings.NewReader(body))
	r.Header.Set("Content-Type", contentType)
	r.SetBasicAuth("web", clientSecret("web"))
	return r
}

func (x *fixture) serve(r *http.Request) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	x.provider.ServeHTTP(w, r)
	return w
}

func newBodyFixture(t *testing.T) *fixture {
	grants := []string{"authorization_code", "refresh_token", "client_credentials", deviceGrant}
	x := newFixture(t, nil, map[string]object{"web": confidential(object{"grant_types": grants})})
	x.start(provider.Options{DevicePage: "/device", LogoutPage: "/logout"})
	return x
}

func TestBodyOfAnotherTypeIsRefusedWithTheRightType(t *testing.T) {
	x := newBodyFixture(t)
	const jsonBody = `{"scope": "orders"}`
	const multipartBody = "--b\r\nContent-Disposition: form-data; name=scope\r\n\r\norders\r\n--b--\r\n"
	for _, path := range []string{
		"/oauth/token", "/oauth/introspect", "/revoke", "/device_authorization", "/end_session",
		"/oauth/token?grant_type=client_credentials", // the endpoint ignores this query
	} {
		for _, test := range []struct {
			contentType, body string
			chunked           bool
		}{
			{contentType: "application/json", body: jsonBody},
			{contentType: "Application/JSON; charset=utf-8", body: jsonBody, chunked: true},
			{contentType: "multipart/form-data; boundary=b", body: multipartBody},
		} {
			r := x.rawRequest(path, test.contentType, test.body)
			if test.chunked {
				r.ContentLength = -1
			}
			got := x.serve(r)
			if got.Code != http.StatusBadRequest {
				t.Errorf("%s with %s: got status %d, want 400", path, test.contentType, got.Code)
			}
			if !strings.Contains(got.Body.String(), formType) {
				t.Errorf("%s with %s: got %q, want it to name %s", path, test.contentType, got.Body, formType)
			}
		}
	}
}

func TestBodyThatIsNotNeededIsIgnored(t *testing.T) {
	x := newBodyFixture(t)
	tokens := x.tokens("web")
	userinfo := x.rawRequest("/userinfo", "application/json", "{}")
	userinfo.Header.Set("Authorization", "Bearer "+tokens.get("access_token"))

	for _, test := range []struct {
		name    string
		request *http.Request
		status  int
	}{
		{name: "userinfo", request: userinfo, status: http.StatusOK},
		{
			name:    "logout with a query",
			request: x.rawRequest("/end_session?id_token_hint="+tokens.get("id_token"), "application/json", "{}"),
			status:  http.StatusSeeOther,
		},
		{
			name:    "device without a body",
			request: x.rawRequest("/device_authorization", "application/json", ""),
			status:  http.StatusOK,
		},
	} {
		if got := x.serve(test.request); got.Code != test.status {
			t.Errorf("%s: got %d %s, want %d", test.name, got.Code, got.Body, test.status)
		}
	}
}
