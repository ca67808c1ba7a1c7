package public

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/cpctl/cpctl/pkg/store"
)

// Paths relative to a tenant's issuer URL.
const (
	keysPath     = "/jwks.json"
	registerPath = "/register"
)

// metadata serves a tenant's discovery document. It responds with 404 if the tenant has no issuer
// or no endpoints.
func (h *Handler) metadata(w http.ResponseWriter, r *http.Request, img *store.Image, t *store.Tenant) {
	m := metadataFor(img, t)
	if t.Issuer == "" || !m.describesServer() {
		refuse(w, notFound("this tenant has no endpoints"))
		return
	}
	m.removeUnreachableGrants()
	serve(w, r, t, encode(m))
}

// keys serves a tenant's JWKS.
func (h *Handler) keys(w http.ResponseWriter, r *http.Request, img *store.Image, t *store.Tenant) {
	doc := img.Get(store.JWKSPath(t.Slug))
	if doc == nil {
		refuse(w, notFound("this tenant has no signing keys"))
		return
	}
	serve(w, r, t, doc.Bytes)
}

// serve writes a JSON response that may be cached for as long as the tenant's JWKS.
func serve(w http.ResponseWriter, r *http.Request, t *store.Tenant, b []byte) {
	if r.Method != http.MethodGet && r.Method != http.MethodHead {
		refuseMethod(w, "GET")
		return
	}

	w.Header().Set("Content-Type", "application/json")
	maxAge := time.Duration(t.KeyPolicy.JWKSMaxAge)
	w.Header().Set("Cache-Control", fmt.Sprintf("public, max-age=%d", int(maxAge.Seconds())))
	w.Header().Set("ETag", fmt.Sprintf(`"%x"`, sha256.Sum256(b)))
	http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(b))
}

// issuerURL returns the URL of a path relative to the tenant's issuer.
func issuerURL(t *store.Tenant, path string) string { return strings.TrimSuffix(t.Issuer, "/") + path }
