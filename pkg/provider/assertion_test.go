package provider_test

import (
	"crypto/ed25519"
	"encoding/base64"
	"maps"
	"net/http"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"

	"github.com/cpctl/cpctl/pkg/provider"
	"github.com/cpctl/cpctl/pkg/reader"
)

const (
	methodField = "token_endpoint_auth_method"
	methodList  = "token_endpoint_auth_methods_supported"
)

var (
	onlySigned  = []string{"private_key_jwt"}
	bothMethods = []string{"private_key_jwt", "none"}
)

// serveDocuments restarts the provider, and serves it each of the documents at https://app.test/NAME.
func (x *fixture) serveDocuments(keys object, documents map[string]object) {
	network := provider.NewFakeNetwork(x.t, func(w http.ResponseWriter, r *http.Request) {
		doc := object{
			"client_id": "https://app.test" + r.URL.Path, "redirect_uris": []string{callback}, "jwks": keys,
			"grant_types": []string{"authorization_code", "refresh_token", deviceGrant},
		}
		maps.Copy(doc, documents[r.URL.Path[1:]])
		w.Write(marshal(x.t, doc))
	})
	x.start(provider.Options{RootCAs: network.Roots, DevicePage: "/device"})
	network.Connect(x.provider)
}

// documentTenant returns the fields of a tenant that accepts the documents of serveDocuments.
func documentTenant() object {
	return object{
		"client_metadata_hosts": []string{"app.test"}, "registration_scopes": []string{"openid", "offline_access"},
		"oauth_policy": object{"grant_types_allowed": []string{"authorization_code", "refresh_token", deviceGrant}},
	}
}

func TestDocumentAuthMethods(t *testing.T) {
	key, set := newClientKey(t)
	// Each result lists the requests that get tokens at a tenant that allows both methods, only none, or only private_key_jwt.
	cases := map[string]struct {
		fields object
		want   [3]string
	}{
		"neither":            {nil, [3]string{"unsigned", "unsigned", ""}},
		"null-list":          {object{methodList: nil}, [3]string{"unsigned", "unsigned", ""}},
		"list-signed":        {object{methodList: onlySigned}, [3]string{"signed", "", "signed"}},
		"list-both":          {object{methodList: bothMethods}, [3]string{"signed unsigned", "unsigned", "signed"}},
		"list-without-keys":  {object{methodList: bothMethods, "jwks": nil}, [3]string{"unsigned", "unsigned", ""}},
		"list-unsupported":   {object{methodList: []string{"tls_client_auth", "client_secret_post"}}, [3]string{}},
		"list-empty":         {object{methodList: []string{}}, [3]string{}},
		"list-malformed":     {object{methodList: []any{"none", 1}}, [3]string{}},
		"field-none":         {object{methodField: "none", methodList: bothMethods}, [3]string{"unsigned", "unsigned", "signed"}},
		"field-signed":       {object{methodField: "private_key_jwt", methodList: bothMethods}, [3]string{"signed", "unsigned", "signed"}},
		"field-without-keys": {object{methodField: "private_key_jwt", methodList: bothMethods, "jwks": nil}, [3]string{"unsigned", "unsigned", ""}},
		"field-unsupported":  {object{methodField: "tls_client_auth", methodList: onlySigned}, [3]string{"signed", "", "signed"}},
		"field-malformed":    {object{methodField: "none", methodList: "none"}, [3]string{"unsigned", "unsigned", ""}},
	}
	documents := map[string]object{}
	for name, c := range cases {
		documents[name] = c.fields
	}
	x := newFixture(t, documentTenant(), nil)
	x.serveDocuments(set, documents) // they stay cached while the policy changes

	for i, policy := range []string{`["none","private_key_jwt"]`, `["none"]`, `["private_key_jwt"]`} {
		x.cpctl("tenant", "update", x.slug, "--set", "oauth_policy.token_endpoint_auth_methods_allowed="+policy)
		for name, c := range cases {
			id := "https://app.test/" + name
			var accepted []string
			if x.redeem(id, x.authorize(id).get("code"), x.assertion(key, id, nil)...).Code == http.StatusOK {
				accepted = append(accepted, "signed")
			}
			if x.redeem(id, x.authorize(id).get("code")).Code == http.StatusOK {
				accepted = append(accepted, "unsigned")
			}
			if got := strings.Join(accepted, " "); got != c.want[i] {
				t.Errorf("%s with the policy %s: accepted %q, want %q", name, policy, got, c.want[i])
			}
		}
	}
}

func TestGrantObtainedWithAnAssertionNeedsOne(t *testing.T) {
	const id = "https://app.test/client"
	key, set := newClientKey(t)
	otherKey, _ := newClientKey(t)
	x := newFixture(t, documentTenant(), nil)
	publish := func(fields object) { x.serveDocuments(set, map[string]object{"client": fields}) }
	signed := func() []string { return x.assertion(key, id, nil) }

	publish(object{methodList: bothMethods})
	first := x.ok(x.redeem(id, x.authorize(id).get("code"), signed()...))
	x.want(x.refresh(id, first), 400, "invalid_grant")
	x.want(x.refresh(id, first, x.assertion(otherKey, id, nil)...), 401, "invalid_client")
	second := x.ok(x.refresh(id, first, signed()...))
	x.want(x.refresh(id, second), 400, "invalid_grant")
	x.want(x.refresh(id, first), 400, "invalid_grant") // this reuse must not revoke the family
	x.ok(x.refresh(id, second, signed()...))

	// A grant without an assertion keeps working without one, so its token must rotate on every use.
	unsigned := x.tokens(id)
	rotated := x.ok(x.refresh(id, unsigned, signed()...))
	x.equal("the token was rotated", rotated.get("refresh_token") != unsigned.get("refresh_token"), true)
	unsigned = x.ok(x.refresh(id, rotated))

	device := x.ok(x.post("/device_authorization", id, signed()...))
	x.send("/device?user_code="+url.QueryEscape(device.get("user_code")), nil)
	poll := []string{"grant_type", deviceGrant, "device_code", device.get("device_code")}
	x.want(x.post("/oauth/token", id, poll...), 400, "invalid_grant")
	x.want(x.refresh(id, x.ok(x.post("/oauth/token", id, append(poll, signed()...)...))), 400, "invalid_grant")

	// A token that no longer rotates must stay bound to the key, even if the document allows none again.
	publish(object{methodField: "private_key_jwt"})
	x.ok(x.refresh(id, unsigned, signed()...))
	stored := string(x.store.lastPut)
	publish(nil)
	x.want(x.refresh(id, unsigned), 400, "invalid_grant")

	// The releases' recorded stores have no client with a document, so only this check protects the field's format.
	if want := `"needs_assertion":true`; !strings.Contains(stored, want) {
		t.Errorf("the stored grant is %s, want it to contain %s", stored, want)
	}
}

// signEd25519 returns a JWT with any alg header, which go-jose would refuse to sign.
func signEd25519(t *testing.T, key ed25519.PrivateKey, alg string, payload object) string {
	encode := base64.RawURLEncoding.EncodeToString
	input := encode(marshal(t, object{"alg": alg})) + "." + encode(marshal(t, payload))
	return input + "." + encode(ed25519.Sign(key, []byte(input)))
}

func TestAssertionAcceptsBothNamesOfEd25519(t *testing.T) {
	public, key, _ := ed25519.GenerateKey(nil)
	_, otherKey, _ := ed25519.GenerateKey(nil)
	_, ecKeys := newClientKey(t)
	pinned := func(clientAlg, keyAlg string) object {
		keys := object{"keys": []any{jose.JSONWebKey{Key: public, Algorithm: keyAlg}}}
		return confidential(object{methodField: "private_key_jwt", "jwks": keys, "token_endpoint_auth_signing_alg": clientAlg})
	}
	x := newFixture(t, nil, map[string]object{
		"any": pinned("", ""), "old-name": pinned("EdDSA", "EdDSA"), "new-name": pinned("Ed25519", "Ed25519"),
		"es256": pinned("ES256", ""), "ec-key": confidential(object{methodField: "private_key_jwt", "jwks": ecKeys}),
	})
	request := func(id, alg string, key ed25519.PrivateKey) int {
		assertion := signEd25519(t, key, alg, object{"iss": id, "sub": id, "aud": x.issuer, "exp": time.Now().Unix() + 300})
		return x.machineToken(id, "client_assertion_type", "urn:ietf:params:oauth:client-assertion-type:jwt-bearer", "client_assertion", assertion).Code
	}
	for _, alg := range []string{"EdDSA", "Ed25519"} {
		x.equal(alg+" with another key", request("any", alg, otherKey), 401)
		for id, status := range map[string]int{"any": 200, "old-name": 200, "new-name": 200, "es256": 401, "ec-key": 401} {
			x.equal(alg+" for "+id, request(id, alg, key), status)
		}
	}
	x.equal("Ed448", request("any", "Ed448", key), 401)

	metadata := x.ok(x.send("/.well-known/openid-configuration", nil)).fields
	x.equal("Ed25519 is announced", slices.Contains(metadata["token_endpoint_auth_signing_alg_values_supported"].([]any), "Ed25519"), true)
}

func TestTenantTokenIsNotAcceptedAsEd25519(t *testing.T) {
	x := newFixture(t, object{"key_policy": object{"alg": "EdDSA"}}, map[string]object{"web": confidential(nil)})
	key, err := reader.NewCache(x.files).SigningKey(x.slug, filepath.Join(testNode.KeyDir(), x.slug+".jwk"))
	if err != nil {
		t.Fatal(err)
	}
	payload := claims(t, x.ok(x.machineToken("web")).get("access_token"))
	for alg, want := range map[string]bool{"EdDSA": true, "Ed25519": false} {
		token := signEd25519(t, key.Key.(ed25519.PrivateKey), alg, payload)
		x.equal("active with "+alg, x.ok(x.post("/oauth/introspect", "web", "token", token)).fields["active"], want)
	}
}
