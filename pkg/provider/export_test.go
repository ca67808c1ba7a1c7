package provider

import (
	"bufio"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/cpctl/cpctl/internal/base/secrethash"
	"github.com/cpctl/cpctl/pkg/reader"
)

// FakeNetwork replaces a guard's resolver and dialer, so that no test of the guard opens a socket.
// Every address serves Handler over TLS.
type FakeNetwork struct {
	Handler http.HandlerFunc
	Roots   *x509.CertPool

	certificate tls.Certificate
	mu          sync.Mutex
	hosts       map[string][]netip.Addr
	dialed      []string
}

// NewFakeNetwork returns a network in which app.test and other.test are public and internal.test is private.
func NewFakeNetwork(t *testing.T, handler http.HandlerFunc) *FakeNetwork {
	public, private, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{DNSNames: []string{"app.test", "other.test", "internal.test"}, NotAfter: time.Now().AddDate(1, 0, 0)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	if err != nil {
		t.Fatal(err)
	}
	leaf, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	n := &FakeNetwork{
		Handler: handler, Roots: x509.NewCertPool(), hosts: map[string][]netip.Addr{},
		certificate: tls.Certificate{Certificate: [][]byte{der}, PrivateKey: private},
	}
	n.Roots.AddCert(leaf)
	n.resolve("app.test", "203.0.113.1")
	n.resolve("other.test", "203.0.113.2")
	n.resolve("internal.test", "10.0.0.1")
	return n
}

func (n *FakeNetwork) resolve(host string, addresses ...string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.hosts[host] = nil
	for _, address := range addresses {
		n.hosts[host] = append(n.hosts[host], netip.MustParseAddr(address))
	}
}

// Connect makes a provider's guards use the fake network.
func (n *FakeNetwork) Connect(p *Provider) {
	p.guard.lookup, p.guard.dial = n.lookup, n.dial
	p.keyGuard.lookup, p.keyGuard.dial = n.lookup, n.dial
}

// Dialed returns the addresses of all connections so far.
func (n *FakeNetwork) Dialed() []string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Clone(n.dialed)
}

func (n *FakeNetwork) lookup(_ context.Context, _, host string) ([]netip.Addr, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.hosts[host] == nil {
		return nil, &net.DNSError{Err: "no such host", Name: host, IsNotFound: true}
	}
	return n.hosts[host], nil
}

func (n *FakeNetwork) dial(_ context.Context, _, address string) (net.Conn, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.dialed = append(n.dialed, address)
	near, far := net.Pipe()
	go func() {
		defer far.Close()
		conn := tls.Server(far, &tls.Config{Certificates: []tls.Certificate{n.certificate}, SessionTicketsDisabled: true})
		if r, err := http.ReadRequest(bufio.NewReader(conn)); err == nil {
			go io.Copy(io.Discard, far) // net.Pipe is unbuffered, so the client's close would block
			w := httptest.NewRecorder()
			n.Handler(w, r)
			res := w.Result()
			res.ContentLength = int64(w.Body.Len())
			res.Write(conn)
		}
	}()
	return near, nil
}

// BlockSlowHashes occupies every slot for slow hashes of ordinary size until release is called.
func (p *Provider) BlockSlowHashes() (release func()) {
	return p.blockHashes("", secrethash.Concurrency(hashCores()))
}

// BlockLargeHashes occupies the slot for large hashes until release is called.
func (p *Provider) BlockLargeHashes() (release func()) {
	return p.blockHashes("$argon2id$v=19$m=65536,t=3,p=4$salt$sum", 1)
}

func (p *Provider) blockHashes(hash string, slots int) (release func()) {
	entered, released := make(chan struct{}), make(chan struct{})
	for range slots {
		go p.slow.hashes.Run(context.Background(), "another tenant", hash, func() {
			entered <- struct{}{}
			<-released
		})
		<-entered
	}
	return sync.OnceFunc(func() { close(released) })
}

// WatchUseReports makes the provider queue its use reports instead of sending them.
// hasReports reports whether any are queued.
func (p *Provider) WatchUseReports() (hasReports func() bool) {
	p.uses = reader.NewReporter(&reader.Reader{}) // there is no socket, so flushing a report fails
	return func() bool { return p.uses.Flush() != nil }
}
