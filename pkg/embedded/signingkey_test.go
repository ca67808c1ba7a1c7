//go:build linux || darwin

package embedded_test

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
	"weak"

	"github.com/go-jose/go-jose/v4"

	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/embedded"
	"github.com/cpctl/cpctl/pkg/embedded/embeddedtest"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/provider"
	"github.com/cpctl/cpctl/pkg/reader"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// issuer is a provider with the keys of a member. Its tenants have the service batch.
type issuer struct {
	t      testing.TB
	member *embedded.Member
	files  *reader.Reader
	tokens *provider.Provider
}

// newIssuer completes o, which says where the keys come from.
func newIssuer(t testing.TB, m *embedded.Member, dir string, o provider.Options) *issuer {
	t.Helper()
	files, err := reader.Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	x := &issuer{t: t, member: m, files: files}
	o.SecretKey, o.Store, o.Pages = [32]byte{1}, provider.NewMemory(), http.HandlerFunc(x.logIn)
	o.StatelessMachineTokens, o.DisableUseReports = true, true
	o.Claims = func(context.Context, string, string) (map[string]any, error) { return nil, nil }
	x.tokens, err = provider.New(files, o)
	if err != nil {
		t.Fatal(err)
	}
	return x
}

// logIn is a login page that accepts everyone.
func (x *issuer) logIn(w http.ResponseWriter, r *http.Request) {
	login, err := x.tokens.Login(r)
	if err != nil {
		x.t.Fatal(err)
	}
	login.Subject, login.AuthTime = "user", time.Now()
	x.tokens.Grant(w, r, login)
}

func (x *issuer) write(req mutation.Request) *mutation.Answer {
	x.t.Helper()
	answer, err := x.member.Client().Write(testContext(x.t), &req)
	if err == nil {
		err = x.member.Sync(testContext(x.t))
	}
	if err != nil {
		x.t.Fatal(err)
	}
	return answer
}

// createTenant returns the secret of the new tenant's service.
func (x *issuer) createTenant(slug, alg string) (secret string) {
	x.t.Helper()
	patch := fmt.Appendf(nil, `{"issuer": "https://id.example/%s", "key_policy": {"alg": %q}}`, slug, alg)
	x.write(mutation.Request{Op: mutation.OpTenantCreate, Name: slug, Patch: patch})
	x.write(mutation.Request{Op: mutation.OpKeyRotate, Emergency: true, Tenant: slug})
	patch = []byte(`{"grant_types": ["client_credentials"]}`)
	return x.write(mutation.Request{Op: mutation.OpClientCreate, Tenant: slug, Name: "batch", Patch: patch}).Secret
}

func (x *issuer) request(slug, secret string) *httptest.ResponseRecorder {
	return x.post(slug, "batch", secret, "grant_type=client_credentials")
}

func (x *issuer) post(slug, client, secret, form string) *httptest.ResponseRecorder {
	r := httptest.NewRequest("POST", "https://id.example/"+slug+"/oauth/token", strings.NewReader(form))
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	r.SetBasicAuth(client, secret)
	w := httptest.NewRecorder()
	x.tokens.ServeHTTP(w, r)
	return w
}

// wantToken checks that the published active key signs a new token, and returns its kid.
func (x *issuer) wantToken(slug, secret string) (kid string) {
	t := x.t
	t.Helper()
	var response struct {
		Token string `json:"access_token"`
	}
	w := x.request(slug, secret)
	if err := json.Unmarshal(w.Body.Bytes(), &response); err != nil || w.Code != http.StatusOK {
		t.Fatalf("token response = %d %s, want 200", w.Code, w.Body)
	}
	keys, err := x.files.Keys(slug)
	if err != nil {
		t.Fatal(err)
	}
	var active jose.JSONWebKey
	token, err := jose.ParseSignedCompact(response.Token, []jose.SignatureAlgorithm{jose.SignatureAlgorithm(keys[0].Alg)})
	if err := errors.Join(err, active.UnmarshalJSON(keys[0].PublicJWK)); err != nil {
		t.Fatal(err)
	}
	if _, err := token.Verify(active); err != nil {
		t.Fatalf("the active key did not sign the token: %v", err)
	}
	return token.Signatures[0].Header.KeyID
}

func startIssuer(t *testing.T) *issuer {
	t.Parallel()
	m, dir := embeddedtest.Start(t)
	return newIssuer(t, m, dir, provider.Options{SigningKey: m.SigningKey})
}

func TestSigningKeyFollowsRotationsAndRevocations(t *testing.T) {
	x := startIssuer(t)
	secret := x.createTenant("acme", "ES256")
	for _, op := range []mutation.Op{mutation.OpKeyRotate, mutation.OpKeyRevoke} {
		old := x.wantToken("acme", secret)
		x.write(mutation.Request{Op: op, Tenant: "acme", Emergency: true, KID: old, Reason: "leaked"})
		if x.wantToken("acme", secret) == old {
			t.Errorf("the old key still signs after %s", op)
		}
		if _, err := x.member.SigningKey("acme", old); err == nil {
			t.Errorf("SigningKey returns the old key after %s", op)
		}
	}
}

func TestSigningKeyFollowsARestore(t *testing.T) {
	x := startIssuer(t)
	secret := x.createTenant("acme", "ES256")
	saved := x.wantToken("acme", secret)
	var archive bytes.Buffer
	if _, err := x.member.Client().Snapshot(testContext(t), &archive); err != nil {
		t.Fatal(err)
	}
	x.write(mutation.Request{Op: mutation.OpKeyRotate, Emergency: true, Tenant: "acme"})
	x.wantToken("acme", secret)

	_, err := x.member.Client().Restore(testContext(t), &archive, cluster.RestoreRequest{})
	if err := errors.Join(err, x.member.Sync(testContext(t))); err != nil {
		t.Fatal(err)
	}
	if got := x.wantToken("acme", secret); got != saved {
		t.Errorf("key %s signs, want the archive's %s", got, saved)
	}
}

func TestSigningKeyDecryptsDuringAndAfterARekey(t *testing.T) {
	x := startIssuer(t)
	secret := x.createTenant("acme", "ES256")
	_, err := x.member.Client().Rekey(testContext(t), func(step *cluster.Rekeyed) {
		if _, err := x.member.SigningKey("acme", ""); err != nil {
			t.Errorf("in phase %s: %v", step.Phase, err)
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	x.wantToken("acme", secret) // the first token, so the key is not cached
}

func TestSigningKeyOfARecreatedTenantMayReuseTheKID(t *testing.T) {
	x := startIssuer(t)
	for range 2 {
		secret := x.createTenant("acme", "EdDSA")
		public, private, _ := ed25519.GenerateKey(nil)
		key := &mutation.ImportedKey{KID: "main", Alg: "EdDSA", State: store.KeyActive}
		key.Public, _ = jose.JSONWebKey{Key: public}.MarshalJSON()
		key.Private, _ = x509.MarshalPKCS8PrivateKey(private)
		x.write(mutation.Request{Op: mutation.OpKeyImport, Tenant: "acme", Key: key})
		if got := x.wantToken("acme", secret); got != key.KID {
			t.Errorf("key %s signs, want the imported one", got)
		}
		x.write(mutation.Request{Op: mutation.OpTenantDelete, Name: "acme"})
	}
}

func TestSigningKeyIsAuditedOnceAndNeedsNoMajority(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		cfg, second := newConfig(t, "a"), newConfig(t, "b")
		m := start(t, cfg)
		secret := newIssuer(t, m, cfg.Dir, provider.Options{SigningKey: m.SigningKey}).createTenant("acme", "ES256")
		second.Join = []string{"unix:" + filepath.Join(cfg.Dir, "cpctl.sock")}
		other := start(t, second)
		poll.Until(t, patience, "both members vote", func() bool {
			roster, err := m.Client().Roster(testContext(t))
			return err == nil && len(roster.Members) == 2 && roster.Members[0].Voter && roster.Members[1].Voter
		})
		if err := errors.Join(other.Close(), m.Close()); err != nil {
			t.Fatal(err)
		}

		m = start(t, cfg)
		x := newIssuer(t, m, cfg.Dir, provider.Options{SigningKey: m.SigningKey})
		var requests sync.WaitGroup
		for range 8 {
			requests.Go(func() { x.request("acme", secret) })
		}
		requests.Wait()
		kid := x.wantToken("acme", secret)

		page, err := m.Client().Audit(testContext(t), cluster.AuditRequest{})
		if err != nil {
			t.Fatal(err)
		}
		exports := slices.DeleteFunc(page.Lines, func(line string) bool { return !strings.Contains(line, "key.export") })
		if len(exports) != 1 || !strings.Contains(exports[0], "key/acme/"+kid) {
			t.Errorf("audited exports = %q, want one of key %s", exports, kid)
		}
	})
}

func TestSigningKeyRefusals(t *testing.T) {
	x := startIssuer(t)
	kid := x.wantToken("acme", x.createTenant("acme", "ES256"))
	x.createTenant("beta", "ES256")
	x.write(mutation.Request{Op: mutation.OpKeyRotate, Emergency: true, Tenant: "global", Alg: "ES256"})
	for _, c := range []struct {
		tenant, kid string
		want        error
	}{
		{"acme", kid, nil},
		{"beta", kid, store.ErrNotFound},
		{"missing", kid, store.ErrNotFound},
		{"global", "", store.ErrInvalid},
		{"./global", "", store.ErrNotFound},
	} {
		if _, err := x.member.SigningKey(c.tenant, c.kid); !errors.Is(err, c.want) {
			t.Errorf("SigningKey(%q, %q) = %v, want %#v", c.tenant, c.kid, err, c.want)
		}
	}
	x.member.Close()
	if _, err := x.member.SigningKey("acme", kid); !errors.Is(err, store.ErrUnavailable) {
		t.Errorf("SigningKey after Close = %v, want ErrUnavailable", err)
	}
}

func TestSigningKeyIsRetriedAfterAnErrorOrAWrongKey(t *testing.T) {
	t.Parallel()
	m, dir := embeddedtest.Start(t)
	calls := 0
	x := newIssuer(t, m, dir, provider.Options{SigningKey: func(tenant, kid string) (*reader.SigningKey, error) {
		calls++
		switch calls {
		case 1:
			return nil, store.ErrUnavailable
		case 2:
			_, other, err := ed25519.GenerateKey(nil)
			return &reader.SigningKey{KID: kid, Alg: "EdDSA", Key: other}, err
		}
		return m.SigningKey(tenant, kid)
	}})
	x.wantToken("acme", x.createTenant("acme", "EdDSA"))
}

func TestSigningKeyOfADeletedTenantLeavesTheCache(t *testing.T) {
	t.Parallel()
	m, dir := embeddedtest.Start(t)
	var fetched []weak.Pointer[reader.SigningKey]
	x := newIssuer(t, m, dir, provider.Options{SigningKey: func(tenant, kid string) (*reader.SigningKey, error) {
		key, err := m.SigningKey(tenant, kid)
		fetched = append(fetched, weak.Make(key))
		return key, err
	}})
	x.wantToken("acme", x.createTenant("acme", "ES256"))
	secret := x.createTenant("beta", "ES256")
	x.wantToken("beta", secret)
	x.write(mutation.Request{Op: mutation.OpTenantDelete, Name: "acme"})
	poll.Until(t, patience, "the key of acme is released", func() bool {
		runtime.GC()
		x.wantToken("beta", secret)
		return fetched[0].Value() == nil
	})
	if len(fetched) != 2 {
		t.Errorf("%d keys were fetched, want one for each tenant", len(fetched))
	}
}

// A client gets ID tokens with the tenant's second algorithm, and access tokens with the main one.
func TestSigningKeyOfASecondAlgorithm(t *testing.T) {
	x := startIssuer(t)
	x.createTenant("acme", "ES256")
	x.write(mutation.Request{Op: mutation.OpTenantUpdate, Name: "acme", Patch: []byte(`{"more_key_algs": ["EdDSA"]}`)})
	x.write(mutation.Request{Op: mutation.OpKeyRotate, Emergency: true, Tenant: "acme"})
	web := x.write(mutation.Request{Op: mutation.OpClientCreate, Tenant: "acme", Name: "web", Patch: []byte(`{
		"redirect_uris": ["https://web.example/"], "scopes": ["openid"], "require_pkce": false, "id_token_signed_response_alg": "EdDSA"}`)})

	const redirect = "&redirect_uri=https://web.example/"
	next := "https://id.example/acme/authorize?client_id=web&response_type=code&scope=openid" + redirect
	var cookies []*http.Cookie
	for strings.HasPrefix(next, "https://id.example/") {
		r, w := httptest.NewRequest("GET", next, nil), httptest.NewRecorder()
		for _, cookie := range cookies {
			r.AddCookie(cookie)
		}
		x.tokens.ServeHTTP(w, r)
		next, cookies = w.Header().Get("Location"), append(cookies, w.Result().Cookies()...)
	}
	_, code, _ := strings.Cut(next, "?")
	w := x.post("acme", "web", web.Secret, "grant_type=authorization_code&"+code+redirect)

	var response map[string]any
	var published jose.JSONWebKeySet
	set, err := x.files.JWKS("acme")
	if err := errors.Join(err, json.Unmarshal(set, &published), json.Unmarshal(w.Body.Bytes(), &response)); err != nil {
		t.Fatal(err)
	}
	for field, alg := range map[string]jose.SignatureAlgorithm{"id_token": jose.EdDSA, "access_token": jose.ES256} {
		token, err := jose.ParseSignedCompact(fmt.Sprint(response[field]), []jose.SignatureAlgorithm{alg})
		if err == nil {
			_, err = token.Verify(published)
		}
		if err != nil {
			t.Errorf("%s: %v, want a signature with %s in %s", field, err, alg, w.Body)
		}
	}
}

// BenchmarkTokens compares the tokens per CPU second with both sources of keys. The two providers take turns
// on one member's files, and are called without a network, which would dilute a difference.
func BenchmarkTokens(b *testing.B) {
	const turn = 20 // tokens
	m, dir := embeddedtest.Start(b)
	keyDir := b.TempDir()
	issuers := map[string]*issuer{
		"SigningKey": newIssuer(b, m, dir, provider.Options{SigningKey: m.SigningKey}),
		"KeyDir":     newIssuer(b, m, dir, provider.Options{KeyDir: keyDir}),
	}
	for _, alg := range []string{"ES256", "EdDSA", "RS256"} {
		slug := strings.ToLower(alg)
		secret := issuers["KeyDir"].createTenant(slug, alg)
		exported, err := m.Client().Export(testContext(b), cluster.ExportRequest{Tenant: slug})
		if err != nil {
			b.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(keyDir, slug+".jwk"), exported.Key, 0o600); err != nil {
			b.Fatal(err)
		}
		for _, x := range issuers {
			x.wantToken(slug, secret)
		}

		b.Run(alg, func(b *testing.B) {
			spent := map[string]time.Duration{}
			for b.Loop() {
				for source, x := range issuers {
					before := cpuTime(b)
					for range turn {
						if w := x.request(slug, secret); w.Code != http.StatusOK {
							b.Fatalf("%s: status = %d, want 200: %s", source, w.Code, w.Body)
						}
					}
					spent[source] += cpuTime(b) - before
				}
			}
			b.ReportMetric(0, "ns/op")
			for source, cpu := range spent {
				b.ReportMetric(float64(b.N*turn)/cpu.Seconds(), source+"-tokens/CPU-s")
			}
		})
	}
}

func cpuTime(t testing.TB) time.Duration {
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		t.Fatal(err)
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
