package ssoprovider

import (
	"cmp"
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/rsa"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"

	"github.com/cpctl/cpctl/internal/base/jwks"
)

// This file fetches an upstream's metadata and keys. go-oidc would accept no other discovery URL, and would
// reject a whole key set because of one malformed key.

const (
	// discoveryInterval is how long an upstream's metadata and keys are cached.
	discoveryInterval = time.Hour
	// discoveryPause is the delay before a failed discovery is repeated.
	discoveryPause = 5 * time.Second
)

// discovery caches an upstream's metadata. It is fetched on first use, so that the provider starts while the
// upstream is down.
type discovery struct {
	mu       sync.Mutex // held during the request, so that concurrent logins share it
	metadata *metadata
	err      error
	next     time.Time // of the next request
}

type metadata struct {
	oidc.ProviderConfig
	SendsIssuer bool `json:"authorization_response_iss_parameter_supported"`

	// GrantTypes and Scopes are only for --check, so a value of the wrong type must not fail the discovery.
	GrantTypes any `json:"grant_types_supported"`
	Scopes     any `json:"scopes_supported"`

	skipsUserinfo bool
	keys          atomic.Pointer[oidc.StaticKeySet] // nil until the first login
}

// discover returns the upstream's metadata. After a failure, it keeps using what it fetched earlier.
func (u *upstream) discover() (*metadata, error) {
	d := &u.discovery
	d.mu.Lock()
	defer d.mu.Unlock()
	if time.Now().After(d.next) {
		m, err := u.fetchMetadata()
		d.err, d.next = err, time.Now().Add(discoveryPause)
		if err == nil {
			d.metadata, d.next = m, time.Now().Add(discoveryInterval)
		}
	}
	if d.metadata == nil {
		return nil, fmt.Errorf("discovery of upstream %q failed: %w", u.name, d.err)
	}
	return d.metadata, nil
}

func (u *upstream) fetchMetadata() (*metadata, error) {
	m := &metadata{skipsUserinfo: u.Userinfo != nil && !*u.Userinfo}
	address := cmp.Or(u.DiscoveryURL, strings.TrimSuffix(u.Issuer, "/")+"/.well-known/openid-configuration")
	if err := getJSON(context.Background(), address, "", m); err != nil {
		return nil, err
	}
	if m.IssuerURL != u.Issuer {
		return nil, permanentf("the issuer is %q, but %s has the issuer %.200q", u.Issuer, address, m.IssuerURL)
	}
	endpoints := []string{m.AuthURL, m.TokenURL, m.JWKSURL}
	if m.UserInfoURL != "" && !m.skipsUserinfo {
		endpoints = append(endpoints, m.UserInfoURL)
	}
	for _, endpoint := range endpoints {
		if !isSecureURL(endpoint) {
			return nil, permanentf("the endpoint %q is not an https URL", endpoint)
		}
	}
	return m, nil
}

// algorithmsOf returns the signature algorithms that a public key can verify.
func algorithmsOf(key crypto.PublicKey) []string {
	switch key := key.(type) {
	case *rsa.PublicKey:
		return []string{oidc.RS256, oidc.RS384, oidc.RS512, oidc.PS256, oidc.PS384, oidc.PS512}
	case *ecdsa.PublicKey:
		return []string{map[int]string{256: oidc.ES256, 384: oidc.ES384, 521: oidc.ES512}[key.Params().BitSize]}
	case ed25519.PublicKey:
		return []string{oidc.EdDSA}
	}
	return nil
}

// acceptedAlgorithms returns the public-key algorithms that the upstream announces, or else OpenID Connect's default.
func (m *metadata) acceptedAlgorithms() []string {
	hasNoPublicKey := func(algorithm string) bool { return algorithm == "none" || strings.HasPrefix(algorithm, "HS") }
	if accepted := slices.DeleteFunc(slices.Clone(m.Algorithms), hasNoPublicKey); len(accepted) > 0 {
		return accepted
	}
	return []string{oidc.RS256}
}

// fetchKeys returns the upstream's keys for the accepted algorithms. It fails if there is none.
func (m *metadata) fetchKeys(ctx context.Context) (*oidc.StaticKeySet, error) {
	var document json.RawMessage
	if err := getJSON(ctx, m.JWKSURL, "", &document); err != nil {
		return nil, fmt.Errorf("cannot fetch the upstream's keys: %w", err)
	}
	published, err := jwks.Parse(document)
	if err != nil {
		return nil, permanentf("%s: %w", m.JWKSURL, err)
	}
	keys := new(oidc.StaticKeySet)
	for _, key := range published.Usable() {
		algorithms := algorithmsOf(key.Key)
		isAccepted := func(algorithm string) bool { return slices.Contains(m.acceptedAlgorithms(), algorithm) }
		signs := key.Algorithm == "" || slices.Contains(algorithms, key.Algorithm)
		if signs && slices.ContainsFunc(algorithms, isAccepted) {
			keys.PublicKeys = append(keys.PublicKeys, key.Key)
		}
	}
	if len(keys.PublicKeys) == 0 {
		return nil, permanentf("the upstream announces the algorithms %v, but %s has no usable public key for them; let it sign ID tokens with RS256 or ES256",
			m.Algorithms, m.JWKSURL)
	}
	return keys, nil
}

// verify checks an ID token's signature, issuer, audience and expiry. If the cached keys fail, it fetches the
// keys again. That needs no rate limit, because the token comes from the upstream itself.
func (m *metadata) verify(ctx context.Context, clientID, token string) (*oidc.IDToken, error) {
	config := &oidc.Config{ClientID: clientID, SupportedSigningAlgs: m.acceptedAlgorithms()}
	if keys := m.keys.Load(); keys != nil {
		if id, err := oidc.NewVerifier(m.IssuerURL, keys, config).Verify(ctx, token); err == nil {
			return id, nil
		}
	}
	keys, err := m.fetchKeys(ctx)
	if err != nil {
		return nil, err
	}
	m.keys.Store(keys)
	id, err := oidc.NewVerifier(m.IssuerURL, keys, config).Verify(ctx, token)
	if err != nil {
		return nil, permanentf("invalid ID token: %w", err)
	}
	return id, nil
}
