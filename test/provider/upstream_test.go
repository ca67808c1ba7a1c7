//go:build integration && linux

package provider

import (
	"crypto/sha1"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/go-jose/go-jose/v4"

	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
)

const (
	misconfigured = "Login is not set up correctly"
	tryLater      = "temporarily unavailable"
)

// republish serves a changed copy of one of the SSO's documents at a new path, and returns its URL.
func (s *fakeSSO) republish(path, newPath string, change func(document map[string]any)) string {
	mux := s.Config.Handler.(*http.ServeMux)
	mux.HandleFunc(newPath, func(w http.ResponseWriter, _ *http.Request) {
		original := httptest.NewRecorder()
		mux.ServeHTTP(original, httptest.NewRequest(http.MethodGet, path, nil))
		var document map[string]any
		json.Unmarshal(original.Body.Bytes(), &document)
		change(document)
		json.NewEncoder(w).Encode(document)
	})
	return s.URL + newPath
}

func TestUnusualSSOs(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	sso, flags := w.sso, w.newMirror()
	var documents int
	// configure gives the upstream a discovery document with other values, and more fields.
	configure := func(metadata map[string]any, fields string) {
		documents++
		address := sso.republish("/.well-known/openid-configuration", fmt.Sprint("/metadata", documents), func(m map[string]any) { maps.Copy(m, metadata) })
		w.writeUpstreams(fmt.Sprintf("tenants: [acme], discovery_url: '%s?appid=cpctl', %s", address, fields))
	}
	// try returns the first page that a user sees apart from the SSO's.
	try := func(t *testing.T, p *replica, l ssoLogin) page {
		u := newUser(t, p)
		first := u.authorize("")
		if first.status != http.StatusSeeOther {
			return first
		}
		return u.get(sso.authenticate(first, l))
	}

	t.Run("faults", func(t *testing.T) {
		sso.Config.Handler.(*http.ServeMux).HandleFunc("/busy", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusTooManyRequests) })
		const algorithms = "id_token_signing_alg_values_supported"
		for _, c := range []struct {
			field        string
			value        any
			page, reason string
		}{
			{"issuer", sso.URL + "/", misconfigured, "but " + sso.URL + "/metadata"},
			{algorithms, []string{"HS256"}, misconfigured, "announces the algorithms [HS256]"},
			{algorithms, []string{"RS256", "ES384"}, misconfigured, "no usable public key"},
			{"jwks_uri", "http://sso.test/keys", misconfigured, "not an https URL"},
			{"jwks_uri", sso.URL + "/none", misconfigured, "status 404"},
			{"jwks_uri", sso.URL + "/busy", tryLater, "status 429"},
			{"token_endpoint", sso.URL + "/none", misconfigured, "status 404"},
			{"token_endpoint", sso.URL + "/busy", tryLater, "status 429"},
		} {
			configure(map[string]any{c.field: c.value}, "")
			runProvider(t, nil, append(flags, "--check")...).want(exitFindings, "upstream corp: has problems", c.reason)
			p := startReplica(t, flags...)
			try(t, p, ssoLogin{}).want(http.StatusServiceUnavailable, c.page)
			p.wantLog(t, "level=ERROR", c.reason)
			p.Kill()
		}
	})

	t.Run("error at the callback", func(t *testing.T) {
		configure(nil, "")
		u := newUser(t, startReplica(t, flags...))
		for code, advice := range map[string]string{"invalid_scope": "not set up correctly", "server_error": "try again"} {
			u.get(sso.authenticate(u.authorize(""), ssoLogin{})+"&error="+code).want(http.StatusForbidden, advice)
		}
	})

	t.Run("unlisted scope", func(t *testing.T) {
		configure(map[string]any{"scopes_supported": []string{"openid", "email"}}, "")
		runProvider(t, nil, append(flags, "--check")...).want(0, "warning: logins may fail", "do not include groups").lacks("include email")
		configure(nil, "")
		runProvider(t, nil, append(flags, "--check")...).want(0).lacks("scopes_supported")
	})

	t.Run("refusal that spends the code", func(t *testing.T) {
		var spent atomic.Bool
		sso.Config.Handler.(*http.ServeMux).HandleFunc("/refusing", func(w http.ResponseWriter, _ *http.Request) {
			code := "not_allowed"
			if spent.Swap(true) {
				code = "invalid_grant"
			}
			w.Header().Set("Content-Type", "application/json")
			w.WriteHeader(http.StatusBadRequest)
			json.NewEncoder(w).Encode(map[string]string{"error": code})
		})
		configure(map[string]any{"token_endpoint": sso.URL + "/refusing"}, "")
		p := startReplica(t, flags...)
		try(t, p, ssoLogin{}).want(http.StatusForbidden)
		p.wantLog(t, "not_allowed", "invalid_grant")
	})

	t.Run("recheck with another issuer", func(t *testing.T) {
		w.writeRecheck("1s")
		sso.change(func(l *ssoLogin) { l.idToken["iss"] = "https://other.test" })
		defer sso.change(nil)
		p := startReplica(t, flags...)
		h := holdings{user: newUser(t, p)}
		h.tokens = h.logIn(sso, person("ana"))
		poll.Until(t, live.Patience, "the session has been rechecked", func() bool {
			h.refreshHeld().want(http.StatusOK)
			return sso.refreshes.Load() > 0
		})
		p.wantLog(t, "level=WARN", "used only userinfo", "other.test")
	})

	t.Run("malformed key", func(t *testing.T) {
		keys := sso.republish("/keys", "/oddkeys", func(set map[string]any) {
			set["keys"] = append([]any{map[string]string{"kty": "RSA", "n": "AQAB==", "e": "AQAB"}, 7}, set["keys"].([]any)...)
		})
		configure(map[string]any{"jwks_uri": keys}, "")
		runProvider(t, nil, append(flags, "--check")...).want(0)
		newUser(t, startReplica(t, flags...)).logIn(sso, ssoLogin{})
	})

	t.Run("padded key with a certificate in FIPS mode", func(t *testing.T) {
		dir := t.TempDir()
		writeCertificate(t, dir, "sso.test")
		block, _ := pem.Decode([]byte(readFile(t, filepath.Join(dir, "tls.crt"))))
		certificate, err := x509.ParseCertificate(block.Bytes)
		must(t, err)
		thumbprint := sha1.Sum(block.Bytes)
		keys := sso.republish("/keys", "/paddedkeys", func(set map[string]any) {
			key := set["keys"].([]any)[0].(map[string]any)
			key["x"], key["y"] = key["x"].(string)+"=", key["y"].(string)+"="
			set["keys"] = []any{key, jose.JSONWebKey{Key: certificate.PublicKey, Certificates: []*x509.Certificate{certificate}, CertificateThumbprintSHA1: thumbprint[:]}}
		})
		configure(map[string]any{"jwks_uri": keys}, "")
		runProvider(t, []string{"GODEBUG=fips140=only"}, append(flags, "--check")...).want(0)
		newUser(t, startReplica(t, flags...)).logIn(sso, ssoLogin{})
	})

	t.Run("xms_edov", func(t *testing.T) {
		configure(nil, "")
		p := startReplica(t, flags...)
		type claims = map[string]any
		const anna = "anna@acme.test"
		for _, c := range []struct {
			idToken, userinfo claims
			verified          bool
		}{
			{claims{"email": anna, "xms_edov": true}, claims{"email_verified": nil}, true},
			{claims{"email": anna, "xms_edov": "1"}, claims{"email_verified": nil}, true},
			{claims{"email": anna, "xms_edov": false}, claims{"email_verified": nil}, false},
			{claims{"email": anna, "xms_edov": true}, claims{"email_verified": false}, false},
			{claims{"email": anna, "xms_edov": true, "email_verified": false}, nil, false},
			{claims{"email": anna}, claims{"email_verified": nil, "xms_edov": true}, false},
			{claims{"xms_edov": true}, claims{"email_verified": nil}, false}, // the address is from userinfo
		} {
			tokens := newUser(t, p).logIn(sso, ssoLogin{idToken: c.idToken, userinfo: c.userinfo})
			payload(t, tokens.field("access_token")).want(http.StatusOK, fmt.Sprintf(`"email_verified":%t`, c.verified))
		}
	})

	t.Run("without userinfo", func(t *testing.T) {
		broken, inEng := map[string]any{"userinfo_endpoint": sso.URL + "/none"}, ssoLogin{idToken: map[string]any{"groups": "eng"}}
		configure(broken, "")
		p := startReplica(t, flags...)
		try(t, p, inEng).want(http.StatusServiceUnavailable, misconfigured)
		p.wantLog(t, "status 404", "userinfo: false")

		configure(broken, "userinfo: false")
		p = startReplica(t, flags...)
		newUser(t, p).logIn(sso, inEng)

		w.setLogin(`"allow": [{"groups": "eng"}], "deny": [{"department": "sales"}]`)
		try(t, p, inEng).want(http.StatusForbidden)
		p.wantLog(t, "department", "the ID token lacks it")
		newUser(t, p).logIn(sso, ssoLogin{idToken: map[string]any{"groups": "eng", "department": "it"}})
	})

	t.Run("deny sees both sources", func(t *testing.T) {
		w.setLogin(`"allow": [{"sub": "u1"}], "deny": [{"groups": "suspended"}, {"realm.roles": "suspended"}]`)
		configure(nil, "")
		p := startReplica(t, flags...)
		parse := func(text string) (claims map[string]any) {
			must(t, json.Unmarshal([]byte(text), &claims))
			return claims
		}
		for idToken, userinfo := range map[string]string{
			`{"groups": "eng"}`:             `{"groups": ["eng", "suspended"]}`,
			`{"groups": ["eng"]}`:           `{"groups": "suspended"}`,
			`{"groups": "ops"}`:             `{"groups": "suspended"}`,
			`{"groups": []}`:                `{"groups": {"suspended": {}}}`,
			`{"realm": {"roles": ["eng"]}}`: `{"realm": {"roles": ["suspended"]}}`,
		} {
			newUser(t, p).logIn(sso, ssoLogin{idToken: parse(idToken)})
			try(t, p, ssoLogin{idToken: parse(idToken), userinfo: parse(userinfo)}).want(http.StatusForbidden)
		}
	})
}
