//go:build integration && linux

package provider

import (
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/long"
	"github.com/cpctl/cpctl/test/support/loopback"
	"github.com/cpctl/cpctl/test/support/providertest"
)

// tap is a reverse proxy that records bearer tokens.
type tap struct {
	*httptest.Server

	mu       sync.Mutex
	last     string
	onRepeat func(token string) // runs once, before a request with the same token as the previous one is forwarded
}

func startTap(t *testing.T, address string) *tap {
	p := new(tap)
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: address})
	p.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		p.record(strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer "))
		proxy.ServeHTTP(w, r)
	}))
	t.Cleanup(p.Close)
	return p
}

func (p *tap) record(token string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.onRepeat != nil && token == p.last {
		p.onRepeat(token)
		p.onRepeat = nil
	}
	p.last = token
}

func (p *tap) lastToken() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.last
}

// rpc sends one MCP request outside a session.
func (g *gateProcess) rpc(token, method, params string, headers ...string) page {
	g.t.Helper()
	r := g.request("POST", "/mcp", token, append(headers, "Content-Type", "application/json", "Accept", "application/json, text/event-stream")...)
	r.Body = io.NopCloser(strings.NewReader(fmt.Sprintf(`{"jsonrpc": "2.0", "id": 1, "method": %q, "params": %s}`, method, params)))
	return g.do(r)
}

// The official TypeScript SDK calls examples/mcp, which the guide's commands set up, and which exchanges with openid-client.
func TestExampleMCPServerCallsAnAPIForItsUser(t *testing.T) {
	long.Test(t) // it installs npm packages
	t.Parallel()
	repository := providertest.Repository(t)
	example := providertest.InstallNPM(t, repository+"/examples/mcp")
	sdk := providertest.InstallNPM(t, repository+"/test/support/providertest/testdata/mcp") + "/client.mjs"

	w := newWorld(t, 1)
	p := startReplica(t, append(w.newMirror(), "--register-node", w.Nodes[0].HTTP("public HTTP"))...)
	w.cpctl("tenant", "update", "acme", "--set", "issuer="+p.url, "--set", "gated=true", "--set", "registration=open", "--add", "registration_scopes=api")
	dir := t.TempDir()
	must(t, os.Symlink(example, dir+"/mcp"))
	must(t, os.Symlink(live.Self(), dir+"/cpctl")) // see TestMain

	server, serverGate, apiGate := live.ReserveAddress(t), live.ReserveAddress(t), live.ReserveAddress(t)
	toServer, toAPI := startTap(t, server), startTap(t, apiGate)
	addresses := strings.NewReplacer(
		"http://127.0.0.1:3002", toServer.URL, "http://127.0.0.1:8083", toAPI.URL, "http://127.0.0.1:8080", p.url,
		"127.0.0.1:3002", server, "127.0.0.1:8082", serverGate, "127.0.0.1:3003", live.ReserveAddress(t), "127.0.0.1:8083", apiGate,
		"127.0.0.1:7700", w.Address(w.Nodes[0]), "gate.token", w.GateToken("mcp", "-t", "acme"))
	shell := func(script string) *exec.Cmd {
		cmd := exec.Command("bash", "-ec", addresses.Replace(script))
		cmd.Dir, cmd.Env = dir, live.Environ(dir, "PATH="+dir+":"+os.Getenv("PATH"), "CPCTL_SERVER="+w.Servers(0), "CPCTL_TIMEOUT=2m")
		return cmd
	}
	blocks := providertest.ManualBlocks(t, "tokens/2-people-and-mcp.md", "Call an API for the user", "sh")
	if out, err := shell(blocks[0]).CombinedOutput(); err != nil {
		t.Fatalf("the first block of the guide failed: %v\n%s", err, out)
	}
	w.cpctl("client", "update", "ledger-mcp", "-t", "acme", "--add", "audience=https://crm.acme.example", "--wait") // the server must now name its API
	for line := range strings.Lines(blocks[1]) {
		providertest.Start(t, shell("exec "+strings.TrimSuffix(line, "&\n")+"> >(tee -a output)")).Next("ready")
	}

	const list, add = `{"name": "list_entries"}`, `{"name": "add_entry", "arguments": {"text": "rent"}}`
	logIn := func(name string, groups ...string) *providertest.Process {
		c := providertest.Start(t, exec.Command("node", sdk, "http://"+serverGate+"/mcp",
			`{"metadata": {"redirect_uris": ["`+appCallback+`"], "token_endpoint_auth_method": "none", "grant_types": ["authorization_code", "refresh_token"]}}`))
		fmt.Fprintln(c.Input, approveInBrowser(t, c.Next("open"), func(u *user, address string) page {
			return u.get(w.sso.authenticate(u.get(address), person(name, groups...)))
		}))
		return c
	}
	call := func(c *providertest.Process, tool, label, want string) {
		t.Helper()
		fmt.Fprintln(c.Input, tool)
		if got := c.Next(label); got != want {
			t.Fatalf("%s returned %s, want %s", tool, got, want)
		}
	}
	atAPI := &gateProcess{t: t, url: "http://" + apiGate, client: http.DefaultClient}
	atServer := &gateProcess{t: t, url: "http://" + serverGate, client: http.DefaultClient}

	// The admin's first token expires between the gate and the server, and the client repeats the call with a new one.
	w.cpctl("tenant", "update", "acme", "--set", "token_policy.access_token_ttl=5s", "--wait")
	admin := logIn("ana", "finance")
	call(admin, list, "result", "[]")
	held := make(chan struct{})
	toServer.mu.Lock()
	toServer.onRepeat = func(token string) {
		var claims struct{ Exp int64 }
		json.Unmarshal([]byte(payload(t, token).text), &claims)
		w.cpctl("tenant", "update", "acme", "--set", "token_policy.access_token_ttl=15m", "--wait")
		time.Sleep(time.Until(time.Unix(claims.Exp+1, 0)))
		close(held)
	}
	toServer.mu.Unlock()
	poll.Until(t, live.Patience, "a call has outlasted its token", func() bool {
		call(admin, list, "result", "[]")
		select {
		case <-held:
			return true
		default:
			return false
		}
	})

	const entry = `{"text":"rent","by":"corp|ana","via":"ledger-mcp"}`
	const entries = "[" + entry + "]"
	call(admin, add, "result", entries)
	adminOwn, adminExchanged := toServer.lastToken(), toAPI.lastToken()
	reader := logIn("ben")
	call(reader, add, "error", "You may only read the ledger.")
	call(reader, list, "result", entries)
	readerClient, readerExchanged := payload(t, toServer.lastToken()).field("client_id"), toAPI.lastToken()
	atAPI.send("POST", "/entries", readerExchanged).want(http.StatusForbidden)
	atAPI.send("GET", "/entries", adminOwn).want(http.StatusUnauthorized)
	atServer.send("POST", "/mcp", adminExchanged).want(http.StatusUnauthorized)
	poll.Until(t, live.Patience, "the API's access log names the reader's client", func() bool {
		return strings.Contains(readFile(t, filepath.Join(dir, "output")), readerClient)
	})

	// The admin's exchanged token lacks a scope that the server gets back, so the API refuses it, and the server replaces it.
	w.cpctl("client", "update", "ledger-mcp", "-t", "acme", "--remove", "scopes=ledger:write", "--wait-all")
	call(admin, add, "error", "The ledger responded with 403.")
	w.cpctl("client", "update", "ledger-mcp", "-t", "acme", "--add", "scopes=ledger:write", "--wait-all")
	const twoEntries = "[" + entry + "," + entry + "]"
	call(admin, add, "result", twoEntries)

	w.cpctl("client", "update", "batch", "-t", "acme", "--add", "scopes=ledger:read", "--add", "audience=http://"+serverGate+"/mcp", "--wait-all")
	unseen := newUser(t, p).post(p.url+"/oauth/token", "grant_type", "client_credentials", "client_id", "batch", "client_secret", w.batchSecret)
	if _, err := exec.LookPath("curl"); err == nil {
		variables := fmt.Sprintf("SECRET=$(cat ledger-mcp.secret) ISSUER=%s TOKEN=%s\n", p.url, unseen.field("access_token"))
		out, err := shell(variables + providertest.ManualBlocks(t, "tokens/provider.md", "Token exchange", "sh")[0]).Output()
		if err != nil || !strings.Contains(string(out), `"scope":"ledger:read","issued_token_type"`) {
			t.Errorf("the manual's exchange returned %s, %v", out, err)
		}
	}

	// Without the provider, only a token that the server has not yet exchanged fails.
	p.Kill()
	call(reader, list, "result", twoEntries)
	atServer.rpc(unseen.field("access_token"), "tools/call", list).want(http.StatusOK, "temporarily unavailable")
	atAPI.send("GET", "/entries", adminExchanged).want(http.StatusOK)
	w.cpctl("session", "revoke", "-t", "acme", "--claim", "sub=ana", "--yes", "--wait-all")
	atServer.send("POST", "/mcp", adminOwn).want(http.StatusUnauthorized)
	atAPI.send("GET", "/entries", adminExchanged).want(http.StatusUnauthorized)
	atAPI.send("GET", "/entries", readerExchanged).want(http.StatusOK)
	w.cpctl("client", "disable", readerClient, "-t", "acme", "--wait-all") // it concerns only the first step
	atAPI.send("GET", "/entries", readerExchanged).want(http.StatusUnauthorized)
}

func TestDevGatePassesTheTokenForAnExchange(t *testing.T) {
	t.Parallel()
	api := httptest.NewServer(http.HandlerFunc(serveTestAPI))
	defer api.Close()
	const grant = "urn:ietf:params:oauth:grant-type:token-exchange"
	host := loopback.Host() // the gate needs the next port too
	const resource = "http://localhost:18081/mcp"
	dir := t.TempDir()
	manifests := writeFile(t, dir, "acme.yaml", `
{kind: tenant, slug: acme, key_policy: {alg: ES256}, oauth_policy: {grant_types_allowed: [client_credentials, "`+grant+`"]},
  resources: [{uri: "`+resource+`", introspection_client: server}]}
---
{kind: scope, tenant: acme, name: read}
---
{kind: client, tenant: acme, client_id: agent, grant_types: [client_credentials], scopes: [read], audience: ["`+resource+`"]}
---
{kind: client, tenant: acme, client_id: server, grant_types: ["`+grant+`"], scopes: [read], audience: [inner]}
`)
	d := startDev(t, devCommand(dir, "-f", manifests, "--listen", host+":18080", "--url", "http://localhost:18080",
		"--gate", api.URL+"/first", "--gate", api.URL+"/mcp"))
	d.wantLog(t, "warning: --gate", "/first is ignored")
	u, acme := newDevUser(t, d), "http://"+host+":18080/acme"
	token := u.devToken(acme, "agent", "grant_type", "client_credentials").want(http.StatusOK).field("access_token")
	g := &gateProcess{t: t, url: "http://" + host + ":18081", client: http.DefaultClient}
	g.send("GET", "/mcp", token).want(http.StatusOK, "Authorization: Bearer "+token)
	exchanged := u.devToken(acme, "server", "grant_type", grant, "subject_token", token, "subject_token_type", "urn:ietf:params:oauth:token-type:access_token")
	payload(t, exchanged.want(http.StatusOK).field("access_token")).want(http.StatusOK, `"sub":"agent"`, `"aud":["inner"]`)
}

// adjacentAddresses returns two free ports in a row, below the range from which the kernel gives ports to other tests.
func adjacentAddresses() (first, second string) {
	isFree := func(address string) bool {
		listener, err := net.Listen("tcp", address)
		return err == nil && listener.Close() == nil
	}
	for {
		port := 10_000 + rand.IntN(5000)
		if first, second = fmt.Sprint("127.0.0.1:", port), fmt.Sprint("127.0.0.1:", port+1); isFree(first) && isFree(second) {
			return first, second
		}
	}
}

func TestDevRunsTheChainOfTheExample(t *testing.T) {
	long.Test(t) // it installs npm packages
	t.Parallel()
	if _, err := exec.LookPath("jq"); err != nil {
		t.Skip(err)
	}
	dir, repository := t.TempDir(), providertest.Repository(t)
	must(t, os.Symlink(providertest.InstallNPM(t, repository+"/examples/mcp"), dir+"/mcp"))
	must(t, os.Symlink(live.Self(), dir+"/cpctl")) // see TestMain
	listen, serverGate := adjacentAddresses()
	addresses := strings.NewReplacer("127.0.0.1:8080", listen, "127.0.0.1:8081", serverGate,
		"127.0.0.1:8083", live.ReserveAddress(t), "127.0.0.1:3002", live.ReserveAddress(t), "127.0.0.1:3003", live.ReserveAddress(t))
	manifest := addresses.Replace(readFile(t, dir+"/mcp/ledger.yaml"))
	writeFile(t, dir, "mcp/ledger.yaml", manifest)
	var commands []string // the indented lines of the manifest's comment
	for line := range strings.Lines(strings.ReplaceAll(manifest, "\\\n#", "")) {
		if command, ok := strings.CutPrefix(line, "#   "); ok {
			commands = append(commands, command)
		}
	}
	d := startDev(t, devCommand(dir, append(strings.Fields(commands[0])[2:], "--listen", listen)...))

	shell := exec.Command("bash")
	shell.Dir, shell.Env = dir, live.Environ(dir, "PATH="+dir+":"+os.Getenv("PATH"), "CPCTL_TIMEOUT=2m")
	shell.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	s := &terminal{Process: providertest.Start(t, shell), t: t}
	t.Cleanup(func() { syscall.Kill(-shell.Process.Pid, syscall.SIGKILL) }) // this also ends the shell's jobs
	export := regexp.MustCompile(`export CPCTL_SERVER=.*\n`).FindString(readFile(t, d.logFile))
	for line := range strings.Lines(export + strings.Join(commands[1:], "")) {
		s.follow(providertest.Step{Command: strings.TrimSpace(line)})
	}

	u, acme := newDevUser(t, d), d.url+"/acme"
	client := u.read(u.Post(acme+"/register", "application/json",
		strings.NewReader(`{"redirect_uris": ["http://localhost:3000/callback"], "token_endpoint_auth_method": "none"}`))).field("client_id")
	code := u.post(u.authorizeAtDev(acme, client, "login_hint=ana").address, "answer", "yes").parameter("code")
	tokens := u.post(acme+"/oauth/token", "grant_type", "authorization_code", "client_id", client, "code", code, "code_verifier", u.verifier).want(http.StatusOK)
	g := &gateProcess{t: t, url: "http://" + serverGate, client: http.DefaultClient}
	g.rpc(tokens.field("access_token"), "tools/call", `{"name": "add_entry", "arguments": {"text": "rent"}}`).want(http.StatusOK, "dev|ana", "ledger-mcp")
}
