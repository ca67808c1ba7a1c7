package sequence

import (
	"crypto/rand"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/cpctl/cpctl/internal/secrethash"
)

// A secret is a client secret whose plain text the test knows.
type secret struct {
	text     string
	file     string
	variable string
	revoked  bool // or replaced, or expired

	// mayBeRevoked is set if the cluster is free to treat the secret either way: its client became
	// public, or it was reinstated and an archive may bring its revocation back.
	mayBeRevoked bool
}

var secretSteps = []step{
	{"client secret rotate", weights{secrets: 7, undo: 1, registration: 2}, func(w *world) bool {
		if !w.needClient() {
			return false
		}
		overlap := pick(w, "0s", "0s", "1ms", "1h")
		if !w.writeWithSecret("client secret rotate %s -t %s --overlap %s", w.client, w.tenant, overlap).ok() {
			return false
		}
		w.revokeReplacedSecrets()
		if len(changedPaths(w.before, w.now)) > 0 {
			w.endRegistration(w.ref())
		}
		w.check() // waits for a short overlap to run out
		for _, s := range w.validSecrets(w.before, w.ref()) {
			w.probe(func() { w.compareSecretChecks(s) })
		}
		return true
	}},
	{"client secret revoke", weights{secrets: 3}, func(w *world) bool {
		if !w.needClient() {
			return false
		}
		if len(w.now.clients[w.ref()].Secrets) < 2 { // the last secret cannot be revoked
			if !w.writeWithSecret("client secret rotate %s -t %s --overlap 1h", w.client, w.tenant).ok() {
				return false
			}
			w.endRegistration(w.ref())
		}
		stored := pick(w, w.now.clients[w.ref()].Secrets...)
		if !w.write("client secret revoke %s %s -t %s --yes", w.client, stored.ID, w.tenant).ok() {
			return false
		}
		if s := w.identify(w.ref(), stored.Hash); s != nil {
			s.revoked = true
		}
		return true
	}},
	{"client verify-secret", weights{secrets: 4}, func(w *world) bool {
		return w.needClient() && len(w.secrets[w.ref()]) > 0 && w.compareSecretChecks(pickRecent(w, w.secrets[w.ref()]))
	}},
}

// writeWithSecret runs a command that gives the current client a secret: a generated one, a new
// imported one, or one that the client has had before.
func (w *world) writeWithSecret(format string, args ...any) result {
	command := fmt.Sprintf(format, args...)
	if pick(w, true, false) {
		return w.write("%s --secret-file %s", command, w.pickSecret().file)
	}
	file := w.newFile("secret")
	r := w.write("%s --secret-out %s", command, file)
	if r.ok() && len(w.now.clients[w.ref()].Secrets) > 0 { // a public client gets none
		w.addSecret(w.ref(), file, w.readFile(file))
	}
	return r
}

// pickSecret returns a secret to import for the current client.
func (w *world) pickSecret() *secret {
	if known := w.secrets[w.ref()]; len(known) > 0 && pick(w, true, false) {
		return pickRecent(w, known)
	}
	// A secret that does not look random gets a slow hash, so few should.
	text := "password-" + rand.Text()[:8]
	if pick(w, 0, 1, 2, 3, 4, 5, 6, 7) > 0 {
		for !secrethash.IsRandom(text) {
			text = rand.Text() + rand.Text()
		}
	}
	return w.addSecret(w.ref(), w.writeFile("secret", "", text), text)
}

func (w *world) addSecret(ref clientRef, file, text string) *secret {
	s := &secret{text: text, file: file, variable: w.bind("SECRET", text, "cat %s", file)}
	w.secrets[ref] = append(w.secrets[ref], s)
	return s
}

// identify returns the secret that has a hash, or nil if the test has never seen it.
func (w *world) identify(ref clientRef, hash string) *secret {
	if s, cached := w.secretByHash[hash]; cached {
		return s
	}
	for _, s := range slices.Backward(w.secrets[ref]) {
		if secrethash.Verify(hash, []byte(s.text)) {
			w.secretByHash[hash] = s
			return s
		}
	}
	return nil
}

// expired reports whether a secret has a short overlap. The test uses no overlap between a
// millisecond and an hour, and checkSecrets waits for the short ones to run out.
func (s storedSecret) expired() bool {
	return !s.ExpiresAt.IsZero() && time.Until(s.ExpiresAt) < time.Minute
}

// validSecrets returns the secrets with which a client can authenticate in a state.
func (w *world) validSecrets(in *state, ref clientRef) (valid []*secret) {
	for _, stored := range in.clients[ref].Secrets {
		if s := w.identify(ref, stored.Hash); s != nil && !stored.expired() {
			valid = append(valid, s)
		}
	}
	return valid
}

// revokeReplacedSecrets notes the secrets that the last rotation or apply has replaced. Deleting a
// client or making it public revokes nothing.
func (w *world) revokeReplacedSecrets() {
	for ref, c := range w.now.clients {
		if c.UID != w.before.clients[ref].UID || len(c.Secrets) == 0 {
			continue
		}
		for _, s := range w.validSecrets(w.before, ref) {
			if !slices.Contains(w.validSecrets(w.now, ref), s) {
				s.revoked = true
			}
		}
	}
}

// checkSecrets checks that no client can authenticate with a revoked secret.
func (w *world) checkSecrets() {
	for ref, c := range w.now.clients {
		if c.AuthMethod == "none" {
			for _, s := range w.validSecrets(w.before, ref) {
				s.mayBeRevoked = true
			}
		}
		valid := w.validSecrets(w.now, ref)
		for _, stored := range c.Secrets {
			if s := w.identify(ref, stored.Hash); s != nil && stored.expired() && !slices.Contains(valid, s) {
				time.Sleep(time.Until(stored.ExpiresAt))
				s.revoked = true
			}
		}
		for _, s := range valid {
			if s.revoked {
				w.violate(revokedSecret, "%s accepts %s, which was revoked or has expired", ref, s.file)
			}
		}
	}
}

// compareSecretChecks checks that verify-secret and /check agree with the client's document.
func (w *world) compareSecretChecks(s *secret) bool {
	ref := w.ref()
	valid := slices.Contains(w.validSecrets(w.now, ref), s) && w.now.tenants[w.tenant].State == "active"
	enabled := w.now.clients[ref].Enabled

	// An administrator gets an answer for a disabled client too.
	command := w.read("client verify-secret %s -t %s < %s", w.client, w.tenant, s.file)
	if (command.ok() || command.code == exitNotFound) && command.ok() != valid {
		w.violate(secretCheck, "verify-secret returns %s, but valid is %t for %s", command, valid, s.file)
	}

	check := w.api(http.MethodPost, "/v1/tenants/"+w.tenant+"/clients/"+w.client+"/check", `{"client_secret": "`+s.variable+`"}`)
	if check.ok() && decode[struct{ Good bool }](w, check).Good != (valid && enabled) {
		w.violate(secretCheck, "/check returns %s, but valid is %t for %s", check, valid && enabled, s.file)
	}
	return command.ok() && check.ok()
}
