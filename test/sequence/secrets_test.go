//go:build integration

package sequence

import (
	"crypto/rand"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/cpctl/cpctl/internal/base/secrethash"
)

// A secret is a client secret whose plain text the test knows.
type secret struct {
	text     string
	file     string
	variable string
	revoked  bool   // also set if the secret was replaced or has expired
	reason   string // the value of --reason

	// mayBeRevoked is set if the cluster may treat the secret as either valid or
	// revoked: its client became public, or it was reinstated and a restore may
	// revoke it again.
	mayBeRevoked bool
}

var secretSteps = []step{
	{"client secret rotate", weights{secrets: 7, undo: 1, registration: 2}, func(w *world) bool {
		if !w.needClient() {
			return false
		}
		reason := w.unique("Reason")
		withReason := "0s --reason " + reason
		overlap := pick(w, "0s", withReason, "1ms", "1h")
		if !w.writeWithSecret("client secret rotate %s -t %s --overlap %s", w.client, w.tenant, overlap).ok() {
			return false
		}
		for _, s := range w.revokeReplacedSecrets() {
			if overlap == withReason {
				s.reason = reason
			}
		}
		if len(changedPaths(w.before, w.now)) > 0 {
			w.endRegistration(w.ref())
		}
		w.check() // waits for a short overlap to expire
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
		reason, flag := "", ""
		if !stored.expired() && pick(w, true, true, false) {
			reason = w.unique("Reason")
			flag = "--reason " + reason
		}
		if !w.write("client secret revoke %s %s -t %s --yes %s", w.client, stored.ID, w.tenant, flag).ok() {
			return false
		}
		if s := w.identify(w.ref(), stored.Hash); s != nil {
			s.revoked, s.reason = true, reason
			w.lastRevoked[w.ref()] = s
		}
		return true
	}},
	{"client verify-secret", weights{secrets: 4}, func(w *world) bool {
		if !w.needClient() || len(w.secrets[w.ref()]) == 0 {
			return false
		}
		w.check()
		s := pickRecent(w, w.secrets[w.ref()])
		w.checkIdentify(w.ref(), s)
		w.checkIdentify(w.ref(), &secret{file: w.writeFile("secret", "", "unknown-"+rand.Text())})
		return w.compareSecretChecks(s)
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
	if r.ok() && len(w.now.clients[w.ref()].Secrets) > 0 { // a public client gets no secret
		w.addSecret(w.ref(), file, w.readFile(file))
	}
	return r
}

// pickSecret returns a secret to import for the current client.
func (w *world) pickSecret() *secret {
	if known := w.secrets[w.ref()]; len(known) > 0 && pick(w, true, false) {
		return pickRecent(w, known)
	}
	// A secret that does not look random gets a slow hash, so use such secrets rarely.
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

// expired reports whether a replaced secret's overlap period is short enough to count as over.
// Overlaps are at most a millisecond or at least an hour, and checkSecrets waits out the short
// ones.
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

// revokeReplacedSecrets notes and returns the secrets that the last rotation or apply has replaced.
// It skips clients that were deleted or made public.
func (w *world) revokeReplacedSecrets() (replaced []*secret) {
	for ref, c := range w.now.clients {
		if c.UID != w.before.clients[ref].UID || len(c.Secrets) == 0 {
			continue
		}
		for _, s := range w.validSecrets(w.before, ref) {
			if !slices.Contains(w.validSecrets(w.now, ref), s) {
				s.revoked, s.reason = true, ""
				w.lastRevoked[ref] = s
				replaced = append(replaced, s)
			}
		}
	}
	return replaced
}

// revokeRetiringSecrets notes that the deletion of a client has revoked its retiring secret. A restore does not,
// even with --replace, so that it can be reverted.
func (w *world) revokeRetiringSecrets() {
	if w.source.command == "restore" {
		return
	}
	for ref, c := range w.before.clients {
		if c.UID == w.now.clients[ref].UID {
			continue
		}
		for _, stored := range c.Secrets {
			if s := w.identify(ref, stored.Hash); s != nil && stored.State == "retiring" {
				s.revoked = true
			}
		}
	}
}

// checkSecrets checks that no client can authenticate with a revoked secret.
func (w *world) checkSecrets() {
	w.revokeRetiringSecrets()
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
	usable := w.now.tenants[w.tenant].State == "active" && w.now.clients[ref].Enabled
	valid := usable && slices.Contains(w.validSecrets(w.now, ref), s)

	command := w.read("client verify-secret %s -t %s < %s", w.client, w.tenant, s.file)
	if (command.ok() || command.code == exitNotFound) && command.ok() != valid {
		w.violate(secretCheck, "verify-secret returns %s, but valid is %t for %s", command, valid, s.file)
	}

	check := w.api(http.MethodPost, "/v1/tenants/"+w.tenant+"/clients/"+w.client+"/check", `{"client_secret": "`+s.variable+`"}`)
	if check.ok() && decode[struct{ Good bool }](w, check).Good != valid {
		w.violate(secretCheck, "/check returns %s, but valid is %t for %s", check, valid, s.file)
	}
	return command.ok() && check.ok()
}

// checkChangedClients looks up the newest secret and the last revoked secret of each client that the
// last write has changed or deleted, or whose tenant it has replaced.
func (w *world) checkChangedClients() {
	byName := func(a, b clientRef) int { return strings.Compare(a.String(), b.String()) }
	for _, ref := range slices.SortedFunc(maps.Keys(w.secrets), byName) {
		tenantUID := w.now.tenants[ref.tenant].UID
		changed := w.before.files[ref.path()] != w.now.files[ref.path()] || w.before.tenants[ref.tenant].UID != tenantUID
		if !changed || tenantUID == "" {
			continue
		}
		w.probe(func() {
			newest := w.secrets[ref][len(w.secrets[ref])-1]
			w.checkIdentify(ref, newest)
			if s := w.lastRevoked[ref]; s != nil && s != newest {
				w.checkIdentify(ref, s)
			}
			w.checkReasons(ref)
		})
	}
}

// maxSearches is how often a sequence runs "client secret identify" for one tenant at one node. A node
// limits the rate of any further searches.
const maxSearches = 30

// checkIdentify checks that "client secret identify" reports a secret in the state that the model has
// for it. A revoked secret must be found even if its client was deleted or restored since.
func (w *world) checkIdentify(ref clientRef, s *secret) {
	limited := fmt.Sprint(ref.tenant, " at ", w.node)
	if w.searches[limited] >= maxSearches {
		return
	}
	w.searches[limited]++

	type match struct {
		ClientID          string `json:"client_id"`
		ID, State, Reason string
	}
	var matches []match
	r := w.read("client secret identify -t %s -o json < %s", ref.tenant, s.file)
	if r.code != exitNotFound {
		if !r.ok() {
			w.violate(secretIdentity, "the search for %s fails: %s", s.file, r)
			return
		}
		matches = decode[struct{ Items []match }](w, r).Items
	}

	var valid, wantValid, revoked []match
	for _, m := range matches {
		switch {
		case m.ClientID != ref.id:
			w.violate(secretIdentity, "%s is a secret of %s only, but identify returns %s", s.file, ref, r)
		case m.State == "revoked" || m.State == "expired":
			revoked = append(revoked, m)
		default:
			valid = append(valid, m)
		}
	}
	for _, stored := range w.now.clients[ref].Secrets {
		if w.identify(ref, stored.Hash) == s && !stored.expired() {
			wantValid = append(wantValid, match{ClientID: ref.id, ID: stored.ID, State: stored.State})
		}
	}
	if !slices.Equal(valid, wantValid) {
		w.violate(secretIdentity, "%s is valid as %v, but identify returns %s", s.file, wantValid, r)
	}
	if s.mayBeRevoked {
		return
	}
	if s.revoked != (len(revoked) > 0) {
		w.violate(secretIdentity, "%s has revoked=%t, but identify returns %s", s.file, s.revoked, r)
	}

	// The reason is stored only in the client's document, so it may be lost with that document.
	listed := slices.ContainsFunc(w.now.clients[ref].EndedSecrets, func(e storedSecret) bool { return w.identify(ref, e.Hash) == s })
	if listed && !slices.ContainsFunc(revoked, func(m match) bool { return m.Reason == s.reason }) {
		w.violate(revocationReason, "%s was revoked with the reason %q, but identify returns %s", s.file, s.reason, r)
	}
}

// checkReasons checks that "client secret list --revoked" shows the reason of each revoked secret that
// the client's document lists.
func (w *world) checkReasons(ref clientRef) {
	type item struct{ ID, Reason string }
	var want []item
	for _, ended := range w.now.clients[ref].EndedSecrets {
		if s := w.identify(ref, ended.Hash); s != nil && s.reason != "" && !s.mayBeRevoked {
			want = append(want, item{ended.ID, s.reason})
		}
	}
	if len(want) == 0 {
		return
	}

	r := w.read("client secret list %s -t %s --revoked -o json", w.clientWord(ref), ref.tenant)
	for _, it := range want {
		if !r.ok() || !slices.Contains(decode[struct{ Items []item }](w, r).Items, it) {
			w.violate(revocationReason, "secret %s of %s was revoked with the reason %q, but the list is %s", it.ID, ref, it.Reason, r)
		}
	}
}

// clientWord returns the id of a client for use in a command. For a self-registered client, that is a
// shell variable.
func (w *world) clientWord(ref clientRef) string {
	if r := w.registrationOf(ref); r != nil {
		return r.id
	}
	return ref.id
}
