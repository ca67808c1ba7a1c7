package lint

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/pkg/store"
)

var now = time.Date(2026, time.June, 1, 0, 0, 0, 0, time.UTC)

// documentsOf parses JSON documents, one per line, in the form that `get` prints.
func documentsOf(t *testing.T, lines string) (docs Documents) {
	t.Helper()
	read := func(line string, d any) {
		if err := json.Unmarshal([]byte(line), d); err != nil {
			t.Fatalf("%s: %v", line, err)
		}
	}

	for line := range strings.Lines(lines) {
		switch {
		case strings.Contains(line, `"slug"`):
			docs.Tenants = append(docs.Tenants, new(store.Tenant))
			read(line, docs.Tenants[len(docs.Tenants)-1])
		case strings.Contains(line, `"client_id"`):
			docs.Clients = append(docs.Clients, new(store.Client))
			read(line, docs.Clients[len(docs.Clients)-1])
		case strings.Contains(line, `"keys"`):
			docs.Keysets = append(docs.Keysets, new(store.Keyset))
			read(line, docs.Keysets[len(docs.Keysets)-1])
		default:
			docs.Scopes = append(docs.Scopes, new(store.Scope))
			read(line, docs.Scopes[len(docs.Scopes)-1])
		}
	}
	return docs
}

func TestEachRuleReportsItsFinding(t *testing.T) {
	const (
		client = `{"tenant":"a","client_id":"c","require_pkce":true,"token_endpoint_auth_method":"none"`
		secret = `{"tenant":"a","client_id":"c","token_endpoint_auth_method":"client_secret_basic","secrets":[{"id":"s1","state":"active"`
		tenant = `{"slug":"a","issuer":"https://a.example","quotas":{"max_clients":9}`
		signs  = `{"tenant":"a","keys":[{"kid":"k","alg":"RS256","state":"active"}]}` + "\n"
		key    = `{"slug":"a","issuer":"https://a.example","key_policy":{"rotation_period":"90d"},"quotas":{"max_clients":1,"max_scopes":1}}` + "\n" + `{"tenant":"a","keys":[{"kid":"k","state":`
	)
	for _, c := range []struct {
		fact string
		docs string
		want string // "RULE OBJECT" of each finding, separated by commas
	}{
		{"a redirect URI over http", client + `,"redirect_uris":["http://a.example/cb"]}`, "http-redirect-uri client/a/c"},
		{"a URI after logout over http", client + `,"post_logout_redirect_uris":["http://a.example/"]}`, "http-redirect-uri client/a/c"},
		{"a host that only begins like the loopback", client + `,"redirect_uris":["http://localhost.example/cb"]}`, "http-redirect-uri client/a/c"},
		{"redirect URIs that nobody else sees", client + `,"redirect_uris":["https://a.example/cb","http://127.0.0.1:1/","http://[::1]/","http://localhost/","com.example:/cb"]}`, ""},

		{"a key that looks encrypted", client + `,"jwks":{"keys":[{"private_key":{"ciphertext":"c","enc":"e","key_id":"k","nonce":"n"}}]}}`, "looks-encrypted client/a/c"},
		{"metadata that looks encrypted", signs + tenant + `,"server_metadata":{"private_key":{"ciphertext":"c","enc":"e","key_id":"k","nonce":"n"}}}`, "looks-encrypted tenant/a"},

		{"a public client without PKCE", `{"tenant":"a","client_id":"c","token_endpoint_auth_method":"none"}`, "no-pkce client/a/c"},
		{"a confidential client without PKCE", `{"tenant":"a","client_id":"c","token_endpoint_auth_method":"private_key_jwt"}`, ""},

		{"an application in the browser without an origin", client + `,"application_type":"web","redirect_uris":["https://a.example/cb"]}`, "no-cors-origin client/a/c"},
		{"one with its origin", client + `,"application_type":"web","redirect_uris":["https://a.example/cb"],"allowed_cors_origins":["https://a.example"]}`, ""},
		{"one that has registered itself", client + `,"application_type":"web","redirect_uris":["https://a.example/cb"],"registered":true}`, ""},
		{"a native application", client + `,"application_type":"native","redirect_uris":["https://a.example/cb","com.example:/cb"]}`, ""},
		{"a program that listens for its code", client + `,"application_type":"web","redirect_uris":["http://127.0.0.1/cb"]}`, ""},
		{"a public client without redirect URIs", client + `,"application_type":"web"}`, ""},
		{"an application on a server", `{"tenant":"a","client_id":"c","application_type":"web","token_endpoint_auth_method":"private_key_jwt","redirect_uris":["https://a.example/cb"]}`, ""},

		{"a scope that nobody may ask for", `{"tenant":"a","name":"s"}`, "unused-scope scope/a/s"},
		{"a scope of a client", `{"tenant":"a","name":"s"}` + "\n" + client + `,"scopes":["s"]}`, ""},
		{"a scope of a client of another tenant", `{"tenant":"b","name":"s"}` + "\n" + client + `,"scopes":["s"]}`, "unused-scope scope/b/s"},
		{"a scope that a used one needs", `{"tenant":"a","name":"s","depends_on":["t"]}` + "\n" + `{"tenant":"a","name":"t","depends_on":["s"]}` + "\n" + client + `,"scopes":["s"]}`, ""},
		{"scopes that need only each other", `{"tenant":"a","name":"s","depends_on":["t"]}` + "\n" + `{"tenant":"a","name":"t","depends_on":["s"]}`, "unused-scope scope/a/s, unused-scope scope/a/t"},
		{"a scope for clients that register themselves", `{"slug":"a","issuer":"https://a.example","quotas":{"max_clients":9,"max_scopes":9},"registration_scopes":["s"]}` + "\n" + signs + `{"tenant":"a","name":"s"}`, ""},
		{"such a scope that does not exist", `{"slug":"a","issuer":"https://a.example","quotas":{"max_clients":9,"max_scopes":9},"registration_scopes":["s"]}` + "\n" + signs + `{"tenant":"a","name":"email"}`, "missing-scope tenant/a"},
		{"a scope that is granted by default", `{"tenant":"a","name":"s","default":true}`, ""},
		{"a scope that every tenant has", `{"tenant":"a","name":"email"}`, ""},

		{"a client without its secret", `{"tenant":"a","client_id":"c","token_endpoint_auth_method":"client_secret_post"}`, "no-secret client/a/c"},
		{"a client whose secret has expired", secret + `,"created_at":"2026-01-01T00:00:00Z","expires_at":"2026-05-31T00:00:00Z"}]}`, "no-secret client/a/c"},
		{"a secret of one year", secret + `,"created_at":"2025-06-01T00:00:00Z"}]}`, ""},
		{"a secret of more than a year", secret + `,"created_at":"2025-05-31T00:00:00Z"}]}`, "old-secret client/a/c"},

		{"a key that signs for the whole period", key + `"active","activated_at":"2026-03-03T00:00:00Z"}]}`, ""},
		{"a key that signs for longer", key + `"active","activated_at":"2026-03-02T00:00:00Z"}]}`, "old-key key/a/k"},
		{"an old key that no longer signs", key + `"active"},{"kid":"l","state":"retiring","activated_at":"2020-01-01T00:00:00Z"}]}`, ""},
		{"an algorithm of the tenant", tenant + `,"key_policy":{"alg":"RS256"},"more_key_algs":["ES256"]}` + "\n" + signs + client + `,"id_token_signed_response_alg":"ES256"}`, ""},
		{"an algorithm that the tenant has no key for", tenant + `,"key_policy":{"alg":"RS256"}}` + "\n" + signs + client + `,"id_token_signed_response_alg":"ES256"}`, "alg-without-key client/a/c"},
		{"UserInfo with such an algorithm", tenant + `,"key_policy":{"alg":"RS256"}}` + "\n" + signs + client + `,"userinfo_signed_response_alg":"ES256"}`, "alg-without-key client/a/c"},
		{"an algorithm of the policy that the keys do not have yet", tenant + `,"key_policy":{"alg":"ES256"}}` + "\n" + signs + client + `,"id_token_signed_response_alg":"ES256"}`, "alg-without-key client/a/c"},
		{"an algorithm that takes the secret of the client", tenant + `,"key_policy":{"alg":"RS256"}}` + "\n" + signs + client + `,"id_token_signed_response_alg":"HS256"}`, ""},
		{"encryption for a client without a key", client + `,"id_token_encrypted_response_alg":"RSA-OAEP"}`, "alg-without-key client/a/c"},
		{"encryption for a client with keys", client + `,"id_token_encrypted_response_alg":"RSA-OAEP","jwks_uri":"https://a.example/jwks"}`, ""},
		{"encryption with the secret of a client", client + `,"id_token_encrypted_response_alg":"A256KW"}`, ""},
		{"encryption for a tenant, whose keys sign", client + `,"request_object_encryption_alg":"ECDH-ES","jwks_uri":"https://a.example/jwks"}`, "alg-without-key client/a/c"},

		{"a tenant without keys", tenant + `}`, "no-key tenant/a"},
		{"a tenant for which the cluster makes them", tenant + `,"updated_at":"2026-05-31T23:59:59Z","key_policy":{"auto_rotate":true,"rotates":true}}`, ""},
		{"a tenant for which it could not", tenant + `,"updated_at":"2026-05-31T23:00:00Z","key_policy":{"auto_rotate":true,"rotates":true}}`, "no-key tenant/a"},
		{"a tenant for which it does not, from the first version", tenant + `,"key_policy":{"auto_rotate":true}}`, "no-key tenant/a"},
		{"a tenant without an issuer", `{"slug":"a","quotas":{"max_clients":9}}` + "\n" + signs, "no-issuer tenant/a"},

		{"an imported client without an address", client + `,"redirect_uris":["https://c.invalid/"]}`, "imported-disabled client/a/c"},
		{"an imported client with a guessed address", client + `,"redirect_uris":["https://a.example/"],"annotations":{"import.disabled":"guessed"}}`, "imported-disabled client/a/c"},
		{"an imported client that was looked at", client + `,"enabled":true,"redirect_uris":["https://a.example/"],"annotations":{"import.disabled":"guessed"}}`, ""},
		{"a client that somebody has disabled", client + `,"redirect_uris":["https://a.example/"]}`, ""},
		{"a key without a policy", `{"tenant":"global","keys":[{"kid":"k","state":"active","activated_at":"2020-01-01T00:00:00Z"}]}`, ""},
	} {
		t.Run(c.fact, func(t *testing.T) {
			var got []string
			for _, f := range Check(documentsOf(t, c.docs), now) {
				got = append(got, f.Rule+" "+f.Object)
				if !strings.HasSuffix(f.Message, ".") || !strings.Contains(f.Message, "because") {
					t.Errorf("%q does not say what to do and why", f.Message)
				}
			}
			if joined := strings.Join(got, ", "); joined != c.want {
				t.Errorf("got %q, want %q", joined, c.want)
			}
		})
	}
}

func TestQuotaIsReportedAboveNinetyPercent(t *testing.T) {
	for used, want := range map[int]int{0: 0, 18: 0, 19: 1, 20: 1} {
		docs := documentsOf(t, `{"slug":"a","issuer":"https://a.example","quotas":{"max_clients":20,"max_scopes":20}}
{"tenant":"a","keys":[{"kid":"k","state":"active"}]}`)
		for i := range used {
			docs.Clients = append(docs.Clients, &store.Client{Tenant: "a", ClientID: fmt.Sprint(i), RequirePKCE: true})
		}
		if got := Check(docs, now); len(got) != want {
			t.Errorf("%d of 20: got %v, want %d findings", used, got, want)
		}
	}
}

// Manifests describe only part of the state and never contain secrets.
func TestManifestLintSkipsRulesThatNeedTheFullState(t *testing.T) {
	docs := documentsOf(t, `{"tenant":"a","name":"s"}
{"tenant":"b","name":"s"}
{"tenant":"b","client_id":"c","token_endpoint_auth_method":"client_secret_basic"}`)
	docs.Manifests = true

	got := Check(docs, now)
	require.Len(t, got, 1, "only the unused scope beside clients")
	assert.Equal(t, "unused-scope", got[0].Rule)
	assert.Equal(t, "scope/b/s", got[0].Object)
}

// A document that predates a validation rule stays stored, so lint must report the
// values that are now invalid.
func TestStoredValuesThatAreNowInvalidAreReported(t *testing.T) {
	tenant, err := store.CompleteTenant(nil, []byte(`{"slug":"a"}`))
	if err != nil {
		t.Fatal(err)
	}
	client, err := store.CompleteClient(nil, "a", "c", []byte(`{"redirect_uris":["https://a.example/cb"],"allowed_cors_origins":["https://a.example"],"token_endpoint_auth_method":"none"}`))
	if err != nil {
		t.Fatal(err)
	}
	tenant.Settings = map[string]json.RawMessage{"mail": json.RawMessage(`{"host":"a","password":{"sealed":true}}`), "dsn": json.RawMessage(`{"sealed":true}`)}
	tenant.Issuer = "https://a.example"
	tenant.KeyPolicy.Rotates, tenant.UpdatedAt = true, store.TimeOf(now)
	docs := Documents{Tenants: []*store.Tenant{tenant}, Clients: []*store.Client{client}}
	if got := Check(docs, now); len(got) != 0 {
		t.Fatalf("a document that nothing is wrong with: %v", got)
	}

	client.IDTokenEncryptedResponseEnc = "A256GCM"
	tenant.Settings["token"] = json.RawMessage(`"abc"`)
	got := Check(docs, now)
	require.Len(t, got, 2)
	assert.Equal(t, "refused-value", got[0].Rule)
	assert.Equal(t, "client/a/c", got[0].Object)
	assert.Contains(t, got[0].Message, "id_token_encrypted_response_enc")
	assert.Equal(t, "tenant/a", got[1].Object)
	assert.Contains(t, got[1].Message, "settings.token")
	assert.NotContains(t, got[1].Message, "abc")
}

func TestSecretsInManifestsAreReported(t *testing.T) {
	for line, want := range map[string]string{
		`{"slug":"a","settings":{"google":{"clientSecret":"x"}}}`:                                                                 "settings.google.clientSecret",
		`{"slug":"a","settings":{"google":{"clientSecret":{"sealed":"x"}}}}`:                                                      "",
		`{"tenant":"a","client_id":"c","require_pkce":true,"jwks":{"keys":[{"kty":"EC","crv":"P-256","x":"a","y":"b","d":"c"}]}}`: "jwks.keys[0]",
	} {
		docs := documentsOf(t, line)
		docs.Manifests = true
		var got []Finding
		for _, f := range Check(docs, now) {
			if f.Rule == "refused-value" {
				got = append(got, f)
			}
		}
		if want == "" {
			assert.Empty(t, got, line)
		} else if assert.Len(t, got, 1, line) {
			assert.Contains(t, got[0].Message, want, line)
		}
	}
}

func TestIssuerCollisionIsAWarning(t *testing.T) {
	docs := Documents{
		Tenants:      []*store.Tenant{{Slug: "a", Issuer: "https://id.example"}, {Slug: "b", Issuer: "https://id.example/b"}, {Slug: "c"}, {Slug: "d"}},
		OtherTenants: []*store.Tenant{{Slug: "a", Issuer: "https://id.example"}, {Slug: "other", Issuer: "https://id.example/"}},
	}
	warnings := slices.DeleteFunc(Check(docs, now), func(f Finding) bool { return !f.Warning })
	require.Len(t, warnings, 1)
	assert.Equal(t, "issuer-collision", warnings[0].Rule)
	assert.Equal(t, "tenant/a", warnings[0].Object)
	assert.Contains(t, warnings[0].Message, `"other"`)
}

// This list must not grow: add new rules to warningRules instead.
func TestRuleNamesAreStable(t *testing.T) {
	var names []string
	for _, r := range slices.Concat(rules, clusterRules) {
		names = append(names, r.name)
	}
	want := []string{"http-redirect-uri", "no-pkce", "imported-disabled", "unused-scope", "old-secret", "old-key", "alg-without-key", "quota-nearly-used", "refused-value",
		"no-cors-origin", "no-secret", "no-key", "no-issuer", "missing-scope"}
	if !slices.Equal(names, want) {
		t.Errorf("got %q, want %q", names, want)
	}
}

func TestUnusedClientWarningNeedsNinetyDaysOfUsageData(t *testing.T) {
	daysAgo := func(n int) store.Time { return store.TimeOf(now.AddDate(0, 0, -n)) }
	for _, c := range []struct {
		name        string
		last, since store.Time
		want        bool
	}{
		{"never used", 0, daysAgo(90), true},
		{"last used long ago", daysAgo(91), daysAgo(200), true},
		{"used", daysAgo(89), daysAgo(200), false},
		{"reports began later", daysAgo(200), daysAgo(89), false},
		{"reports have stopped", daysAgo(200), 0, false},
	} {
		docs := Documents{
			Clients: []*store.Client{{Tenant: "acme", ClientID: "batch", Enabled: true}},
			LastUse: func(*store.Client) (last, since store.Time) { return c.last, c.since },
		}
		if got := slices.ContainsFunc(Check(docs, now), func(f Finding) bool { return f.Rule == "unused-client" && f.Warning }); got != c.want {
			t.Errorf("%s: reported is %t", c.name, got)
		}
	}
}

func TestRedirectURIIsReportedWithoutItsPassword(t *testing.T) {
	docs := documentsOf(t, `{"tenant":"a","client_id":"c","redirect_uris":["http://ana:hunter2@a.example/cb"]}`)
	if got := fmt.Sprintf("%+v", Check(docs, now)); strings.Contains(got, "hunter2") || !strings.Contains(got, "a.example/cb") {
		t.Errorf("got %s", got)
	}
}
