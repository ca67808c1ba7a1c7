//go:build integration && linux

package provider

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/oauth2"

	"github.com/cpctl/cpctl/cmd/cpctl-provider/testdata/asprovider"
	"github.com/cpctl/cpctl/pkg/provider/node"
	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/earlier"
	"github.com/cpctl/cpctl/test/support/long"
	"github.com/cpctl/cpctl/test/support/providertest"
)

// TestMain lets tests start their own binary as cpctl or as cpctl-provider.
func TestMain(m *testing.M) {
	node.Main()
	asprovider.Main()
	if !live.AsCpctl() {
		long.Waiting(2)
	}
	live.Main(m)
	earlier.RemovePrograms()
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func writeFile(t testing.TB, dir, name, content string) (path string) {
	t.Helper()
	path = filepath.Join(dir, name)
	must(t, os.WriteFile(path, []byte(content), 0o600))
	return path
}

func readFile(t testing.TB, path string) string {
	t.Helper()
	content, err := os.ReadFile(path)
	must(t, err)
	return string(content)
}

// These are the documented exit codes of cpctl-provider.
const (
	exitFailure     = 1
	exitUsage       = 2
	exitUnavailable = 10
	exitFindings    = 20
)

const (
	// issuer is that of the tenant acme. Tests send its requests to a replica of their choice.
	issuer      = "https://id.acme.test/acme"
	appCallback = "https://app.acme.test/cb"
	ssoSecret   = "secret of the client at the SSO"
)

// world is a cluster with the tenant acme, which has the clients app and batch, and logs people in
// through the upstream corp.
type world struct {
	*live.Cluster
	t           testing.TB
	sso         *fakeSSO
	upstreams   string // path of the file
	batchSecret string
	mirrorToken string
	mirrors     int
}

func newWorld(t testing.TB, nodes int) *world {
	return newWorldIn(t, live.Found(t, nodes, "--public", "127.0.0.1:0", "--public-proxy", "127.0.0.1"))
}

func newWorldIn(t testing.TB, cluster *live.Cluster, tenantFlags ...string) *world {
	w := &world{Cluster: cluster, t: t, sso: newFakeSSO(t)}
	writeFile(t, w.Dir, "corp.secret", ssoSecret+"\r\n")
	w.writeUpstreams("tenants: [acme]")
	w.cpctl(append([]string{"tenant", "create", "acme", "--issuer", issuer, "--set", "key_policy.alg=ES256",
		"--set", `login={"upstream": "corp", "allow": [{"groups": "eng"}]}`}, tenantFlags...)...)
	w.cpctl("key", "rotate", "-t", "acme")
	w.cpctl("scope", "create", "api", "-t", "acme", "--claim", "email", "--claim", "groups")
	w.cpctl("client", "create", "app", "-t", "acme", "--public", "--redirect-uri", appCallback, "--scope", "openid", "--scope", "api",
		"--grant-type", "authorization_code", "--grant-type", "refresh_token", "--grant-type", "urn:ietf:params:oauth:grant-type:device_code")
	secretFile := filepath.Join(w.Dir, "batch.secret")
	w.cpctl("client", "create", "batch", "-t", "acme", "--grant-type", "client_credentials", "--scope", "api", "--secret-out", secretFile)
	w.batchSecret = strings.TrimSpace(readFile(t, secretFile))
	w.mirrorToken = w.MirrorToken("provider", "--all-tenants", "--signing-keys")
	return w
}

func (w *world) cpctl(args ...string) { w.t.Helper(); w.Must(w.Servers(0), args...) }

func (w *world) setLogin(fields string) {
	w.t.Helper()
	w.cpctl("tenant", "update", "acme", "--set", "login=null")
	w.cpctl("tenant", "update", "acme", "--set", `login={"upstream": "corp", `+fields+`}`, "--wait")
}

func (w *world) writeUpstreams(fields string) {
	w.upstreams = writeFile(w.t, w.Dir, "upstreams.yaml",
		fmt.Sprintf("corp: {issuer: %q, client_id: cpctl, client_secret: {file: corp.secret}, scopes: [email, groups], %s}\n", w.sso.URL, fields))
}

// writeRecheck gives the upstream the field recheck, and the scope for a refresh token.
func (w *world) writeRecheck(interval string) {
	w.writeUpstreams("tenants: [acme], recheck: " + interval)
	writeFile(w.t, w.Dir, "upstreams.yaml", strings.Replace(readFile(w.t, w.upstreams), "groups]", "groups, offline_access]", 1))
}

// newMirror starts a mirror, and returns the flags of a provider that reads its files.
func (w *world) newMirror() (flags []string) {
	w.mirrors++
	keys := filepath.Join(w.Dir, fmt.Sprint("keys", w.mirrors))
	m := w.StartMirror(fmt.Sprint("mirror", w.mirrors), w.mirrorToken, "--keys-dir", keys)
	return []string{"--data-dir", m.Dir, "--keys-dir", keys, "--upstreams", w.upstreams}
}

func providerCommand(flags ...string) *exec.Cmd {
	cmd := exec.Command(live.Self(), flags...)
	cmd.Args[0], cmd.Env = asprovider.Name, []string{"GORACE=atexit_sleep_ms=0"} // otherwise -race adds a second to each exit
	return cmd
}

// replica is a running cpctl-provider.
type replica struct {
	*providertest.Process
	t            testing.TB
	url, monitor string
	logFile      string
	transport    http.RoundTripper
}

func startReplica(t testing.TB, flags ...string) *replica {
	t.Helper()
	return startProgram(t, live.Self(), flags...)
}

// startProgram is startReplica for the cpctl-provider of any version.
func startProgram(t testing.TB, program string, flags ...string) *replica {
	t.Helper()
	p := &replica{t: t, monitor: live.ReserveAddress(t), logFile: filepath.Join(t.TempDir(), "log"), transport: http.DefaultTransport}
	log, err := os.Create(p.logFile)
	must(t, err)
	defer log.Close()
	cmd := providerCommand(append(flags, "--listen", "127.0.0.1:0", "--http", p.monitor)...)
	cmd.Path, cmd.Stderr = program, log
	t.Cleanup(func() {
		text := readFile(t, p.logFile)
		if strings.Contains(text, "WARNING: DATA RACE") { // a killed process cannot report it in its exit code
			t.Error("the provider has a data race")
		}
		if t.Failed() {
			t.Log(text)
		}
	})
	p.Process = providertest.Start(t, cmd)
	p.url = p.Next("ready")
	return p
}

// RoundTrip sends requests for the issuer's host to the replica, as a load balancer would.
func (p *replica) RoundTrip(r *http.Request) (*http.Response, error) {
	if !strings.HasSuffix(r.URL.Host, ".test") {
		return p.transport.RoundTrip(r)
	}
	routed := r.Clone(r.Context())
	routed.Host = r.URL.Host
	routed.URL.Scheme, routed.URL.Host, _ = strings.Cut(p.url, "://")
	response, err := p.transport.RoundTrip(routed)
	if err == nil {
		response.Request = r
	}
	return response, err
}

// wantLog waits for a log line that contains all the parts.
func (p *replica) wantLog(t testing.TB, parts ...string) {
	t.Helper()
	poll.Until(t, 30*time.Second, fmt.Sprintf("the log has a line with %q", parts), func() bool {
		for line := range strings.Lines(readFile(t, p.logFile)) {
			if containsAll(line, parts) {
				return true
			}
		}
		return false
	})
}

func containsAll(text string, parts []string) bool {
	for _, part := range parts {
		if !strings.Contains(text, part) {
			return false
		}
	}
	return true
}

// page is a response. For a redirect that was not followed, address is its target.
type page struct {
	t             testing.TB
	status        int
	address, text string
}

// want checks the status, and that the address or the text contains each of the parts.
func (p page) want(status int, parts ...string) page {
	p.t.Helper()
	if p.status != status || !containsAll(p.address+"\n"+p.text, parts) {
		_, body, isHTML := strings.Cut(p.text, "</style>")
		if !isHTML {
			body = p.text
		}
		p.t.Fatalf("want %d with %q, got %d at %s\n%s", status, parts, p.status, p.address, body)
	}
	return p
}

func (p page) parameter(name string) string {
	address, _ := url.Parse(p.address)
	return address.Query().Get(name)
}

// field returns a string from a JSON response.
func (p page) field(name string) string {
	var fields map[string]any
	json.Unmarshal([]byte(p.text), &fields)
	value, _ := fields[name].(string)
	return value
}

// user is a browser, together with the application that it logs in to. It follows redirects within the issuer.
type user struct {
	*http.Client
	t        testing.TB
	verifier string
}

func newUser(t testing.TB, via http.RoundTripper) *user {
	jar, _ := cookiejar.New(nil)
	return &user{t: t, verifier: oauth2.GenerateVerifier(), Client: &http.Client{
		Jar: jar, Transport: via,
		CheckRedirect: func(next *http.Request, _ []*http.Request) error {
			if next.URL.Host != "id.acme.test" {
				return http.ErrUseLastResponse
			}
			return nil
		},
	}}
}

func (u *user) read(response *http.Response, err error) page {
	u.t.Helper()
	must(u.t, err)
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	must(u.t, err)
	p := page{u.t, response.StatusCode, response.Request.URL.String(), string(text)}
	if target := response.Header.Get("Location"); target != "" {
		p.address = target
	}
	return p
}

func (u *user) get(address string) page { u.t.Helper(); return u.read(u.Get(address)) }

// post sends a form with the given names and values.
func (u *user) post(address string, pairs ...string) page {
	u.t.Helper()
	form := url.Values{}
	for i := 0; i < len(pairs); i += 2 {
		form.Set(pairs[i], pairs[i+1])
	}
	return u.read(u.PostForm(address, form))
}

// authorize starts a login to the client app, with more parameters in query.
func (u *user) authorize(query string) page {
	u.t.Helper()
	request := url.Values{
		"client_id": {"app"}, "redirect_uri": {appCallback}, "response_type": {"code"}, "scope": {"api"},
		"code_challenge": {oauth2.S256ChallengeFromVerifier(u.verifier)}, "code_challenge_method": {"S256"},
	}
	more, _ := url.ParseQuery(query)
	maps.Copy(request, more)
	return u.get(issuer + "/authorize?" + request.Encode())
}

// approve approves the consent page, and returns the authorization code.
func (u *user) approve(consent page) string {
	u.t.Helper()
	return u.post(consent.want(http.StatusOK, "Allow access?").address, "answer", "yes").want(http.StatusSeeOther, appCallback, "code=").parameter("code")
}

func (u *user) redeem(code string) page {
	u.t.Helper()
	return u.post(issuer+"/oauth/token", "grant_type", "authorization_code", "client_id", "app", "code", code, "code_verifier", u.verifier, "redirect_uri", appCallback)
}

// logIn runs a whole login, and returns the token response.
func (u *user) logIn(sso *fakeSSO, l ssoLogin) page {
	u.t.Helper()
	return u.redeem(u.approve(u.get(sso.authenticate(u.authorize(""), l)))).want(http.StatusOK)
}

func (u *user) refresh(tokens page) page {
	u.t.Helper()
	return u.post(issuer+"/oauth/token", "grant_type", "refresh_token", "client_id", "app", "refresh_token", tokens.field("refresh_token"))
}

// asBatch sends a form with the credentials of the client batch.
func (u *user) asBatch(secret, path string, pairs ...string) page {
	u.t.Helper()
	return u.post(strings.Replace(issuer, "://", "://batch:"+secret+"@", 1)+path, pairs...)
}

func (u *user) machineToken(secret string) page {
	u.t.Helper()
	return u.asBatch(secret, "/oauth/token", "grant_type", "client_credentials")
}

// payload returns the claims of a JWT as JSON.
func payload(t testing.TB, token string) page {
	t.Helper()
	parts := strings.Split(token, ".")
	if len(parts) != 3 {
		t.Fatalf("%q is not a JWT", token)
	}
	text, err := base64.RawURLEncoding.DecodeString(parts[1])
	must(t, err)
	return page{t: t, status: http.StatusOK, text: string(text)}
}
