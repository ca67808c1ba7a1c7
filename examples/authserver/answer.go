package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/cpctl/cpctl/pkg/reader"
)

func (s *server) jwks(w http.ResponseWriter, r *http.Request) {
	tenant, err := s.files.Tenant(r.PathValue("tenant"))
	if err != nil {
		writeError(w, err)
		return
	}
	set, err := s.files.JWKS(tenant.Slug)
	if err != nil {
		writeError(w, err)
		return
	}
	w.Header().Set("Cache-Control", fmt.Sprintf("max-age=%.0f", tenant.KeyPolicy.JWKSMaxAge.Std().Seconds()))
	w.Header().Set("Content-Type", "application/jwk-set+json")
	w.Write(set)
}

// token implements the client_credentials grant (RFC 6749 section 4.4) for clients that
// authenticate with client_secret_basic.
func (s *server) token(w http.ResponseWriter, r *http.Request) {
	id, secret, _ := r.BasicAuth()
	id, err1 := url.QueryUnescape(id) // RFC 6749 section 2.3.1
	secret, err2 := url.QueryUnescape(secret)
	slug, now := r.PathValue("tenant"), time.Now()
	client, tenant, err := s.files.Usable(slug, id)
	if err != nil && !errors.Is(err, reader.ErrNotFound) && !errors.Is(err, reader.ErrDisabled) && !errors.Is(err, reader.ErrSuspended) {
		writeError(w, err)
		return
	}
	if err != nil || err1 != nil || err2 != nil || client.TokenEndpointAuthMethod != "client_secret_basic" || !client.CheckSecret([]byte(secret), now) {
		w.Header().Set("WWW-Authenticate", `Basic realm="token"`)
		writeJSON(w, http.StatusUnauthorized, map[string]any{"error": "invalid_client"})
		return
	}
	if r.PostFormValue("grant_type") != "client_credentials" || !slices.Contains(client.GrantTypes, "client_credentials") {
		writeJSON(w, http.StatusBadRequest, map[string]any{"error": "unauthorized_client"})
		return
	}
	for _, need := range client.Requirements() {
		if !need.Application { // the others concern user logins, which this server does not have
			log.Printf("client %s of tenant %s sets %s, which this server does not implement", id, slug, need.Field)
			writeJSON(w, http.StatusBadRequest, map[string]any{"error": "unauthorized_client"})
			return
		}
	}

	key, err := s.files.SigningKey(slug, s.keys[slug])
	if err != nil {
		log.Printf("cannot issue tokens for tenant %s: %v", slug, err)
		writeJSON(w, http.StatusServiceUnavailable, map[string]any{"error": "temporarily_unavailable"})
		return
	}
	ttl, _, _ := client.Lifetimes(tenant)
	jwt, err := sign(key, map[string]any{"iss": tenant.Issuer, "sub": client.ClientID, "client_id": client.ClientID,
		"aud": client.Audience, "iat": now.Unix(), "exp": now.Add(ttl).Unix()})
	if err != nil {
		writeError(w, err)
		return
	}
	writeJSON(w, http.StatusOK, map[string]any{"access_token": jwt, "token_type": "Bearer", "expires_in": int(ttl.Seconds())})
}

func writeError(w http.ResponseWriter, err error) {
	if errors.Is(err, reader.ErrNotFound) {
		http.Error(w, "not found", http.StatusNotFound)
		return
	}
	log.Print(err)
	http.Error(w, "unavailable", http.StatusServiceUnavailable)
}

func writeJSON(w http.ResponseWriter, status int, body any) {
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(status)
	json.NewEncoder(w).Encode(body)
}
