//go:build integration

package mirror

import (
	"bytes"
	"crypto/tls"
	"io"
	"os"
	"strings"
	"testing"

	"github.com/cpctl/cpctl/internal/base/network"
	"github.com/cpctl/cpctl/internal/rpc/mirrorwire"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/test/live"
)

func TestRevokedMirrorServesNothingEvenAfterAReboot(t *testing.T) {
	t.Parallel()
	w, n := newWorld(t)
	m := w.StartMirror("m", w.MirrorToken("login", "-t", "acme", "--signing-keys"), "--keys-dir", w.keysDir())
	wantWithdrawn := func() {
		t.Helper()
		m.Logs("deleted the keys and withdrew the files")
		until(t, "the files are withdrawn", func() bool { return withdrawn(m) })
		if err := lookup(m.Data(), "acme", "web"); err == nil || !strings.Contains(err.Error(), "withdrawn: the mirror's token was revoked; create a new one") {
			t.Errorf("the reader's error does not give the cause and the remedy: %v", err)
		}
		if exists(w.keysDir(), "acme.jwk") || exists(m.Dir, "mirror.state") {
			t.Error("the key or the copy still exists")
		}
	}
	w.revoke(m.TokenFile)
	wantWithdrawn()

	replacement := w.MirrorToken("next", "-t", "acme", "--signing-keys")
	n.Stop()
	m.Kill()
	losePublishedFiles(t, m)
	m.Start()
	wantWithdrawn()
	if strings.Contains(m.Output(), "ready:") {
		t.Error("a revoked mirror reports that it is ready")
	}

	n.Start()
	check(t, os.Rename(replacement, m.TokenFile))
	m.Ready()
	check(t, lookup(m.Data(), "acme", "web"))
	if !exists(w.keysDir(), "acme.jwk") {
		t.Error("the key is missing after a new token was supplied")
	}
}

func TestMirrorRevokedWhileStoppedStopsServingAtStartup(t *testing.T) {
	t.Parallel()
	w, _ := newWorld(t)
	m := w.StartMirror("m", w.MirrorToken("login", "-t", "acme", "--signing-keys"), "--keys-dir", w.keysDir())
	m.Stop()
	w.revoke(m.TokenFile)
	m.Start()
	until(t, "the files and the key are gone", func() bool { return withdrawn(m) && !exists(w.keysDir(), "acme.jwk") })
	m.Stop()
}

func TestRevocationOfAReplacedTokenInterruptsNothing(t *testing.T) {
	t.Parallel()
	w, n := newWorld(t)
	m := w.StartMirror("m", w.MirrorToken("old", "-A", "--signing-keys"), "--keys-dir", w.keysDir())
	old := tokenID(t, m.TokenFile)
	check(t, os.Rename(w.MirrorToken("new", "-t", "acme", "--signing-keys"), m.TokenFile))
	w.run("token revoke --yes", old)

	m.Logs(`msg=connected .* token=new`)
	m.Matches(n, "acme")
	if strings.Contains(m.Output(), "withdrew") || !exists(w.keysDir(), "acme.jwk") {
		t.Error("the mirror withdrew although it had a new token")
	}
	if exists(w.keysDir(), "beta.jwk") {
		t.Error("the key of a tenant that the new token lacks still exists")
	}
}

func TestMirrorSwitchesToANewTokenBeforeTheOldIsRevoked(t *testing.T) {
	t.Parallel()
	w, _ := newWorld(t)
	m := w.StartMirror("m", w.MirrorToken("old", "-t", "acme"))
	old := tokenID(t, m.TokenFile)

	// A token that the cluster rejects does not end the stream.
	revoked := w.MirrorToken("revoked", "-t", "acme")
	w.revoke(revoked)
	check(t, os.Rename(revoked, m.TokenFile))
	m.Logs("cannot use the new token")
	w.addClient("acme", "later")
	serves(t, m, "acme", "later")

	check(t, os.Rename(w.MirrorToken("new", "-t", "acme"), m.TokenFile))
	until(t, "only the new token is listed", func() bool {
		list := string(w.run("cluster mirrors").Stdout)
		return strings.Contains(list, tokenID(t, m.TokenFile)) && !strings.Contains(list, old)
	})
}

func TestTokenOfAnotherClusterChangesNothing(t *testing.T) {
	t.Parallel()
	w, n := newWorld(t)
	m := w.StartMirror("m", w.MirrorToken("login", "-t", "acme"))
	other, otherNode := newWorld(t)
	foreign := other.MirrorToken("login", "-t", "acme")

	fresh := w.AddMirror("fresh", foreign)
	fresh.Start()
	fresh.Logs("does not belong to the cluster that issued the token")

	m.Stop()
	m.TokenFile, m.Servers = foreign, other.Address(otherNode)
	m.Start()
	m.Logs("the token belongs to cluster .*, but this mirror has the state of cluster")
	check(t, lookup(m.Data(), "acme", "web"))
	m.Matches(n, "acme")
}

func TestCARotation(t *testing.T) {
	t.Parallel()
	w, n := newWorld(t)
	token := w.MirrorToken("login", "-t", "acme")
	on, off, late := w.StartMirror("on", token), w.StartMirror("off", token), w.StartMirror("late", token)
	off.Stop()
	late.Stop()

	w.run("cluster rotate-ca --wait")
	on.Logs("CA bundle has changed")
	off.Start()
	off.Logs("msg=connected")
	off.Stop()
	on.Stop()

	// The token pins the retired CA, so a mirror can trust the cluster only through its stored CA
	// bundle.
	w.run("cluster rotate-ca --retire --force --yes")
	w.addClient("acme", "later")
	for _, m := range []*live.Mirror{on, off} {
		m.Start()
		serves(t, m, "acme", "later")
	}

	// A mirror that missed the whole rotation keeps serving, and needs a new token.
	late.TokenFile = token + ".late"
	check(t, os.WriteFile(late.TokenFile, read(t, token), 0o600))
	late.Start()
	late.Logs("cannot follow a member")
	check(t, lookup(late.Data(), "acme", "web"))
	check(t, os.Rename(w.MirrorToken("next", "-t", "acme"), late.TokenFile))
	late.Matches(n, "acme")
}

func TestRejectedConnectionsAreAuditedOncePerToken(t *testing.T) {
	t.Parallel()
	w, n := newWorld(t)
	address := w.Address(n)
	var last pki.Token
	for name, attempts := range map[string]int{"first": 5, "second": 1} {
		var err error
		last, err = pki.ParseToken(bytes.TrimSpace(read(t, w.MirrorToken(name, "-t", "acme"))))
		check(t, err)
		for range attempts {
			credentials, err := mirrorwire.Admit(t.Context(), network.Dialer{}, address, last, nil)
			check(t, err)
			id, err := credentials.Identity()
			check(t, err)
			config, err := pki.ClientTLS(credentials, id.ClusterID, id.Generation, nil, "cpctl-rpc/1", "")
			check(t, err)
			conn, err := tls.Dial("tcp", address, config)
			check(t, err)
			io.Copy(io.Discard, conn) // read until the node closes the connection
			conn.Close()
		}
	}

	var lines int
	until(t, "both tokens are in the audit log", func() bool {
		log := w.run("audit -o json").Stdout
		lines = bytes.Count(log, []byte("may not use protocol"))
		return lines >= 2 && bytes.Contains(log, []byte("mirror/"+last.ID))
	})
	if lines != 2 {
		t.Errorf("%d audit lines for two tokens", lines)
	}
}

func TestRevokedTokenOfAnotherClusterChangesNothing(t *testing.T) {
	t.Parallel()
	w, _ := newWorld(t)
	m := w.StartMirror("m", w.MirrorToken("login", "-t", "acme"))
	m.Stop()

	other, n := newWorld(t)
	m.TokenFile, m.Servers = other.MirrorToken("login", "-t", "acme"), other.Address(n)
	other.revoke(m.TokenFile)
	m.Start()
	if got := m.Logs("the token belongs to cluster|withdrew the files"); got == "withdrew the files" {
		t.Fatal("another cluster made the mirror withdraw")
	}
	check(t, lookup(m.Data(), "acme", "web"))
}
