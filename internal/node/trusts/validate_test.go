package trusts

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

func TestCreateRejectsUnsafeTrusts(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	type trust = mutation.Trust
	claim := func(name, value string) []mutation.Claim { return []mutation.Claim{{Name: name, Value: value}} }
	for _, c := range []struct {
		want   string
		change func(*trust)
	}{
		{`cannot grant the role "node"`, func(t *trust) { t.Role, t.Tenant = "node", "" }},
		{`cannot grant the role "registrar"`, func(t *trust) { t.Role = "registrar" }},
		{"admin cannot be bound", func(t *trust) { t.Role = "admin" }},
		{"backup cannot be bound", func(t *trust) { t.Role = "backup" }},
		{"either a list of tenants or all", func(t *trust) { t.Role, t.Tenant = "mirror", "" }},
		{"only a mirror or a gate", func(t *trust) { t.Mirror = &mutation.TrustedMirrors{SigningKeys: true} }},
		{`tenant "globex" not found`, func(t *trust) { t.Tenant = "globex" }},
		{"invalid trust name", func(t *trust) { t.Name = "../cluster" }},
		{"--ttl must be between", func(t *trust) { t.TTL = store.Duration(25 * time.Hour) }},
		{"identifies the caller", func(t *trust) { t.Claims = nil }},
		{"identifies the caller", func(t *trust) { t.Claims = claim("aud", "cpctl") }},
		{"identifies the caller", func(t *trust) { t.Claims = append(claim("ref", "main"), claim("environment", "production")...) }},
		{"identifies the caller", func(t *trust) { t.Claims = append(claim("ref", "main"), claim("user_access_level", "owner")...) }},
		{"identifies the caller", func(t *trust) { t.Claims = claim("repo_property_team", "shop") }},
		{"printable text", func(t *trust) { t.Claims = claim("sub", "") }},
		{"printable text", func(t *trust) { t.Claims = claim("sub", "test\r") }},
		{"requires the claim repository_id", func(t *trust) { t.Issuer, t.Claims = "github", claim("repository", "acme/shop") }},
		{"requires the claim repository_id", func(t *trust) { t.Issuer = githubIssuer + "/enterprise" }},
		{"must be a number", func(t *trust) { t.Issuer, t.Claims = "GitHub", claim("repository_owner_id", "acme") }},
		{"an https URL", func(t *trust) { t.Issuer = "http://sso.example" }},
		{"an https URL", func(t *trust) { t.Issuer = "https://ana:secret@sso.example" }},
		{"discovery document", func(t *trust) { t.Issuer += "/.well-known/openid-configuration" }},
		{"--audience cannot be used with --client-id", func(t *trust) { t.ClientID = "other" }},
		{"--scope requires --client-id", func(t *trust) { t.Scopes = []string{"groups"} }},
		{"private or symmetric key", func(t *trust) { t.JWKS = `{"keys": [{"kty": "oct", "k": "c2VjcmV0"}]}` }},
		{"no signing key", func(t *trust) {
			t.JWKS = `{"keys": [{"kty": "RSA", "n": "` + strings.Repeat("z", 171) + `", "e": "AQAB"}]}`
		}},
		{"no signing key", func(t *trust) { t.JWKS = strings.Replace(string(w.issuer.JWKS()), `"sig"`, `"enc"`, 1) }},
		{"only certificates", func(t *trust) { t.IssuerCA += "-----BEGIN PRIVATE KEY-----\nAAAA\n-----END PRIVATE KEY-----\n" }},
		{"no PEM certificate", func(t *trust) { t.IssuerCA = "text" }},
		{"absolute path", func(t *trust) { t.IssuerTokenFile = "token" }},
	} {
		trust := w.trust("ci")
		c.change(&trust)
		if _, err := w.service.CreateTrust(t.Context(), trust, root); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("got %v, want an error with %q", err, c.want)
		}
	}

	remote := w.trust("ci")
	remote.IssuerTokenFile = "/run/token"
	if _, err := w.service.CreateTrust(t.Context(), remote, access.Actor{Role: access.Admin, Name: "ada", Source: "10.0.0.9:1"}); !errors.Is(err, store.ErrDenied) {
		t.Errorf("a token file from a remote admin: %v", err)
	}

}

func TestCreateFillsInDefaultsAndCanBeRetried(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	job := w.trust("job")
	job.Issuer, job.Audience, job.Claims = "github", "", []mutation.Claim{{Name: "repository_id", Value: "456789"}}
	w.create(job)
	created := w.create(job)
	assert.Equal(t, githubIssuer, created.Issuer)
	assert.Equal(t, "cpctl://"+w.Identity.ClusterID, created.Audience)
	assert.Equal(t, 15*time.Minute, time.Duration(created.TTL))
	if info := w.service.describe(w.create(job)); info.Issuer != "" || info.IssuerCA != "" {
		t.Errorf("anonymous callers learn %+v", info)
	}
	if _, err := w.service.CreateTrust(t.Context(), w.trust("job"), root); !errors.Is(err, store.ErrExists) {
		t.Errorf("another trust with the name: %v", err)
	}

	staff := w.trust("staff")
	staff.Audience, staff.ClientID, staff.Scopes = "", "cli", []string{"groups", "openid"}
	got := w.create(staff)
	info := w.service.describe(got)
	assert.Equal(t, 8*time.Hour, time.Duration(got.TTL))
	assert.Equal(t, "cli", info.Audience)
	assert.Equal(t, []string{"openid", "email", "groups"}, info.Scopes)
}
