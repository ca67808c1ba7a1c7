//go:build integration

package main_test

import (
	"bufio"
	"crypto"
	"crypto/rsa"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"io"
	"math/big"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/cpctl/cpctl/cmd"
	"github.com/cpctl/cpctl/test/support/isolate"
	"github.com/cpctl/cpctl/test/support/tempdir"
)

const patience = time.Minute

// The test binary acts as cpctl when it is invoked under that name.
func TestMain(m *testing.M) {
	if filepath.Base(os.Args[0]) == "cpctl" {
		os.Exit(cmd.Main(cmd.System(), os.Args[1:]))
	}
	os.Exit(isolate.Run(m))
}

// testEnv is a directory in which a node, cpctl and the example server run.
type testEnv struct {
	t   *testing.T
	dir string
	at  string // URL of the example server
}

func newTestEnv(t *testing.T) *testEnv {
	t.Helper()
	dir := tempdir.Short(t)
	self, err := os.Executable()
	if err == nil {
		err = os.Symlink(self, filepath.Join(dir, "cpctl"))
	}
	if err != nil {
		t.Fatal(err)
	}
	return &testEnv{t: t, dir: dir}
}

func (p *testEnv) command(name string, args ...string) *exec.Cmd {
	c := exec.Command(filepath.Join(p.dir, name), args...)
	c.Dir = p.dir
	c.Env = append(os.Environ(), "CPCTL_DATA_DIR="+p.dir+"/n", "CPCTL_TENANT=acme", "CPCTL_TIMEOUT="+patience.String(), "GORACE=atexit_sleep_ms=0")
	return c
}

// cpctl runs a command that must succeed, and returns its stdout.
func (p *testEnv) cpctl(args ...string) string {
	p.t.Helper()
	out, err := p.command("cpctl", args...).Output()
	if err != nil {
		p.t.Fatalf("cpctl %s: %v\n%s", strings.Join(args, " "), err, err.(*exec.ExitError).Stderr)
	}
	return strings.TrimSpace(string(out))
}

// start runs a program until the test ends. It waits for the "ready: " line and
// returns the rest of that line.
func (p *testEnv) start(c *exec.Cmd, output func() (io.ReadCloser, error)) string {
	p.t.Helper()
	out, err := output()
	if err == nil {
		err = c.Start()
	}
	if err != nil {
		p.t.Fatal(err)
	}
	p.t.Cleanup(func() {
		c.Process.Signal(syscall.SIGTERM)
		c.Wait() // the exit code is irrelevant
	})
	hung := time.AfterFunc(patience, func() { c.Process.Kill() })
	defer hung.Stop()
	lines := bufio.NewScanner(out)
	for lines.Scan() {
		if rest, ok := strings.CutPrefix(lines.Text(), "ready: "); ok {
			go io.Copy(io.Discard, out)
			return rest
		}
	}
	p.t.Fatalf("%s is never ready", c.Args[0])
	return ""
}

// token requests a token and returns the status and the decoded response.
func (p *testEnv) token(id, secret string) (int, map[string]any) {
	p.t.Helper()
	req, err := http.NewRequest("POST", p.at+"/t/acme/token", strings.NewReader("grant_type=client_credentials"))
	if err != nil {
		p.t.Fatal(err)
	}
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	req.SetBasicAuth(url.QueryEscape(id), url.QueryEscape(secret))
	status, body := p.do(req)
	var response map[string]any
	if err := json.Unmarshal(body, &response); err != nil {
		p.t.Fatalf("decode the token response %q with status %d: %v", body, status, err)
	}
	return status, response
}

func (p *testEnv) do(req *http.Request) (int, []byte) {
	p.t.Helper()
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		p.t.Fatal(err)
	}
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	if err != nil {
		p.t.Fatal(err)
	}
	return res.StatusCode, body
}

func (p *testEnv) jwks(tenant string) (int, string) {
	p.t.Helper()
	req, err := http.NewRequest("GET", p.at+"/t/"+tenant+"/jwks.json", nil)
	if err != nil {
		p.t.Fatal(err)
	}
	status, body := p.do(req)
	return status, string(body)
}

// verified checks a token as a relying party does, against the served key set,
// and returns its kid and claims.
func (p *testEnv) verified(token string) (kid string, claims map[string]any) {
	p.t.Helper()
	part := strings.Split(token, ".")
	var header struct{ Alg, Kid string }
	p.decode(part[0], &header)
	p.decode(part[1], &claims)
	_, set := p.jwks("acme")
	var keys struct {
		Keys []struct{ Kid, Alg, N string }
	}
	if err := json.Unmarshal([]byte(set), &keys); err != nil {
		p.t.Fatal(err)
	}
	signature, err := base64.RawURLEncoding.DecodeString(part[2])
	if err != nil {
		p.t.Fatal(err)
	}
	digest := sha256.Sum256([]byte(part[0] + "." + part[1]))
	for _, k := range keys.Keys {
		n, err := base64.RawURLEncoding.DecodeString(k.N)
		if k.Kid == header.Kid && err == nil && k.Alg == header.Alg &&
			rsa.VerifyPKCS1v15(&rsa.PublicKey{N: new(big.Int).SetBytes(n), E: 65537}, crypto.SHA256, digest[:], signature) == nil {
			return header.Kid, claims
		}
	}
	p.t.Fatalf("no key of the served set verifies the token of key %s", header.Kid)
	return "", nil
}

func (p *testEnv) decode(s string, v any) {
	p.t.Helper()
	b, err := base64.RawURLEncoding.DecodeString(s)
	if err == nil {
		err = json.Unmarshal(b, v)
	}
	if err != nil {
		p.t.Fatalf("decode %s: %v", s, err)
	}
}

// The example server picks up changes from cpctl without a restart.
func TestServerPicksUpChangesWithoutRestart(t *testing.T) {
	p := newTestEnv(t)
	if out, err := exec.Command("go", "build", "-o", filepath.Join(p.dir, "authserver"), ".").CombinedOutput(); err != nil {
		t.Fatalf("go build: %v\n%s", err, out)
	}
	node := p.command("cpctl", "node", "--listen", "127.0.0.1:0")
	p.start(node, node.StdoutPipe)
	p.cpctl("tenant", "create", "acme", "--issuer", "https://id.acme.example")
	p.cpctl("client", "create", "batch", "--grant-type", "client_credentials", "--secret-out", "batch.secret")
	p.cpctl("key", "rotate")
	p.cpctl("key", "export", "--out", "acme.jwk")
	b, err := os.ReadFile(filepath.Join(p.dir, "batch.secret"))
	if err != nil {
		t.Fatal(err)
	}
	secret := strings.TrimSpace(string(b))

	example := p.command("authserver", "-data-dir", p.dir+"/n", "-listen", "127.0.0.1:0", "-key", "acme="+p.dir+"/acme.jwk")
	p.at = p.start(example, example.StderrPipe)
	status, response := p.token("batch", secret)
	if status != 200 {
		t.Fatalf("token request: status %d, want 200: %v", status, response)
	}
	old, _ := response["access_token"].(string)
	first, claims := p.verified(old)
	if claims["iss"] != "https://id.acme.example" || claims["sub"] != "batch" {
		t.Errorf("the claims are %v", claims)
	}
	for _, bad := range [][2]string{{"batch", secret + "x"}, {"batch", ""}, {"nobody", secret}, {"../batch", secret}} {
		if status, response := p.token(bad[0], bad[1]); status != 401 || response["error"] != "invalid_client" {
			t.Errorf("%v gets %d %v", bad, status, response)
		}
	}
	set, err := http.Head(p.at + "/t/acme/jwks.json")
	if err != nil || set.Header.Get("Cache-Control") != "max-age=900" {
		t.Errorf("the key set comes with %v, %v", set, err)
	}
	if status, _ := p.jwks("nobody"); status != 404 {
		t.Errorf("the key set of an unknown tenant: %d", status)
	}

	// After a rotation, the new JWKS is served immediately, and token requests keep
	// working.
	p.cpctl("key", "rotate", "--emergency", "--reason", "test")
	if status, set := p.jwks("acme"); status != 200 || set != p.cpctl("key", "jwks")+"\n" {
		t.Errorf("the key set is %d %s", status, set)
	}
	if kid, _ := p.verified(old); kid != first {
		t.Errorf("a token of key %s verifies with %s", first, kid)
	}
	status, response = p.token("batch", secret)
	if status != 200 {
		t.Fatalf("before the new key is there: %d %v", status, response)
	}
	if kid, _ := p.verified(response["access_token"].(string)); kid != first {
		t.Errorf("signed with key %s, which was not exported", kid)
	}
	p.cpctl("key", "export", "--out", "acme.jwk")
	status, response = p.token("batch", secret)
	if status != 200 {
		t.Fatalf("with the new key: %d %v", status, response)
	}
	if kid, _ := p.verified(response["access_token"].(string)); kid == first {
		t.Error("the old key still signs")
	}

	// Client and tenant changes take effect as soon as the command returns.
	p.cpctl("client", "update", "batch", "--set", "enabled=false")
	if status, _ := p.token("batch", secret); status != 401 {
		t.Errorf("a disabled client gets %d", status)
	}
	p.cpctl("client", "update", "batch", "--set", "enabled=true", "--set", "dpop_bound_access_tokens=true")
	if status, _ := p.token("batch", secret); status != 400 {
		t.Errorf("a client that requires DPoP gets %d", status)
	}
	p.cpctl("client", "update", "batch", "--set", "dpop_bound_access_tokens=false")
	p.cpctl("tenant", "update", "acme", "--state", "suspended")
	if status, _ := p.token("batch", secret); status != 401 {
		t.Errorf("a client of a suspended tenant gets %d", status)
	}
	p.cpctl("tenant", "update", "acme", "--state", "active")
	if status, _ := p.token("batch", secret); status != 200 {
		t.Errorf("a client of an active tenant gets %d", status)
	}

	// The server keeps working from the files after the node is killed.
	node.Process.Kill()
	node.Wait() // the error only reports the kill
	if status, response := p.token("batch", secret); status != 200 {
		t.Errorf("without the node: %d %v", status, response)
	}
}
