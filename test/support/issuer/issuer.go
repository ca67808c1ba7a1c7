// Package issuer runs an OIDC issuer on loopback for tests of trusts. It serves discovery and a JWKS
// over https, and signs JWTs with ES256.
package issuer

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"encoding/pem"
	"io"
	"log"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
)

// Issuer is a running issuer. Its methods are safe for concurrent use.
type Issuer struct {
	URL string

	// CAPEM is the CA of the issuer's TLS certificate, and CAFile is a file that contains it.
	CAPEM  []byte
	CAFile string

	// Mux accepts more handlers.
	Mux *http.ServeMux

	t testing.TB

	mu       sync.Mutex
	key      jose.JSONWebKey
	requests int
	resumed  chan struct{} // not nil while requests hang
}

// New starts an issuer that stops when the test ends.
func New(t testing.TB) *Issuer {
	t.Helper()
	i := &Issuer{t: t, Mux: http.NewServeMux(), CAFile: filepath.Join(t.TempDir(), "issuer-ca.pem")}
	i.Rotate()
	i.Mux.HandleFunc("/.well-known/openid-configuration", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		json.NewEncoder(w).Encode(map[string]string{"issuer": i.URL, "jwks_uri": i.URL + "/jwks"})
	})
	i.Mux.HandleFunc("/jwks", func(w http.ResponseWriter, _ *http.Request) { w.Write(i.JWKS()) })

	server := httptest.NewUnstartedServer(http.HandlerFunc(i.serve))
	server.Config.ErrorLog = log.New(io.Discard, "", 0) // tests make handshakes fail on purpose
	i.URL = "https://" + server.Listener.Addr().String()
	server.StartTLS()
	t.Cleanup(func() {
		server.CloseClientConnections() // ends hanging requests
		server.Close()
	})

	i.CAPEM = pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	i.check(os.WriteFile(i.CAFile, i.CAPEM, 0o644))
	return i
}

func (i *Issuer) check(err error) {
	if err != nil {
		i.t.Helper()
		i.t.Fatal(err)
	}
}

func (i *Issuer) serve(w http.ResponseWriter, r *http.Request) {
	i.mu.Lock()
	i.requests++
	resumed := i.resumed
	i.mu.Unlock()

	if resumed != nil {
		select {
		case <-resumed:
		case <-r.Context().Done():
			return
		}
	}
	i.Mux.ServeHTTP(w, r)
}

// Requests returns the number of requests so far. A fetch of the keys makes two.
func (i *Issuer) Requests() int {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.requests
}

// Hang makes requests wait until resume is called.
func (i *Issuer) Hang() (resume func()) {
	i.mu.Lock()
	defer i.mu.Unlock()
	resumed := make(chan struct{})
	i.resumed = resumed
	return sync.OnceFunc(func() { close(resumed) })
}

// Rotate replaces the signing key, and removes the previous one from the JWKS.
func (i *Issuer) Rotate() {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	i.check(err)
	i.mu.Lock()
	defer i.mu.Unlock()
	i.key = jose.JSONWebKey{Key: key, KeyID: rand.Text(), Algorithm: string(jose.ES256), Use: "sig"}
}

func (i *Issuer) currentKey() jose.JSONWebKey {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.key
}

// JWKS returns the current public key as a key set.
func (i *Issuer) JWKS() []byte {
	key := i.currentKey()
	b, err := json.Marshal(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{key.Public()}})
	i.check(err)
	return b
}

// Sign returns a JWT with the given claims. It adds iss, sub, iat, exp (in five minutes) and jti
// unless they are given. A nil value removes a claim.
func (i *Issuer) Sign(claims map[string]any) string {
	now := time.Now()
	all := map[string]any{"iss": i.URL, "sub": "test", "iat": now.Unix(), "exp": now.Add(5 * time.Minute).Unix(), "jti": rand.Text()}
	maps.Copy(all, claims)
	maps.DeleteFunc(all, func(_ string, value any) bool { return value == nil })
	payload, err := json.Marshal(all)
	i.check(err)

	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: i.currentKey()}, new(jose.SignerOptions).WithType("JWT"))
	i.check(err)
	signed, err := signer.Sign(payload)
	i.check(err)
	jwt, err := signed.CompactSerialize()
	i.check(err)
	return jwt
}
