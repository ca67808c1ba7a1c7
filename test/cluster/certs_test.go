//go:build integration

package cluster

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/internal/files/config"
	messages "github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/rpc"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/load"
)

// With a certificate lifetime of 12 seconds, every node renews several times
// without a restart, and no acknowledged write is lost.
func TestNodeCertificatesRenewUnderLoad(t *testing.T) {
	t.Parallel()
	rounds := 4
	if testing.Short() {
		rounds = 2
	}
	c := found(t, 3, "--cert-ttl", "12s")
	c.Must(c.Servers(0), "tenant", "create", "acme")
	pids := map[string]int{}
	first := map[string]tls.Certificate{}
	for _, n := range c.Nodes {
		pids[n.Name] = n.PID()
		pair, err := tls.LoadX509KeyPair(filepath.Join(n.Dir, "tls", "node.crt"), filepath.Join(n.Dir, "tls", "node.key"))
		if err != nil {
			t.Fatal(err)
		}
		first[n.Name] = pair
	}

	w := load.NewWriters(t, load.Open(t, c.Cluster))
	for i, n := range c.Nodes {
		w.Go(load.Writer{Name: "beside " + n.Name, Client: rpc.NewClient(rpc.Options{Servers: []string{n.Server()}}), Only: n,
			Pace: 20 * time.Millisecond, // limits the CPU load
			Next: func(k int) *mutation.Request {
				id, patch := live.Flooded("acme", i*100_000+k)
				return &mutation.Request{Op: mutation.OpClientCreate, Tenant: "acme", Name: id, Patch: patch}
			}})
	}
	poll.Until(t, live.Patience, fmt.Sprintf("every node has renewed %d times", rounds), func() bool {
		select {
		case <-w.Failed():
			t.FailNow()
		default:
		}
		for _, n := range c.Nodes {
			if len(c.certs(n.Name)) <= rounds {
				return false
			}
		}
		return true
	})
	w.Stop()
	w.Check(t, c.Cluster)
	acknowledged, _ := w.Acknowledged()
	t.Logf("%d writes were acknowledged during %d renewals of each of %d nodes", acknowledged, rounds, len(c.Nodes))

	for _, n := range c.Nodes {
		if n.PID() != pids[n.Name] || !n.Running() {
			t.Errorf("node %s was restarted", n.Name)
		}
		if log, _ := os.ReadFile(n.Log); strings.Contains(string(log), "had expired") {
			t.Errorf("the certificate of %s was not renewed in time\n%s", n.Name, n.LogTail())
		}
		// Each node presents its newest certificate, and its first one is rejected
		// as expired.
		all := c.certs(n.Name)
		poll.Until(t, live.Patience, n.Name+" shows its newest certificate", func() bool {
			conn, err := tls.Dial("tcp", c.address(n), &tls.Config{NextProtos: []string{"cpctl-enrol/1"}, InsecureSkipVerify: true})
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			id, err := pki.IdentityOf(conn.ConnectionState().PeerCertificates[0])
			all = c.certs(n.Name)
			return err == nil && id.Serial == all[len(all)-1].Serial
		})
		for _, i := range all {
			if i.Line != all[0].Line || i.Revoked {
				t.Errorf("%+v is not of the line of %+v", i, all[0])
			}
		}
		old := first[n.Name]
		err := probe(t, c.address(c.Leader()), &tls.Config{NextProtos: []string{live.ProtocolRPC}, InsecureSkipVerify: true,
			GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &old, nil }}, mustFrame(t, "Peer.Progress"))
		if assert.Error(t, err, "the first certificate of %s, twelve seconds long, has expired", n.Name) {
			assert.Regexp(t, "expired certificate|reset", err.Error(), "the first certificate of %s", n.Name)
		}
	}
	r := c.Cpctl(c.Servers(0), nil, "cluster", "check")
	if r.Exit != 0 {
		t.Errorf("cluster check: exit %d\n%s%s", r.Exit, r.Stdout, r.Stderr)
	}
}

// The commands share a context, so one of them renews it, and the other picks up the result.
func TestAuditFollowAndWatchOutliveTheirCertificate(t *testing.T) {
	t.Parallel()
	const ttl = 21 * time.Second
	c := live.Found(t, 1, "--cert-ttl", ttl.String())
	n := c.Nodes[0]
	token := c.Must(n.Server(), "token", "create", "--role", "admin", "--name", "ana").Stdout
	if r, err := live.Run(c.Dir, token, "login", c.Address(n), "--token-file", "-", "--name", "prod"); err != nil || r.Exit != 0 {
		t.Fatalf("login: %v, %+v", err, r)
	}
	expiry := time.Now().Add(ttl)

	awaitAudit, awaitWatch := startFollowing(t, c.Dir, "audit --follow"), startFollowing(t, c.Dir, "watch")
	poll.Until(t, 2*ttl, "the first certificate has expired", func() bool { return time.Now().After(expiry) })
	n.Stop()
	n.Start()
	c.Must(n.Server(), "tenant", "create", "acme")
	awaitAudit("acme")
	awaitWatch("acme")
}

// The previous CA may be retired before the command's next periodic check of its context.
func TestAuditFollowOutlivesTheCAOfItsConnection(t *testing.T) {
	t.Parallel()
	c := found(t, 1)
	n := c.Nodes[0]
	save := func(ca, cert, key []byte) {
		err := config.Update(t.Context(), filepath.Join(c.Dir, "ana.yaml"), func(f *config.File) error {
			f.Put(config.Context{Name: "prod", Servers: []string{c.Address(n)}, CA: string(ca), Certificate: string(cert), Key: config.PrivateKey(key)})
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	own := c.login("admin", "ana")
	save(own.CAPEM, own.CertPEM, own.KeyPEM)
	await := startFollowing(t, c.Dir, "audit --follow --since 1h --config ana.yaml --context prod")
	await("token.create")

	c.Must(n.Server(), "cluster", "rotate-ca", "--wait")
	csr, signer, err := pki.NewCSR("ana")
	if err != nil {
		t.Fatal(err)
	}
	key, keyErr := pki.EncodeKeyPEM(signer)
	renewed, err := c.client(own, n).Renew(t.Context(), csr)
	if err := errors.Join(keyErr, err); err != nil {
		t.Fatal(err)
	}
	save(renewed.CAPEM, renewed.CertPEM, key)
	poll.Until(t, live.Patience, "the previous CA is retired", func() bool {
		r, err := live.Run(c.Dir, nil, "cluster", "rotate-ca", "--retire", "--yes", "--server", n.Server())
		return err == nil && r.Exit == 0
	})
	for _, slug := range []string{"acme", "globex"} { // a request from before the retirement may deliver the first
		c.Must(n.Server(), "tenant", "create", slug)
		await(slug)
	}
}

// startFollowing starts a command in dir. await waits until it has printed text.
func startFollowing(t *testing.T, dir, args string) (await func(text string)) {
	out, err := os.Create(filepath.Join(dir, args))
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()
	command := exec.CommandContext(t.Context(), live.Self(), strings.Fields(args)...)
	command.Dir = dir
	command.Env, command.Stdout, command.Stderr = live.Environ(dir), out, t.Output()
	if err := command.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { command.Wait() })
	return func(text string) {
		poll.Until(t, live.Patience, args+" prints "+text, func() bool {
			printed, _ := os.ReadFile(out.Name())
			return strings.Contains(string(printed), text)
		})
	}
}

// A user can renew a certificate at any node, over a connection authenticated
// with that certificate.
func TestUserCertificateRenewsAtAnyNode(t *testing.T) {
	t.Parallel()
	c := found(t, 3)
	c.Must(c.Servers(0), "tenant", "create", "acme")
	own := c.login("operator", "ana")
	ctx, cancel := context.WithTimeout(context.Background(), live.Patience)
	defer cancel()
	for _, n := range c.Nodes {
		csr, signer, err := pki.NewCSR("root")
		if err != nil {
			t.Fatal(err)
		}
		e, err := c.client(own, n).Renew(ctx, csr)
		if err != nil {
			t.Fatalf("at %s: %v", n.Name, err)
		}
		next := &pki.Credentials{CertPEM: e.CertPEM, CAPEM: e.CAPEM}
		if next.KeyPEM, err = pki.EncodeKeyPEM(signer); err != nil {
			t.Fatal(err)
		}
		if id, _, err := next.Check(); assert.NoError(t, err, "at %s", n.Name) {
			assert.Equal(t, "operator/ana", id.String(), "at %s", n.Name)
		}
		assert.Empty(t, e.ClusterKey, "%s sent the cluster key", n.Name)
		own = next
		if _, err := c.client(own, n).Get(ctx, messages.GetRequest{Kind: "tenant", Name: "acme"}); err != nil {
			t.Error(err)
		}
	}
	if got := c.certs("ana"); assert.Len(t, got, 4) {
		assert.Equal(t, messages.CertRenewed, got[0].State, "the first certificate")
		assert.Equal(t, messages.CertGood, got[3].State, "the last certificate")
		assert.Equal(t, got[0].Serial, got[3].Line, "the line of the last certificate")
	}
	csr, _, err := pki.NewCSR("root")
	if err != nil {
		t.Fatal(err)
	}
	local := rpc.NewClient(rpc.Options{Servers: []string{c.Nodes[0].Server()}})
	defer local.Close()
	if _, err := local.Renew(ctx, csr); !errors.Is(err, store.ErrInvalid) {
		t.Errorf("at the socket: %v, want invalid", err)
	}
}

// Revoking a certificate closes its idle RPC and stream connections on every
// node within a second. New connections get an error that gives the reason.
func TestRevocationClosesConnectionsWithinASecond(t *testing.T) {
	c := found(t, 3)
	ana, bob := c.login("admin", "ana"), c.login("admin", "bob")
	var theirs, others []*tls.Conn
	for _, n := range c.Nodes {
		for _, protocol := range []string{live.ProtocolRPC, live.ProtocolStream} {
			theirs = append(theirs, c.open(ana, n, protocol))
		}
		others = append(others, c.open(bob, n, live.ProtocolRPC))
	}
	id, err := ana.Identity()
	if err != nil {
		t.Fatal(err)
	}
	r := c.Must(c.Followers()[0].Server(), "cert", "revoke", id.Serial, "--yes")
	answered := time.Now()
	if want := "cert/" + id.Serial + " revoked (issued to admin/ana)\n"; string(r.Stdout) != want {
		t.Errorf("said %q, want %q", r.Stdout, want)
	}
	for _, conn := range theirs {
		conn.SetDeadline(answered.Add(live.Patience))
		if _, err := conn.Read(make([]byte, 1)); errors.Is(err, os.ErrDeadlineExceeded) {
			t.Fatal("a connection is open")
		}
	}
	took := time.Since(answered)
	t.Logf("the last of %d idle connections ended %s after the answer", len(theirs), took)
	if took > time.Second {
		t.Errorf("it took %s", took)
	}
	for _, conn := range others {
		conn.SetDeadline(time.Now().Add(50 * time.Millisecond))
		if _, err := conn.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("bob was disconnected, too: %v", err)
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), live.Patience)
	defer cancel()
	for _, n := range c.Nodes {
		_, call := c.client(ana, n).Status(ctx)
		_, stream := c.client(ana, n).Snapshot(ctx, io.Discard)
		_, upload := c.client(ana, n).Restore(ctx, strings.NewReader("no archive"), messages.RestoreRequest{})
		for what, err := range map[string]error{"a call": call, "a snapshot": stream, "a restore": upload} {
			var bye *store.Error
			assert.ErrorIs(t, err, store.ErrDenied, "%s at %s", what, n.Name)
			if assert.ErrorAs(t, err, &bye, "%s at %s", what, n.Name) {
				reason := "certificate " + id.Serial + " was revoked by unix/0"
				assert.Regexp(t, regexp.QuoteMeta(reason)+"$", bye.Message, "%s at %s", what, n.Name)
			}
		}
		if _, err := c.client(bob, n).Status(ctx); err != nil {
			t.Error(err)
		}
	}
	voter := c.certs("n2")[0].Serial
	if r := c.Cpctl(c.Servers(0), nil, "cert", "revoke", voter, "--yes"); r.Exit != 8 || !strings.Contains(r.Stderr, "cluster remove n2") {
		t.Errorf("that of a voter: exit %d\n%s", r.Exit, r.Stderr)
	}
}

// A removed node logs who removed it and exits, whether it was running or
// starts later. A node whose certificate was only revoked reports that and
// keeps running.
func TestRemovedNodeLogsReasonAndExits(t *testing.T) {
	t.Parallel()
	c := found(t, 3)
	extra := c.Add("--non-voter", "--join", c.Nodes[0].Server())
	extra.Start()
	poll.Until(t, live.Patience, "the fourth is a member", func() bool { return len(c.Status().Nodes) == 4 })
	two := c.Followers()
	runs, sleeps := two[0], two[1]
	if sleeps == extra {
		sleeps = c.Nodes[2]
	}
	if runs == extra || runs == sleeps {
		t.Fatal("followers come in order")
	}

	serial := c.certs(extra.Name)[0].Serial
	c.Must(c.Servers(0), "cert", "revoke", serial, "--yes")
	poll.Until(t, live.Patience, extra.Name+" knows that its certificate was revoked", func() bool {
		log, err := os.ReadFile(extra.Log)
		return err == nil && strings.Contains(string(log), "certificate "+serial+" was revoked by unix/0")
	})
	poll.Until(t, live.Patience, "its status says so", func() bool {
		for _, m := range c.StatusAt(extra).Nodes {
			if m.Name == extra.Name {
				return m.State == "degraded" && m.Reason == "certificate_revoked"
			}
		}
		return false
	})
	if !extra.Running() {
		t.Error("it has ended")
	}
	c.Must(c.Servers(0), "cluster", "remove", extra.Name, "--yes")
	began := time.Now()
	extra.Ends(1)
	t.Logf("a node that was revoked ended %s after it was removed", time.Since(began))

	sleeps.Kill()
	server := ""
	for _, n := range c.Nodes {
		if n.Running() && n != runs {
			server = n.Server()
		}
	}
	c.Must(server, "cluster", "remove", sleeps.Name, "--yes")
	sleeps.Start()
	began = time.Now()
	sleeps.Ends(1)
	t.Logf("a node that was away ended %s after its start", time.Since(began))
	c.Must(server, "cluster", "remove", runs.Name, "--yes")
	began = time.Now()
	runs.Ends(1)
	t.Logf("a node that ran ended %s after it was removed", time.Since(began))
	for _, n := range []*live.Node{extra, sleeps, runs} {
		if log := n.LogTail(); !strings.Contains(log, "this node was removed from the cluster") || !strings.Contains(log, "removed by unix/0") {
			t.Errorf("node %s says\n%s", n.Name, log)
		}
	}
}

// After a CA rotation, certificates and tokens of the old CA work until it is
// retired, but no longer.
func TestCARotationKeepsOldCredentialsUntilRetired(t *testing.T) {
	t.Parallel()
	c := found(t, 3)
	ana := c.login("admin", "ana")
	early, late := c.token("reader", "early"), c.token("reader", "late")
	oldCA := c.certs("ana")[0].Authority
	c.Must(c.Servers(0), "cluster", "rotate-ca", "--wait")
	poll.Until(t, live.Patience, "every node has renewed", func() bool {
		for _, n := range c.Nodes {
			// A follower that applies the switch before the leader may first get another certificate of the old CA.
			certs := c.certs(n.Name)
			if len(certs) < 2 || certs[len(certs)-1].Authority == oldCA {
				return false
			}
		}
		return true
	})
	ctx, cancel := context.WithTimeout(context.Background(), live.Patience)
	defer cancel()
	for _, n := range c.Nodes {
		if _, err := c.client(ana, n).Status(ctx); err != nil {
			t.Errorf("ana at %s: %v", n.Name, err)
		}
	}
	c.loginWith(early, "early")
	if r := c.Cpctl(c.Servers(0), nil, "cluster", "rotate-ca", "--retire"); r.Exit != 8 || !strings.Contains(r.Stderr, "admin/ana") {
		t.Errorf("retired while ana needs it: exit %d\n%s", r.Exit, r.Stderr)
	}
	csr, signer, err := pki.NewCSR("ana")
	if err != nil {
		t.Fatal(err)
	}
	e, err := c.client(ana, c.Nodes[1]).Renew(ctx, csr)
	if err != nil {
		t.Fatal(err)
	}
	next := &pki.Credentials{CertPEM: e.CertPEM, CAPEM: e.CAPEM}
	if next.KeyPEM, err = pki.EncodeKeyPEM(signer); err != nil {
		t.Fatal(err)
	}
	poll.Until(t, live.Patience, "the leader has heard that every node uses its newest", func() bool {
		return c.Cpctl(c.Servers(0), nil, "cluster", "rotate-ca", "--retire").Exit == 0
	})
	poll.Until(t, live.Patience, "the old authority is gone", func() bool {
		for _, n := range c.Nodes {
			if b, err := os.ReadFile(filepath.Join(n.Dir, "tls", "ca.crt")); err != nil || strings.Count(string(b), "BEGIN CERTIFICATE") != 1 {
				return false
			}
		}
		return true
	})
	for _, n := range c.Nodes {
		if _, err := c.client(next, n).Status(ctx); err != nil {
			t.Errorf("ana with her new certificate at %s: %v", n.Name, err)
		}
	}
	if _, err := c.tryLogin(late, "late"); !errors.Is(err, store.ErrDenied) || !strings.Contains(err.Error(), "did not present CA") {
		t.Errorf("a token of the old authority: %v, want denied", err)
	}
	newcomer := c.Add("--join", c.Nodes[0].Server())
	newcomer.Start() // it replays log entries from before the rotation
	c.Await(newcomer)
	c.Voting()
	for _, n := range c.Nodes { // the nodes can restart from their new TLS files
		n.Kill()
		n.Start()
	}
	c.Await(c.Nodes...)
	c.Must(c.Servers(0), "tenant", "create", "acme")
	c.Identical()
	if r := c.Cpctl(c.Servers(0), nil, "cluster", "check"); r.Exit != 0 {
		t.Errorf("cluster check: exit %d\n%s%s", r.Exit, r.Stdout, r.Stderr)
	}
}
