package public

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/internal/state/fields"
	"github.com/cpctl/cpctl/pkg/store"
)

const bothEndpoints = `"endpoints": {"authorization_endpoint": "https://id.example/authorize", "token_endpoint": "https://id.example/token"}`

// tenantWith returns a tenant with open registration and the given further fields, and its state.
func tenantWith(t *testing.T, more string) (*store.Image, *store.Tenant) {
	t.Helper()
	tenant, err := store.CompleteTenant(nil, []byte(`{"slug": "acme", "issuer": "https://id.example", "registration": "open", `+more+`}`))
	if err != nil {
		t.Fatal(err)
	}
	const uid = "019b0000-0000-7000-8000-000000000000"
	meta := store.Meta{CreateRevision: 1, Revision: 1, CreatedAt: 1, UpdatedAt: 1, UpdatedBy: "unix/0"}
	tenant.UID, tenant.Meta = uid, meta
	tx := store.NewImage().Begin()
	if err := tx.Load(store.TenantPath("acme"), store.Encode(tenant)); err != nil {
		t.Fatal(err)
	}
	for _, scope := range store.SystemScopes("acme") {
		scope.UID, scope.Meta = uid, meta
		if err := tx.Load(store.ScopePath("acme", scope.Name), store.Encode(scope)); err != nil {
			t.Fatal(err)
		}
	}
	img, _ := tx.Freeze(1, 1)
	return img, tenant
}

// checkFields compares the fields in want, a JSON object, with those in got. Null means missing.
func checkFields(t *testing.T, got jsonObject, want string) {
	t.Helper()
	var wanted jsonObject
	if err := json.Unmarshal([]byte(want), &wanted); err != nil {
		t.Fatal(err)
	}
	for name, value := range wanted {
		if a, b := string(encode(got[name])), string(encode(value)); a != b {
			t.Errorf("%s is %s, want %s", name, a, b)
		}
	}
}

func TestMetadataListsOnlySupportedFeatures(t *testing.T) {
	for _, c := range []struct{ name, tenant, want string }{
		{"no device grant without its endpoint", bothEndpoints, `{"grant_types_supported": ["authorization_code", "refresh_token", "client_credentials"]}`},
		{"no code grant without its endpoint", `"endpoints": {"token_endpoint": "https://id.example/token", "device_authorization_endpoint": "https://id.example/device"}`,
			`{"grant_types_supported": ["refresh_token", "client_credentials", "urn:ietf:params:oauth:grant-type:device_code"]}`},
		{"no grant without a token endpoint", `"endpoints": {"authorization_endpoint": "https://id.example/authorize"}`, `{"grant_types_supported": null}`},
		{"an override cannot add such a grant", bothEndpoints + `, "server_metadata": {"grant_types_supported": ["authorization_code", "urn:openid:params:grant-type:ciba"]}`,
			`{"grant_types_supported": ["authorization_code"]}`},
		{"openid stays", bothEndpoints + `, "registration_scopes": ["email"]`, `{"scopes_supported": ["openid", "email"]}`},
		{"no empty list", bothEndpoints + `, "oauth_policy": {"token_endpoint_auth_methods_allowed": []}`, `{"token_endpoint_auth_methods_supported": null}`},
		{"extended, overridden and removed",
			`"server_metadata": {"token_endpoint": "https://id.example/t", "jwks_uri": "https://keys.example/", "x": {"a": 1}, "claims_supported": [], "response_types_supported": []}`,
			`{"token_endpoint": "https://id.example/t", "jwks_uri": "https://keys.example/", "x": {"a": 1}, "claims_supported": null, "response_types_supported": ["code"]}`},
		{"assertions come with their algorithms", bothEndpoints + `, "server_metadata": {"revocation_endpoint": "https://id.example/revoke",
			"introspection_endpoint_auth_methods_supported": ["private_key_jwt"], "token_endpoint_auth_signing_alg_values_supported": ["none", "ES256"]}`,
			`{"token_endpoint_auth_signing_alg_values_supported": ["ES256"], "revocation_endpoint_auth_signing_alg_values_supported": ["ES256"],
			"introspection_endpoint_auth_signing_alg_values_supported": ["ES256"]}`},
	} {
		t.Run(c.name, func(t *testing.T) {
			img, tenant := tenantWith(t, c.tenant)
			w := httptest.NewRecorder()
			New(Options{}).metadata(w, httptest.NewRequest("GET", "/", nil), img, tenant)
			var got jsonObject
			require.Equal(t, http.StatusOK, w.Code, "the status of %s", w.Body)
			require.NoError(t, json.Unmarshal(w.Body.Bytes(), &got))
			checkFields(t, got, c.want)
		})
	}
}

// "restore --only tenants" can create a tenant that has no scopes, not even openid.
func TestMetadataOfATenantWithoutScopes(t *testing.T) {
	_, tenant := tenantWith(t, bothEndpoints)
	checkFields(t, jsonObject(metadataFor(store.NewImage(), tenant)), `{"scopes_supported": ["openid"], "claims_supported": ["sub"]}`)
}

func TestRegistrationAcceptsOnlySupportedFeatures(t *testing.T) {
	const web = `"redirect_uris": ["https://a.example/cb"], `
	const ed25519 = `"token_endpoint_auth_method": "private_key_jwt", "jwks_uri": "https://a.example/keys", "token_endpoint_auth_signing_alg": "Ed25519"`
	const device = `"urn:ietf:params:oauth:grant-type:device_code"`
	for _, c := range []struct {
		name, offered, sent string
		want                string // fields of the client, or the start of the error
	}{
		{"pairwise", ``, web + `"subject_type": "pairwise"`, "subject_type: "},
		{"pairwise, offered", `"subject_types_supported": ["public", "pairwise"]`, web + `"subject_type": "pairwise"`, `{"subject_type": "pairwise"}`},
		{"an algorithm without a key", ``, web + `"id_token_signed_response_alg": "ES512"`, "id_token_signed_response_alg: "},
		{"Ed25519 for assertions", ``, web + ed25519, `{"token_endpoint_auth_signing_alg": "Ed25519"}`},
		{"Ed25519 without EdDSA", `"token_endpoint_auth_signing_alg_values_supported": ["ES256"]`, web + ed25519, "token_endpoint_auth_signing_alg: "},
		{"Ed25519 for ID tokens", `"id_token_signing_alg_values_supported": ["EdDSA"]`, web + `"id_token_signed_response_alg": "Ed25519"`, "id_token_signed_response_alg: "},
		{"unsigned ID tokens", ``, web + `"id_token_signed_response_alg": "none"`, "id_token_signed_response_alg: "},
		{"defaults spelled out", ``, web + `"id_token_signed_response_alg": "RS256", "userinfo_signed_response_alg": "none", "dpop_bound_access_tokens": false`,
			`{"id_token_signed_response_alg": "RS256"}`},
		{"DPoP", ``, web + `"dpop_bound_access_tokens": true`, "dpop_bound_access_tokens: "},
		{"DPoP, offered", `"dpop_signing_alg_values_supported": ["ES256"]`, web + `"dpop_bound_access_tokens": true`, `{"dpop_bound_access_tokens": true}`},
		{"a flag that is false", `"tls_client_certificate_bound_access_tokens": false`, web + `"tls_client_certificate_bound_access_tokens": true`, "tls_client_certificate_bound_access_tokens: "},
		{"one of two values", `"acr_values_supported": ["a"]`, web + `"default_acr_values": ["a", "b"]`, `{"default_acr_values": ["a"]}`},
		{"neither of two values", `"acr_values_supported": ["c"]`, web + `"default_acr_values": ["a", "b"]`, "default_acr_values: "},
		{"extra grant types", ``, web + `"grant_types": ["implicit", "authorization_code", "urn:ietf:params:oauth:grant-type:jwt-bearer", "client_credentials",
			"new", "refresh_token", "authorization_code"]`, `{"grant_types": ["authorization_code", "refresh_token"]}`},
		{"extra response types", ``, web + `"response_types": ["token", "code", "code id_token"]`, `{"response_types": ["code"]}`},
		{"the response type of an omitted grant", `"device_authorization_endpoint": "https://id.example/d"`,
			`"grant_types": ["implicit", ` + device + `], "response_types": ["token"]`, `{"grant_types": [` + device + `], "response_types": []}`},
		{"no usable grant type", ``, web + `"grant_types": ["implicit", "refresh_token"]`, "client/acme/new is not valid"},
		{"no usable response type", ``, web + `"response_types": ["code id_token"]`, "client/acme/new is not valid"},
		{"a workload is ignored", ``, web + `"workload": {"issuer": "https://ci.example", "subject": "job"}`, `{"workload": null}`},
		{"a default that is not offered", `"token_endpoint_auth_methods_supported": ["none"]`, web + `"client_name": "a"`, "token_endpoint_auth_method: "},
		{"logout is omitted", ``, web + `"backchannel_logout_uri": "https://a.example/out"`, `{"backchannel_logout_uri": null}`},
		{"logout, offered", `"backchannel_logout_supported": true`, web + `"backchannel_logout_uri": "https://a.example/out"`, `{"backchannel_logout_uri": "https://a.example/out"}`},
		{"the device grant is omitted", ``, web + `"grant_types": ["authorization_code", ` + device + `]`, `{"grant_types": ["authorization_code"], "response_types": ["code"]}`},
		{"only the device grant", ``, `"grant_types": [` + device + `]`, "grant_types: "},
		{"the device grant, offered", `"device_authorization_endpoint": "https://id.example/d"`, `"grant_types": [` + device + `]`, `{"grant_types": [` + device + `]}`},
		{"only refresh tokens", ``, `"grant_types": ["refresh_token"]`, "grant_types: "},
		{"empty values", ``, web + `"scope": " ", "grant_types": [ ], "response_types": [], "token_endpoint_auth_method": ""`,
			`{"scopes": ["email", "openid"], "grant_types": ["authorization_code"], "response_types": ["code"]}`},
		{"a custom scheme next to https", ``, `"token_endpoint_auth_method": "none", "redirect_uris": ["editor://mcp/cb", "https://a.example/cb", "http://localhost:8787/cb"]`,
			`{"application_type": "native"}`},
	} {
		t.Run(c.name, func(t *testing.T) {
			img, tenant := tenantWith(t, bothEndpoints+`, "registration_scopes": ["openid", "email"], "server_metadata": {`+c.offered+`}`)
			reg, err := New(Options{}).read(httptest.NewRequest("POST", "/", strings.NewReader("{"+c.sent+"}")), img, tenant, nil, false)
			switch accepted := strings.HasPrefix(c.want, "{"); {
			case accepted:
				require.NoError(t, err)
				checkFields(t, fieldsOf(reg.client), c.want)
			case err == nil:
				t.Errorf("got no error, want %s", c.want)
			case !strings.HasPrefix(err.Error(), c.want):
				t.Errorf("got the error %v, want %s", err, c.want)
			}
		})
	}
}

// cpctl-provider refuses the exchanges of such a client, but another authorization server may allow them.
func TestRegistrationKeepsTokenExchangeIfTheTenantAllowsIt(t *testing.T) {
	const exchange = `"` + store.GrantTokenExchange + `"`
	img, tenant := tenantWith(t, bothEndpoints+`, "registration_scopes": ["openid"], "oauth_policy": {"grant_types_allowed": ["authorization_code", `+exchange+`]}`)
	read := func(grants string) (*registration, error) {
		body := `{"redirect_uris": ["https://a.example/cb"], "grant_types": [` + grants + `]}`
		return New(Options{}).read(httptest.NewRequest("POST", "/", strings.NewReader(body)), img, tenant, nil, true)
	}
	for requested, want := range map[string]string{
		`"authorization_code", ` + exchange: `"authorization_code", ` + exchange,
		`"client_credentials", ` + exchange: exchange,
		exchange:                            exchange,
	} {
		reg, err := read(requested)
		require.NoError(t, err, requested)
		checkFields(t, fieldsOf(reg.client), `{"grant_types": [`+want+`]}`)
	}
}

func TestRegistrationChecksEveryRequirement(t *testing.T) {
	for _, name := range sharedFields {
		f, _ := fields.Lookup("client", name)
		group, _ := f.Group()
		isRequirement := group.Name == fields.Application || group.Name == fields.Rejected
		isParameter := strings.HasPrefix(name, "tls_client_auth_") || name == "sector_identifier_uri" // these fields only configure a feature that another field enables
		checked := slices.ContainsFunc(features, func(f feature) bool { return f.field == name })
		if isRequirement && !isParameter && !checked {
			t.Errorf("%s is confirmed whether or not the server offers it", name)
		}
	}
}

func TestNewRedirectURIsCannotUseSystemSchemes(t *testing.T) {
	for uri, rejected := range map[string]bool{
		"ms-msdt:/id": true, "MS-Word:ofe": true, "search-ms:query": true, "x-apple.systempreferences:a": true, "smb://host/share": true,
		"ms-appx-web://microsoft.aad.brokerplugin/id": false, "msauth://cb": false, "searchapp:/cb": false, "vscode://cb": false, "https://a.example": false,
	} {
		for _, c := range []*store.Client{{RedirectURIs: []string{uri}}, {PostLogoutRedirectURIs: []string{uri}}} {
			if err := checkSchemes(c, nil); (err != nil) != rejected {
				t.Errorf("checkSchemes(%s) = %v, want an error: %t", uri, err, rejected)
			}
			if err := checkSchemes(c, c); err != nil {
				t.Errorf("%s cannot be kept: %v", uri, err)
			}
		}
	}
}
