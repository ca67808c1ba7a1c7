//go:build integration && linux

package provider

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/long"
	"github.com/cpctl/cpctl/test/support/providertest"
)

// withEnvoy adds Envoy to a list of proxies if it is installed. Neither Debian nor conda-forge has it.
func withEnvoy(t *testing.T, names ...string) []string {
	if _, err := exec.LookPath("envoy"); err != nil {
		t.Log("skipped Envoy, which is not on the PATH")
		return names
	}
	return append(names, "envoy")
}

func shippedProxyFile(t *testing.T, name string) string {
	file := map[string]string{"envoy": "envoy.yaml", "traefik": "traefik.yaml", "nginx": "nginx-grpc.conf"}[name]
	return readFile(t, providertest.Repository(t)+"/packaging/proxies/"+file)
}

// startShippedProxy runs a file of packaging/proxies with other addresses, and returns a client for the proxy.
func startShippedProxy(t *testing.T, name, config string, g *gateProcess, api string) *gateProcess {
	address := live.ReserveAddress(t)
	var replacements []string
	for shipped, actual := range map[string]string{"8000": address, "8081": strings.TrimPrefix(g.url, "http://"), "3000": api} {
		host, port, _ := net.SplitHostPort(actual)
		replacements = append(replacements, "127.0.0.1:"+shipped, actual, "127.0.0.1, port_value: "+shipped, host+", port_value: "+port)
	}
	runProxy(t, name, address, strings.NewReplacer(replacements...).Replace(config))
	proxy := &gateProcess{t: t, url: "http://" + address, client: g.client}
	if name == "traefik" {
		poll.Until(t, live.Patience, "Traefik has its routes", func() bool { return proxy.send("GET", "/", "").status != http.StatusNotFound })
	}
	return proxy
}

func TestPeerProxiesProtectAnHTTPAPI(t *testing.T) {
	long.Peer(t)
	t.Parallel()
	w := newGateWorld(t)
	ben, service, admin := w.personToken("", person("ben")), w.serviceToken(), w.personToken("scope=admin", person("ida"))
	api := w.api.Listener.Addr().String()
	shared := w.startAPIs(map[string]string{"ledger": "scopes: [api]", "admin": "scopes: [admin]"}, "--listen", "127.0.0.1:0")[""]

	for _, name := range withEnvoy(t, "traefik") {
		t.Run(name, func(t *testing.T) {
			g := w.startGate(name, w.gateToken, "-t", "acme", "--resource", ledger, "--scope", "api", "--withdraw-on-stop", "--cors-origin", "https://app.test")
			config := shippedProxyFile(t, name)
			proxy := startShippedProxy(t, name, config, g, api)

			proxy.send("GET", "/mcp", "", "Origin", "https://app.test").want(http.StatusUnauthorized, "resource_metadata=", "Allow-Origin: https://app.test")
			proxy.send("GET", "/mcp", admin).want(http.StatusForbidden, "insufficient_scope")
			proxy.send("POST", "/mcp", "junk", "Content-Type", "application/grpc").lacks("POST /mcp")
			proxy.send("GET", "/.well-known/oauth-protected-resource/mcp", "").want(http.StatusOK, issuer)
			proxy.send("OPTIONS", "/mcp", "", "Access-Control-Request-Method", "POST").want(http.StatusNoContent)
			proxy.send("GET", "/mcp?a=b", ben).want(http.StatusOK, "GET /mcp?a=b", "X-Auth-Subject: corp|ben\r", "X-Auth-Email: ben@acme.test\r").lacks(ben)

			// A service has no email address that would replace the caller's.
			for _, header := range []string{"X-Auth-Subject", "X-Auth-Email", "X_Auth_Email", "X.Auth.Subject", "x.auth_email", "X-Auth-Groups"} {
				proxy.send("GET", "/mcp", service, header, "forged", "X-Author", "kept").want(http.StatusOK, "X-Auth-Subject: batch\r", "kept").lacks("forged")
			}
			proxy.send("GET", "/mcp", service, "Connection", "X-Auth-Subject").want(http.StatusOK, "X-Auth-Subject: batch\r")

			upload := proxy.request("POST", "/mcp", ben)
			upload.Body = io.NopCloser(bytes.NewReader(append(bytes.Repeat([]byte("a"), 2<<20), "end"...)))
			proxy.do(upload).want(http.StatusOK, "aend")
			proxy.open(ben).Close()
			proxy.open(ben, webSocket...).Close()

			// With --apis, the caller's path must not select the API.
			named := startShippedProxy(t, name, strings.ReplaceAll(config, "/check", "/check/ledger"), shared, api)
			named.send("GET", "/admin/x", ben).want(http.StatusOK)
			named.send("GET", "/admin/x", admin).want(http.StatusForbidden)

			leaver := w.personToken("", person(name))
			proxy.send("GET", "/mcp", leaver).want(http.StatusOK)
			w.cpctl("session", "revoke", "-t", "acme", "--claim", "sub="+name, "--yes", "--wait-all")
			proxy.send("GET", "/mcp", leaver).want(http.StatusUnauthorized, "invalid_token")
			proxy.send("GET", "/mcp", ben).want(http.StatusOK)

			g.Stop()
			proxy.send("GET", "/mcp", ben).want(map[string]int{"traefik": http.StatusInternalServerError, "envoy": http.StatusServiceUnavailable}[name])
		})
	}
}

// grpcPeer is a running testdata/grpc_peer.py.
type grpcPeer struct {
	*providertest.Process
	t *testing.T
}

func startGRPCPeer(t *testing.T, args ...string) grpcPeer {
	python := cmp.Or(os.Getenv("CPCTL_TEST_GRPC_PYTHON"), "python3")
	if out, err := exec.Command(python, "-c", "import grpc").CombinedOutput(); err != nil {
		t.Skipf("it needs Python with grpcio: %v\n%s", err, out)
	}
	return grpcPeer{providertest.Start(t, exec.Command(python, append([]string{"testdata/grpc_peer.py"}, args...)...)), t}
}

func (p grpcPeer) want(command, token string, parts ...string) (result string) {
	p.t.Helper()
	fmt.Fprintln(p.Input, command, token)
	if result = p.Next("result"); !containsAll(result, parts) {
		p.t.Errorf("%s: got %s, want %q", command, result, parts)
	}
	return result
}

// forGRPC edits a shipped file as its comments say.
func forGRPC(config string) string {
	before, commented, _ := strings.Cut(config, "# For gRPC, uncomment these lines:")
	config = before + regexp.MustCompile(`(?m)^( *)# `).ReplaceAllString(commented, "$1")
	return strings.Replace(config, "http://127.0.0.1:3000", "h2c://127.0.0.1:3000", 1)
}

func TestPeerGRPC(t *testing.T) {
	long.Peer(t)
	t.Parallel()
	w := newGateWorld(t)
	ben, service, admin := w.personToken("", person("ben")), w.serviceToken(), w.personToken("scope=admin", person("ida"))
	api := startGRPCPeer(t, "server").Next("ready")

	for _, name := range withEnvoy(t, "direct", "nginx", "traefik") {
		t.Run(name, func(t *testing.T) {
			flags := []string{"-t", "acme", "--resource", ledger, "--scope", "api", "--withdraw-on-stop"}
			if name == "direct" {
				flags = append(flags, "--to", "h2c://"+api)
			}
			g := w.startGate(name, w.gateToken, flags...)
			front := g
			if name != "direct" {
				front = startShippedProxy(t, name, forGRPC(shippedProxyFile(t, name)), g, api)
			}
			client := startGRPCPeer(t, "client", strings.TrimPrefix(front.url, "http://"))

			got := client.want("identify", service, "x-auth-subject=batch", "x-auth-type=service", "received=2000000")
			if strings.Contains(got, "forged") || strings.Contains(got, service) {
				t.Errorf("the API has received a caller's header or the token: %s", got)
			}
			client.want("fail", ben, "NOT_FOUND", "no such account")
			for range 25 { // a refusal with a body gets the wrong code only sometimes
				client.want("open", "junk", "UNAUTHENTICATED")
				client.want("open", admin, "PERMISSION_DENIED")
			}

			leaver := w.personToken("", person(name))
			client.want("open", leaver, "echoed")
			client.want("open", ben, "echoed")
			w.cpctl("session", "revoke", "-t", "acme", "--claim", "sub="+name, "--yes", "--wait-all")
			if name == "direct" { // a stream behind a subrequest stays open
				client.want("echo", leaver, "INTERNAL")
			}
			client.want("fail", leaver, "UNAUTHENTICATED")
			client.want("echo", ben, "echoed")

			if name == "direct" {
				client.Kill() // its stream would delay the stop
				g.Stop()
				return
			}
			g.Stop()
			client.want("fail", ben, map[string]string{"nginx": "UNAVAILABLE", "envoy": "UNAVAILABLE", "traefik": "UNKNOWN"}[name])
		})
	}
}

func TestPeerGRPCIsUnavailableWhenTheAPIDies(t *testing.T) {
	long.Peer(t)
	t.Parallel()
	w, api := newGateWorld(t), startGRPCPeer(t, "server")
	g := w.startGate("gate", w.gateToken, "-t", "acme", "--resource", ledger, "--to", "h2c://"+api.Next("ready"))
	client, token := startGRPCPeer(t, "client", strings.TrimPrefix(g.url, "http://")), w.serviceToken()
	client.want("open", token, "echoed")
	api.Kill()
	client.want("receive", token, "UNAVAILABLE")
}
