package main

import (
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"time"

	"github.com/cpctl/cpctl/test/bench/nodes"
)

// gateServer returns a function that starts "cpctl gate" for one API, with additional flags.
func (h *gateHost) gateServer(flags ...string) func(*subject) error {
	return func(s *subject) error {
		return h.startGate(s, "/check", append([]string{"-t", s.tenant.slug, "--resource", audience, "--scope", scope}, flags...)...)
	}
}

func (h *gateHost) startGate(s *subject, path string, flags ...string) error {
	name := fmt.Sprint("gate-", len(h.processes))
	command := []string{
		h.cluster.Binary, "gate", "--name", name, "--data-dir", filepath.Join(h.dir, name), "--server", h.member, "--token-file", h.tokenFile(),
		"--listen", "127.0.0.1:0",
	}
	return h.launchReady(s, path, nil, append(command, flags...)...)
}

// baseline returns a function that starts one of the servers of [newBaseline].
func (h *gateHost) baseline(kind string) func(*subject) error {
	return func(s *subject) error {
		self, err := os.Executable()
		if err != nil {
			return err
		}
		return h.launchReady(s, "/check", nil, self, serveCommand, kind, h.api.URL, "", "")
	}
}

// Kinds of servers that check no token.
const (
	kindEmpty       = "empty"
	kindProxy       = "proxy"
	kindPooledProxy = "pooled-proxy"
)

// newBaseline returns a handler that does nothing, or one that forwards to the API.
func newBaseline(kind, api string) (http.Handler, error) {
	if kind == kindEmpty {
		return http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}), nil
	}
	target, err := url.Parse(api)
	if err != nil {
		return nil, err
	}
	proxy := httputil.NewSingleHostReverseProxy(target)
	proxy.Transport = &http.Transport{MaxIdleConnsPerHost: 1024, DisableCompression: true} // the default keeps two connections
	if kind == kindPooledProxy {
		proxy.BufferPool = &bufferPool{sync.Pool{New: func() any { return new(buffer) }}}
	}
	return proxy, nil
}

type (
	buffer     [32 << 10]byte
	bufferPool struct{ pool sync.Pool }
)

func (p *bufferPool) Get() []byte  { return p.pool.Get().(*buffer)[:] }
func (p *bufferPool) Put(b []byte) { p.pool.Put((*buffer)(b)) }

// launchPeer starts a program with the arguments for an unused address, and waits until it listens there.
func (h *gateHost) launchPeer(s *subject, program, path string, args func(address string) []string) error {
	if _, err := exec.LookPath(program); err != nil {
		return errMissing
	}
	ports, err := freePorts()
	if err != nil {
		return err
	}
	address := fmt.Sprint("127.0.0.1:", ports[0])
	out, err := h.launch(s, []string{"ADDRESS=" + address}, append([]string{program}, args(address)...)...)
	if err != nil {
		return err
	}
	go io.Copy(io.Discard, out)
	s.tokenURL = "http://" + address + path
	for end := time.Now().Add(nodes.Patience); ; time.Sleep(20 * time.Millisecond) {
		connection, err := net.Dial("tcp", address)
		if err == nil {
			return connection.Close()
		}
		if _, exited := s.process.CPU(); exited != nil || time.Now().After(end) {
			return err
		}
	}
}

// startOAuth2Proxy starts oauth2-proxy without request logs, and without requests for the userinfo.
func (h *gateHost) startOAuth2Proxy(s *subject) error {
	s.status, s.subjectHeader = http.StatusAccepted, "X-Auth-Request-User"
	return h.launchPeer(s, *oauth2Proxy, "/oauth2/auth", func(address string) []string {
		return []string{
			"--http-address", address, "--provider", "oidc", "--oidc-issuer-url", h.issuerOf(s.tenant), "--client-id", audience, "--client-secret", secret,
			"--cookie-secret", rand.Text()[:24] + rand.Text()[:8], "--email-domain", "*", "--upstream", "static://200", "--skip-jwt-bearer-tokens",
			"--set-xauthrequest", "--skip-claims-from-profile-url", "--request-logging=false", "--auth-logging=false",
		}
	})
}

// haproxyConfig is formatted with the algorithm, the key's file and the issuer.
const haproxyConfig = `frontend check
	mode http
	bind "${ADDRESS}"
	timeout client 10m
	http-request set-var(txn.token) http_auth_bearer
	http-request set-var(txn.now) date
	http-request deny deny_status 401 unless { var(txn.token),jwt_verify(%s,"%s") -m int 1 }
	http-request deny deny_status 401 unless { var(txn.token),jwt_payload_query('$.iss') -m str %s }
	http-request deny deny_status 401 unless { var(txn.token),jwt_payload_query('$.aud[0]') -m str ` + audience + ` }
	http-request deny deny_status 401 unless { var(txn.token),jwt_payload_query('$.exp','int'),sub(txn.now) -m int gt 0 }
	http-request return status 200 hdr X-Auth-Subject %%[var(txn.token),jwt_payload_query('$.sub')] content-type text/plain string ok
`

func (h *gateHost) startHAProxy(s *subject) error {
	t := s.tenant
	key, err := x509.MarshalPKIXPublicKey(t.key.Public().Key)
	keyFile, config := filepath.Join(h.dir, t.slug+"-public.pem"), filepath.Join(h.dir, t.slug+"-haproxy.cfg")
	err = errors.Join(err,
		os.WriteFile(keyFile, pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: key}), 0o600),
		os.WriteFile(config, fmt.Appendf(nil, haproxyConfig, t.alg, keyFile, h.issuerOf(t)), 0o600),
	)
	if err != nil {
		return err
	}
	return h.launchPeer(s, *haproxy, "/check", func(string) []string { return []string{"-db", "-f", config} })
}
