package main

import (
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4"

	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/publish"
	"github.com/cpctl/cpctl/pkg/store"
)

// Values that all servers are configured with.
const (
	host        = "id.example"
	audience    = "https://api.example"
	scope       = "orders"
	loginScopes = "openid offline_access " + scope
	fastClient  = "batch"  // has a SHA-256 hash
	slowClient  = "legacy" // has an argon2id hash
	webClient   = "shop"   // logs users in
	redirectURI = "https://shop.example/callback"
	upstream    = "corp"
	secret      = "a-secret-that-only-this-benchmark-uses"
	lifetime    = 15 * time.Minute
)

// tenant is the tenant whose tokens are requested.
type tenant struct {
	slug, alg string
	key       jose.JSONWebKey
	dataDir   string

	// These belong to all tenants of the host.
	state     *store.Tx
	publisher *publish.Publisher
	changes   uint64 // calls of addClients
}

func slugOf(i int) string { return fmt.Sprintf("t%05d", i) }

func issuerOf(slug string) string { return "https://" + host + "/" + slug }

func (t *tenant) keyDir() string { return filepath.Join(t.dataDir, "keys") }

func (t *tenant) keyFile() string { return filepath.Join(t.keyDir(), t.slug+".jwk") }

var (
	meta     = store.Meta{CreateRevision: 1, Revision: 1}
	fastHash = pki.HashSecret(secret, [16]byte{})
)

// serviceClient returns a client for the client_credentials grant.
func serviceClient(slug, id, hash string) *store.Client {
	return &store.Client{
		FormatVersion: "1.0", Kind: "client", Tenant: slug, ClientID: id, UID: slug + id, Enabled: true, ApplicationType: "web",
		GrantTypes: []string{"client_credentials"}, Scopes: []string{scope}, Audience: []string{audience},
		TokenEndpointAuthMethod: "client_secret_basic", Secrets: []store.Secret{{ID: "s1", State: "active", Hash: hash}}, Meta: meta,
	}
}

// publishTenants writes the files of count tenants on one host to dir, as a node would. They all have the same
// key. It returns the last tenant, which is the only one with slowClient, webClient and serverClient.
func publishTenants(dir, alg string, count int) (*tenant, error) {
	key, err := generateKey(alg)
	if err != nil {
		return nil, err
	}
	t := &tenant{slug: slugOf(count - 1), alg: alg, dataDir: dir, state: store.NewImage().Begin()}
	t.key = jose.JSONWebKey{Key: key, KeyID: rand.Text(), Algorithm: alg, Use: "sig"}
	private, err := t.key.MarshalJSON()
	if err != nil {
		return nil, err
	}
	public, err := t.key.Public().MarshalJSON()
	if err != nil {
		return nil, err
	}

	err = os.MkdirAll(t.keyDir(), 0o700)
	load := func(path string, doc any) { err = errors.Join(err, t.state.Load(path, store.Encode(doc))) }
	for i := 0; i < count && err == nil; i++ {
		slug := slugOf(i)
		err = os.WriteFile(filepath.Join(t.keyDir(), slug+".jwk"), private, 0o600)
		load(store.TenantPath(slug), &store.Tenant{
			FormatVersion: "1.0", Kind: "tenant", Slug: slug, UID: slug, State: "active", Issuer: issuerOf(slug),
			TokenPolicy: store.TokenPolicy{AccessTokenTTL: store.Duration(lifetime), IDTokenTTL: store.Duration(lifetime), RefreshTokenTTL: store.Duration(time.Hour)},
			KeyPolicy:   store.KeyPolicy{Alg: alg}, Meta: meta,
			Login:     &store.Login{Upstream: upstream, Allow: []map[string]string{{"groups": "eng"}}},
			Resources: []store.Resource{{URI: audience, IntrospectionClient: serverClient}},
		})
		load(store.ClientPath(slug, fastClient), serviceClient(slug, fastClient, fastHash))
		load(store.ScopePath(slug, scope), &store.Scope{FormatVersion: "1.0", Kind: "scope", Tenant: slug, Name: scope, Meta: meta})
		load(store.KeysetPath(slug), &store.Keyset{
			FormatVersion: "1.0", Kind: "keyset", Tenant: slug, Meta: meta,
			Keys: []store.Key{{KID: t.key.KeyID, Alg: alg, State: "active", PublicJWK: public}},
		})
		load(store.JWKSPath(slug), &store.JWKS{Keys: []json.RawMessage{public}})
	}
	load(store.ClientPath(t.slug, slowClient), serviceClient(t.slug, slowClient, pki.HashImported(secret, [16]byte{})))
	web := serviceClient(t.slug, webClient, fastHash)
	web.GrantTypes, web.ResponseTypes = []string{"authorization_code", "refresh_token"}, []string{"code"}
	web.RedirectURIs, web.Scopes = []string{redirectURI}, strings.Fields(loginScopes)
	load(store.ClientPath(t.slug, webClient), web)
	server := serviceClient(t.slug, serverClient, fastHash)
	server.GrantTypes, server.Audience = []string{store.GrantTokenExchange}, []string{innerAudience}
	load(store.ClientPath(t.slug, serverClient), server)
	if err != nil {
		return nil, err
	}

	if t.publisher, err = publish.Open(publish.Config{Dir: dir, ClusterID: "bench"}); err != nil {
		return nil, err
	}
	image, _ := t.state.Freeze(1, 1)
	t.publisher.Start(image)
	return t, t.publisher.Wait(context.Background(), 1)
}

// addClients adds count new clients to the first tenant of the host, and waits until they are published.
func (t *tenant) addClients(count int) error {
	t.changes++
	var paths []string
	for i := range count {
		c := serviceClient(slugOf(0), fmt.Sprintf("application-%d-%d", t.changes, i), fastHash)
		paths = append(paths, store.ClientPath(c.Tenant, c.ClientID))
		if err := t.state.Load(paths[i], store.Encode(c)); err != nil {
			return err
		}
	}
	t.state.Advance()
	image, _ := t.state.Freeze(1+t.changes, 1)
	t.publisher.Publish(image, paths)
	return t.publisher.Wait(context.Background(), 1+t.changes)
}

func generateKey(alg string) (crypto.Signer, error) {
	switch alg {
	case "RS256":
		return rsa.GenerateKey(rand.Reader, 2048)
	case "EdDSA":
		_, key, err := ed25519.GenerateKey(rand.Reader)
		return key, err
	}
	return ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
}
