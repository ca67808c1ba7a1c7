//go:build linux

package provider_test

import (
	"crypto/ed25519"
	"net/http/httptest"
	"os/exec"
	"testing"

	"github.com/go-jose/go-jose/v4"

	"github.com/cpctl/cpctl/test/support/long"
	"github.com/cpctl/cpctl/test/support/providertest"
)

// The Node.js library openid-client signs with an Ed25519 key, also as a client whose document only lists its methods.
func TestOpenIDClientAuthenticates(t *testing.T) {
	long.Test(t) // it installs npm packages
	dir := providertest.InstallNPM(t, "testdata/openid-client")
	public, key, _ := ed25519.GenerateKey(nil)
	set := object{"keys": []any{jose.JSONWebKey{Key: public, Algorithm: "EdDSA"}}}

	server := httptest.NewUnstartedServer(nil)
	fields := documentTenant()
	fields["issuer"] = "http://" + server.Listener.Addr().String()
	x := newFixture(t, fields, map[string]object{
		"pinned": {methodField: "private_key_jwt", "jwks": set, "token_endpoint_auth_signing_alg": "EdDSA"},
	})
	x.serveDocuments(set, map[string]object{"signed": {methodList: onlySigned}, "both": {methodList: bothMethods}})
	server.Config.Handler = x.provider
	server.Start()
	defer server.Close()

	privateJWK := string(marshal(t, jose.JSONWebKey{Key: key}))
	program := exec.Command("node", "login.js", x.issuer, callback, privateJWK, "pinned", "https://app.test/signed", "https://app.test/both")
	program.Dir, program.Stderr = dir, t.Output()
	out, err := program.Output()
	want := "pinned Ed25519 401\nhttps://app.test/signed Ed25519 401\nhttps://app.test/both Ed25519 400\n"
	if err != nil || string(out) != want {
		t.Errorf("login.js printed\n%s(%v), want\n%s", out, err, want)
	}
}
