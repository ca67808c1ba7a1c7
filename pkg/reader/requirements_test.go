package reader

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestClientRequirementsOmitFieldsWithNoEffect(t *testing.T) {
	c := &Client{
		SubjectType: "public", SectorIdentifierURI: "https://a.example/sector", UserinfoSignedResponseAlg: "none", RequestObjectSigningAlg: "none",
		BackchannelLogoutSessionRequired: true, FrontchannelLogoutSessionRequired: true, IdentityProviders: []string{},
	}
	if got := c.Requirements(); got != nil {
		t.Errorf("got %v, want none", got)
	}

	c = &Client{SubjectType: "pairwise", DPoPBoundAccessTokens: true}
	want := []Requirement{{Field: "subject_type", Application: true}, {Field: "dpop_bound_access_tokens"}}
	if got := c.Requirements(); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestRefreshIdleLifetimeIsInheritedFromTheTenant(t *testing.T) {
	for _, c := range []struct{ client, tenant, want time.Duration }{{0, 0, 0}, {0, time.Hour, time.Hour}, {time.Minute, time.Hour, time.Minute}} {
		client := &Client{RefreshTokenIdleTTL: Duration(c.client)}
		if got := client.RefreshIdleLifetime(&Tenant{TokenPolicy: TokenPolicy{RefreshTokenIdleTTL: Duration(c.tenant)}}); got != c.want {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}

func TestAllowsRedirectMatchesSchemeAndPathExactly(t *testing.T) {
	c := &Client{ApplicationType: "native", RedirectURIs: []string{"x-transfer-action:oauth"}}
	for uri, want := range map[string]bool{"x-transfer-action:oauth": true, "x-transfer-action:/oauth": false, "x-transfer-action:oauth2": false} {
		if got := c.AllowsRedirect(uri); got != want {
			t.Errorf("%s: got %t", uri, got)
		}
	}
}

func TestOriginPortMayVaryOnlyForRegisteredLoopback(t *testing.T) {
	for _, c := range []struct {
		registered   bool
		kind, origin string
		want         bool
	}{
		{false, "web", "https://a.example", true},
		{true, "native", "https://a.example:8443", false},
		{true, "native", "http://localhost:7000", true},
		{true, "native", "http://localhost.evil.example", false},
		{true, "native", "http://127.0.0.1:6274", false},
		{true, "web", "http://localhost:7000", false},
		{false, "native", "http://localhost:7000", false},
	} {
		client := &Client{Registered: c.registered, ApplicationType: c.kind, AllowedCORSOrigins: []string{"https://a.example", "http://localhost:6274"}}
		if got := client.AllowsOrigin(c.origin); got != c.want {
			t.Errorf("%+v: got %t", c, got)
		}
	}
}

func TestWorkloadMatchesIssuerSubjectAndClaims(t *testing.T) {
	w := &Workload{Issuer: "https://ci.example", Subject: "7", Claims: map[string]string{"project.id": "42"}}
	for payload, want := range map[string]bool{
		`{"iss": "https://ci.example", "sub": "7", "project": {"id": 42}}`:   true,
		`{"iss": "https://ci.example/", "sub": "7", "project": {"id": 42}}`:  false,
		`{"iss": ["https://ci.example"], "sub": "7", "project": {"id": 42}}`: false,
		`{"iss": "https://ci.example", "sub": "8", "project": {"id": 42}}`:   false,
		`{"iss": "https://ci.example", "sub": 7, "project": {"id": 42}}`:     false,
		`{"iss": "https://ci.example", "sub": "7", "project": {"id": 43}}`:   false,
		`{"iss": "https://ci.example", "sub": "7"}`:                          false,
		`null`: false,
		`{`:    false,
	} {
		if got := w.Matches([]byte(payload)); got != want {
			t.Errorf("%s: got %v, want %v", payload, got, want)
		}
	}
}

func TestEachRequirementIsReportedAlone(t *testing.T) {
	for value, fields := range map[string]string{
		`true`: `dpop_bound_access_tokens tls_client_certificate_bound_access_tokens
			require_pushed_authorization_requests require_signed_request_object`,
		`["x"]`: `identity_providers`,
		`"x"`: `subject_type frontchannel_logout_uri backchannel_logout_uri
			tls_client_auth_subject_dn tls_client_auth_san_dns tls_client_auth_san_uri
			tls_client_auth_san_ip tls_client_auth_san_email
			request_object_signing_alg request_object_encryption_alg request_object_encryption_enc
			id_token_encrypted_response_alg id_token_encrypted_response_enc
			userinfo_signed_response_alg userinfo_encrypted_response_alg userinfo_encrypted_response_enc
			introspection_signed_response_alg introspection_encrypted_response_alg introspection_encrypted_response_enc
			authorization_signed_response_alg authorization_encrypted_response_alg authorization_encrypted_response_enc`,
	} {
		for field := range strings.FieldsSeq(fields) {
			var c Client
			if err := json.Unmarshal(fmt.Appendf(nil, `{%q: %s}`, field, value), &c); err != nil {
				t.Fatal(err)
			}
			if got := c.Requirements(); len(got) != 1 || got[0].Field != field {
				t.Errorf("Requirements = %v, want only %s", got, field)
			}
		}
	}
}
