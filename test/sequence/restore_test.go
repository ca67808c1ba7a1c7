//go:build integration

package sequence

import (
	"cmp"
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
)

// An archive is a saved state.
type archive struct {
	file string
	*state
}

var restoreSteps = []step{
	{"snapshot save", weights{secrets: 4, keys: 4, undo: 1, access: 3, registration: 3, mirrors: 3, logins: 3}, (*world).save},
	{"snapshot copy", weights{secrets: 1, keys: 1}, (*world).copyArchive},
	{"restore", weights{secrets: 3, keys: 4, undo: 1, access: 3, registration: 2, mirrors: 3, logins: 2}, func(w *world) bool {
		return w.restoreAll("")
	}},
	{"restore --without-keys", weights{secrets: 1, keys: 1, access: 1, registration: 1, logins: 1}, func(w *world) bool {
		return w.restoreAll("--without-keys")
	}},
	{"restore --reinstate-revoked", weights{secrets: 1, keys: 1, access: 1, registration: 1, mirrors: 1, logins: 1}, func(w *world) bool {
		return w.restoreAll("--reinstate-revoked")
	}},
	{"restore a tenant", weights{secrets: 2, keys: 3, undo: 2, access: 3, registration: 1, mirrors: 1, logins: 2}, func(w *world) bool {
		return w.restoreParts("-t " + w.tenant)
	}},
	{"restore a client", weights{secrets: 3, undo: 1, registration: 2}, func(w *world) bool {
		return w.restoreParts("client/" + w.tenant + "/" + w.client)
	}},
	{"restore --only", weights{secrets: 1, keys: 2, access: 1}, func(w *world) bool {
		return w.restoreParts("--only " + pick(w, "keys", "clients", "tenants", "tenants,keys", "tenants,clients,scopes"))
	}},
	{"restore --dry-run", weights{secrets: 1, keys: 1}, (*world).previewRestore},
	{"restore --offline", weights{secrets: 1, keys: 1}, func(w *world) bool {
		if len(w.archives) == 0 {
			return w.rekey()
		}
		return w.restoreOffline(pickRecent(w, w.archives), pick(w, "$KEYFILE", w.exportClusterKey())) && w.restoreNewest()
	}},
}

// restoreNewest checks that an offline restore takes the highest revision from a directory with all archives. They
// have one history, so no sequence of commands may make it refuse.
func (w *world) restoreNewest() bool {
	dir := w.newFile("download")
	w.must(os.Mkdir(w.expand(dir), 0o700))
	w.record("mkdir "+dir, result{})
	for i, a := range w.archives {
		if r := w.read("snapshot copy %s %s/%d.tgz", a.file, dir, i); !r.ok() {
			w.violate(savedState, "%s", r)
			return false
		}
	}
	if r := w.read("snapshot list %s -o name", dir); strings.Count(r.stdout, "\n") != len(w.archives) {
		w.violate(savedState, "the list does not have %d archives: %s", len(w.archives), r)
	}

	newest := slices.MaxFunc(w.archives, func(a, b archive) int { return cmp.Compare(a.revision, b.revision) })
	r := w.read("restore %s --offline --dry-run --data-dir %s --cluster-key-file $KEYFILE --name drill -o json", dir, w.newFile("drill"))
	var restored struct{ Revision uint64 }
	if err := json.Unmarshal([]byte(r.stdout), &restored); err != nil || restored.Revision != newest.revision {
		w.violate(savedState, "the restore of a directory does not take revision %d: %s", newest.revision, r)
		return false
	}
	return true
}

// restoreOffline creates the data directory of a new cluster from an archive.
func (w *world) restoreOffline(a archive, keyFile string) bool {
	r := w.read("restore %s --offline --data-dir %s --cluster-key-file %s --name drill", a.file, w.newFile("drill"), keyFile)
	if !r.ok() {
		w.violate(savedState, "an archive cannot start a new cluster: %s", r)
	} else if !mentionsRevocation(r) {
		w.violate(restorePreview, "an offline restore does not warn about later revocations: %s", r)
	}
	return r.ok()
}

// rekey replaces the cluster key, and checks that the old and the new key each decrypt the
// archive saved with it. A rekey makes older archives unusable, so this step runs only if the
// sequence has saved none. Later steps get only the new archive.
func (w *world) rekey() bool {
	if !w.save() {
		return false
	}
	oldArchive, oldKey := w.archives[0], w.exportClusterKey()
	w.archives = nil
	if r := w.write("cluster rekey"); !r.ok() {
		w.violate(exportedKey, "the rekey fails: %s", r)
		return false
	}
	for _, n := range w.Nodes { // a busy node may delete the old key after the command returns
		poll.Until(w.t, live.Patience, n.Name+" has only one cluster key", func() bool {
			ring, err := pki.ParseKeyring([]byte(w.readFile(filepath.Join(n.Dir, "cluster.key"))))
			return err == nil && len(ring.Keys()) == 1
		})
	}
	newKey := w.exportClusterKey()
	if w.readFile(newKey) == w.readFile(oldKey) {
		w.violate(exportedKey, "export-key returns the old key after a rekey")
	}
	return w.save() && w.restoreOffline(oldArchive, oldKey) && w.restoreOffline(w.archives[0], newKey)
}

// exportClusterKey exports the cluster key at the current node, and returns the file. The nodes have no
// unlock file, so the export must equal the first node's key file.
func (w *world) exportClusterKey() (file string) {
	file = w.newFile("clusterkey")
	if r := w.read("cluster export-key --out %s", file); !r.ok() || w.readFile(file) != w.readFile("$KEYFILE") {
		w.violate(exportedKey, "%s does not have the cluster key: %s", file, r)
		return "$KEYFILE"
	}
	return file
}

// mentionsRevocation reports whether output has a word such as "revoked" or "revocation".
func mentionsRevocation(r result) bool {
	return strings.Contains(r.output(), "revok") || strings.Contains(r.output(), "revoc")
}

// save saves an archive. Before the first save of a sequence, it creates a client and keys, so
// that there is something to restore.
func (w *world) save() bool {
	if len(w.archives) == 0 && !(w.needClient() && w.needKeys(w.tenant, "-t "+w.tenant)) {
		return false
	}
	file := w.newFile("archive") + ".tgz"
	if r := w.read("snapshot save %s", file); !r.ok() {
		w.violate(savedState, "%s", r)
		return false
	}
	if w.node == 1 { // the node has just caught up, so the same rules hold for a stale archive
		if r := w.read("snapshot save %s --stale", file); !r.ok() {
			w.violate(savedState, "%s", r)
			return false
		}
	}
	w.archives = append(w.archives, archive{file, w.now})
	return true
}

// copyArchive copies an archive, so that later steps may restore the copy.
func (w *world) copyArchive() bool {
	a, ok := w.pickArchive()
	if !ok {
		return false
	}
	file := w.newFile("archive") + ".tgz"
	if r := w.read("snapshot copy %s %s", a.file, file); !r.ok() {
		w.violate(savedState, "%s", r)
		return false
	}
	w.archives = append(w.archives, archive{file, a.state})
	return true
}

// pickArchive returns an archive. If there is none, it saves one for later steps.
func (w *world) pickArchive() (a archive, ok bool) {
	if len(w.archives) == 0 {
		w.save()
		return archive{}, false
	}
	return pickRecent(w, w.archives), true
}

func (w *world) restoreParts(selection string) bool {
	a, ok := w.pickArchive()
	if !ok || !w.writeGuarded(false, "restore %s %s --yes %s", a.file, selection, pick(w, "--replace", "--replace", "")).ok() {
		return false
	}
	w.forgetServedSets()
	return true
}

// restoreAll restores a whole archive, and checks that everything that is not revoked is back.
func (w *world) restoreAll(flag string) bool {
	a, ok := w.pickArchive()
	if !ok {
		return false
	}
	r := w.writeGuarded(true, "restore %s --yes %s", a.file, flag)
	if !r.ok() {
		w.violate(restoreComplete, "the restore fails: %s", r)
		return false
	}
	w.forgetServedSets()
	exact := flag == "--reinstate-revoked"
	if exact {
		w.reinstate(a)
	}

	for _, path := range changedPaths(a.state, w.now) {
		if a.uid(path) != w.now.uid(path) {
			w.violate(restoreComplete, "%s has the uid %q, but %q in the archive", path, w.now.uid(path), a.uid(path))
		}
	}
	w.checkRestoredSecrets(a, r, exact)
	if flag != "--without-keys" {
		w.checkRestoredKeys(a, r, exact)
	}
	return true
}

func (w *world) checkRestoredSecrets(a archive, r result, exact bool) {
	for ref, c := range a.clients {
		archived, valid := w.validSecrets(a.state, ref), w.validSecrets(w.now, ref)
		for _, s := range archived {
			expected := exact || !s.revoked && !s.mayBeRevoked
			if expected && !slices.Contains(valid, s) {
				w.violate(restoreComplete, "%s lacks %s, which is in the archive and was not revoked", ref, s.file)
			}
		}
		if len(archived) == 0 || len(w.now.clients[ref].Secrets) > 0 {
			continue
		}
		if w.before.clients[ref].UID == c.UID && len(w.validSecrets(w.before, ref)) > 0 {
			w.violate(restoreComplete, "%s has no secret, although it had a valid one before the restore", ref)
		}
		if !strings.Contains(r.output(), "secret rotate") {
			w.violate(restoreComplete, "%s has no secret, and the output does not explain how to create one: %s", ref, r)
		}
	}
}

func (w *world) checkRestoredKeys(a archive, r result, exact bool) {
	for owner, archived := range a.keysets {
		restored := w.now.keysets[owner]
		for _, k := range archived.Keys {
			expected := exact || !w.isRevoked(k.JWK, owner) && !w.reinstatedKeys[k.JWK]
			if k.State == "active" && expected && !slices.Contains(restored.public, k.JWK) {
				w.violate(restoreComplete, "%s lacks the key %s, which signs in the archive and was not revoked", owner, k.KID)
			}
		}
		if _, signs := restored.active(); !signs && !strings.Contains(r.output(), "key rotate") {
			w.violate(restoreComplete, "%s has no signing key, and the output does not explain how to create one: %s", owner, r)
		}
	}
}

// reinstate makes everything that is valid in an archive valid in the model.
func (w *world) reinstate(a archive) {
	for ref := range a.clients {
		for _, s := range w.validSecrets(a.state, ref) {
			s.mayBeRevoked = s.mayBeRevoked || s.revoked
			s.revoked = false
		}
		if r := w.registrationOf(ref); r != nil && r.endedAt > a.revision {
			r.endedAt = 0
		}
	}
	for owner, ks := range a.keysets {
		for _, k := range ks.public {
			if !slices.Contains(w.before.keysets[owner].public, k) {
				w.reinstatedKeys[k] = w.reinstatedKeys[k] || w.isRevoked(k, owner)
				delete(w.revokedKeys, revokedKeyIn{k, ""})
				delete(w.revokedKeys, revokedKeyIn{k, owner})
			}
		}
	}
}

// forgetServedSets forgets the key sets that relying parties may have cached. It is called
// after a restore, which replaces keys immediately, like an emergency rotation.
func (w *world) forgetServedSets() {
	maps.DeleteFunc(w.servedKeySets, func(slug string, _ []servedSet) bool {
		return !slices.Equal(w.before.keysets[slug].public, w.now.keysets[slug].public)
	})
}

// previewRestore checks that a dry run changes nothing, and mentions what would stay revoked.
func (w *world) previewRestore() bool {
	a, ok := w.pickArchive()
	if !ok {
		return false
	}
	r := w.write("restore %s --dry-run --guard-access=false", a.file)
	if w.now.revision != w.before.revision {
		w.violate(restorePreview, "a dry run has changed %v", changedPaths(w.before, w.now))
	}

	hasRevoked := false
	for ref := range a.clients {
		hasRevoked = hasRevoked || slices.ContainsFunc(w.validSecrets(a.state, ref), func(s *secret) bool { return s.revoked })
	}
	for owner, ks := range a.keysets {
		hasRevoked = hasRevoked || slices.ContainsFunc(ks.public, func(k jwk) bool {
			return w.isRevoked(k, owner) && !slices.Contains(w.now.keysets[owner].public, k)
		})
	}
	if r.ok() && hasRevoked && !mentionsRevocation(r) {
		w.violate(restorePreview, "the preview does not list what stays revoked: %s", r)
	}
	return r.ok()
}
