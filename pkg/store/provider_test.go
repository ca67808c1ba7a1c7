package store

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestProviderFieldsNeedLevelFourAndSurviveARoundTrip(t *testing.T) {
	for patch, field := range map[string]string{
		`{"resources": [{"uri": "https://mcp.example/"}, {"uri": "urn:orders", "introspection_client": "api"}]}`: "resources",
		`{"client_metadata_hosts": ["*", "app.example", "127.0.0.1"]}`:                                           "client_metadata_hosts",
		`{"server_metadata": {"x_key": {"b": ["ü"], "a": 1}, "claims_supported": [], "jwks_uri": ""}}`:           "server_metadata",
		`{"token_policy": {"refresh_token_idle_ttl": "30m"}}`:                                                    "token_policy.refresh_token_idle_ttl",
	} {
		tenant, err := CompleteTenant(sampleTenant(), []byte(patch))
		if err != nil {
			t.Fatal(err)
		}
		if level, got := LevelOf(tenant); level != 4 || got != field {
			t.Errorf("%s needs level %d for %q, want 4 for %q", patch, level, got, field)
		}
		b := Encode(tenant)
		if got, err := DecodeDoc(TenantPath("acme"), b); err != nil || !bytes.Equal(Encode(got), b) {
			t.Errorf("%s does not survive a round trip: %v", patch, err)
		}
	}
}

func TestProviderFieldsAreValidated(t *testing.T) {
	for patch, want := range map[string]string{
		`{"resources": [{}]}`:                                                          "resources[0].uri: must not be empty",
		`{"resources": ["https://a.example"]}`:                                         "resources[0]: must be an object",
		`{"resources": [{"uri": "mcp.example"}]}`:                                      "must be absolute",
		`{"resources": [{"uri": "mcp.example:8443/v1"}]}`:                              "must be absolute",
		`{"resources": [{"uri": "https://a.example/#x"}]}`:                             "fragment",
		`{"resources": [{"uri": "https://a.example"}, {"uri": "https://a.example/"}]}`: "more than once",
		`{"resources": [{"uri": "urn:a", "introspection_client": "a b"}]}`:             "resources[0].introspection_client",
		`{"client_metadata_hosts": ["https://a.example"]}`:                             "without a scheme",
		`{"client_metadata_hosts": ["*.example"]}`:                                     "wildcard",
		`{"server_metadata": {"issuer": "https://a.example"}}`:                         "cannot be overridden",
		`{"server_metadata": {"token_endpoint": "http://a.example"}}`:                  "must use https",
		`{"server_metadata": {"jwks_uri": true}}`:                                      "must be a URL",
		`{"server_metadata": {"scopes_supported": true}}`:                              "must be a list of strings",
		`{"server_metadata": {"request_parameter_supported": "yes"}}`:                  "must be true, false",
		`{"server_metadata": {"a b": 1}}`:                                              "key must be",
		`{"server_metadata": {"a": [null]}}`:                                           "null",
		`{"server_metadata": {"a": {"b": "\u001b[31m"}}}`:                              "control character",
		`{"server_metadata": {"a": {"` + sealedMember + `": "x"}}}`:                    "cannot hold a secret",
	} {
		if _, err := CompleteTenant(sampleTenant(), []byte(patch)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", patch, err, want)
		}
	}
}

func TestServerMetadataIsManagedPerField(t *testing.T) {
	current, err := CompleteTenant(sampleTenant(), []byte(`{"server_metadata": {"applied": 1, "manual": 2, "object": {"a": 1}}}`))
	if err != nil {
		t.Fatal(err)
	}
	patch, _, err := ManifestPatch(Encode(current), []byte(`{"server_metadata": {"object": {"b": 2}}}`), []string{"server_metadata.applied"})
	if err != nil {
		t.Fatal(err)
	}
	next, err := patch.Tenant(current)
	if err != nil {
		t.Fatal(err)
	}
	assert.Len(t, next.ServerMetadata, 2)
	assert.Equal(t, "2", string(next.ServerMetadata["manual"]))
	assert.Equal(t, `{"b":2}`, string(next.ServerMetadata["object"]))
}

func TestRedirectURIWithoutASlashNeedsLevelFour(t *testing.T) {
	for patch, field := range map[string]string{
		`{"redirect_uris": ["x-transfer-action:oauth"]}`:                                      "redirect_uris[0]",
		`{"redirect_uris": ["a.b:/cb"], "post_logout_redirect_uris": ["a.b:/", "a.b:out?x"]}`: "post_logout_redirect_uris[1]",
	} {
		client, err := CompleteClient(nil, "acme", "app", []byte(patch))
		if err != nil {
			t.Fatal(err)
		}
		if level, got := LevelOf(client); level != 4 || got != field {
			t.Errorf("%s needs level %d for %q, want 4 for %q", patch, level, got, field)
		}
	}
}

func TestServerMetadataOfAnArchiveIsValidated(t *testing.T) {
	tenant := sampleTenant()
	tenant.ServerMetadata = map[string]json.RawMessage{"a": json.RawMessage(`[null]`)}
	if _, err := DecodeDoc(TenantPath("acme"), Encode(tenant)); err == nil {
		t.Error("a null in server_metadata was accepted")
	}
}
