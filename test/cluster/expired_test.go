//go:build integration

package cluster

import (
	"crypto/tls"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/internal/files/config"
	"github.com/cpctl/cpctl/internal/member"
	"github.com/cpctl/cpctl/internal/node"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/rpc"
	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
)

// closesWithin reports whether the node closes an idle connection before a timeout.
func closesWithin(conn *tls.Conn, timeout time.Duration) bool {
	conn.SetDeadline(time.Now().Add(timeout))
	_, err := conn.Read(make([]byte, 1))
	return !errors.Is(err, os.ErrDeadlineExceeded)
}

func TestExpiryEndsAConnectionButNotARenewedWatchOrAudit(t *testing.T) {
	t.Parallel()
	const ttl = 21 * time.Second
	c := found(t, 1, "--cert-ttl", ttl.String())
	n := c.Nodes[0]
	token := c.Must(n.Server(), "token", "create", "--role", "admin", "--name", "ana").Stdout
	if r, err := live.Run(c.Dir, token, "login", c.Address(n), "--token-file", "-", "--name", "prod"); err != nil || r.Exit != 0 {
		t.Fatalf("login: %v, %+v", err, r)
	}
	awaitAudit, awaitWatch := startFollowing(t, c.Dir, "audit --follow"), startFollowing(t, c.Dir, "watch")

	// This certificate is not renewed, and expires after ana's first one.
	own := c.login("admin", "kim")
	cert, err := own.Leaf()
	require.NoError(t, err)
	require.True(t, closesWithin(c.open(own, n, live.ProtocolRPC), 2*ttl), "the connection has ended")
	assert.False(t, time.Now().Before(cert.NotAfter.Add(-time.Second)), "the connection has ended before its certificate")

	c.Must(n.Server(), "tenant", "create", "acme")
	awaitAudit("acme")
	awaitWatch("acme")
}

// No timer notices a step of the clock, so the connection ends when the next certificate is issued.
func TestExpiryAfterAClockStepEndsAConnectionButNotARenewedWatch(t *testing.T) {
	t.Parallel()
	c := found(t, 1)
	n := c.Nodes[0]
	n.Stop()
	n.Flags = append(n.Flags, "--cert-ttl", "1h")
	n.Start()
	c.Await(n)
	short, address := c.login("admin", "ana"), c.Address(n)
	n.Stop()

	// Only a node in this process has a clock that can jump.
	var ahead atomic.Int64
	m, err := member.Open(t.Context(), member.Options{HistoryKeep: time.Hour, HistorySize: 64 << 20, Node: node.Config{
		Dir: n.Dir, Name: n.Name, Listen: address, Log: slog.New(slog.DiscardHandler),
		Now: func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) },
	}})
	if err == nil {
		err = m.Serve(strings.TrimPrefix(n.Server(), "unix:"))
	}
	if err != nil {
		t.Fatal(err)
	}
	defer m.Close()

	save := func(own *pki.Credentials) {
		err := config.Update(t.Context(), filepath.Join(c.Dir, "ana.yaml"), func(f *config.File) error {
			f.Put(config.Context{Name: "prod", Servers: []string{address}, CA: string(own.CAPEM), Certificate: string(own.CertPEM), Key: config.PrivateKey(own.KeyPEM)})
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	renew := func(own *pki.Credentials) *pki.Credentials {
		client := rpc.NewClient(rpc.Options{Servers: []string{address}, Credentials: own})
		defer client.Close()
		csr, signer, err := pki.NewCSR("ana")
		if err != nil {
			t.Fatal(err)
		}
		key, keyErr := pki.EncodeKeyPEM(signer)
		next, err := client.Renew(t.Context(), csr)
		if err := errors.Join(keyErr, err); err != nil {
			t.Fatal(err)
		}
		return &pki.Credentials{CAPEM: next.CAPEM, CertPEM: next.CertPEM, KeyPEM: key}
	}

	save(short)
	await := startFollowing(t, c.Dir, "watch --state position --config ana.yaml --context prod")
	poll.Until(t, live.Patience, "the watch has connected", func() bool {
		_, err := os.Stat(filepath.Join(c.Dir, "position"))
		return err == nil
	})
	renewed := renew(short)
	save(renewed)
	expired, valid := c.openAt(short, address, live.ProtocolRPC), c.openAt(renewed, address, live.ProtocolRPC)

	ahead.Store(int64(2 * time.Hour))
	renew(renewed)
	if !closesWithin(expired, 30*time.Second) {
		t.Error("a connection with an expired certificate is still open")
	}
	if closesWithin(valid, 50*time.Millisecond) {
		t.Error("a connection with the renewed certificate was closed")
	}
	c.Must(n.Server(), "tenant", "create", "acme")
	await("acme")
}
