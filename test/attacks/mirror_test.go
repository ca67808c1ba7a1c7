//go:build integration

package attacks

import (
	"bytes"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cpctl/cpctl/internal/base/network"
	"github.com/cpctl/cpctl/internal/rpc/mirrorwire"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/rpc"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/files"
)

// mirror returns a new mirror token and a certificate for it.
func (c *target) mirror(t *testing.T, flags ...string) (pki.Token, pki.Credentials) {
	t.Helper()
	token := c.token(t, access.Mirror, "login", flags...)
	credentials, err := mirrorwire.Admit(t.Context(), network.Dialer{}, c.at(len(c.Nodes)-1), token, nil)
	if err != nil {
		t.Fatal(err)
	}
	return token, credentials
}

func reasonOf(err error) mirrorwire.Reason {
	if goodbye, ok := errors.AsType[*mirrorwire.Goodbye](err); ok {
		return goodbye.Reason
	}
	return ""
}

func TestMirrorCertificateAllowsOnlyTheMirrorProtocol(t *testing.T) {
	t.Parallel()
	c := found(t, 1)
	_, mirror := c.mirror(t, "--all-tenants", "--signing-keys")
	admin := c.user(access.Admin, "ana", "")

	// Each request gets a response if it comes from a certificate that may use the protocol.
	csr, _, err := pki.NewCSR("x")
	if err != nil {
		t.Fatal(err)
	}
	snapshot := `{"op":"snapshot"}`
	for _, try := range []struct{ alpn, request string }{
		{live.ProtocolRPC, string(framed(1, "Cluster.Health", args(t, struct{}{}, nil)))},
		{live.ProtocolRPC, string(framed(1, "Cluster.Renew", args(t, map[string][]byte{"CSR": csr}, nil)))},
		{live.ProtocolStream, "\x00\x00\x00" + string(rune(len(snapshot))) + snapshot},
		{"http/1.1", "GET /v1/tenants HTTP/1.1\r\nHost: n1\r\n\r\n"},
		{"", "GET /v1/tenants HTTP/1.1\r\nHost: n1\r\n\r\n"},
	} {
		if err := c.exchange(t, admin, try.alpn, try.request); err != nil {
			t.Errorf("protocol %q with an admin's certificate: %v", try.alpn, err)
		}
		if err := c.exchange(t, mirror, try.alpn, try.request); !ended(err) {
			t.Errorf("protocol %q with a mirror's certificate: got %v, want the connection closed", try.alpn, err)
		}
	}
	if err := c.probe(t, mirror, raft[0]); !ended(err) {
		t.Errorf("Raft with a mirror's certificate: %v", err)
	}

	hello := string(mirrorwire.AppendHello(nil, &mirrorwire.Hello{Instance: "i"}))
	if err := c.exchange(t, mirror, mirrorwire.ALPN, hello); err != nil {
		t.Errorf("the stream with a mirror's certificate: %v", err)
	}
	if err := c.exchange(t, admin, mirrorwire.ALPN, hello); !ended(err) {
		t.Errorf("the stream with an admin's certificate: %v", err)
	}
}

// exchange sends a request to the first node, and returns nil if any response arrives.
func (c *target) exchange(t *testing.T, who pki.Credentials, alpn, request string) error {
	t.Helper()
	own, err := tls.X509KeyPair(who.CertPEM, who.KeyPEM)
	if err != nil {
		t.Fatal(err)
	}
	conn, err := tls.Dial("tcp", c.at(0), &tls.Config{InsecureSkipVerify: true, NextProtos: strings.Fields(alpn), Certificates: []tls.Certificate{own}})
	if err != nil {
		return err
	}
	defer conn.Close()
	conn.SetDeadline(time.Now().Add(live.Patience))
	if _, err := io.WriteString(conn, request); err != nil {
		return err
	}
	_, err = io.ReadFull(conn, make([]byte, 1))
	return err
}

func TestMirrorAndLoginTokensAreNotInterchangeable(t *testing.T) {
	t.Parallel()
	c := found(t, 1)
	token, _ := c.mirror(t, "-t", "acme")
	csr, _, err := pki.NewCSR("x")
	if err != nil {
		t.Fatal(err)
	}
	for _, req := range []cluster.EnrolRequest{{CSR: csr}, {CSR: csr, NodeID: "4e1b6a52-5a39-4d34-9c5e-0b8b2d1f0a11", Name: "login"}} {
		if _, err := rpc.Enrol(t.Context(), nil, []string{c.at(0)}, token, req); !errors.Is(err, store.ErrDenied) || !strings.Contains(err.Error(), "is for mirrors") {
			t.Errorf("a mirror token for node ID %q: %v", req.NodeID, err)
		}
	}

	wrongSecret := token
	wrongSecret.Secret[0] ^= 1
	for name, other := range map[string]pki.Token{"wrong secret": wrongSecret, "login token": c.token(t, access.Admin, "ana"), "join token": c.token(t, access.Node, "n2")} {
		if _, err := mirrorwire.Admit(t.Context(), network.Dialer{}, c.at(0), other, nil); reasonOf(err) != mirrorwire.UnknownToken {
			t.Errorf("Admit(%s) = %v, want the reason %v", name, err, mirrorwire.UnknownToken)
		}
	}

	otherCA := token
	otherCA.CA[0] ^= 1
	if _, err := mirrorwire.Admit(t.Context(), network.Dialer{}, c.at(0), otherCA, nil); !errors.Is(err, store.ErrDenied) {
		t.Errorf("a token that pins another CA: %v", err)
	}
}

func TestMirrorStreamOmitsOtherTenantsAndSecrets(t *testing.T) {
	t.Parallel()
	c := found(t, 2, "--audit-required")
	run := func(command string) { c.Must(c.Servers(0), strings.Fields(command)...) }
	run("key rotate --global --alg EdDSA")
	token, credentials := c.mirror(t, "-t", "acme", "--signing-keys")

	// The mirror's hello message lists tenants that its token does not cover.
	conn := c.dial(t, credentials, 1, mirrorwire.ALPN)
	conn.Write(mirrorwire.AppendHello(nil, &mirrorwire.Hello{Instance: "i", SigningKeys: true, Digests: mirrorwire.Digests{"globex": {1}, "global": {1}}}))
	var received bytes.Buffer
	decoder := mirrorwire.NewDecoder(io.TeeReader(conn, &received))
	if _, err := decoder.Welcome(); err != nil {
		t.Fatal(err)
	}

	var keys []string
	ended := make(chan error)
	go func() {
		for {
			m, err := decoder.Message()
			if err != nil {
				ended <- err
				return
			}
			conn.Write(mirrorwire.AppendAck(nil, mirrorwire.Ack{}))
			if u, ok := m.(*mirrorwire.Update); ok {
				for _, k := range u.Keys {
					for range k.Active {
						keys = append(keys, k.Tenant)
					}
				}
			}
		}
	}()
	conn.SetDeadline(time.Time{})
	run("client create ours -t acme --grant-type client_credentials")
	run("client create theirs -t globex --grant-type client_credentials")
	run("key rotate -t globex --alg EdDSA")
	run("cluster rekey")
	run("tenant delete acme --yes")
	run("tenant create acme")
	run("client create namesake -t acme --grant-type client_credentials")
	run("token revoke --yes " + token.ID)
	if err := <-ended; reasonOf(err) != mirrorwire.Revoked {
		t.Fatalf("the stream ended with %v", err)
	}

	if fmt.Sprint(keys) != "[acme]" || !bytes.Contains(received.Bytes(), []byte("clients/ours.json")) {
		t.Errorf("got the keys of %v and %d bytes, want one key of acme and its client", keys, received.Len())
	}
	forbidden := []string{"globex", "theirs", "namesake", "keys/global", "system/", "ca_key", token.Hash()}
	for _, form := range files.Encodings(c.caKey) {
		forbidden = append(forbidden, string(form))
	}
	rotated, err := os.ReadFile(filepath.Join(c.Nodes[1].Dir, "cluster.key"))
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.FieldsSeq(string(c.key.Encode()) + string(rotated)) {
		// The longest field of the JWK is the private key. Its ID is public, so the test does not
		// search for that.
		forbidden = append(forbidden, slices.MaxFunc(strings.Split(line, ":"), func(a, b string) int { return len(a) - len(b) }))
	}
	for _, text := range forbidden {
		if bytes.Contains(received.Bytes(), []byte(text)) {
			t.Errorf("the connection carried %.20q", text)
		}
	}

	// No member accepts the certificate of a revoked token.
	for n := range c.Nodes {
		if _, err := mirrorwire.Dial(t.Context(), network.Dialer{}, c.at(n), credentials, mirrorwire.Hello{Instance: "i"}); reasonOf(err) != mirrorwire.Revoked {
			t.Errorf("node %d: %v", n+1, err)
		}
	}
	if log := c.Must(c.Servers(0), "audit", "-o", "json").Stdout; bytes.Count(log, []byte(`connected and received key/acme/`)) != 2 {
		t.Errorf("want the request and the result of sending the mirror's key in the audit log:\n%s", log)
	}
}

func TestMirrorsThatAllConnectAtOnceCauseNoElection(t *testing.T) {
	const mirrors = 1000
	c := found(t, 3)
	token := c.token(t, access.Mirror, "login", "-t", "acme", "--signing-keys")
	b := c.write(t)
	before := c.Status()
	leader := c.address[before.Leader]

	credentials := make([]pki.Credentials, mirrors)
	connect := func(i int) (err error) {
		if credentials[i].CertPEM == nil {
			if credentials[i], err = mirrorwire.Admit(t.Context(), network.Dialer{}, leader, token, nil); err != nil {
				return err
			}
		}
		stream, err := mirrorwire.Dial(t.Context(), network.Dialer{}, leader, credentials[i], mirrorwire.Hello{Instance: fmt.Sprint(i), SigningKeys: true})
		if err != nil {
			return err
		}
		t.Cleanup(func() { stream.Close() })
		_, err = stream.Next()
		return err
	}

	// The second round reuses the certificates from the first, and brings the leader to 2,000
	// streams.
	for _, round := range []string{"admitted and connected", "connected"} {
		start := time.Now()
		var all sync.WaitGroup
		for i := range mirrors {
			all.Go(func() {
				if err := poll.Retry(3*time.Minute, func() error { return connect(i) }); err != nil {
					t.Error(err)
				}
			})
		}
		all.Wait()
		t.Logf("%d mirrors %s in %s", mirrors, round, time.Since(start).Round(time.Millisecond))
	}

	b.More(t, 5)
	if after := c.Status(); after.Term != before.Term {
		t.Errorf("the term went from %d to %d", before.Term, after.Term)
	}
}
