//go:build integration && linux

package provider

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"

	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/long"
	"github.com/cpctl/cpctl/test/support/providertest"
)

// These variables name virtual environments with the requirements in testdata/python.
const (
	currentVenv = "CPCTL_TEST_VENV"
	mcp1Venv    = "CPCTL_TEST_VENV_MCP1"
)

const (
	pythonPage   = "tokens/relying-parties.md"
	publicOrigin = "https://chat.acme.example"
)

// inVenv starts a command with a virtual environment on its PATH. Like env, it accepts variables before the program.
func inVenv(t *testing.T, variable string, args ...string) *providertest.Process {
	t.Helper()
	if os.Getenv(variable) == "" {
		t.Skip(variable + " is not set")
	}
	cmd := exec.Command("env", args...)
	cmd.Env = live.Environ(t.TempDir(), "PATH="+os.Getenv(variable)+"/bin:"+os.Getenv("PATH"), "PYTHONUNBUFFERED=1", "FASTMCP_CHECK_FOR_UPDATES=off")
	return providertest.Start(t, cmd)
}

// pythonWorld has an issuer on loopback, at which MCP clients can register.
type pythonWorld struct {
	*world
	t *testing.T
	p *replica
}

func newPythonWorld(t *testing.T) pythonWorld {
	w := pythonWorld{world: newWorld(t, 1), t: t}
	w.p = startReplica(t, append(w.newMirror(), "--register-node", w.Nodes[0].HTTP("public HTTP"))...)
	w.cpctl("scope", "create", "mcp:tools", "-t", "acme")
	w.cpctl("tenant", "update", "acme", "--issuer", w.p.url, "--set", "registration=open", "--add", "registration_scopes=mcp:tools")
	return w
}

func (w pythonWorld) tokenFor(resource string) string {
	w.cpctl("client", "update", "batch", "-t", "acme", "--set", `scopes=["mcp:tools"]`, "--set", `audience=["`+resource+`"]`, "--wait-all")
	return newUser(w.t, w.p).post(w.p.url+"/oauth/token", "grant_type", "client_credentials", "client_id", "batch", "client_secret", w.batchSecret).
		want(http.StatusOK).field("access_token")
}

// protect starts a gate for a server, checks that the server accepts only publicOrigin, and returns the URL for clients.
func (w pythonWorld) protect(to string, flags ...string) string {
	address := live.ReserveAddress(w.t)
	resource := "http://" + address + "/mcp"
	w.cpctl("tenant", "update", "acme", "--set", "gated=true", "--add", `resources={"uri": "`+resource+`"}`)
	g := w.startGate("gate", w.GateToken("mcp", "-t", "acme"), append(flags, "-t", "acme", "--listen", address, "--resource", resource, "--scope", "mcp:tools", "--to", to)...)
	token := w.tokenFor(resource)
	initialize := func(origin string) page {
		return g.rpc(token, "initialize", `{"protocolVersion": "2025-06-18", "capabilities": {}, "clientInfo": {"name": "test", "version": "1"}}`, "Origin", origin)
	}
	poll.Until(w.t, live.Patience, "the server has started", func() bool { return initialize(publicOrigin).status != http.StatusBadGateway })
	initialize(publicOrigin).want(http.StatusOK, "serverInfo")
	initialize("https://other.example").want(http.StatusForbidden)
	return resource
}

// approve completes the login that a client has started. The gate must encode the user's subject, corp|zoë.
func (w pythonWorld) approve(client *providertest.Process) (clientID, callback string) {
	w.t.Helper()
	login := page{address: client.Next("open")}
	return login.parameter("client_id"), approveInBrowser(w.t, login.address, func(u *user, address string) page {
		return u.get(w.sso.authenticate(u.get(address), person("zoë")))
	})
}

func (w pythonWorld) wantResult(p *providertest.Process, input, want string) {
	w.t.Helper()
	fmt.Fprintln(p.Input, input)
	if got := p.Next("result"); got != want {
		w.t.Fatalf("got %q, want %q", got, want)
	}
}

// Authlib 1.7 and later refuse a token whose header has an unknown field.
func TestPeerAuthlibAcceptsGatedTokens(t *testing.T) {
	long.Peer(t)
	w := newPythonWorld(t)
	api := inVenv(t, currentVenv, "python", "testdata/python/validate.py", w.p.url, ledger)
	plain := w.tokenFor(ledger)
	w.cpctl("tenant", "update", "acme", "--set", "gated=true", "--wait")
	gated := w.tokenFor(ledger)

	w.wantResult(api, plain, "batch")
	w.wantResult(api, gated, "batch")
	w.wantResult(api, w.tokenFor("https://other.example"), "refused")
	w.wantResult(api, gated[:strings.LastIndex(gated, ".")]+plain[strings.LastIndex(plain, "."):], "refused")
}

func TestPeerPythonSDKCallsTheExample(t *testing.T) {
	long.Peer(t)
	w := newPythonWorld(t)
	socket := filepath.Join(w.Dir, "mcp.sock")
	inVenv(t, currentVenv, "python", "../../examples/mcp-python/server.py", "--socket", socket, "--origin", publicOrigin)
	resource := w.protect("unix:"+socket, "--pass-token") // such a gate has no leeway for expired tokens
	logIn := func(venv string) *providertest.Process {
		client := inVenv(t, venv, "python", "testdata/python/sdk_client.py", resource, "person", providertest.ManualBlocks(t, pythonPage, "MCP clients", "python")[0])
		_, callback := w.approve(client)
		fmt.Fprintln(client.Input, callback)
		w.wantResult(client, "call", "corp|zoë")
		return client
	}
	logIn(currentVenv)

	t.Log("version 1 adds a slash to the audience of its assertion")
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(t, err)
	private, err := x509.MarshalPKCS8PrivateKey(key)
	must(t, err)
	public, err := json.Marshal(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: key.Public(), KeyID: "k"}}})
	must(t, err)
	w.cpctl("client", "create", "signer", "-t", "acme", "--grant-type", "client_credentials", "--scope", "mcp:tools", "--add", "audience="+resource,
		"--set", "token_endpoint_auth_method=private_key_jwt", "--set", "jwks="+string(public), "--wait-all")
	encoded := pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private})
	w.wantResult(inVenv(t, mcp1Venv, "python", "testdata/python/sdk_client.py", resource, "service", string(encoded)), "call", "signer")

	t.Log("version 1 would start another login if it used its token for too long")
	const lifetime = 20 * time.Second // the shortest with the full margin
	w.cpctl("tenant", "update", "acme", "--set", "token_policy.access_token_ttl="+lifetime.String(), "--wait-all")
	client := logIn(mcp1Venv)
	for start := time.Now(); time.Since(start) < lifetime+time.Second; time.Sleep(100 * time.Millisecond) {
		w.wantResult(client, "call", "corp|zoë")
	}
}

func TestPeerFastMCPFollowsTheManual(t *testing.T) {
	long.Peer(t)
	w := newPythonWorld(t)
	const heading = "A server with fastmcp"
	address := live.ReserveAddress(t)
	host, port, _ := net.SplitHostPort(address)
	server := writeFile(t, w.Dir, "server.py", strings.NewReplacer("127.0.0.1", host, "3000", port).Replace(providertest.ManualBlocks(t, pythonPage, heading, "python")[0]))
	inVenv(t, currentVenv, "sh", "-c", "exec env "+strings.Replace(providertest.ManualBlocks(t, pythonPage, heading, "sh")[0], "server.py", server, 1))
	resource := w.protect("http://" + address)
	logInAndCall := func(client *providertest.Process) (clientID string) {
		t.Helper()
		fmt.Fprintln(client.Input, "call")
		clientID, callback := w.approve(client)
		poll.Until(t, live.Patience, "the client has received the callback", func() bool {
			response, err := http.Get(callback)
			return err == nil && response.Body.Close() == nil
		})
		if got := client.Next("result"); got != "corp|zoë" {
			t.Fatalf("whoami returned %q", got)
		}
		return clientID
	}

	client := inVenv(t, currentVenv, "python", "testdata/python/fastmcp_client.py", resource)
	registered := logInAndCall(client)
	w.wantResult(client, "call", "corp|zoë") // with the stored credentials
	w.cpctl("client", "delete", registered, "-t", "acme", "--yes", "--wait-all")
	logInAndCall(client)

	create := strings.Replace(providertest.ManualBlocks(t, pythonPage, "MCP clients", "sh")[0], "https://mcp.acme.example/mcp", resource, 1)
	w.cpctl(append(strings.Fields(create)[1:], "--wait-all")...)
	if id := logInAndCall(inVenv(t, currentVenv, "python", "testdata/python/fastmcp_client.py", resource, "agent")); id != "agent" {
		t.Errorf("fastmcp logged in as the client %s", id)
	}
}
