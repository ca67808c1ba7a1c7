//go:build linux

package demo

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
)

// The tour fails if the provider or the gate refuses a valid credential or accepts a revoked one.
func TestSendRequiresTheExpectedStatus(t *testing.T) {
	statuses := []int{http.StatusOK, http.StatusUnauthorized}
	for _, status := range statuses {
		provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(status)
			fmt.Fprint(w, "{}")
		}))
		defer provider.Close()
		for _, want := range statuses {
			if _, _, err := send(t.Context(), http.MethodPost, provider.URL, "Basic secret", want); (err == nil) != (status == want) {
				t.Errorf("status %d, expecting %d: error %v", status, want, err)
			}
		}
	}
}
