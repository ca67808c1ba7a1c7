//go:build integration && linux

package provider

import (
	"encoding/json"
	"flag"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cpctl/cpctl/internal/files/freshness"
	"github.com/cpctl/cpctl/internal/tokens/ssoprovider"
	"github.com/cpctl/cpctl/internal/tokens/ssoprovider/statedir"
	"github.com/cpctl/cpctl/pkg/gate"
	"github.com/cpctl/cpctl/pkg/provider/redisstore"
	"github.com/cpctl/cpctl/pkg/reader"
	"github.com/cpctl/cpctl/test/support/redistest"
)

var recordFrom = flag.String("record", "", "record what the cpctl-provider in `DIR` stores; DIR is named after its commit")

// recording is what a released provider left behind. Its keys and secrets are used nowhere else.
type recording struct {
	Time    time.Time
	Files   map[string][]byte         // the mirror's files and keys, and the provider's configuration and state directory
	Redis   map[string]string         // empty with a state directory
	Cookies map[string][]*http.Cookie // by browser
	Values  map[string]string         // tokens, codes and secrets
}

const deviceGrant = "urn:ietf:params:oauth:grant-type:device_code"

func TestRecordStore(t *testing.T) {
	if *recordFrom == "" {
		t.Skip("it runs only with -record")
	}
	name := "store-" + filepath.Base(*recordFrom)
	record(t, name+".json", redistest.Start(t), false)
	record(t, name+"-state-dir.json", nil, false)
	record(t, name+"-keycloak.json", nil, true)
}

// record saves a recording in testdata. If redis is nil, the provider uses a state directory.
func record(t *testing.T, name string, redis *redistest.Server, keycloakMode bool) {
	w := newWorld(t, 1)
	if keycloakMode {
		w.useKeycloakModeWithRoles()
		w.cpctl("tenant", "update", "acme", "--set", "settings.cpctl/azp=true") // since 1.1.0
	}
	w.cpctl("client", "update", "app", "-t", "acme", "--add", "scopes=offline_access", "--add", "audience=batch", "--add", "audience="+ledger)
	w.cpctl("client", "update", "batch", "-t", "acme", "--add", "audience=batch", "--add", "audience="+ledger)
	w.cpctl("tenant", "update", "acme", "--set", "gated=true", "--add", "oauth_policy.grant_types_allowed="+exchangeGrant)
	w.cpctl("client", "update", "batch", "-t", "acme", "--add", "grant_types="+exchangeGrant)
	w.writeRecheck("1h")
	stored, flags := "state", []string{"--state-dir", filepath.Join(w.Dir, "state")}
	if redis != nil {
		stored, flags = "secret.key", []string{"--redis", redis.URL, "--secret-key-file", writeFile(t, w.Dir, "secret.key", strings.Repeat("a1", 32))}
	}
	p := startProgram(t, filepath.Join(*recordFrom, "cpctl-provider"), append(w.newMirror(), flags...)...)
	r := recording{Files: map[string][]byte{}, Redis: map[string]string{}, Cookies: map[string][]*http.Cookie{}}
	logIn := func(u *user, subject, scopes string) page {
		login := ssoLogin{idToken: map[string]any{"sub": subject}, userinfo: map[string]any{"sub": subject}}
		return u.redeem(u.approve(u.get(w.sso.authenticate(u.authorize(scopes), login)))).want(http.StatusOK)
	}

	u, leaver := newUser(t, p), newUser(t, p)
	tokens, revoked := logIn(u, "u1", personScopes), logIn(leaver, "u2", personScopes)
	leaver.post(issuer+"/revoke", "client_id", "app", "token", revoked.field("refresh_token")).want(http.StatusOK)
	leaver.get(issuer+"/end_session?id_token_hint="+revoked.field("id_token")).want(http.StatusOK, "You are logged out")
	usedCode := u.authorize("").parameter("code")
	device := u.post(issuer+"/device_authorization", "client_id", "app", "scope", "api")
	u.post(u.post(issuer+"/device", "user_code", device.field("user_code")).address, "answer", "yes").want(http.StatusOK, "is connected")
	r.Values = map[string]string{
		"secret": w.batchSecret, "verifier": u.verifier, "device code": device.field("device_code"),
		"code": u.authorize("").parameter("code"), "used code": usedCode, "token of the used code": u.redeem(usedCode).field("access_token"),
		"JWT": tokens.field("access_token"), "ID token": tokens.field("id_token"),
		"rotated refresh token": tokens.field("refresh_token"), "refresh token": u.refresh(tokens).field("refresh_token"),
		"revoked JWT": revoked.field("access_token"), "revoked refresh token": revoked.field("refresh_token"),
		"machine JWT": u.machineToken(w.batchSecret).field("access_token"), "revoked machine JWT": u.machineToken(w.batchSecret).field("access_token"),
	}
	r.Values["exchanged token"] = u.asBatch(w.batchSecret, "/oauth/token", "grant_type", exchangeGrant, "subject_token_type", accessTokenType,
		"subject_token", r.Values["JWT"], "resource", ledger).want(http.StatusOK).field("access_token")
	u.asBatch(w.batchSecret, "/revoke", "token", r.Values["revoked machine JWT"]).want(http.StatusOK)
	if keycloakMode { // a logout ends the earlier tokens without offline_access
		browser := newUser(t, p)
		ended := logIn(browser, "u3", "scope=openid+api")
		browser.get(issuer+"/end_session?id_token_hint="+ended.field("id_token")).want(http.StatusOK, "You are logged out")
		r.Values["refresh token before a logout"] = ended.field("refresh_token")
		r.Values["refresh token after a logout"] = logIn(newUser(t, p), "u3", "scope=openid+api").field("refresh_token")

		// Two sessions of one browser form a chain. A server's logout has already ended the second chain.
		for _, chain := range []string{"chain", "ended chain"} {
			browser := newUser(t, p)
			r.Values["first ID token of the "+chain] = logIn(browser, "u4", "scope=openid+api&prompt=consent").field("id_token")
			last := logIn(browser, "u4", "scope=openid+api&prompt=consent&kc_action=CONFIGURE_TOTP")
			r.Values["last refresh token of the "+chain] = last.field("refresh_token")
		}
		newUser(t, p).get(issuer + "/end_session?id_token_hint=" + r.Values["first ID token of the ended chain"]).want(http.StatusOK)
	}
	for _, client := range []string{"app", "batch"} {
		w.cpctl("client", "update", client, "-t", "acme", "--set", "access_token_format=opaque", "--wait")
	}
	r.Values["opaque token"] = u.redeem(u.authorize("").parameter("code")).field("access_token")
	r.Values["opaque machine token"] = u.machineToken(w.batchSecret).field("access_token")
	for name, value := range r.Values {
		if value == "" {
			t.Fatalf("the %s is empty", name)
		}
	}

	address, _ := url.Parse(issuer)
	r.Time, r.Cookies["logged in"], r.Cookies["logged out"] = time.Now(), u.Jar.Cookies(address), leaver.Jar.Cookies(address)
	p.terminate()
	if redis != nil {
		client := redis.Client(t)
		for _, key := range client.Keys(t.Context(), "*").Val() {
			r.Redis[key] = client.Get(t.Context(), key).Val()
		}
	}
	for _, root := range []string{"mirror1/data", "keys1", "upstreams.yaml", "corp.secret", stored} {
		must(t, fs.WalkDir(os.DirFS(w.Dir), root, func(path string, entry fs.DirEntry, err error) error {
			if err == nil && entry.Type().IsRegular() {
				r.Files[path], err = os.ReadFile(filepath.Join(w.Dir, path))
			}
			return err
		}))
	}
	text, err := json.MarshalIndent(r, "", "\t")
	must(t, err)
	writeFile(t, "testdata", name, string(text)+"\n")
}

func TestStoreOfEveryReleaseStillWorks(t *testing.T) {
	paths, _ := filepath.Glob("testdata/store-*.json")
	if len(paths) == 0 {
		t.Fatal("there are no recordings")
	}
	for _, path := range paths {
		var r recording
		must(t, json.Unmarshal([]byte(readFile(t, path)), &r))
		dir := t.TempDir()
		for name, content := range r.Files {
			must(t, os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o700))
			writeFile(t, dir, name, string(content))
		}
		// Published files are valid only during the boot in which they were written.
		bootID := regexp.MustCompile(`"boot_id":"([^"]+)"`).FindSubmatch(r.Files["mirror1/data/.applied"])[1]
		t.Setenv(freshness.BootIDEnv, writeFile(t, dir, "boot_id", string(bootID)))
		var redis *redistest.Server
		if len(r.Redis) > 0 {
			redis = redistest.Start(t)
			client := redis.Client(t)
			for key, value := range r.Redis {
				must(t, client.Set(t.Context(), key, value, 0).Err())
			}
		}

		// A code lasts only a minute, so the provider runs shortly after the recording.
		providerAt(t, r.Time.Add(20*time.Second), dir, redis, func(t *testing.T, provider http.RoundTripper) {
			r.checkAtGate(t, dir)
			r.check(t, provider)
		})
	}
}

// providerAt calls f with a provider whose clock shows the given time. It runs in this process, with the
// files of the first mirror of the world in dir. If redis is nil, it uses the state directory in dir.
func providerAt(t *testing.T, now time.Time, dir string, redis *redistest.Server, f func(*testing.T, http.RoundTripper)) {
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(now))
		config := ssoprovider.Config{DataDir: dir + "/mirror1", KeysDir: dir + "/keys1", UpstreamsFile: dir + "/upstreams.yaml"}
		if redis == nil {
			store, err := statedir.Open(dir + "/state")
			must(t, err)
			defer store.Close()
			config.State, config.SecretKeyFile = store, store.KeyFile()
		} else {
			store, err := redisstore.Open(redis.URL+"?read_timeout=1m", "")
			must(t, err)
			defer store.Close()
			config.Redis, config.SecretKeyFile = store, dir+"/secret.key"
		}
		p, err := ssoprovider.New(config)
		must(t, err)
		defer p.Close()
		f(t, roundTripper(func(request *http.Request) (*http.Response, error) {
			w := httptest.NewRecorder()
			request.Host = request.URL.Host
			p.ServeHTTP(w, request)
			response := w.Result()
			response.Request = request
			return response, nil
		}))
	})
}

// checkAtGate checks that a gate admits the recorded JWTs, if the release had gates.
func (r recording) checkAtGate(t *testing.T, dir string) {
	if !strings.Contains(string(r.Files["mirror1/data/tenants/acme/tenant.json"]), `"gated": true`) {
		return
	}
	files, err := reader.Open(dir + "/mirror1")
	must(t, err)
	g, err := gate.New(reader.NewCache(files), gate.Options{Tenant: "acme", Resource: ledger, Scopes: []string{"api"}})
	must(t, err)
	names := []string{"JWT", "machine JWT"}
	if r.Values["exchanged token"] != "" { // since 0.8.0
		names = append(names, "exchanged token")
	}
	for _, name := range names {
		if _, err := g.Check(r.Values[name]); err != nil {
			t.Errorf("a gate refuses the %s: %v", name, err)
		}
	}
}

// check uses everything in a recording.
func (r recording) check(t *testing.T, provider http.RoundTripper) {
	address, _ := url.Parse(issuer)
	u, leaver := newUser(t, provider), newUser(t, provider)
	u.verifier = r.Values["verifier"]
	u.Jar.SetCookies(address, r.Cookies["logged in"])
	leaver.Jar.SetCookies(address, r.Cookies["logged out"])
	wantActive := func(active string, names ...string) {
		t.Helper()
		for _, name := range names {
			if got := u.asBatch(r.Values["secret"], "/oauth/introspect", "token", r.Values[name]); !strings.Contains(got.text, `"active":`+active) {
				t.Errorf("introspection of the %s returns %s", name, got.text)
			}
		}
	}
	refresh := func(name string) page {
		return u.post(issuer+"/oauth/token", "grant_type", "refresh_token", "client_id", "app", "refresh_token", r.Values[name])
	}

	wantActive("true", "JWT", "opaque token", "machine JWT", "opaque machine token", "token of the used code")
	wantActive("false", "revoked JWT", "revoked machine JWT", "ID token")
	u.post(issuer+"/userinfo", "access_token", r.Values["JWT"]).want(http.StatusOK, `"email":"anna@acme.test"`)
	u.authorize("prompt=none&id_token_hint="+r.Values["ID token"]).want(http.StatusFound, "code=") // the session and its consent
	leaver.authorize("prompt=none").want(http.StatusFound, "error=login_required")
	u.redeem(r.Values["code"]).want(http.StatusOK)
	if len(r.Redis) > 0 { // a state directory does not keep unfinished logins
		u.post(issuer+"/oauth/token", "grant_type", deviceGrant, "client_id", "app", "device_code", r.Values["device code"]).want(http.StatusOK)
	}
	u.refresh(refresh("refresh token").want(http.StatusOK)).want(http.StatusOK)
	refresh("revoked refresh token").want(http.StatusBadRequest, "invalid_grant")
	if r.Values["refresh token before a logout"] != "" { // in Keycloak mode
		refresh("refresh token before a logout").want(http.StatusBadRequest, "invalid_grant")
		refresh("refresh token after a logout").want(http.StatusOK)
	}
	if hint := r.Values["first ID token of the chain"]; hint != "" { // in Keycloak mode, since 1.0.0
		refresh("last refresh token of the ended chain").want(http.StatusBadRequest, "invalid_grant")
		tokens := refresh("last refresh token of the chain").want(http.StatusOK)
		newUser(t, provider).get(issuer + "/end_session?id_token_hint=" + hint).want(http.StatusOK)
		u.refresh(tokens).want(http.StatusBadRequest, "invalid_grant")

		const derivedAudience = `,"app"]`
		for _, name := range []string{"machine JWT", "opaque machine token"} {
			u.asBatch(r.Values["secret"], "/oauth/introspect", "token", r.Values[name]).want(http.StatusOK, derivedAudience)
		}
	}

	// Reuse is still detected, and revokes the tokens of that login.
	u.redeem(r.Values["used code"]).want(http.StatusBadRequest, "invalid_grant")
	refresh("rotated refresh token").want(http.StatusBadRequest, "invalid_grant")
	wantActive("false", "token of the used code", "JWT")
}
