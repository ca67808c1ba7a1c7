//go:build integration && linux

package main

import (
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/long"
	"github.com/cpctl/cpctl/test/support/providertest"
	"github.com/cpctl/cpctl/test/support/redistest"
)

const (
	// mcpPrograms is the directory of an MCP server and clients that use the official SDKs.
	mcpPrograms = "../../test/support/providertest/testdata/mcp"
	// mcpCallback is the clients' redirect URI. Nothing connects to it.
	mcpCallback = "http://127.0.0.1:33418/callback"
)

// TestOfficialMCPSDKsWorkWithTheProvider runs the official MCP SDKs against the deployment that the manual describes: nginx, three
// nodes, a mirror, two replicas of the provider, and Redis.
func TestOfficialMCPSDKsWorkWithTheProvider(t *testing.T) {
	long.Test(t) // it installs npm packages and builds the MCP programs
	t.Parallel()
	d := startDeployment(t)
	goSDK := filepath.Join(t.TempDir(), "mcp")
	goCommand(t, mcpPrograms, nil, "build", "-buildvcs=false", "-o", goSDK, ".")
	startServer := func() string {
		return d.start(t, goSDK, "server", d.issuer, filepath.Join(d.Dir, "mcp-server.secret")).Next("ready")
	}
	server, otherServer := startServer(), startServer()

	var recipes []string
	for _, step := range providertest.ManualSteps(t, "tokens/2-people-and-mcp.md", "Protect an MCP server") {
		if strings.HasPrefix(step.Command, "cpctl scope ") || strings.HasPrefix(step.Command, "cpctl tenant ") {
			recipes = append(recipes, step.Command)
		}
	}
	recipes = append(recipes, providertest.ManualBlocks(t, "tokens/provider.md", "More MCP settings", "sh")...)
	d.shell(t, strings.ReplaceAll(strings.Join(recipes, "\n"), "https://mcp.acme.example/mcp", server))
	d.Must(d.Servers(0), "tenant", "update", "acme", "--add", `resources={"uri": "`+otherServer+`", "introspection_client": "mcp-server"}`, "--wait")

	// logInAndRefresh kills a replica between a client's first tool call and its refreshes. It calls
	// expire to make the client refresh.
	logInAndRefresh := func(t *testing.T, program []string, config map[string]any, wantID string, expire func(*visitor, []accessToken)) {
		replicas := d.startProvider(t)
		client := d.start(t, append(slices.Clone(program), server, toJSON(t, config))...)
		v := d.newVisitor(t)
		v.logInForMCP(client, server)
		tokens := callTool(t, client)
		token := tokens[0]
		if !slices.Equal(token.Audience, jwt.Audience{server}) {
			t.Fatalf("audience = %v, want only %s", token.Audience, server)
		}
		if token.Subject != "anna" {
			t.Fatalf("subject = %q, want anna", token.Subject)
		}
		if !strings.HasPrefix(token.ClientID, wantID) {
			t.Fatalf("client ID = %q, want the prefix %q", token.ClientID, wantID)
		}

		replicas[0].Kill()
		for range 2 { // the second refresh uses the rotated token
			expire(v, tokens)
			previous := tokens[0]
			tokens = callTool(t, client)
			next := tokens[0]
			if next.ID == previous.ID {
				t.Fatalf("the refreshed token has the ID %q again, want a new one", next.ID)
			}
			if !slices.Equal(next.Audience, token.Audience) {
				t.Fatalf("audience after a refresh = %v, want %v", next.Audience, token.Audience)
			}
			if next.Subject != token.Subject {
				t.Fatalf("subject after a refresh = %q, want %q", next.Subject, token.Subject)
			}
		}
	}
	public, confidential := map[string]any{"metadata": clientMetadata("none")}, map[string]any{"metadata": clientMetadata("client_secret_basic")}
	document := map[string]any{"metadata": clientMetadata("none"), "documentURL": d.documents.URL + "/client.json"}

	t.Run("Go", func(t *testing.T) {
		program := []string{goSDK, "client"}
		expire := func(*visitor, []accessToken) {} // this SDK refreshes before every request; see accessTokenTTL
		t.Run("registration", func(t *testing.T) { logInAndRefresh(t, program, public, "reg-", expire) })
		t.Run("registration with a secret", func(t *testing.T) { logInAndRefresh(t, program, confidential, "", expire) })
		t.Run("metadata document", func(t *testing.T) { logInAndRefresh(t, program, document, d.documents.URL, expire) })
		t.Run("created by an operator", func(t *testing.T) {
			config := map[string]any{"metadata": clientMetadata(""), "clientID": "agent", "secretFile": filepath.Join(d.Dir, "agent.secret")}
			logInAndRefresh(t, program, config, "agent", expire)
		})
	})

	t.Run("TypeScript", func(t *testing.T) {
		program := []string{"node", filepath.Join(providertest.InstallNPM(t, mcpPrograms), "client.mjs")}
		revoke := func(v *visitor, tokens []accessToken) { // this SDK refreshes when the server rejects its token
			for _, token := range tokens {
				form := url.Values{"token": {token.text}, "client_id": {token.ClientID}}
				if p := v.result(v.client.PostForm(d.issuer+"/revoke", form)); p.status != http.StatusOK {
					v.t.Fatalf("revocation failed: %+v", p)
				}
			}
		}
		t.Run("registration", func(t *testing.T) { logInAndRefresh(t, program, public, "reg-", revoke) })
		t.Run("metadata document", func(t *testing.T) { logInAndRefresh(t, program, document, d.documents.URL, revoke) })
	})

	t.Run("lagging mirror", func(t *testing.T) {
		d.startProvider(t)
		v := d.newVisitor(t)
		d.mirror.Pause()
		defer d.mirror.Resume()
		address := d.start(t, goSDK, "client", server, toJSON(t, confidential)).Next("open") // the client prints this URL after it has registered
		pid := d.mirror.PID()
		defer time.AfterFunc(200*time.Millisecond, func() { syscall.Kill(pid, syscall.SIGCONT) }).Stop()
		v.want(v.get(address), "Your name")

		v.want(v.authorize(d.issuer, "client_id=unknown"), "This application is not registered")
	})

	t.Run("other resources", func(t *testing.T) {
		d.startProvider(t)
		v := d.newVisitor(t)
		client := d.start(t, goSDK, "client", otherServer, toJSON(t, public))
		v.logInForMCP(client, otherServer)
		request, _ := http.NewRequest(http.MethodPost, server, nil)
		request.Header.Set("Authorization", "Bearer "+callTool(t, client)[0].text)
		if p := v.result(v.client.Do(request)); p.status != http.StatusUnauthorized || !strings.Contains(p.text, "expected audience") {
			t.Errorf("a token for another server got %+v", p)
		}

		unlisted := d.start(t, goSDK, "client", startServer(), toJSON(t, public))
		v.want(v.get(unlisted.Next("open")), mcpCallback, "error=invalid_target")
	})
}

// clientMetadata returns what a client registers or publishes.
func clientMetadata(authMethod string) map[string]any {
	return map[string]any{
		"client_name": "Agent", "redirect_uris": []string{mcpCallback}, "token_endpoint_auth_method": authMethod,
		"grant_types": []string{"authorization_code", "refresh_token"}, "response_types": []string{"code"},
	}
}

// logInForMCP opens the URL that the client prints, logs in, and passes the result to the client.
func (v *visitor) logInForMCP(client *providertest.Process, server string) {
	v.t.Helper()
	form := v.want(v.get(client.Next("open")), "Your name")
	consent := v.want(v.submit(form, "name", "anna"), "Run the tools of the Acme MCP server.", server)
	fmt.Fprintln(client.Input, v.want(v.submit(consent, "answer", "yes"), mcpCallback, "code=").address)
}

// accessToken is a token that the MCP server has accepted.
type accessToken struct {
	jwt.Claims
	ClientID string `json:"client_id"`
	text     string
}

// callTool makes the client call the server's tool, and returns the token of each parallel call. It
// fails if the client needs another login.
func callTool(t *testing.T, client *providertest.Process) (tokens []accessToken) {
	t.Helper()
	fmt.Fprintln(client.Input, "call")
	for text := range strings.SplitSeq(client.Next("result"), " ") {
		token := accessToken{text: text}
		parsed, err := jwt.ParseSigned(text, []jose.SignatureAlgorithm{jose.ES256})
		if err == nil {
			err = parsed.UnsafeClaimsWithoutVerification(&token)
		}
		if err != nil {
			t.Fatal(err)
		}
		tokens = append(tokens, token)
	}
	return tokens
}

// accessTokenTTL is the time before a token's expiry at which the Go SDK refreshes it. The SDK
// therefore refreshes before every request.
const accessTokenTTL = "10s"

// deployment is a cluster with the tenant acme, a mirror and Redis.
type deployment struct {
	*live.Cluster
	mirror       *live.Mirror
	nginx        string // path of the program
	address      string // the address on which nginx listens
	issuer       string
	replicaFlags []string

	// documents serves a Client ID Metadata Document. nginx uses the same certificate.
	documents         *httptest.Server
	certFile, keyFile string
}

func startDeployment(t *testing.T) *deployment {
	nginx, err := exec.LookPath("nginx")
	if err != nil || exec.Command(nginx, "-v").Run() != nil { // an unpacked package may lack its libraries
		t.Skip("nginx is not installed")
	}
	redis := redistest.Start(t)
	d := &deployment{Cluster: live.Found(t, 3, "--public", "127.0.0.1:0", "--public-proxy", "127.0.0.1"), nginx: nginx}

	d.documents = httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		document := clientMetadata("none")
		document["client_id"] = "https://" + r.Host + r.URL.Path
		w.Header().Set("Content-Type", "application/json")
		json.NewEncoder(w).Encode(document)
	}))
	t.Cleanup(d.documents.Close)
	key, err := x509.MarshalPKCS8PrivateKey(d.documents.TLS.Certificates[0].PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	d.certFile, d.keyFile = filepath.Join(d.Dir, "tls.crt"), filepath.Join(d.Dir, "tls.key")
	createFile(t, d.certFile, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: d.documents.Certificate().Raw})))
	createFile(t, d.keyFile, string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})))

	d.address = live.ReserveAddress(t)
	d.issuer = "https://" + d.address + "/t/acme"
	d.Must(d.Servers(0), "tenant", "create", "acme", "--issuer", d.issuer, "--set", "key_policy.alg=ES256", "--set", "token_policy.access_token_ttl="+accessTokenTTL)
	d.Must(d.Servers(0), "key", "rotate", "-t", "acme")
	keysDir, secretKeyFile := filepath.Join(d.Dir, "keys"), filepath.Join(d.Dir, "secret.key")
	d.mirror = d.StartMirror("mirror", d.MirrorToken("login", "-t", "acme", "--signing-keys"), "--keys-dir", keysDir)

	createFile(t, secretKeyFile, strings.Repeat("a1", 32))
	d.replicaFlags = []string{"-listen", "127.0.0.1:0", "-data-dir", d.mirror.Dir, "-keys-dir", keysDir, "-redis", redis.URL,
		"-secret-key-file", secretKeyFile, "-allow-network", "127.0.0.1/32", "-ca-file", d.certFile}
	for _, name := range []string{"cpctl", "example"} { // the test binary acts as the program whose name it is run under
		if err := os.Symlink(live.Self(), filepath.Join(d.Dir, name)); err != nil {
			t.Fatal(err)
		}
	}
	return d
}

// startProvider starts two replicas, and nginx with the manual's configuration.
func (d *deployment) startProvider(t *testing.T) (replicas []*providertest.Process) {
	t.Helper()
	snippet := fileText(t, providertest.Repository(t)+"/packaging/proxies/nginx-registration.conf")
	for i, n := range d.Nodes {
		snippet = strings.ReplaceAll(snippet, fmt.Sprintf("10.0.0.%d:7790", i+1), n.HTTP("public HTTP"))
	}
	for i := range 2 {
		replica := d.start(t, append([]string{filepath.Join(d.Dir, "example")}, d.replicaFlags...)...)
		snippet = strings.ReplaceAll(snippet, fmt.Sprintf("10.0.1.%d:8080", i+1), strings.TrimPrefix(replica.Next("ready"), "http://"))
		replicas = append(replicas, replica)
	}
	for _, address := range regexp.MustCompile(`server (\S+:\d+)`).FindAllStringSubmatch(snippet, -1) {
		if !strings.HasPrefix(address[1], "127.0.0.1:") {
			t.Fatalf("the manual has a new address: %s", address[1])
		}
	}

	dir := t.TempDir()
	upstreams, server, _ := strings.Cut(snippet, "\n\n")
	config := fmt.Sprintf("daemon off; master_process off; pid %s/pid; error_log stderr; events {}\nhttp {\naccess_log off;\n", dir)
	for _, kind := range []string{"client_body", "proxy", "fastcgi", "uwsgi", "scgi"} {
		config += fmt.Sprintf("%s_temp_path %s/%[1]s;\n", kind, dir)
	}
	config += fmt.Sprintf("%s\nserver {\nlisten %s ssl; ssl_certificate %s; ssl_certificate_key %s;\n%s}\n}\n", upstreams, d.address, d.certFile, d.keyFile, server)
	createFile(t, filepath.Join(dir, "nginx.conf"), config)
	d.start(t, d.nginx, "-e", "stderr", "-c", filepath.Join(dir, "nginx.conf"))
	poll.Until(t, live.Patience, "nginx listens", func() bool {
		conn, err := net.Dial("tcp", d.address)
		if err == nil {
			conn.Close()
		}
		return err == nil
	})
	return replicas
}

func (d *deployment) newVisitor(t *testing.T) *visitor {
	v := (&replicaPair{base: "https://" + d.address, issuer: d.issuer}).newVisitor(t)
	v.client.Transport = d.documents.Client().Transport
	return v
}

// shell runs commands from the manual.
func (d *deployment) shell(t *testing.T, script string) {
	t.Helper()
	shell := exec.Command("sh", "-ec", script)
	shell.Dir = d.Dir
	shell.Env = live.Environ(d.Dir, "PATH="+d.Dir+":"+os.Getenv("PATH"), "CPCTL_SERVER="+d.Servers(0), "CPCTL_TIMEOUT=2m")
	if out, err := shell.CombinedOutput(); err != nil {
		t.Fatalf("the script failed: %v\n%s", err, out)
	}
}

// start starts a program that trusts the deployment's certificate.
func (d *deployment) start(t *testing.T, command ...string) *providertest.Process {
	t.Helper()
	cmd := exec.Command(command[0], command[1:]...)
	cmd.Env = []string{"SSL_CERT_FILE=" + d.certFile, "NODE_EXTRA_CA_CERTS=" + d.certFile, "LD_LIBRARY_PATH=" + os.Getenv("LD_LIBRARY_PATH")}
	return providertest.Start(t, cmd)
}

func toJSON(t *testing.T, value any) string {
	t.Helper()
	text, err := json.Marshal(value)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
