package provider_test

import (
	"encoding/json"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/pkg/reader"
)

// A standard OIDC library can discover a tenant, register and verify tokens using only
// a node's public endpoint.
func TestOIDCLibraryDiscoversATenantAndVerifiesTokens(t *testing.T) {
	var address []string
	for begun := time.Now(); address == nil; time.Sleep(10 * time.Millisecond) { // the log line may come after the ready line
		log, err := testNode.Log()
		address = regexp.MustCompile(`msg="public HTTP" address=(\S+)`).FindStringSubmatch(log)
		require.NoError(t, err)
		if address == nil && time.Since(begun) > time.Minute {
			t.Fatalf("the node did not log its public address:\n%s", log)
		}
	}
	const slug = "discovered"
	issuer := "http://" + address[1] + "/" + slug
	x := &tenant{t: t, slug: slug, issuer: issuer}
	x.cpctl("tenant", "create", slug, "--issuer", issuer, "--set", "endpoints.authorization_endpoint="+issuer+"/authorize",
		"--set", "endpoints.token_endpoint="+issuer+"/token", "--set", "registration=open", "--set", `registration_scopes=["openid"]`)
	x.createKeys()

	// 1. Discover the tenant and register a client.
	found, err := oidc.NewProvider(t.Context(), issuer)
	if err != nil {
		t.Fatal(err)
	}
	var metadata struct {
		Registration string `json:"registration_endpoint"`
	}
	require.NoError(t, found.Claims(&metadata))
	require.Equal(t, issuer+"/token", found.Endpoint().TokenURL)
	answer, err := http.Post(metadata.Registration, "application/json", strings.NewReader(`{"redirect_uris": ["`+callback+`"], "token_endpoint_auth_method": "none"}`))
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	var client struct {
		ID string `json:"client_id"`
	}
	require.Equal(t, http.StatusCreated, answer.StatusCode)
	require.NoError(t, json.NewDecoder(answer.Body).Decode(&client))
	require.NotEmpty(t, client.ID, "client_id")

	// 2. Verify a token that was signed with the exported key.
	exported, err := os.ReadFile(filepath.Join(testNode.KeyDir(), slug+".jwk"))
	if err != nil {
		t.Fatal(err)
	}
	key, err := reader.ParseSigningKey(exported)
	if err != nil {
		t.Fatal(err)
	}
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.SignatureAlgorithm(key.Alg), Key: jose.JSONWebKey{Key: key.Key, KeyID: key.KID}}, nil)
	if err != nil {
		t.Fatal(err)
	}
	token, err := jwt.Signed(signer).Claims(jwt.Claims{Issuer: issuer, Subject: user, Audience: jwt.Audience{client.ID}, Expiry: jwt.NewNumericDate(time.Now().Add(time.Hour))}).Serialize()
	if err != nil {
		t.Fatal(err)
	}
	id, err := found.Verifier(&oidc.Config{ClientID: client.ID}).Verify(t.Context(), token)
	require.NoError(t, err)
	assert.Equal(t, user, id.Subject)
}
