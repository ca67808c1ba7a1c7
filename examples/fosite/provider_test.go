package provider_test

import (
	"bufio"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ory/fosite/storage"
	"golang.org/x/oauth2"

	provider "github.com/cpctl/cpctl/examples/fosite"
	"github.com/cpctl/cpctl/pkg/reader"
	"github.com/cpctl/cpctl/test/support/isolate"
)

func TestMain(m *testing.M) { os.Exit(isolate.Run(m)) }

// server is the part of an authorization server that is not in provider.go.
type server struct{ provider.Source }

func (s server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	tenant, path, err := s.Files.Issuer(r.Host, r.URL.Path)
	if err != nil {
		http.NotFound(w, r)
		return
	}
	p := s.Provider(tenant)
	switch path {
	case "/authorize":
		authorize(p, w, r)
	case "/token":
		token(p, w, r)
	case "/introspect":
		introspect(p, w, r)
	default:
		http.NotFound(w, r)
	}
}

func authorize(p provider.Provider, w http.ResponseWriter, r *http.Request) {
	request, err := p.NewAuthorizeRequest(r.Context(), r)
	if err != nil {
		p.WriteAuthorizeError(r.Context(), w, request, err)
		return
	}

	user := "anna" // assume that this user has logged in and consents to all scopes
	for _, scope := range request.GetRequestedScopes() {
		request.GrantScope(scope)
	}

	response, err := p.NewAuthorizeResponse(r.Context(), request, provider.NewSession(request, user))
	if err != nil {
		p.WriteAuthorizeError(r.Context(), w, request, err)
		return
	}
	p.WriteAuthorizeResponse(r.Context(), w, request, response)
}

func token(p provider.Provider, w http.ResponseWriter, r *http.Request) {
	request, err := p.NewAccessRequest(r.Context(), r)
	if err != nil {
		p.WriteAccessError(r.Context(), w, request, err)
		return
	}
	response, err := p.NewAccessResponse(r.Context(), request)
	if err != nil {
		p.WriteAccessError(r.Context(), w, request, err)
		return
	}
	p.WriteAccessResponse(r.Context(), w, request, response)
}

func introspect(p provider.Provider, w http.ResponseWriter, r *http.Request) {
	response, err := p.NewIntrospectionRequest(r.Context(), r, new(provider.Session))
	if err != nil {
		p.WriteIntrospectionError(r.Context(), w, err)
		return
	}
	p.WriteIntrospectionResponse(r.Context(), w, response)
}

const (
	patience = time.Minute
	callback = "https://shop.example/cb"
	verifier = "a-verifier-of-43-characters-at-the-very-least-0"
)

// testEnv is a node and a fosite server that reads its files.
type testEnv struct {
	*testing.T
	dir   string
	url   string
	store *storage.MemoryStore
}

// start builds cpctl from this checkout, and starts a node and the server.
func start(t *testing.T) *testEnv {
	dir, err := os.MkdirTemp("", "cpctl-") // t.TempDir is too long for the path of a socket
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	build := exec.Command("go", "build", "-o", filepath.Join(dir, "cpctl"), ".")
	build.Dir = filepath.Join("..", "..")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("go build: %v\n%s", err, out)
	}
	w := &testEnv{T: t, dir: dir, store: storage.NewMemoryStore()}
	w.startNode()

	files, err := reader.Open(filepath.Join(dir, "n"))
	if err == nil {
		_, err = files.Changed(t.Context(), reader.Marker{}) // wait until the node has verified its files
	}
	if err != nil {
		t.Fatal(err)
	}
	web := httptest.NewServer(server{provider.Source{
		Store: w.store, Files: reader.NewCache(files), KeyDir: filepath.Join(dir, "keys"), Secret: make([]byte, 32),
	}})
	t.Cleanup(web.Close)
	w.url = web.URL
	return w
}

func (w *testEnv) command(args ...string) *exec.Cmd {
	c := exec.Command(filepath.Join(w.dir, "cpctl"), args...)
	c.Dir = w.dir
	c.Env = append(os.Environ(), "CPCTL_DATA_DIR="+w.dir+"/n", "CPCTL_TENANT=acme", "CPCTL_TIMEOUT="+patience.String())
	return c
}

func (w *testEnv) startNode() {
	w.Helper()
	node := w.command("node", "--listen", "127.0.0.1:0")
	out, err := node.StdoutPipe()
	if err == nil {
		err = node.Start()
	}
	if err != nil {
		w.Fatal(err)
	}
	w.Cleanup(func() {
		node.Process.Kill()
		node.Wait() // the error only reports the kill
	})
	hung := time.AfterFunc(patience, func() { node.Process.Kill() })
	defer hung.Stop()
	if line, err := bufio.NewReader(out).ReadString('\n'); !strings.HasPrefix(line, "ready: ") {
		w.Fatalf("the node says %q, %v", line, err)
	}
}

// cpctl runs a command that must succeed.
func (w *testEnv) cpctl(args ...string) {
	w.Helper()
	if out, err := w.command(args...).CombinedOutput(); err != nil {
		w.Fatalf("cpctl %s: %v\n%s", strings.Join(args, " "), err, out)
	}
}

// app returns the configuration of the client "shop", with the secret from the named
// file.
func (w *testEnv) app(secret string) *oauth2.Config {
	w.Helper()
	text, err := os.ReadFile(filepath.Join(w.dir, secret))
	if err != nil {
		w.Fatal(err)
	}
	return &oauth2.Config{
		ClientID: "shop", ClientSecret: strings.TrimSpace(string(text)),
		RedirectURL: callback, Scopes: []string{"openid", "offline_access"},
		Endpoint: oauth2.Endpoint{
			AuthURL: w.url + "/acme/authorize", TokenURL: w.url + "/acme/token", AuthStyle: oauth2.AuthStyleInHeader,
		},
	}
}

// requestCode sends an authorization request and returns the query of the redirect, or
// nil if there is no redirect.
func (w *testEnv) requestCode(app *oauth2.Config, options ...oauth2.AuthCodeOption) (answer url.Values) {
	w.Helper()
	browser := http.Client{CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	res, err := browser.Get(app.AuthCodeURL("a-long-state", options...))
	if err != nil {
		w.Fatal(err)
	}
	defer res.Body.Close()
	if to, err := res.Location(); err == nil {
		return to.Query()
	}
	return nil
}

func (w *testEnv) login(app *oauth2.Config) *oauth2.Token {
	w.Helper()
	answer := w.requestCode(app, oauth2.S256ChallengeOption(verifier))
	token, err := app.Exchange(w.Context(), answer.Get("code"), oauth2.VerifierOption(verifier))
	if err != nil {
		w.Fatalf("%v after %v", err, answer)
	}
	return token
}

func (w *testEnv) refresh(app *oauth2.Config, token *oauth2.Token) (*oauth2.Token, error) {
	return app.TokenSource(w.Context(), &oauth2.Token{RefreshToken: token.RefreshToken}).Token()
}

// refused checks that err is an OAuth error response with the given code.
func (w *testEnv) refused(err error, code string) {
	w.Helper()
	var answer *oauth2.RetrieveError
	if !errors.As(err, &answer) || answer.ErrorCode != code {
		w.Errorf("got %v, want %s", err, code)
	}
}

// active reports whether introspection finds the access token active.
func (w *testEnv) active(app *oauth2.Config, token *oauth2.Token) bool {
	w.Helper()
	r, err := http.NewRequest("POST", w.url+"/acme/introspect", strings.NewReader("token="+token.AccessToken))
	if err != nil {
		w.Fatal(err)
	}
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	r.SetBasicAuth(app.ClientID, app.ClientSecret)
	res, err := http.DefaultClient.Do(r)
	if err != nil {
		w.Fatal(err)
	}
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	var answer struct{ Active bool }
	if err != nil || json.Unmarshal(text, &answer) != nil {
		w.Fatalf("got %s with %s, %v; want an introspection response in JSON", res.Status, text, err)
	}
	return answer.Active
}

// part decodes the header or the claims of a token.
func (w *testEnv) part(token *oauth2.Token, n int) (out map[string]any) {
	w.Helper()
	text, err := base64.RawURLEncoding.DecodeString(strings.Split(token.AccessToken, ".")[n])
	if err == nil {
		err = json.Unmarshal(text, &out)
	}
	if err != nil {
		w.Fatalf("decode the access token %s: %v", token.AccessToken, err)
	}
	return out
}

// life returns the access token's lifetime in seconds.
func (w *testEnv) life(token *oauth2.Token) int {
	w.Helper()
	claims := w.part(token, 1)
	return int(claims["exp"].(float64) - claims["iat"].(float64))
}

// create creates the client shop, with its secret in a file.
func (w *testEnv) create(secret string) *oauth2.Config {
	w.Helper()
	w.cpctl("client", "create", "shop", "--confidential", "--redirect-uri", callback, "--secret-out", secret,
		"--grant-type", "authorization_code", "--grant-type", "refresh_token",
		"--scope", "openid", "--scope", "offline_access", "--scope", "orders.*",
		"--set", `default_scopes=["openid"]`, "--set", `audience=["https://orders.example"]`, "--set", "access_token_ttl=7m")
	return w.app(secret)
}

// rotate rotates the client's secret and writes the new one to the named file.
func (w *testEnv) rotate(overlap, secret string) *oauth2.Config {
	w.Helper()
	w.cpctl("client", "secret", "rotate", "shop", "--overlap", overlap, "--secret-out", secret)
	return w.app(secret)
}

func TestProviderPicksUpChanges(t *testing.T) {
	w := start(t)
	w.cpctl("tenant", "create", "acme", "--issuer", w.url+"/acme")
	w.cpctl("key", "rotate")
	w.cpctl("key", "export", "--all", "--out-dir", "keys")
	w.cpctl("scope", "create", "orders.*")
	first := w.create("first")
	s256 := oauth2.S256ChallengeOption(verifier)

	// Tokens follow the client's settings.
	token := w.login(first)
	claims := w.part(token, 1)
	for name, want := range map[string]string{
		"iss": w.url + "/acme", "sub": "anna", "client_id": "shop", "aud": "[https://orders.example]",
	} {
		if got := fmt.Sprint(claims[name]); got != want {
			t.Errorf("%s is %s, want %s", name, got, want)
		}
	}
	for _, old := range w.store.RefreshTokens {
		old.GetSession().(*provider.Session).JWTClaims.IssuedAt = time.Now().Add(-time.Hour)
	}
	next, err := w.refresh(first, token)
	if err != nil {
		t.Fatal(err)
	}
	for name, token := range map[string]*oauth2.Token{"first": token, "next": next} {
		if life := w.life(token); life < 419 || life > 421 {
			t.Errorf("the %s token is valid for %d s", name, life)
		}
	}

	// PKCE, scopes, audiences and redirect URIs are checked against the client.
	plain := []oauth2.AuthCodeOption{
		oauth2.SetAuthURLParam("code_challenge", verifier), oauth2.SetAuthURLParam("code_challenge_method", "plain"),
	}
	for name, options := range map[string][]oauth2.AuthCodeOption{"no": nil, "a plain": plain} {
		if answer := w.requestCode(first, options...); answer.Get("error") != "invalid_request" || answer.Get("code") != "" {
			t.Errorf("with %s code_challenge: %v", name, answer)
		}
	}
	other := *first
	other.Scopes = []string{"orders.read"}
	if answer := w.requestCode(&other, s256); answer.Get("error") != "invalid_scope" || answer.Get("code") != "" {
		t.Errorf("with another scope: %v", answer)
	}
	other.Scopes = nil
	below := oauth2.SetAuthURLParam("audience", "https://orders.example/admin")
	if answer := w.requestCode(&other, s256, below); answer.Get("error") != "invalid_request" || answer.Get("code") != "" {
		t.Errorf("with another audience: %v", answer)
	}
	if got := fmt.Sprint(w.part(w.login(&other), 1)["scp"]); got != "[openid]" {
		t.Errorf("without scopes the client gets %v", got)
	}
	w.cpctl("client", "update", "shop", "--set", "require_pkce=false",
		"--set", `redirect_uris=["https://shop.example/cb", "http://127.0.0.1:8080/cb"]`)
	if answer := w.requestCode(first); answer.Get("code") == "" {
		t.Errorf("where no code_challenge is required: %v", answer)
	}
	other.RedirectURL = "http://127.0.0.1:8081/cb"
	if answer := w.requestCode(&other, s256); answer != nil {
		t.Errorf("another port gets %v", answer)
	}
	other.Endpoint.AuthStyle = oauth2.AuthStyleInParams
	_, err = w.refresh(&other, next)
	w.refused(err, "invalid_client")

	// Both secrets are valid during an overlap period. Without an overlap, only the new secret is.
	second := w.rotate("1h", "second")
	for _, app := range []*oauth2.Config{first, second} {
		if next, err = w.refresh(app, next); err != nil {
			t.Fatal(err)
		}
	}
	third := w.rotate("0s", "third")
	_, err = w.refresh(second, next)
	w.refused(err, "invalid_client")

	// After a key rotation, the new key signs and older tokens stay valid.
	token = next
	w.cpctl("key", "rotate", "--emergency", "--reason", "test")
	w.cpctl("key", "export", "--all", "--out-dir", "keys")
	next = w.login(third)
	if w.part(next, 0)["kid"] == w.part(token, 0)["kid"] {
		t.Error("the old key signs")
	}
	if !w.active(third, next) || !w.active(third, token) {
		t.Error("a token does not verify")
	}

	// A disabled client is rejected.
	w.cpctl("client", "update", "shop", "--enabled=false")
	_, err = w.refresh(third, next)
	w.refused(err, "invalid_client")
	w.cpctl("client", "update", "shop", "--enabled=true")
	if next, err = w.refresh(third, next); err != nil {
		t.Fatal(err)
	}

	// A client that requires a feature that the server lacks is rejected.
	for field, value := range map[string]string{"dpop_bound_access_tokens": "true", "backchannel_logout_uri": "https://shop.example/out"} {
		w.cpctl("client", "update", "shop", "--set", field+"="+value)
		_, err = w.refresh(third, next)
		w.refused(err, "invalid_client")
		w.cpctl("client", "update", "shop", "--set", field+"=null")
	}

	// The idle lifetime counts from the last use, and the absolute lifetime from the
	// login.
	w.cpctl("client", "update", "shop", "--set", "refresh_token_idle_ttl=10m")
	clear(w.store.RefreshTokens)
	aged := w.login(third)
	for _, stored := range w.store.RefreshTokens {
		session := stored.GetSession().(*provider.Session)
		if left := time.Until(session.GetExpiresAt("refresh_token")); left < 5*time.Minute || left > 10*time.Minute {
			t.Errorf("an unused refresh token expires in %s", left)
		}
		session.LoginAt = session.LoginAt.Add(-721 * time.Hour)
	}
	_, err = w.refresh(third, aged)
	w.refused(err, "invalid_grant")
	next = w.login(third)

	// A recreated client inherits no grants from its predecessor.
	code := w.requestCode(third, s256).Get("code")
	w.cpctl("client", "delete", "shop", "--yes")
	fourth := w.create("fourth")
	_, err = w.refresh(fourth, next)
	w.refused(err, "invalid_grant")
	_, err = fourth.Exchange(t.Context(), code, oauth2.VerifierOption(verifier))
	w.refused(err, "invalid_grant")
	w.login(fourth)
}
