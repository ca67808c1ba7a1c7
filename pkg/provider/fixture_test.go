package provider_test

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/oauth2"

	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/provider"
	"github.com/cpctl/cpctl/pkg/reader"
)

type object = map[string]any

// fixture is a tenant with its own provider, which tests call in-process.
type fixture struct {
	*tenant
	base     string // the issuer without a trailing slash
	files    *reader.Reader
	provider *provider.Provider
	store    *faultyStore

	session    func(*provider.Login) // stands in for the login page
	lastLogin  *provider.Login
	claimsErr  error
	remoteAddr string // of the requests, if it is not empty
	loggedOut  []string
	events     []provider.Event // collected by observe
}

const deviceGrant = "urn:ietf:params:oauth:grant-type:device_code"

// clientSecret returns the secret of a confidential client. It has the format of a generated one, which needs no slow hash,
// unless the client's ID starts with "chosen-".
func clientSecret(id string) string {
	if strings.HasPrefix(id, "chosen-") {
		return "the-long-password-of-" + id
	}
	sum := sha256.Sum256([]byte(id))
	return pki.SecretPrefix + base64.RawURLEncoding.EncodeToString(sum[:])
}

var fixtures int

// newFixture creates a tenant with the given fields, the scope orders, and clients by ID. A client is
// public and has the code and refresh grants, unless its fields say otherwise.
func newFixture(t *testing.T, fields object, clients map[string]object) *fixture {
	t.Helper()
	fixtures++
	slug := fmt.Sprint("fixture", fixtures)
	x := &fixture{tenant: &tenant{t: t, slug: slug}, base: "https://id.example/" + slug, store: &faultyStore{Memory: provider.NewMemory()}}
	doc := object{"kind": "tenant", "slug": slug, "issuer": x.base, "key_policy": object{"alg": "ES256"}}
	maps.Copy(doc, fields)
	x.issuer = doc["issuer"].(string)
	x.base = strings.TrimSuffix(x.issuer, "/")
	docs := []object{doc, {"kind": "scope", "tenant": slug, "name": "orders"}}
	for id, fields := range clients {
		doc := object{
			"kind": "client", "tenant": slug, "client_id": id, "token_endpoint_auth_method": "none", "redirect_uris": []string{callback},
			"grant_types": []string{"authorization_code", "refresh_token"}, "scopes": []string{"openid", "profile", "offline_access", "orders"},
		}
		maps.Copy(doc, fields)
		if strings.HasPrefix(doc["token_endpoint_auth_method"].(string), "client_secret") {
			doc["client_secret"] = object{"file": x.writeFile([]byte(clientSecret(id)))}
		}
		docs = append(docs, doc)
	}
	var manifest []byte
	for _, doc := range docs {
		manifest = fmt.Appendf(manifest, "---\n%s\n", marshal(t, doc))
	}
	x.cpctl("apply", "-f", x.writeFile(manifest), "--owner", slug)
	x.createKeys()

	var err error
	if x.files, err = testNode.Files(t.Context()); err != nil {
		t.Fatal(err)
	}
	x.session = func(l *provider.Login) { l.Subject, l.AuthTime = "anna", time.Now() }
	x.start(provider.Options{})
	return x
}

func (x *fixture) writeFile(content []byte) string {
	name := filepath.Join(x.t.TempDir(), "file.yaml")
	if err := os.WriteFile(name, content, 0o600); err != nil {
		x.t.Fatal(err)
	}
	return name
}

func marshal(t *testing.T, value any) []byte {
	t.Helper()
	text, err := json.Marshal(value)
	if err != nil {
		t.Fatal(err)
	}
	return text
}

// start replaces the provider with one that has the given options and the same store.
func (x *fixture) start(o provider.Options) {
	x.t.Helper()
	o.SecretKey, o.KeyDir = [32]byte{1}, testNode.KeyDir()
	if o.Store == nil {
		o.Store = x.store
	}
	if o.Claims == nil {
		o.Claims = func(_ context.Context, _, subject string) (map[string]any, error) {
			return object{"name": "Name of " + subject}, x.claimsErr
		}
	}
	o.Logout = func(_ context.Context, _, subject string) error {
		x.loggedOut = append(x.loggedOut, subject)
		return nil
	}
	o.Pages = http.HandlerFunc(x.page)
	var err error
	if x.provider, err = provider.New(x.files, o); err != nil {
		x.t.Fatal(err)
	}
}

// page serves the application's pages. The user declines if the parameter deny is set.
func (x *fixture) page(w http.ResponseWriter, r *http.Request) {
	var err error
	switch r.URL.Path {
	case "/logout":
		var logout *provider.LogoutRequest
		if logout, err = x.provider.LogoutRequest(r); err == nil {
			x.provider.FinishLogout(w, r, logout, "anna")
			return
		}
	case "/resume": // bert has an old session
		var login *provider.Login
		if login, err = x.provider.Login(r); err == nil {
			login.ACR = "gold"
			err = x.provider.SignInAt(r, login, "bert", time.Unix(1000, 0))
		}
		if err == nil {
			http.Redirect(w, r, x.provider.URL(r, "/login?id="+login.ID), http.StatusSeeOther)
			return
		}
	case "/device":
		x.lastLogin, err = x.provider.DeviceLogin(r, r.FormValue("user_code"))
	case "/login":
		x.lastLogin, err = x.provider.Login(r)
	default:
		err = errors.New("no such page")
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusNotFound)
		return
	}
	x.session(x.lastLogin)
	if r.FormValue("deny") != "" {
		x.provider.Deny(w, r, x.lastLogin)
		return
	}
	x.provider.Grant(w, r, x.lastLogin)
}

// response is an HTTP response. Its fields come from the JSON body or from the redirect's query.
type response struct {
	*httptest.ResponseRecorder
	fields object
}

func (r response) get(name string) string {
	s, _ := r.fields[name].(string)
	return s
}

func (r response) location() string { return r.Header().Get("Location") }

// form converts name-value pairs. An empty value removes the name, and | separates several values.
func form(pairs ...string) url.Values {
	values := url.Values{}
	for i := 0; i < len(pairs); i += 2 {
		values[pairs[i]] = strings.Split(pairs[i+1], "|")
		if pairs[i+1] == "" {
			delete(values, pairs[i])
		}
	}
	return values
}

// send sends a POST if there is a body, and otherwise a GET. The address may be relative to the issuer.
func (x *fixture) send(address string, body url.Values, headers ...string) response {
	if strings.HasPrefix(address, "/") {
		address = x.base + address
	}
	r := httptest.NewRequest(http.MethodGet, address, nil)
	if body != nil {
		r = httptest.NewRequest(http.MethodPost, address, strings.NewReader(body.Encode()))
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	}
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	r.RemoteAddr = cmp.Or(x.remoteAddr, r.RemoteAddr)
	res := response{httptest.NewRecorder(), object{}}
	x.provider.ServeHTTP(res, r)
	if to, err := url.Parse(res.location()); err == nil && res.location() != "" {
		for name, values := range to.Query() {
			res.fields[name] = values[0]
		}
	} else {
		json.Unmarshal(res.Body.Bytes(), &res.fields) // error pages are not JSON
	}
	return res
}

// want checks a response's status and OAuth error code.
func (x *fixture) want(r response, status int, code string) response {
	x.t.Helper()
	if r.Code != status || r.get("error") != code {
		x.t.Fatalf("got %d %s %s, want %d %s", r.Code, r.location(), r.Body, status, code)
	}
	return r
}

// wantErrorPage checks that the provider shows an error, instead of redirecting to a self-registered client.
func (x *fixture) wantErrorPage(r response, code string) {
	x.t.Helper()
	if page := x.want(r, http.StatusBadRequest, "").Body.String(); !strings.Contains(page, code) {
		x.t.Errorf("the error page does not name %s: %s", code, page)
	}
}

func (x *fixture) ok(r response) response {
	x.t.Helper()
	return x.want(r, http.StatusOK, "")
}

func (x *fixture) equal(what string, got, want any) {
	x.t.Helper()
	if fmt.Sprint(got) != fmt.Sprint(want) {
		x.t.Errorf("%s is %v, want %v", what, got, want)
	}
}

func authorization(id string, pairs ...string) url.Values {
	return form(append([]string{
		"client_id", id, "redirect_uri", callback, "response_type", "code", "scope", "openid profile offline_access", "state", "s",
		"code_challenge", oauth2.S256ChallengeFromVerifier(verifier), "code_challenge_method", "S256",
	}, pairs...)...)
}

// authorize returns the first response that does not lead to the login page.
func (x *fixture) authorize(id string, pairs ...string) response {
	r := x.send("/authorize?"+authorization(id, pairs...).Encode(), nil)
	if strings.HasPrefix(r.location(), x.base+"/login?") {
		return x.send(r.location(), nil)
	}
	return r
}

// post calls an endpoint as a client. It always includes a secret, which is ignored for public clients.
func (x *fixture) post(path, id string, pairs ...string) response {
	return x.send(path, form(append([]string{"client_id", id, "client_secret", clientSecret(id)}, pairs...)...))
}

func (x *fixture) redeem(id, code string, pairs ...string) response {
	return x.post("/oauth/token", id, append([]string{
		"grant_type", "authorization_code", "code", code, "redirect_uri", callback, "code_verifier", verifier,
	}, pairs...)...)
}

// tokens logs in with the given authorization parameters.
func (x *fixture) tokens(id string, pairs ...string) response {
	x.t.Helper()
	return x.ok(x.redeem(id, x.want(x.authorize(id, pairs...), http.StatusFound, "").get("code")))
}

func (x *fixture) refresh(id string, tokens response, pairs ...string) response {
	return x.post("/oauth/token", id, append([]string{"grant_type", "refresh_token", "refresh_token", tokens.get("refresh_token")}, pairs...)...)
}

func (x *fixture) userinfo(tokens response) response {
	return x.send("/userinfo", nil, "Authorization", "Bearer "+tokens.get("access_token"))
}

func (x *fixture) isActive(caller string, tokens response) bool {
	x.t.Helper()
	return x.ok(x.post("/oauth/introspect", caller, "token", tokens.get("access_token"))).fields["active"] == true
}

// observe records an event. Tests pass it as Options.Observe.
func (x *fixture) observe(_ *http.Request, e provider.Event) { x.events = append(x.events, e) }

// wantEvent checks that there has been exactly one event since the last call. Its reason must
// contain the reason in want.
func (x *fixture) wantEvent(want provider.Event) {
	x.t.Helper()
	events := x.events
	x.events = nil
	if len(events) != 1 {
		x.t.Fatalf("got the events %+v, want %+v", events, want)
	}
	got := events[0]
	if want.Endpoint != "" {
		want.Tenant = x.slug
	}
	if want.Reason != "" && strings.Contains(got.Reason, want.Reason) {
		want.Reason = got.Reason
	}
	if got != want {
		x.t.Errorf("got the event %+v, want %+v", got, want)
	}
}

func (x *fixture) machineToken(id string, pairs ...string) response {
	return x.post("/oauth/token", id, append([]string{"grant_type", "client_credentials"}, pairs...)...)
}

// captureLog collects the log for the rest of the test.
func captureLog(t *testing.T) *bytes.Buffer {
	var logged bytes.Buffer
	log.SetOutput(&logged)
	t.Cleanup(func() { log.SetOutput(io.Discard) })
	return &logged
}

func digest(s string) string {
	sum := sha256.Sum256([]byte(s))
	return base64.RawURLEncoding.EncodeToString(sum[:])
}

// storeKey returns the key of an entry. The format must not change, because stores outlive upgrades.
func (x *fixture) storeKey(kind, id string) string {
	x.t.Helper()
	tenant, err := x.files.Tenant(x.slug)
	if err != nil {
		x.t.Fatal(err)
	}
	return kind + ":" + digest(tenant.UID+" "+id)
}

// age makes a stored entry older, instead of waiting.
func (x *fixture) age(kind, id string, by time.Duration) {
	x.t.Helper()
	key, entry := x.storeKey(kind, id), object{}
	text, _ := x.store.Memory.Get(x.t.Context(), key)
	if err := json.Unmarshal(text, &entry); err != nil {
		x.t.Fatal(err)
	}
	for name, value := range entry {
		if at, err := time.Parse(time.RFC3339, fmt.Sprint(value)); err == nil {
			entry[name] = at.Add(-by)
		}
	}
	x.store.Memory.Put(x.t.Context(), key, marshal(x.t, entry), time.Now().Add(time.Hour))
}

// faultyStore is a store in which one chosen operation fails.
type faultyStore struct {
	*provider.Memory
	mu        sync.Mutex
	countdown int  // the nth operation from now fails
	loseSwap  bool // compare-and-swap calls succeed, but return an error
	takes     int
	lastPut   []byte
}

var errInjected = errors.New("injected failure")

func (s *faultyStore) fails() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.countdown--
	return s.countdown == 0
}

func (s *faultyStore) Get(ctx context.Context, key string) ([]byte, error) {
	if s.fails() {
		return nil, errInjected
	}
	return s.Memory.Get(ctx, key)
}

func (s *faultyStore) Put(ctx context.Context, key string, value []byte, until time.Time) error {
	if s.fails() {
		return errInjected
	}
	s.mu.Lock()
	s.lastPut = value
	s.mu.Unlock()
	return s.Memory.Put(ctx, key, value, until)
}

func (s *faultyStore) Take(ctx context.Context, key string) ([]byte, error) {
	if s.fails() {
		return nil, errInjected
	}
	s.mu.Lock()
	s.takes++
	s.mu.Unlock()
	return s.Memory.Take(ctx, key)
}

func (s *faultyStore) CompareAndSwap(ctx context.Context, key string, old, value []byte, until time.Time) (bool, error) {
	if s.fails() {
		return false, errInjected
	}
	swapped, err := s.Memory.CompareAndSwap(ctx, key, old, value, until)
	if s.loseSwap {
		return false, errInjected
	}
	return swapped, err
}

// stores returns the fixture's store with and without [provider.Swapper].
func (x *fixture) stores() []provider.Store {
	return []provider.Store{x.store, struct{ provider.Store }{x.store}}
}
