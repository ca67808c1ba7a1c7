package minimal

import (
	"encoding/json"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/pkg/store"
)

var webClient = store.Ref{Kind: kinds.Client, Tenant: "acme", Name: "web"}

// clientSamples has JSON values for every field of a client that a manifest can set. The schema adds each
// field's default, and all values of an enumeration. Before you add a field here, check whether any default
// depends on it, and choose values that show that.
var clientSamples = []struct{ fields, values []string }{
	{
		fields: strings.Fields(`client_name description managed_by software_id software_version`),
		values: []string{`"Web"`, `"<a&b> \"ü\""`, `"authorization_code"`},
	},
	{
		fields: strings.Fields(`enabled first_party require_pkce require_auth_time frontchannel_logout_session_required
			backchannel_logout_session_required tls_client_certificate_bound_access_tokens require_signed_request_object
			require_pushed_authorization_requests dpop_bound_access_tokens backchannel_user_code_parameter`),
		values: []string{`true`, `false`},
	},
	{
		fields: strings.Fields(`client_uri logo_uri tos_uri policy_uri jwks_uri sector_identifier_uri initiate_login_uri
			frontchannel_logout_uri backchannel_logout_uri backchannel_client_notification_endpoint tls_client_auth_san_uri`),
		values: []string{`"https://a.example/page"`},
	},
	{
		fields: strings.Fields(`redirect_uris post_logout_redirect_uris`),
		values: []string{
			`["https://a.example/cb"]`, `["https://localhost/cb"]`, `["http://127.0.0.1/cb"]`, `["http://localhost:3000/cb"]`,
			`["com.example.app:/cb"]`, `["https://a.example/cb","com.example.app:/cb"]`, `["com.example.app:/cb","https://a.example/cb"]`,
			`["https://a.example/cb","http://[::1]/cb"]`, `["http://[::1]/cb","https://a.example/cb"]`,
		},
	},
	{
		fields: strings.Fields(`allowed_cors_origins request_uris audience`),
		values: []string{`["https://a.example"]`},
	},
	{
		fields: strings.Fields(`contacts scopes default_scopes identity_providers default_acr_values authorization_details_types`),
		values: []string{`[]`, `["openid"]`, `["openid","email"]`},
	},
	{
		fields: strings.Fields(`access_token_ttl id_token_ttl refresh_token_ttl refresh_token_idle_ttl`),
		values: []string{`"5m"`, `"60m"`},
	},
	{
		fields: strings.Fields(`labels annotations`),
		values: []string{`{"b":"2","a":"1"}`, `{"settings":"x"}`},
	},
	{
		// These are enumerations.
		fields: strings.Fields(`application_type response_types response_modes subject_type access_token_format
			token_endpoint_auth_method token_endpoint_auth_signing_alg
			id_token_signed_response_alg id_token_encrypted_response_alg id_token_encrypted_response_enc
			userinfo_signed_response_alg userinfo_encrypted_response_alg userinfo_encrypted_response_enc
			request_object_signing_alg request_object_encryption_alg request_object_encryption_enc
			introspection_signed_response_alg introspection_encrypted_response_alg introspection_encrypted_response_enc
			authorization_signed_response_alg authorization_encrypted_response_alg authorization_encrypted_response_enc
			backchannel_token_delivery_mode backchannel_authentication_request_signing_alg`),
	},
	{[]string{"grant_types"}, []string{`["refresh_token","authorization_code"]`, `["authorization_code","client_credentials"]`}},
	{[]string{"jwks"}, []string{`{"keys":[{"kty":"OKP","crv":"Ed25519","x":"11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"}]}`}},
	{[]string{"workload"}, []string{`{"issuer":"https://ci.example","subject":"job","claims":{"ref":"main"},"reusable":true}`}},
	{[]string{"settings"}, []string{`{"a":{"b":[1.50,null]}}`}},
	{[]string{"localized"}, []string{`{"client_name#de":"Netz"}`}},
	{[]string{"default_max_age"}, []string{`0`, `60`}},
	{[]string{"tls_client_auth_subject_dn"}, []string{`"CN=web"`}},
	{[]string{"tls_client_auth_san_dns"}, []string{`"a.example"`}},
	{[]string{"tls_client_auth_san_ip"}, []string{`"192.0.2.1"`}},
	{[]string{"tls_client_auth_san_email"}, []string{`"web@a.example"`}},
	{[]string{"registered"}, []string{`true`}},
}

// clientChoices returns the values that random clients may have, by field.
func clientChoices() map[string][]string {
	choices := map[string][]string{}
	for _, sample := range clientSamples {
		for _, name := range sample.fields {
			choices[name] = slices.Clone(sample.values)
		}
	}
	for _, p := range store.Properties(kinds.Client) {
		if _, listed := choices[p.Path]; !listed {
			continue
		}
		if p.Default != nil {
			choices[p.Path] = append(choices[p.Path], string(p.Default))
		}
		for _, value := range p.Values {
			value = `"` + value + `"`
			if p.List {
				value = "[" + value + "]"
			}
			choices[p.Path] = append(choices[p.Path], value)
		}
	}
	return choices
}

// randomClient returns a client as `get` prints it. It sets one field after another, and skips those that
// would make the client invalid.
func randomClient(t *testing.T, r *rand.Rand, choices map[string][]string) []byte {
	// Defaults and validation depend most on these fields, so every client varies some of them.
	central := []string{"redirect_uris", "grant_types", "application_type", "scopes", "token_endpoint_auth_method", "jwks_uri"}
	all := slices.Sorted(maps.Keys(choices))

	manifest := map[string]json.RawMessage{"redirect_uris": []byte(`["https://a.example/cb"]`)}
	var client *store.Client
	for range 25 {
		names := all
		if r.IntN(4) == 0 {
			names = central
		}
		name := names[r.IntN(len(names))]
		trial := maps.Clone(manifest)
		trial[name] = []byte(choices[name][r.IntN(len(choices[name]))])
		text, err := json.Marshal(trial)
		require.NoError(t, err)
		if c, err := store.CompleteClient(nil, webClient.Tenant, webClient.Name, text); err == nil {
			manifest, client = trial, c
		}
	}
	require.NotNil(t, client, "no choice was valid")

	client.UID = "01932c4e-7b1a-7c3d-9a54-3f6f0c1d2e4b"
	client.Meta = store.Meta{CreateRevision: 3, Revision: 9, CreatedAt: 1, UpdatedAt: 2, UpdatedBy: "unix/0"}
	if r.IntN(2) == 0 {
		client.Applied = &store.Ownership{Owner: "git", Fields: []string{"labels"}}
		client.Secrets = []store.Secret{{ID: "s2", State: store.SecretActive}}
		client.EndedSecrets = []store.EndedSecret{{ID: "s1"}}
	}
	if client.Registered {
		client.LockedFields = []string{"scopes"}
		client.RegistrationTokenHash = strings.Repeat("0", 64)
	}
	return store.Encode(client)
}

// The fast path repeats store's knowledge of which defaults depend on which fields. So this test fails
// for a field of the schema that it does not vary, and for a default that the fast path gets wrong.
func TestManifestRecreatesRandomClients(t *testing.T) {
	const count = 1000
	r := rand.New(rand.NewPCG(3, 3))
	choices := clientChoices()
	seen := map[string]map[string]bool{} // the values of each field, by path
	record := func(path string, value []byte) {
		if seen[path] == nil {
			seen[path] = map[string]bool{}
		}
		seen[path][string(store.AppendCompact(nil, value))] = true
	}

	fast := 0
	for range count {
		doc := randomClient(t, r, choices)
		wantManifest(t, webClient, doc)
		if t.Failed() {
			return
		}
		if ofUsualClient(doc) != nil {
			fast++
		}
		for name, value := range valuesOf(doc) {
			record(name, value)
			var nested map[string]json.RawMessage
			_ = json.Unmarshal(value, &nested) // only objects have nested fields
			for inner, value := range nested {
				record(name+"."+inner, value)
			}
		}
	}

	assert.Greater(t, fast, count/2, "clients on the fast path")
	for _, p := range store.Properties(kinds.Client) {
		constant := p.Path == "format_version" || p.Path == "kind"
		insideServerField := p.ServerSet && strings.Contains(p.Path, ".")
		if constant || insideServerField {
			continue
		}
		delete(seen[p.Path], string(p.Default))
		assert.NotEmpty(t, seen[p.Path], "no client sets %s; add it to clientSamples, and check ofUsualClient", p.Path)
	}
}

func TestManifestTakesTheFastPathOnlyForUsualClients(t *testing.T) {
	shown, err := shownDocument(t, webClient, []byte(`{"redirect_uris":["https://a.example/cb"]}`))
	require.NoError(t, err)
	sent := string(store.AppendCompact(nil, shown))

	for _, c := range []struct {
		name, old, updated string
		wantFast           bool
	}{
		{"as a node sends it", `"web"`, `"web"`, true},
		{"other scopes", `["openid"]`, `["email","openid"]`, true},
		{"no scopes", `["openid"]`, `[]`, true},
		{"HTML characters", `"client_name":""`, `"client_name":"<a&b>"`, true},
		{"native, but web by default", `"application_type":"web"`, `"application_type":"native"`, true},
		{"web, but native by default", `https://a.example/cb`, `http://127.0.0.1/cb`, true},
		{"encrypted setting", `"settings":{}`, `"settings":{"password":{"sealed":true}}`, false},
		{"unknown field", `"enabled"`, `"region":"eu","enabled"`, false},
		{"unknown last field", `"unix/0"`, `"unix/0","region":"eu"`, false},
		{"unknown field of a workload", `"require_pkce"`, `"workload":{"region":"eu"},"require_pkce"`, false},
		{"server-set field of another kind", `"enabled"`, `"session_revocations":[],"enabled"`, false},
		{"missing field", `"contacts":[],`, ``, false},
		{"reordered fields", `"client_name":"","description":""`, `"description":"d","client_name":"n"`, false},
		{"needless escape", `"client_name":""`, `"client_name":"a\u0026b"`, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			require.Contains(t, sent, c.old)
			doc := []byte(strings.Replace(sent, c.old, c.updated, 1))
			assert.Equal(t, c.wantFast, ofUsualClient(doc) != nil, "fast path")

			want, err := ofDecoded(doc)
			require.NoError(t, err)
			got, err := Of(doc)
			require.NoError(t, err)
			assert.Equal(t, string(want), string(got))
		})
	}
}

// Exports are kept in Git, so every version must write the same fields for such a client.
func TestManifestOfAClientWithAnEncryptedSettingKeepsDerivedFields(t *testing.T) {
	shown, err := shownDocument(t, webClient, []byte(`{"redirect_uris":["https://a.example/cb"]}`))
	require.NoError(t, err)
	doc := strings.Replace(string(shown), `"settings": {}`, `"settings": {"password": {"sealed": true}}`, 1)

	got, err := Of([]byte(doc))
	require.NoError(t, err)
	assert.JSONEq(t, `{
		"kind": "client", "tenant": "acme", "client_id": "web", "redirect_uris": ["https://a.example/cb"],
		"application_type": "web", "response_types": ["code"], "scopes": ["openid"],
		"settings": {"password": {"sealed": true}}
	}`, string(got))
}

func TestManifestOfInvalidJSONIsAnError(t *testing.T) {
	_, err := Of([]byte(`{"kind":"client","client_id":"web`))
	assert.ErrorContains(t, err, "invalid JSON document")
}
