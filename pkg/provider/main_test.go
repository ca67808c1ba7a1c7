package provider_test

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/coreos/go-oidc/v3/oidc"
	"github.com/stretchr/testify/require"
	"golang.org/x/oauth2"

	"github.com/cpctl/cpctl/cmd"
	"github.com/cpctl/cpctl/pkg/provider"
	"github.com/cpctl/cpctl/pkg/provider/node"
	"github.com/cpctl/cpctl/test/support/isolate"
	"github.com/cpctl/cpctl/test/support/long"
)

// All tests share a node and a provider. Each has its own tenant.
var (
	testNode *node.Node
	shared   *provider.Provider
	web      *httptest.Server

	testStore = &breakable{Store: provider.NewMemory()}
)

// breakable is a store whose Get fails while broken is set.
type breakable struct {
	provider.Store
	broken atomic.Bool
}

func (b *breakable) Get(ctx context.Context, key string) ([]byte, error) {
	if b.broken.Load() {
		return nil, errors.New("postgres://user:password@host")
	}
	return b.Store.Get(ctx, key)
}

func TestMain(m *testing.M) {
	node.Main()
	long.TempInMemory()
	long.CollectLessOften()
	os.Exit(run(m))
}

func run(m *testing.M) int {
	log.SetOutput(io.Discard) // rejected requests are logged
	var err error
	testNode, err = node.Start("--public", "127.0.0.1:0")
	if err != nil {
		panic(err)
	}
	defer testNode.Remove()
	files, err := testNode.Files(context.Background())
	if err != nil {
		panic(err)
	}
	shared, err = provider.New(files, provider.Options{
		KeyNetworks: []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")},
		SecretKey:   [32]byte{1}, Store: testStore, KeyDir: testNode.KeyDir(),
		Claims: func(_ context.Context, _, subject string) (map[string]any, error) {
			return map[string]any{"name": "Name of " + subject, "email": "mail of " + subject, "sub": "somebody else"}, nil
		},
		Pages: http.HandlerFunc(loginPage),
	})
	if err != nil {
		panic(err)
	}
	web = httptest.NewServer(shared)
	defer web.Close()
	return isolate.Run(m)
}

var dialNode = cmd.System().Dial

// runCpctl is like [node.Node.Cpctl] for testNode, but saves the time for starting a process.
func runCpctl(args ...string) (string, error) {
	vars := map[string]string{"HOME": testNode.Dir, "CPCTL_SERVER": testNode.Server(), "CPCTL_TIMEOUT": "2m"}
	var stdout, stderr strings.Builder
	env := &cmd.Env{
		In:     strings.NewReader(""),
		Out:    &stdout,
		Err:    &stderr,
		Getenv: func(name string) string { return vars[name] },
		Dial:   dialNode,
	}
	if code := cmd.Run(context.Background(), env, args); code != 0 {
		return "", fmt.Errorf("cpctl %s: exit %d\n%s", strings.Join(args, " "), code, &stderr)
	}
	return strings.TrimSpace(stdout.String()), nil
}

// user is the subject that the login page signs in. The colon tests the parsing of
// opaque access tokens.
const user = "ldap:anna"

func loginPage(w http.ResponseWriter, r *http.Request) {
	login, err := shared.Login(r)
	if err == nil {
		err = shared.SignIn(r, login, user)
	}
	if err != nil || r.URL.Path != "/login" {
		http.Error(w, "no such login", http.StatusNotFound)
		return
	}
	shared.Grant(w, r, login)
}

// tenant is a test tenant with the client "shop".
type tenant struct {
	t      *testing.T
	slug   string
	issuer string
	secret string
}

const callback = "https://shop.example/cb"

// offline holds the flags for a client that may get refresh tokens.
const offline = "--scope openid --scope offline_access --grant-type authorization_code --grant-type refresh_token"

// newTenant creates a tenant, and the client "shop" with the given flags. The tenant signs with ES256,
// because generating an RSA key takes longer than most tests.
func newTenant(t *testing.T, flags ...string) *tenant {
	t.Helper()
	return newTenantWithAlg(t, "ES256", flags...)
}

func newTenantWithAlg(t *testing.T, alg string, flags ...string) *tenant {
	t.Helper()
	slug := strings.Trim(strings.ToLower(strings.NewReplacer("/", "-", "_", "-").Replace(t.Name())), "-")
	slug = slug[max(0, len(slug)-40):]
	slug = "t-" + strings.Trim(slug, "-")
	x := &tenant{t: t, slug: slug, issuer: web.URL + "/" + slug}
	x.cpctl("tenant", "create", slug, "--issuer", x.issuer, "--set", "key_policy.alg="+alg)
	x.createKeys()
	x.create("shop", flags...)
	return x
}

// createKeys creates and exports the tenant's first keys. The tenant is deleted after the test, so that
// later tests do not export its keys again.
func (x *tenant) createKeys() {
	x.t.Helper()
	x.cpctl("key", "rotate", "-t", x.slug)
	x.export()
	x.t.Cleanup(func() { runCpctl("tenant", "delete", x.slug, "--yes") }) // some tests have deleted it
}

// export exports the active keys to the provider's key directory.
func (x *tenant) export() {
	x.t.Helper()
	x.cpctl("key", "export", "--all", "--out-dir", testNode.KeyDir())
}

func (x *tenant) create(id string, flags ...string) {
	x.t.Helper()
	file := filepath.Join(x.t.TempDir(), "secret")
	all := strings.Join(flags, " ")
	args := append([]string{"client", "create", id, "-t", x.slug, "--redirect-uri", callback}, strings.Fields(all)...)
	if !strings.Contains(all, "--public") && !strings.Contains(all, "private_key_jwt") {
		args = append(args, "--secret-out", file)
	}
	x.cpctl(args...)
	secret, err := os.ReadFile(file)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		x.t.Fatal(err)
	}
	x.secret = strings.TrimSpace(string(secret))
}

func (x *tenant) cpctl(args ...string) string {
	x.t.Helper()
	out, err := runCpctl(args...)
	if err != nil {
		x.t.Fatal(err)
	}
	return out
}

// update changes the client shop.
func (x *tenant) update(flags ...string) {
	x.t.Helper()
	x.cpctl(append([]string{"client", "update", "shop", "-t", x.slug}, flags...)...)
}

// app returns the relying party's configuration for the client "shop".
func (x *tenant) app(scopes ...string) (*oauth2.Config, *oidc.Provider) {
	x.t.Helper()
	p, err := oidc.NewProvider(x.t.Context(), x.issuer)
	if err != nil {
		x.t.Fatal(err)
	}
	return &oauth2.Config{ClientID: "shop", ClientSecret: x.secret, Endpoint: p.Endpoint(), RedirectURL: callback, Scopes: scopes}, p
}

// follow follows redirects like a browser, but stops at the client's callback and
// returns its query.
func (x *tenant) follow(address string) (status int, body string, answer url.Values) {
	x.t.Helper()
	browser := http.Client{CheckRedirect: func(r *http.Request, _ []*http.Request) error {
		if strings.HasPrefix(r.URL.String(), callback) {
			return http.ErrUseLastResponse
		}
		return nil
	}}
	res, err := browser.Get(address)
	if err != nil {
		x.t.Fatal(err)
	}
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	if err != nil {
		x.t.Fatal(err)
	}
	if to, err := res.Location(); err == nil {
		answer = to.Query()
	}
	return res.StatusCode, string(text), answer
}

const verifier = "a-verifier-of-43-characters-at-the-very-least-0"

// code logs in and returns the code.
func (x *tenant) code(c *oauth2.Config, options ...oauth2.AuthCodeOption) string {
	x.t.Helper()
	options = append([]oauth2.AuthCodeOption{oauth2.S256ChallengeOption(verifier)}, options...)
	status, body, answer := x.follow(c.AuthCodeURL("state", options...))
	require.NotEmpty(x.t, answer.Get("code"), "no code: %d %s %v", status, body, answer)
	require.Equal(x.t, "state", answer.Get("state"))
	require.Equal(x.t, x.issuer, answer.Get("iss"))
	return answer.Get("code")
}

// login runs the authorization code flow and returns the tokens.
func (x *tenant) login(c *oauth2.Config) *oauth2.Token {
	x.t.Helper()
	token, err := c.Exchange(x.t.Context(), x.code(c), oauth2.VerifierOption(verifier))
	if err != nil {
		x.t.Fatal(err)
	}
	return token
}

// refused checks that err is an OAuth error response with the given code.
func refused(t *testing.T, err error, code string) {
	t.Helper()
	var answer *oauth2.RetrieveError
	if !errors.As(err, &answer) || answer.ErrorCode != code {
		t.Errorf("got %v, want %s", err, code)
	}
}

// claims and header decode the parts of a JWT without verifying it.
func claims(t *testing.T, token string) map[string]any { return part(t, token, 1) }
func header(t *testing.T, token string) map[string]any { return part(t, token, 0) }

func part(t *testing.T, token string, n int) (out map[string]any) {
	t.Helper()
	parts := strings.Split(token, ".")
	if len(parts) != 3 {
		t.Fatalf("%q is not a JWT", token)
	}
	text, err := base64.RawURLEncoding.DecodeString(parts[n])
	if err == nil {
		err = json.Unmarshal(text, &out)
	}
	if err != nil {
		t.Fatalf("cannot decode the token %q: %v", token, err)
	}
	return out
}
