package store

import (
	"strings"
	"testing"
)

// The index of traits and the suggested flags must both agree with CheckClientPolicy.
func TestPolicyViolationsAreIndexedAndHaveARemedy(t *testing.T) {
	tenant := aTenant()
	tenant.OAuthPolicy.RequirePKCE = true
	tenant.TokenPolicy.MaxIDTokenTTL = 2 * hour
	for _, tt := range []struct {
		name      string
		edit      func(*Client)
		wantFlags string
	}{
		{"at every limit", func(*Client) {}, ""},
		{"grant type", func(c *Client) { c.GrantTypes = append(c.GrantTypes, GrantJWTBearer) },
			"--add oauth_policy.grant_types_allowed=" + GrantJWTBearer},
		{"authentication method", func(c *Client) { c.TokenEndpointAuthMethod = AuthTLS },
			"--add oauth_policy.token_endpoint_auth_methods_allowed=tls_client_auth"},
		{"no PKCE", func(c *Client) { c.RequirePKCE = false }, "--set oauth_policy.require_pkce=false"},
		{"access token", func(c *Client) { c.AccessTokenTTL += hour },
			"--set token_policy.max_access_token_ttl=25h --set key_policy.verification_ttl=25h15m"},
		{"ID token", func(c *Client) { c.IDTokenTTL += hour }, "--set token_policy.max_id_token_ttl=3h"},
		{"refresh token", func(c *Client) { c.RefreshTokenTTL += hour }, "--set token_policy.refresh_token_ttl=721h"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			c := sampleClient()
			c.AccessTokenTTL, c.IDTokenTTL, c.RefreshTokenTTL = 24*hour, 2*hour, 720*hour
			tt.edit(c)
			tx := NewImage().Begin()
			put(t, tx, ClientPath("acme", "web"), c)

			want := tt.wantFlags != ""
			if err := CheckClientPolicy(c, tenant); (err != nil) != want {
				t.Errorf("CheckClientPolicy = %v, want an error: %t", err, want)
			}
			if got := tx.Violates(tenant); got != want {
				t.Errorf("Violates = %t, want %t", got, want)
			}
			if got := strings.Join(PolicyFor(c, tenant), " "); got != tt.wantFlags {
				t.Errorf("PolicyFor = %q, want %q", got, tt.wantFlags)
			}
			if tx.Violates(&Tenant{Slug: "globex"}) {
				t.Error("Violates(another tenant) = true, want false")
			}
		})
	}
}
