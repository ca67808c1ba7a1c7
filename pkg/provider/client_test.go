package provider_test

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/pkg/provider"
)

func TestClientWithUnsupportedRequirementIsRejected(t *testing.T) {
	required := object{
		"dpop_bound_access_tokens": true, "tls_client_certificate_bound_access_tokens": true,
		"require_pushed_authorization_requests": true, "userinfo_signed_response_alg": "ES256",
		"authorization_signed_response_alg": "ES256",
	}
	clients := map[string]object{"shop": nil}
	for field, value := range required {
		clients[field] = object{field: value}
	}
	x := newFixture(t, nil, clients)
	logged := captureLog(t)
	for field := range required {
		x.want(x.authorize(field), 403, "")
		x.want(x.redeem(field, "code"), 401, "invalid_client")
		x.equal("log lines for "+field, strings.Count(logged.String(), "field="+field), 1)
	}

	tokens := x.tokens("shop")
	x.update("--set", "dpop_bound_access_tokens=true")
	x.want(x.refresh("shop", tokens), 401, "invalid_client")
	x.want(x.userinfo(tokens), 401, "invalid_token")
}

func TestApplicationCanHandleUnsupportedClientFields(t *testing.T) {
	clients := map[string]object{
		"subject_type":            {"subject_type": "pairwise", "sector_identifier_uri": "https://shop.example/sector"},
		"backchannel_logout_uri":  {"backchannel_logout_uri": "https://shop.example/out", "backchannel_logout_session_required": true},
		"frontchannel_logout_uri": {"frontchannel_logout_uri": "https://shop.example/out"},
		"identity_providers":      {"identity_providers": []string{"ldap"}},
	}
	x := newFixture(t, nil, clients)
	for field := range clients {
		logged := captureLog(t)
		x.start(provider.Options{Handles: []string{field}})
		x.tokens(field)
		x.equal("the log for a handled field", logged, "")

		x.start(provider.Options{})
		x.want(x.authorize(field), 403, "")
	}
}

func TestNewRejectsInvalidOptions(t *testing.T) {
	for name, o := range map[string]provider.Options{
		"Handles": {Handles: []string{"dpop_bound_access_tokens"}}, "DevicePage": {DevicePage: "device"}, "LogoutPage": {LogoutPage: "/out?x"},
	} {
		o.SecretKey, o.Store, o.KeyDir, o.Pages = [32]byte{1}, provider.NewMemory(), "keys", http.NotFoundHandler()
		o.Claims = func(context.Context, string, string) (map[string]any, error) { return nil, nil }
		if _, err := provider.New(nil, o); err == nil || !strings.Contains(err.Error(), name) {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func TestClientChoosesTheIDTokenAlgorithm(t *testing.T) {
	x := newFixture(t, object{"more_key_algs": []string{"EdDSA"}}, map[string]object{
		"ES256": {"id_token_signed_response_alg": "ES256"}, "EdDSA": {"id_token_signed_response_alg": "EdDSA"},
		"PS256": {"id_token_signed_response_alg": "PS256"},
	})
	for _, alg := range []string{"ES256", "EdDSA"} {
		tokens := x.tokens(alg)
		x.equal("the ID token's alg", header(t, tokens.get("id_token"))["alg"], alg)
		x.equal("the access token's alg", header(t, tokens.get("access_token"))["alg"], "ES256")
		x.want(x.authorize(alg, "id_token_hint", tokens.get("id_token")), 302, "") // verifies the signature
	}
	x.want(x.authorize("PS256"), 403, "")
}

func TestClientLoginSettings(t *testing.T) {
	x := newFixture(t, nil, map[string]object{
		"shop": {"default_max_age": 60, "default_acr_values": []string{"gold", "silver"}, "require_auth_time": true},
		"post": {"response_modes": []string{"form_post"}},
	})
	x.tokens("shop")
	x.equal("the defaults", fmt.Sprint(*x.lastLogin.MaxAge, x.lastLogin.ACRValues), "60 [gold silver]")
	x.session = func(l *provider.Login) {
		l.Subject, l.AuthTime, l.ACR, l.AMR, l.SessionID = "anna", time.Now().Add(-time.Hour), l.ACRValues[0], []string{"pwd"}, "s1"
	}
	id := claims(t, x.ok(x.refresh("shop", x.tokens("shop", "max_age", "5000", "acr_values", "bronze"))).get("id_token"))
	x.equal("the request's max_age", *x.lastLogin.MaxAge, 5000)
	x.equal("acr, amr and sid", []any{id["acr"], id["amr"], id["sid"]}, "[bronze [pwd] s1]")

	x.want(x.authorize("shop"), 302, "login_required")
	x.session = func(l *provider.Login) { l.Subject = "anna" }
	x.want(x.authorize("shop"), 302, "login_required")

	for _, mode := range []string{"", "query", "fragment"} {
		x.want(x.authorize("post", "response_mode", mode), 302, "invalid_request")
	}
	for name, extra := range map[string][]string{"code": {"state", `"><script>`}, "error": {"scope", "admin"}} {
		page := x.ok(x.authorize("post", append(extra, "response_mode", "form_post")...)).Body.String()
		assert.Contains(t, page, `action="`+callback+`"`, name)
		assert.Contains(t, page, `name="`+name+`"`)
		assert.NotContains(t, page, "<script>", name)
	}
}

func TestClientFromMetadataDocument(t *testing.T) {
	key, set := newClientKey(t)
	documents := map[string]object{
		"/client.json": {
			"client_name": "App\u202e", "first_party": true, "scope": "admin", "labels": 1, "x-unknown": true,
			"grant_types":   []string{"authorization_code", "refresh_token", "client_credentials", "urn:example:new"},
			"redirect_uris": []string{callback, "http://localhost/cb", "cursor://auth/cb", "ms-msdt:/x", "http://shop.example/cb"},
		},
		"/keyed":        {"token_endpoint_auth_method": "private_key_jwt", "jwks_uri": "https://app.test/keys", "workload": object{"subject": "ignored"}},
		"/private-keys": {"token_endpoint_auth_method": "private_key_jwt", "jwks_uri": "https://internal.test/keys"},
		"/keys":         set,
		"/impostor":     {"client_id": "https://app.test/client.json"},
		"/secret":       {"client_secret": "x"},
		"/basic":        {"token_endpoint_auth_method": "client_secret_basic"},
		"/dpop":         {"dpop_bound_access_tokens": true},
		"/large":        {"padding": strings.Repeat("x", 16<<10)},
	}
	network := provider.NewFakeNetwork(t, func(w http.ResponseWriter, r *http.Request) {
		doc := object{"client_id": "https://" + r.Host + r.URL.Path, "redirect_uris": []string{callback}}
		maps.Copy(doc, documents[r.URL.Path])
		w.WriteHeader(cmp.Or(map[string]int{"/missing": 404, "/down": 503}[r.URL.Path], 200))
		fmt.Fprintf(w, "\ufeff%s", marshal(t, doc))
	})
	x := newFixture(t, object{
		"client_metadata_hosts": []string{"app.test", "internal.test"}, "registration_scopes": []string{"openid", "orders"},
		"resources": []object{{"uri": "https://mcp.example"}}, "quotas": object{"max_registered_clients": 1},
	}, map[string]object{
		"stranger": {"registered": true, "token_endpoint_auth_method": "private_key_jwt", "jwks_uri": "https://internal.test/keys"},
	})
	start := func(allowed ...netip.Prefix) {
		x.start(provider.Options{RootCAs: network.Roots, AllowedNetworks: allowed, Observe: x.observe})
		network.Connect(x.provider)
	}
	start()
	hasUseReports := x.provider.WatchUseReports()

	const id = "https://app.test/client.json"
	tokens := x.ok(x.refresh(id, x.tokens(id, "scope", "", "resource", "https://mcp.example/")))
	got, c := claims(t, tokens.get("access_token")), x.lastLogin.Client
	x.equal("the token", []any{got["client_id"], got["aud"], got["scope"]}, "["+id+" [https://mcp.example] openid orders]")
	x.equal("the client", []any{c.ClientName, c.Registered, c.FirstParty}, "[App true false]")
	x.equal("reported to the node", hasUseReports(), false)
	x.want(x.post("/oauth/token", id, "grant_type", "client_credentials"), 400, "unauthorized_client")
	for uri, status := range map[string]int{"http://localhost:49152/cb": 302, "cursor://auth/cb": 302, "ms-msdt:/x": 400, "http://shop.example/cb": 400} {
		x.want(x.authorize(id, "redirect_uri", uri), status, "")
	}
	r := x.send("/userinfo", nil, "Authorization", "Bearer "+tokens.get("access_token"), "Origin", "http://localhost:6274")
	x.equal("the allowed origin", r.Header().Get("Access-Control-Allow-Origin"), "http://localhost:6274")

	for _, unfetched := range []string{
		"https://other.test/client.json", "https://internal.test/client.json", "https://app.test",
		"https://app.test/a/../client.json",
	} {
		x.want(x.authorize(unfetched), 403, "")
	}
	for _, unknown := range []string{"http://app.test/client.json", "https://user@app.test/client.json", "https://app.test/client.json#x", "https://app.test/" + strings.Repeat("x", 2100)} {
		x.want(x.authorize(unknown), 400, "")
	}
	x.equal("the connections", network.Dialed(), "[203.0.113.1:443]")
	for _, path := range []string{"/impostor", "/secret", "/basic", "/dpop", "/large", "/missing"} {
		x.want(x.authorize("https://app.test"+path), 403, "")
	}
	x.tokens("https://app.test/" + strings.Repeat("x", 1000)) // the client ID is too long to be a file name
	x.events = nil
	x.want(x.refresh("https://app.test/down", tokens), 503, "temporarily_unavailable")
	x.wantEvent(provider.Event{Endpoint: "token", GrantType: "refresh_token", Error: "temporarily_unavailable", Reason: "metadata document", ClientFault: true})

	withKey := func(id string) response {
		return x.redeem(id, x.authorize(id).get("code"), x.assertion(key, id, nil)...)
	}
	x.ok(withKey("https://app.test/keyed"))
	x.want(withKey("https://app.test/private-keys"), 401, "invalid_client")
	x.want(withKey("stranger"), 401, "invalid_client")
	if dialed := fmt.Sprint(network.Dialed()); strings.Contains(dialed, "10.0.0.1") {
		t.Errorf("dialed %s", dialed)
	}
	start(netip.MustParsePrefix("10.0.0.0/8"))
	x.ok(withKey("stranger"))

	// The tenant's settings apply to documents that are already cached.
	x.cpctl("tenant", "update", x.slug, "--set", `client_metadata_hosts=["*"]`, "--set", `registration_scopes=["orders"]`)
	x.tokens("https://other.test/client.json", "scope", "orders")
	tokens = x.ok(x.refresh(id, tokens))
	x.equal("the scope", tokens.get("scope"), "orders")
	for _, change := range [][]string{
		{"--set", "state=suspended"},
		{"--set", "state=active", "--set", `client_metadata_hosts=["other.test"]`},
		{"--set", `client_metadata_hosts=["*"]`, "--set", `oauth_policy.token_endpoint_auth_methods_allowed=["private_key_jwt"]`},
	} {
		x.cpctl(append([]string{"tenant", "update", x.slug}, change...)...)
		x.want(x.refresh(id, tokens), 401, "invalid_client")
	}
}

func TestKeysAreFetchedOnlyFromAllowedNetworks(t *testing.T) {
	key, set := newClientKey(t)
	network := provider.NewFakeNetwork(t, func(w http.ResponseWriter, _ *http.Request) { w.Write(marshal(t, set)) })
	keysAt := func(host string) object {
		return object{"token_endpoint_auth_method": "private_key_jwt", "jwks_uri": "https://" + host + "/keys"}
	}
	registered := keysAt("internal.test")
	registered["registered"] = true
	x := newFixture(t, object{"quotas": object{"max_registered_clients": 1}}, map[string]object{
		"public": keysAt("app.test"), "private": keysAt("internal.test"), "registered": registered,
	})
	statuses := func(o provider.Options) (codes []int) {
		o.RootCAs = network.Roots
		x.start(o)
		network.Connect(x.provider)
		for _, id := range []string{"public", "private", "registered"} {
			codes = append(codes, x.redeem(id, x.authorize(id).get("code"), x.assertion(key, id, nil)...).Code)
		}
		return codes
	}
	private := []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")}
	x.equal("without networks", statuses(provider.Options{}), "[200 401 401]")
	x.equal("the connections", network.Dialed(), "[203.0.113.1:443]")
	x.equal("with AllowedNetworks", statuses(provider.Options{AllowedNetworks: private}), "[200 401 200]")
	x.equal("with KeyNetworks", statuses(provider.Options{KeyNetworks: private}), "[200 200 401]")
}

func TestNewRejectsAZeroSecretKey(t *testing.T) {
	files, err := testNode.Files(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for key, wantErr := range map[[32]byte]bool{{}: true, {1}: false} {
		_, err := provider.New(files, provider.Options{
			SecretKey: key,
			Store:     provider.NewMemory(),
			KeyDir:    testNode.KeyDir(),
			Pages:     http.NotFoundHandler(),
			Claims:    func(context.Context, string, string) (object, error) { return nil, nil },
		})
		if (err != nil) != wantErr {
			t.Errorf("New(key %x) = %v, want an error: %t", key, err, wantErr)
		}
	}
}

func TestMetadataDocumentMayHaveALogoutURI(t *testing.T) {
	const uri = "https://app.test/logout"
	documents := map[string]object{
		"/back":  {"backchannel_logout_uri": uri, "backchannel_logout_session_required": true},
		"/front": {"frontchannel_logout_uri": uri, "frontchannel_logout_session_required": true},
		"/dpop":  {"backchannel_logout_uri": uri, "dpop_bound_access_tokens": true},
		"/pair":  {"backchannel_logout_uri": uri, "subject_type": "pairwise"},
	}
	network := provider.NewFakeNetwork(t, func(w http.ResponseWriter, r *http.Request) {
		doc := object{"client_id": "https://app.test" + r.URL.Path, "redirect_uris": []string{callback}}
		maps.Copy(doc, documents[r.URL.Path])
		w.Write(marshal(t, doc))
	})
	x := newFixture(t,
		object{"client_metadata_hosts": []string{"app.test"}, "registration_scopes": []string{"openid"}},
		map[string]object{"operators": {"backchannel_logout_uri": uri}})
	x.start(provider.Options{RootCAs: network.Roots})
	network.Connect(x.provider)

	x.tokens("https://app.test/back")
	x.tokens("https://app.test/front")
	for _, id := range []string{"https://app.test/dpop", "https://app.test/pair", "operators"} {
		x.want(x.authorize(id), http.StatusForbidden, "")
	}
}
