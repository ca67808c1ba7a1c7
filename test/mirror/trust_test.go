//go:build integration

package mirror

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/cpctl/cpctl/test/support/issuer"
)

func TestMirrorLogsInWithTheCurrentOIDCToken(t *testing.T) {
	t.Parallel()
	w, node := newWorld(t)
	kubernetes := issuer.New(t)
	const subject = "system:serviceaccount:prod:login"
	createTrust := func(tenants string) {
		w.run("trust create pods --role mirror --signing-keys --audience cpctl-mirror", tenants,
			"--issuer", kubernetes.URL, "--issuer-ca-file", kubernetes.CAFile, "--claim sub="+subject)
	}
	file := filepath.Join(w.Dir, "jwt")
	project := func(lifetime time.Duration) {
		jwt := kubernetes.Sign(map[string]any{"sub": subject, "aud": []string{"cpctl-mirror"}, "exp": time.Now().Add(lifetime).Unix()})
		check(t, os.WriteFile(file+".new", []byte(jwt), 0o644))
		check(t, os.Rename(file+".new", file))
	}
	key := filepath.Join(w.keysDir(), "acme.jwk")

	// The mirror waits for a valid JWT. Only one of its CA fingerprints has to match.
	createTrust("-t acme")
	project(-time.Hour)
	m := w.AddMirror("web1", file, "--trust", "pods", "--keys-dir", w.keysDir(),
		"--ca-fingerprint", "sha256:"+strings.Repeat("0", 64), "--ca-fingerprint", w.CAFingerprint(node))
	m.Start()
	m.Logs("cannot follow a member")
	project(time.Hour)
	m.Ready()
	serves(t, m, "acme", "web")
	if !exists(key) || lookup(m.Data(), "beta", "web") == nil {
		t.Error("the mirror does not have exactly the tenants and keys of its trust")
	}

	// Deleting the trust makes the mirror stop serving its files. A new trust with the same name
	// brings them back.
	w.run("trust delete pods --yes")
	until(t, "the mirror withdraws", func() bool { return withdrawn(m) && !exists(key) })
	m.Logs("the mirror's trust was deleted")
	if err := lookup(m.Data(), "acme", "web"); err == nil || !strings.Contains(err.Error(), "the trust was deleted") {
		t.Errorf("a reader gets %v", err)
	}
	createTrust("-t acme -t beta")
	serves(t, m, "beta", "web")

	// The mirror follows a CA rotation, even across a restart with the old fingerprint.
	w.run("cluster rotate-ca --wait")
	m.Logs("CA bundle has changed")
	m.Stop()
	w.run("cluster rotate-ca --retire --force --yes")
	m.Start()
	w.addClient("acme", "later")
	serves(t, m, "acme", "later")

	// A rejected JWT is not a revocation.
	m.Kill()
	project(-time.Hour)
	m.Start()
	m.Logs("cannot follow a member")
	serves(t, m, "acme", "web")

	// If the trust is replaced while the mirror is stopped, and the new one accepts the mirror, it
	// keeps serving.
	m.Kill()
	project(time.Hour)
	w.run("trust delete pods --yes")
	createTrust("-t acme")
	withdrawals := strings.Count(m.Output(), "withdrew")
	m.Start()
	w.addClient("acme", "replaced")
	serves(t, m, "acme", "replaced")
	if strings.Count(m.Output(), "withdrew") > withdrawals {
		t.Error("the mirror withdrew although the new trust admits it")
	}

	// If the new trust does not accept the mirror, the mirror stops serving.
	m.Kill()
	w.run("trust delete pods --yes")
	createTrust("-t acme --claim namespace=other")
	m.Start()
	until(t, "the excluded mirror withdraws", func() bool { return withdrawn(m) && !exists(key) })
	w.run("trust delete pods --yes")
	createTrust("-t acme")
	serves(t, m, "acme", "web")

	// A mirror also learns of a deletion that happened while it was stopped.
	m.Kill()
	w.run("trust delete pods --yes")
	project(time.Hour)
	m.Start()
	until(t, "the restarted mirror withdraws", func() bool { return withdrawn(m) && !exists(key) })
}
