package ssoprovider

import (
	"crypto/ed25519"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
)

// A connection can die without a sign, so no request may depend on an earlier one's.
func TestUpstreamConnectionsAreNotReused(t *testing.T) {
	sso := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Connection-From", r.RemoteAddr)
	}))
	sso.EnableHTTP2 = true
	sso.StartTLS()
	defer sso.Close()
	transport := upstreamClient.Transport.(*http.Transport).Clone()
	transport.TLSClientConfig, transport.ForceAttemptHTTP2 = sso.Client().Transport.(*http.Transport).TLSClientConfig, true

	connections := map[string]bool{}
	for range 3 {
		response, err := (&http.Client{Transport: transport}).Get(sso.URL)
		if err != nil || response.ProtoMajor != 2 {
			t.Fatalf("got %+v, %v", response, err)
		}
		response.Body.Close()
		connections[response.Header.Get("Connection-From")] = true
	}
	if len(connections) == 1 {
		t.Error("all requests used one connection")
	}
}

func TestUpstreamKeysAreCachedAndFollowARotation(t *testing.T) {
	newKey := func() *ed25519.PrivateKey { _, key, _ := ed25519.GenerateKey(nil); return &key }
	var published atomic.Pointer[ed25519.PrivateKey]
	var fetches atomic.Int32
	sso := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fetches.Add(1)
		json.NewEncoder(w).Encode(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: published.Load().Public()}}})
	}))
	defer sso.Close()
	m := &metadata{ProviderConfig: oidc.ProviderConfig{IssuerURL: sso.URL, JWKSURL: sso.URL, Algorithms: []string{oidc.EdDSA}}}

	first, second := newKey(), newKey()
	for i, step := range []struct {
		published, signing *ed25519.PrivateKey
		fetches            int32
	}{{first, first, 1}, {first, first, 1}, {second, second, 2}, {second, first, 3}} {
		published.Store(step.published)
		signer, _ := jose.NewSigner(jose.SigningKey{Algorithm: jose.EdDSA, Key: *step.signing}, nil)
		token, _ := jwt.Signed(signer).Claims(map[string]any{"iss": sso.URL, "aud": "cpctl", "exp": time.Now().Add(time.Hour).Unix()}).Serialize()
		_, err := m.verify(t.Context(), "cpctl", token)
		if valid := step.signing == step.published; (err == nil) != valid || fetches.Load() != step.fetches {
			t.Errorf("step %d: got %v after %d fetches", i, err, fetches.Load())
		}
	}
}
