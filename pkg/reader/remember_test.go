package reader_test

import (
	"testing"
	"time"

	"golang.org/x/crypto/bcrypt"

	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/reader"
	"github.com/cpctl/cpctl/pkg/store"
)

const importedSecret = "chosen by a person"

// slowSecret returns a valid secret with a bcrypt hash.
func slowSecret(w *world, secret string) store.Secret {
	hash, err := bcrypt.GenerateFromPassword([]byte(secret), bcrypt.MinCost)
	w.fatal(err)
	return store.Secret{ID: "s1", State: "active", Hash: string(hash)}
}

func withSecrets(secrets ...store.Secret) func(*store.Client) {
	return func(c *store.Client) { c.Secrets = secrets }
}

// fastResult describes the result of MatchSecretFast: the ID of the match, "rejected" or "slow".
func fastResult(c *reader.Client, secret string, now time.Time) string {
	switch match, decided := c.MatchSecretFast([]byte(secret), now); {
	case match != nil:
		return match.ID
	case decided:
		return "rejected"
	}
	return "slow"
}

func TestOnlyAVerifiedSecretSkipsTheSlowHash(t *testing.T) {
	w := newWorld(t)
	w.acme()
	imported := slowSecret(w, importedSecret)
	generated := store.Secret{ID: "s2", State: "active", Hash: pki.HashSecret("generated", [16]byte{1})}
	w.client("acme", "web", 1, withSecrets(imported, generated))
	w.client("acme", "twin", 1, withSecrets(imported))
	w.client("acme", "modern", 1, withSecrets(generated))
	w.start("")
	_, client := cached(w)
	now := time.Now()
	want := func(id, secret, want string) {
		t.Helper()
		if got := fastResult(client(id), secret, now); got != want {
			t.Errorf("client %s with secret %q: got %s, want %s", id, secret, got, want)
		}
	}

	want("modern", "wrong", "rejected")
	want("web", "generated", "s2")
	want("web", importedSecret, "slow")
	if !client("web").CheckSecret([]byte(importedSecret), now) {
		t.Fatal("the secret is rejected")
	}
	for _, wrong := range []string{"", "wrong", importedSecret + " ", importedSecret[1:], imported.Hash} {
		if client("web").CheckSecret([]byte(wrong), now) {
			t.Errorf("%q is accepted", wrong)
		}
		want("web", wrong, "slow")
		want("web", importedSecret, "s1")
	}
	want("twin", importedSecret, "slow")

	edited := client("web").Secrets[0]
	edited.Hash = slowSecret(w, "another").Hash
	if edited.Check([]byte(importedSecret), now) {
		t.Error("a copy with another hash accepts the remembered secret")
	}
}

func TestCachedSecretIsDroppedOnAnyChange(t *testing.T) {
	w := newWorld(t)
	w.acme()
	w.start("")
	_, client := cached(w)
	imported, now := slowSecret(w, importedSecret), time.Now()
	revision := uint64(1)
	for _, test := range []struct {
		name    string
		change  func(*store.Client)
		publish func()
		valid   bool
	}{
		{"only the revision", func(*store.Client) {}, w.publish, true},
		{"renamed", func(c *store.Client) { c.ClientName = "Web" }, w.publish, true},
		{"recreated", func(c *store.Client) { c.UID = "another" }, w.publish, true},
		{"revoked", withSecrets(), w.publish, false},
		{"revoked by a restore", withSecrets(), w.replace, false},
		{"revoked in a large change", withSecrets(), func() { w.manyClients("acme", 200, revision); w.publish() }, false},
		{"replaced under the same ID", withSecrets(slowSecret(w, "another")), w.publish, false},
		{"disabled", func(c *store.Client) { c.Enabled = false }, w.publish, false},
		{"public", func(c *store.Client) { c.TokenEndpointAuthMethod = "none" }, w.publish, false},
	} {
		revision += 2
		w.client("acme", "web", revision, withSecrets(imported))
		w.publish()
		if !client("web").CheckSecret([]byte(importedSecret), now) || fastResult(client("web"), importedSecret, now) != "s1" {
			t.Fatalf("%s: the secret is not remembered before the change", test.name)
		}

		w.client("acme", "web", revision+1, withSecrets(imported), test.change)
		test.publish()
		if fastResult(client("web"), importedSecret, now) == "s1" {
			t.Errorf("%s: the secret is still remembered", test.name)
		}
		if got := client("web").CheckSecret([]byte(importedSecret), now); got != test.valid {
			t.Errorf("%s: CheckSecret returns %v", test.name, got)
		}
	}
}

func TestCachedSecretSurvivesUnrelatedChanges(t *testing.T) {
	w := newWorld(t)
	w.acme()
	w.client("acme", "web", 1, withSecrets(slowSecret(w, importedSecret)))
	w.start("")
	_, client := cached(w)
	web, now := client("web"), time.Now()
	if !web.CheckSecret([]byte(importedSecret), now) {
		t.Fatal("the secret is rejected")
	}

	for _, step := range []struct {
		name   string
		change func()
	}{
		{"a large change in its tenant", func() { w.manyClients("acme", 200, 2); w.publish() }},
		{"a restore", w.replace},
		{"an unfinished update", func() { w.stop(); w.mark(map[string]string{"state": `"intent"`}) }},
	} {
		step.change()
		previous := web
		if web = client("web"); web == previous {
			t.Errorf("%s: the client was not read again", step.name)
		}
		if got := fastResult(web, importedSecret, now); got != "s1" {
			t.Errorf("%s: got %s, want s1", step.name, got)
		}
	}
}

func TestCachedSecretExpires(t *testing.T) {
	w := newWorld(t)
	w.acme()
	imported := slowSecret(w, importedSecret)
	imported.State, imported.ExpiresAt = "retiring", store.Time(time.Now().Add(time.Hour).UnixMicro())
	w.client("acme", "web", 1, withSecrets(imported))
	w.start("")
	_, client := cached(w)
	web := client("web")
	expiry := web.Secrets[0].ExpiresAt
	before := expiry.Add(-time.Nanosecond)

	if !web.CheckSecret([]byte(importedSecret), before) || fastResult(web, importedSecret, before) != "s1" {
		t.Fatal("the secret is not remembered before it expires")
	}
	if web.CheckSecret([]byte(importedSecret), expiry) || web.Secrets[0].Check([]byte(importedSecret), expiry) {
		t.Error("the secret is accepted after it has expired")
	}
	if got := fastResult(web, importedSecret, before); got != "slow" {
		t.Errorf("the digest was not erased: got %s", got)
	}
}

func TestCachedSecretIsNotSharedWithARestoredClient(t *testing.T) {
	w := newWorld(t)
	w.acme()
	w.client("acme", "web", 1, withSecrets(slowSecret(w, "old")))
	w.start("")
	_, get := cached(w)
	if !get("web").CheckSecret([]byte("old"), time.Now()) {
		t.Fatal("before the restore: CheckSecret(old) = false, want true")
	}
	w.client("acme", "web", 2, withSecrets(slowSecret(w, "first"), slowSecret(w, "second")))
	w.replace()
	for secret, want := range map[string]bool{"old": false, "first": true, "second": true} {
		if got := get("web").CheckSecret([]byte(secret), time.Now()); got != want {
			t.Errorf("CheckSecret(%s) = %t, want %t", secret, got, want)
		}
	}
}
