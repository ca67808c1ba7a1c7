//go:build integration

package team

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/stretchr/testify/require"
)

// maxDeletes is the default of --max-deletes.
const maxDeletes = 10

// An archive is a saved state, with what the team knew then.
type archive struct {
	*state
	model *model
	step  int
	file  string
}

// A revision is a change that the team may undo.
type revision struct {
	before, after *state
	model         *model // from before
}

// merge changes the manifests, and runs the pipelines of their owners.
func (t *team) merge(added, removed facts) {
	old := t.git
	t.git = tidy(old.minus(removed).plus(added))
	t.note("merge: add %v, remove %v", t.git.minus(old).list(), old.minus(t.git).list())
	for _, owner := range []string{mainOwner, preview} {
		if len(old.changedIn(t.git).where(func(f fact) bool { return f.object.owner() == owner })) > 0 {
			t.pipeline(owner, false)
		}
	}
}

// manifests returns what an owner applies. A closed preview applies the empty list.
func (t *team) manifests(owner string) facts {
	return t.git.where(func(f fact) bool { return f.object.owner() == owner && !(owner == preview && t.previewClosed) })
}

// pipeline applies an owner's manifests. Unless accept is set, a change by hand can block it.
func (t *team) pipeline(owner string, accept bool) {
	t.correctManifests(owner)
	git, old, known := t.manifests(owner), t.now, t.model.clone()
	next := afterApply(old, git, owner)
	found := t.model.applyFindings(old.facts, next)
	isIntended := slices.ContainsFunc(found, func(f finding) bool { return f.what == "new subjects" || strings.HasPrefix(f.what, "a renamed") })

	t.blocked[owner] = !t.guarded(t.applyArgs(owner), found, accept || isIntended)
	if t.blocked[owner] {
		return
	}
	t.checkResult("the cluster matches the manifests", next)
	for f := range t.now.facts.minus(git) {
		if git.has(f.object) && managedAs[f.field] != "" {
			t.check("only changes by hand outlast the manifests", t.everByHand[f], f)
		}
	}
	for f := range old.facts.minus(next) {
		if f.field.isLockout() && next.grants(f) && len(found) == 0 {
			t.counts["Git lifts a "+string(f.field)]++
		}
	}
	t.model.noteApply(old.facts, t.now.facts, git, owner, t.step)
	t.noteRevision(old, known)
}

// applyArgs returns the command of an owner's pipeline. It names a tenant's last clients, as their author would.
func (t *team) applyArgs(owner string) []string {
	git := t.manifests(owner)
	args := t.pruneArgs(owner, git)
	for _, client := range t.lastClients(owner, git) {
		args = append(args, "--accept", string(client))
	}
	return args
}

// lastClients returns the clients that an apply deletes from the tenants which it leaves without any, if a tenant
// has several.
func (t *team) lastClients(owner string, git facts) (last []object) {
	clientsOf := func(s facts, tenant object) []object {
		return slices.DeleteFunc(s.objects(), func(o object) bool { return o.kind() != "client" || o.tenant() != tenant })
	}
	for _, tenant := range git.objects() {
		if clients := clientsOf(t.now.facts, tenant); len(clients) > 1 && len(clientsOf(git, tenant)) == 0 && tenant.owner() == owner {
			last = append(last, clients...)
		}
	}
	return last
}

// forgetClients runs a pipeline without the directory that has a tenant's clients.
func (t *team) forgetClients(tenant object) {
	owner := tenant.owner()
	git := t.manifests(owner).where(func(f fact) bool { return f.object.kind() != "client" || f.object.tenant() != tenant })
	if len(t.lastClients(owner, git)) == 0 {
		return
	}
	r := t.attempt(t.pruneArgs(owner, git))
	t.check("apply stops at a forgotten directory", r.code != 0, tenant)
	if strings.HasPrefix(t.refusalIn(r).Message, "--prune deletes") {
		t.counts["only the prune's own check notices a forgotten directory"]++
	}
}

func (t *team) pruneArgs(owner string, git facts) []string {
	args := []string{"apply", "-f", t.checkOut(owner, git), "--owner", owner, "--prune", "--prune-tenants", "--yes"}
	args = append(args, "--secrets-out", t.path("secrets-of-"+t.node.Name))
	if deleted := t.now.facts.minus(afterApply(t.now, git, owner)).objects(); len(deleted) > maxDeletes {
		args = append(args, fmt.Sprint("--max-deletes=", len(deleted)))
	}
	return args
}

// correctManifests fixes what stops an apply without being a reverted change by hand.
func (t *team) correctManifests(owner string) {
	// A client has at most two secrets.
	for _, f := range t.manifests(owner).withField(secret).minus(t.now.facts).list() {
		if !t.now.facts[fact{f.object, retiring, f.value}] {
			t.revokeRetiring(f.object)
		}
	}

	for _, f := range t.manifests(owner).withField(secret).list() {
		if t.model.revoked[f.value] {
			r := t.attempt(t.applyArgs(owner))
			t.check("apply stops at a revoked secret", r.code != 0, f)
			t.git = t.git.minus(factsOf(f)).plus(factsOf(fact{f.object, secret, t.newSecret()}))
			t.correctManifests(owner)
			return
		}
	}

	git := t.manifests(owner)
	omitted := t.now.facts.minus(afterApply(t.now, git, owner)).where(func(f fact) bool {
		return (f.field == login || f.field == gated) && git.has(f.object) && !sets(git, f.object, f.field)
	})
	if len(omitted) > 0 {
		r := t.attempt(t.applyArgs(owner))
		t.check("apply stops at an omitted field", r.code != 0, omitted.list())
	}
	for f := range omitted {
		t.git[fact{f.object, explicit, string(f.field)}] = true
	}
}

// adopt copies the changes by hand into the manifests.
func (t *team) adopt() {
	added, removed := facts{}, facts{}
	for f := range t.model.binding() {
		if f.field.isLockout() {
			added[f] = true
			continue
		}
		removed[f] = true
		if f.field == jwks || f.field == secret { // the manifest needs another one
			for _, value := range t.git.values(f.object, f.field) {
				removed[fact{f.object, f.field, value}] = true
			}
			for _, value := range t.now.facts.values(f.object, f.field) {
				added[fact{f.object, f.field, value}] = true
			}
		}
	}
	added = added.where(func(f fact) bool { return f.field != secret || f.object.name() == "job" })
	for _, f := range removed.withField(secret).list() {
		if f.object.name() == "job" && !added.hasAny(f.object, secret) {
			added[fact{f.object, secret, t.newSecret()}] = true
		}
	}
	t.merge(added, removed)
}

// byHand runs a command that is neither an apply nor a restore.
func (t *team) byHand(args ...string) {
	old, known := t.now, t.model.clone()
	r := t.attempt(args)
	t.check("a change by hand passes", r.code == 0, "see the last step")
	t.noteByHand(old, known)
	if args[0] == "tenant" && args[1] == "delete" {
		t.keep(old, known)
	}
}

func (t *team) noteByHand(old *state, known *model) {
	t.everByHand = t.everByHand.plus(old.facts.changedIn(t.now.facts))
	t.model.noteByHand(old.facts, t.now.facts, t.step)
	t.noteRevision(old, known)
}

// toggle adds a fact by hand, or removes it if the cluster has it. The object must exist.
func (t *team) toggle(f fact) {
	kind, name, adds := f.object.kind(), string(f.object), !t.now.facts[f]
	next := t.now.facts.changedIn(factsOf(f))
	either := func(ifAdded, ifRemoved string) string { return map[bool]string{true: ifAdded, false: ifRemoved}[adds] }

	switch f.field {
	case exists:
		if kind == "scope" {
			t.byHand(kind, "delete", name, "--yes", "--mode=detach")
		} else {
			t.byHand(kind, "delete", name, "--yes")
		}
	case disabled, suspended:
		t.byHand(kind, either("disable", "enable"), name)
	case label:
		t.byHand(kind, "update", name, "--label", either("note="+f.value, "note-"))
	case deny:
		t.byHand(kind, "update", name, "--set", "login.deny="+encode(denyRules(next, f.object)))
	case restrict, narrowed:
		t.byHand(kind, "update", name, "--set", "login.restrict="+encode(restrictions(next, f.object)))
	case scopes:
		t.byHand(kind, "update", name, either("--add", "--remove"), "scopes="+f.value)
	case redirect:
		t.byHand(kind, "update", name, either("--add", "--remove"), "redirect_uris="+f.value)
	case jwks: // the key replaces the others
		t.byHand(kind, "update", name, "--set", "jwks="+encode(keySet(factsOf(f), f.object)))
	}
}

// rotate replaces a client's secret by hand. After a leak, that revokes the earlier ones.
func (t *team) rotate(client object, leaked bool) {
	args := []string{"client", "secret", "rotate", string(client), "--secret-file", t.path(t.newSecret())}
	if !leaked {
		t.revokeRetiring(client)
		t.byHand(args...)
		return
	}
	earlier := slices.Concat(t.now.facts.values(client, secret), t.now.facts.values(client, retiring))
	t.byHand(append(args, "--overlap", "0s")...)
	t.check("a rotation without an overlap leaves one secret", len(t.now.docs[client].Secrets) == 1, client)
	for _, name := range earlier {
		t.model.revoked[name] = true
	}
}

func (t *team) revokeRetiring(client object) {
	for _, s := range t.now.docs[client].Secrets {
		if s.State == "retiring" && t.now.facts.hasAny(client, secret) {
			t.byHand("client", "secret", "revoke", string(client), s.ID, "--yes")
			t.model.revoked[t.secretName(s.Hash)] = true
		}
	}
}

// noteRevision keeps the last write for a later undo, and forgets the revisions that it conflicts with.
func (t *team) noteRevision(old *state, known *model) {
	last := revision{old, t.now, known}
	changed := old.facts.changedIn(t.now.facts)
	if slices.ContainsFunc(changed.objects(), func(o object) bool { return o.kind() == "tenant" }) {
		t.revisions = nil
		return
	}
	t.revisions = slices.DeleteFunc(t.revisions, func(r revision) bool {
		return slices.ContainsFunc(r.objects(), func(o object) bool { return slices.Contains(last.objects(), o) })
	})

	// An undo reverts no rotation, and this team leaves the tenant's own settings to Git.
	irreversible := changed.where(func(f fact) bool {
		isRotation := f.field.isSecret() && old.facts.has(f.object) && t.now.facts.has(f.object)
		return isRotation || f.field == login || f.field == gated
	})
	if len(changed) > 0 && len(irreversible) == 0 {
		t.revisions = append(t.revisions, last)
	}
}

// objects returns the objects that a revision has written.
func (r revision) objects() []object {
	all := r.before.facts.plus(r.after.facts).objects()
	return slices.DeleteFunc(all, func(o object) bool { return r.before.docs[o].Revision == r.after.docs[o].Revision })
}

func (t *team) undo(r revision, accept bool) {
	old, known, changed := t.now, t.model.clone(), r.before.facts.changedIn(r.after.facts)
	next := t.withoutRevoked(old.facts.changedIn(changed))
	if len(next.where(next.isDangling)) > 0 { // a later change has deleted or used a scope
		return
	}
	args := []string{"undo", fmt.Sprint(r.after.revision), "--yes"}
	if !t.guarded(args, undoFindings(old.facts, next, r.before.facts), accept) {
		return
	}
	t.checkResult("an undo brings back what was asked for", next)
	t.counts["an undo brings back a secret"] += len(next.minus(old.facts).withField(secret))
	t.noteByHand(old, known)

	// An object comes back with the lockouts that its manifest never had.
	for f, c := range r.model.pending {
		if f.field.isLockout() && next[f] {
			t.model.remind(f, c.step)
		}
	}
}

func (t *team) withoutRevoked(s facts) facts {
	return s.where(func(f fact) bool { return !f.field.isSecret() || !t.model.revoked[f.value] })
}

// keep adds an archive of a state. A node saves one by itself before a restore or a tenant's deletion.
func (t *team) keep(s *state, known *model) *archive {
	name := fmt.Sprintf("step%d-revision%d.tgz", t.step, s.revision)
	a := &archive{state: s, model: known, step: t.step, file: t.writeFile(name, s.archive)}
	t.archives = append(t.archives, a)
	t.note("cpctl snapshot save %s", name)
	return a
}

// restore restores everything if only is empty, and otherwise a tenant or one object. It returns the archive
// of the previous state, or nil if it has changed nothing.
func (t *team) restore(a *archive, only object, accept bool) *archive {
	old, known := t.now, t.model.clone()
	selected := func(o object) bool { return only == "" || only == o || only == o.tenant() }
	args, next := []string{"restore", a.file, "--yes"}, a.facts
	if only != "" {
		if !a.facts.has(only) || (only.kind() != "tenant" && !old.facts.has(only.tenant())) {
			return nil
		}
		args, next = append(args, string(only)), afterPartialRestore(old, a, selected)
		isRecreated := func(o object) bool {
			return (selected(o) || o == only.tenant()) && old.facts.has(o) && old.docs[o].UID != a.docs[o].UID
		}
		if slices.ContainsFunc(a.facts.objects(), isRecreated) {
			args = append(args, "--replace")
		}
	}
	for f := range next.withField(secret) { // instead of a revoked secret, a client keeps its current one
		if t.model.revoked[f.value] && old.docs[f.object].UID == a.docs[f.object].UID {
			next = next.plus(old.facts.where(func(kept fact) bool { return kept.object == f.object && kept.field == secret }))
		}
	}
	next = t.withoutRevoked(next)

	if !t.guarded(args, t.model.restoreFindings(old.facts, next, a), accept) {
		return nil
	}
	t.checkResult("a restore brings back what was asked for", next)
	t.model.noteRestore(old.facts, t.now.facts, a, selected)
	t.revisions = nil
	if t.now.revision == old.revision {
		return nil
	}
	return t.keep(old, known)
}

// afterPartialRestore predicts a restore that deletes nothing, adds missing scopes, and leaves existing clients
// their secrets.
func afterPartialRestore(now *state, a *archive, selected func(object) bool) facts {
	restored := map[object]bool{}
	for f := range a.facts.where(func(f fact) bool { return selected(f.object) }) {
		restored[f.object] = true
		if now.facts.isDangling(f) {
			restored[f.object.scope(f.value)] = true
		}
	}
	stays := func(f fact) bool {
		return !restored[f.object] || (f.field.isSecret() && now.docs[f.object].UID == a.docs[f.object].UID)
	}
	return now.facts.where(stays).plus(a.facts.minus(a.facts.where(stays)))
}

// rebuild replaces the cluster with a new one from an archive, which has no history.
func (t *team) rebuild(a *archive) {
	key := filepath.Join(t.node.Dir, "cluster.key")
	t.node.Kill()
	t.node = t.cluster.Add()
	t.note("rebuild from %s", a.file)
	r := t.run("restore", a.file, "--offline", "--name", t.node.Name, "--cluster-key-file", key)
	require.Zero(t, r.code, r.stderr)
	t.node.Start()
	t.cluster.Await(t.node)

	t.now, t.model, t.revisions = t.observe(), a.model.clone(), nil
	t.archives = t.archives[:slices.Index(t.archives, a)+1]
	t.checkResult("a rebuild has the archive's state", a.facts)
}
