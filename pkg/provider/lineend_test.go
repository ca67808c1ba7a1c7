package provider_test

import (
	"encoding/base64"
	"math"
	"net/http"
	"net/url"
	"runtime"
	"strings"
	"testing"

	"golang.org/x/crypto/bcrypt"

	"github.com/cpctl/cpctl/pkg/provider"
)

func basicHeader(id, secret string) []string {
	return []string{"Authorization", "Basic " + base64.StdEncoding.EncodeToString([]byte(id+":"+secret))}
}

func TestSecretWithALineEndWorksAtEveryEndpoint(t *testing.T) {
	grants := []string{"authorization_code", "refresh_token", "client_credentials", deviceGrant}
	x := newFixture(t, nil, map[string]object{"web": confidential(object{"grant_types": grants})})
	x.start(provider.Options{DevicePage: "/device"})

	senders := map[string]func(path, secret string, body url.Values) response{
		"form": func(path, secret string, body url.Values) response {
			body.Set("client_id", "web")
			body.Set("client_secret", secret)
			return x.send(path, body)
		},
		"encoded header": func(path, secret string, body url.Values) response {
			return x.send(path, body, basicHeader("web", url.QueryEscape(secret))...)
		},
		"unencoded header": func(path, secret string, body url.Values) response {
			return x.send(path, body, basicHeader("web", secret)...)
		},
	}
	secret := clientSecret("web")
	for name, send := range senders {
		for _, test := range []struct {
			secret string
			valid  bool
		}{
			{secret: secret + "\n", valid: true},
			{secret: secret + "\r\n", valid: true},
			{secret: secret + "x\n"},
			{secret: secret + " \n"},
			{secret: secret + "\nx"},
			{secret: "\n" + secret},
			{secret: "\n"},
		} {
			for _, endpoint := range []struct {
				path   string
				body   url.Values
				status int
			}{
				{path: "/oauth/token", body: form("grant_type", "client_credentials"), status: 200},
				{path: "/oauth/introspect", body: form("token", "unknown"), status: 200},
				{path: "/revoke", body: form("token", "unknown"), status: 200},
				{path: "/device_authorization", body: form("scope", "orders"), status: 200},
				{path: "/end_session", body: form("refresh_token", x.tokens("web").get("refresh_token")), status: 204},
			} {
				want := http.StatusUnauthorized
				if test.valid {
					want = endpoint.status
				}
				if got := send(endpoint.path, test.secret, endpoint.body); got.Code != want {
					t.Errorf("%s with %q in the %s: got %d %s, want %d",
						endpoint.path, test.secret, name, got.Code, got.Body, want)
				}
			}
		}
	}
}

// countSlowHashes returns how many argon2id hashes f computes. Each allocates 19 MiB, which dwarfs all else.
func countSlowHashes(f func()) int {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return int(math.Round(float64(after.TotalAlloc-before.TotalAlloc) / (19 << 20)))
}

func TestSecretCostsMoreSlowHashesOnlyWithALineEnd(t *testing.T) {
	x := newFixture(t, nil, nil)
	const plain, withPlus = "a-long-password-that-was-chosen", "a+long+password+that+was+chosen"
	for _, test := range []struct {
		name         string // also the client's ID
		stored, sent string
		status       int
		hashes       int
	}{
		{name: "right", stored: plain, sent: plain, status: 200, hashes: 1},
		{name: "right-with-line-end", stored: plain, sent: plain + "\n", status: 200, hashes: 1},
		{name: "wrong", stored: plain, sent: "wrong", status: 401, hashes: 1},
		{name: "wrong-with-line-end", stored: plain, sent: "wrong\n", status: 401, hashes: 2},
		{name: "wrong-with-two-decodings", stored: plain, sent: withPlus, status: 401, hashes: 2},
		{name: "unencoded-with-line-end", stored: withPlus, sent: withPlus + "\n", status: 200, hashes: 2},
	} {
		x.cpctl("client", "create", test.name, "-t", x.slug, "--grant-type", "client_credentials",
			"--secret-file", x.writeFile([]byte(test.stored)))
		var got response
		request := func() {
			got = x.send("/oauth/token", form("grant_type", "client_credentials"), basicHeader(test.name, test.sent)...)
		}
		if hashes := countSlowHashes(request); hashes != test.hashes {
			t.Errorf("%s: the request computed %d slow hashes, want %d", test.name, hashes, test.hashes)
		}
		if got.Code != test.status {
			t.Errorf("%s: got %d %s, want %d", test.name, got.Code, got.Body, test.status)
		}
		if hashes := countSlowHashes(request); hashes != 0 {
			t.Errorf("%s: the repeated request computed %d slow hashes, want 0", test.name, hashes)
		}
	}
}

func TestSecretWhoseImportedHashIncludesALineEndStillWorks(t *testing.T) {
	const secret = "a-long-password-that-was-chosen\n"
	hash, err := bcrypt.GenerateFromPassword([]byte(secret), bcrypt.MinCost)
	if err != nil {
		t.Fatal(err)
	}
	x := newFixture(t, nil, nil)
	x.cpctl("apply", "-f", x.writeFile(marshal(t, object{
		"kind": "client", "tenant": x.slug, "client_id": "imported", "grant_types": []string{"client_credentials"},
		"client_secret": object{"file": x.writeFile(hash)},
	})))
	x.ok(x.machineToken("imported", "client_secret", secret))
	x.want(x.machineToken("imported", "client_secret", strings.TrimSpace(secret)), 401, "invalid_client")
}
