package ssoprovider

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/cpctl/cpctl/pkg/provider"
	"github.com/cpctl/cpctl/pkg/reader"
)

// Version 0.5.0 named the cookie after the whole state.
func TestAttemptOfVersion050CanFinish(t *testing.T) {
	const state = "J5YB2RQ7M3XKD4TW6ZNCFHA2LE"
	s, tenant := &sso{store: provider.NewMemory()}, &reader.Tenant{UID: "uid"}
	if err := s.put(t.Context(), attemptKey(tenant, state, "value"), attempt{Login: "id"}, time.Now().Add(time.Hour)); err != nil {
		t.Fatal(err)
	}
	r := httptest.NewRequest(http.MethodGet, "/callback", nil)
	r.Header.Set("Cookie", "sso-"+state+"=value")
	if a, err := s.takeAttempt(r, tenant, state); a.Login != "id" || err != nil {
		t.Errorf("got %+v, %v", a, err)
	}
}
