//go:build integration

package team

import (
	"maps"
	"slices"
)

// A change is a change by hand that no manifest has agreed with yet.
type change struct {
	step int

	// binding is set while the change takes access away. It is cleared when somebody gives that access
	// back, but the cluster may remember the change until the next apply, and again after a restore.
	binding bool
}

// An ending identifies a change that was agreed with, accepted or reverted.
type ending struct {
	fact fact
	step int
}

// A model is what the team expects the cluster to know. Each archive has a copy.
type model struct {
	pending map[fact]change
	ended   map[ending]bool
	revoked map[string]bool // names of secrets

	// takenAt has the step that made a lockout or replaced a credential, by hand or through Git.
	takenAt map[fact]int
}

func newModel() *model {
	return &model{pending: map[fact]change{}, ended: map[ending]bool{}, revoked: map[string]bool{}, takenAt: map[fact]int{}}
}

func (m *model) clone() *model {
	return &model{pending: maps.Clone(m.pending), ended: maps.Clone(m.ended), revoked: maps.Clone(m.revoked), takenAt: maps.Clone(m.takenAt)}
}

// binding returns the facts of the changes that no apply may revert.
func (m *model) binding() facts {
	s := facts{}
	for f, c := range m.pending {
		if c.binding {
			s[f] = true
		}
	}
	return s
}

// A finding is a reason for a command to stop.
type finding struct {
	what    string
	names   []object // accepting one of them lets the command pass
	binding bool     // the command must stop; otherwise, it may
}

// applyFindings judges an apply that leads from old to next.
func (m *model) applyFindings(old, next facts) (found []finding) {
	for f, c := range m.pending {
		names := []object{f.object}
		if _, deleted := m.pending[existence(f.object.tenant())]; deleted && !old.has(f.object.tenant()) {
			names = append(names, f.object.tenant()) // accepting a deleted tenant covers its contents
		}
		isNew := next.has(f.object) && !old.has(f.object)
		losesLogin := next.has(f.object) && !next.hasAny(f.object, login)
		needsSecret := next.has(f.object) && !old.hasAny(f.object, secret)
		narrowing := fact{f.object, narrowed, f.value}

		switch {
		case f.field == exists && next[f] && !old[f]:
			found = append(found, finding{"a deleted " + f.object.kind(), names, c.binding})
		case f.field != label && next.grants(f) && !old.grants(f):
			found = append(found, finding{"a " + string(f.field), names, c.binding})
		case f.field.isRule() && old[f] && losesLogin:
			found = append(found, finding{"a rule that goes with its login", names, c.binding})
		case f.field == restrict && old[narrowing] && next.grants(narrowing): // a restore has narrowed it since
			found = append(found, finding{"wider rules of a restriction by hand", names, false})
		case isNew:
			found = append(found, finding{"an object that a restore has removed with a change by hand", names, false})
		case f.field == exists && needsSecret && (f.object.name() == "job" || f.object.name() == "gen"):
			found = append(found, finding{"a deleted client that came back without a secret", names, false})
		}
	}
	for _, f := range next.minus(old).withField(login).list() {
		if old.hasAny(f.object, login) {
			found = append(found, finding{"new subjects", []object{f.object}, true})
		}
	}
	return append(found, successors(old, next)...)
}

// successors finds the new, unrestricted clients and scopes that take the place of a restricted one.
func successors(old, next facts) (found []finding) {
	for _, heir := range next.minus(old).objects() {
		isTarget := heir.kind() == "scope" || heir.logsIn()
		if !isTarget || !next.grants(restriction(heir)) {
			continue
		}
		for _, value := range old.values(heir.tenant(), restrict) {
			target := object(value)
			if target.kind() != heir.kind() || !old.has(target) {
				continue
			}
			isCopy := slices.ContainsFunc(old.values(target, redirect), func(uri string) bool { return next[fact{heir, redirect, uri}] })
			isSwapped := slices.ContainsFunc(old.minus(next).list(), func(f fact) bool {
				return f.field == scopes && f.object.scope(f.value) == target && next[fact{f.object, scopes, heir.name()}]
			})
			switch isGone := !next.has(target); {
			case isCopy, isSwapped && isGone:
				found = append(found, finding{"a renamed " + heir.kind(), []object{heir.tenant()}, true})
			case isGone && next[restriction(target)]:
				found = append(found, finding{"a new target beside a restriction that has lost its own", []object{heir.tenant()}, false})
			}
		}
	}
	return found
}

// restoreFindings judges a restore from an archive that leads from old to next.
func (m *model) restoreFindings(old, next facts, a *archive) (found []finding) {
	// If the archive is the newer one, it has the later word. The cluster compares whole objects.
	add := func(what string, f fact) {
		found = append(found, finding{what, []object{f.object}, m.takenAt[f] > a.step})
	}
	for f := range old.minus(next) {
		switch {
		case !f.field.isLockout() || !next.has(f.object):
		case next.grants(f):
			add("a newer "+string(f.field), f)
		case !next.hasAny(f.object, login):
			add("a rule that goes with its login", f)
		case f.field == narrowed && next[restriction(object(f.value))]:
			found = append(found, finding{"a wider restriction without a target", []object{f.object}, false})
		}
	}
	for f := range next.minus(old) {
		isReplacedSecret := f.field == secret && old[fact{f.object, retiring, f.value}]
		if isReplacedSecret || (f.field == jwks && old.has(f.object)) {
			add("a replaced "+string(f.field), f)
		}
	}
	for _, f := range successors(old, next) {
		f.binding = false // a restore does not rename anything, so only the lost restriction matters
		found = append(found, f)
	}
	return append(found, returning(old, next, a.facts)...)
}

// undoFindings judges an undo that leads from old to next. source is the state before the undone revision. An undo
// may lift the lockouts of that revision, but not leave a newer restriction behind.
func undoFindings(old, next, source facts) []finding {
	kept := old.where(func(f fact) bool { return f.field != restrict || (next[f] && !next.has(object(f.value))) })
	return append(successors(kept, next), returning(old, next, source)...)
}

// returning finds the objects that a restore or undo brings back without the restriction that they had in source.
func returning(old, next, source facts) (found []finding) {
	for _, o := range next.minus(old).objects() {
		if source[restriction(o)] && next.grants(restriction(o)) {
			found = append(found, finding{"a " + o.kind() + " without its restriction", []object{o}, true})
		}
	}
	return found
}

// noteWrite records what any write but a restore takes away.
func (m *model) noteWrite(old, next facts, step int) {
	for f := range old.changedIn(next) {
		isReplaced := (f.field == secret || f.field == jwks) && old[f] && next.has(f.object)
		if isReplaced || (f.field.isLockout() && next[f]) {
			m.takenAt[f] = step
		}
		if f.field == retiring && !next.has(f.object) { // a deletion ends the overlap
			m.revoked[f.value] = true
		}
	}
}

// noteByHand records a change by hand. An undo is one too.
func (m *model) noteByHand(old, next facts, step int) {
	m.noteWrite(old, next, step)
	m.release(next)
	for f := range old.changedIn(next) {
		switch stays := old.has(f.object) && next.has(f.object); {
		case f.field == exists && old[f] && next.has(f.object.tenant()):
			m.pending[f] = change{step, true}
		case !stays || f.field == retiring:
		case f.field.isLockout():
			m.pending[f] = change{step, next[f]}
			if f.field == narrowed { // any edit counts for the whole restriction
				m.remind(restriction(object(f.value)), step)
			}
		case f.field != label && old[f]:
			m.pending[f] = change{step, true}
		default:
			m.remind(fact{f.object, label, ""}, step)
		}
	}

	// The deletion of a tenant replaces all other changes in it.
	for _, o := range old.minus(next).objects() {
		if o.kind() == "tenant" {
			maps.DeleteFunc(m.pending, func(f fact, _ change) bool { return f.object.tenant() == o })
			m.pending[existence(o)] = change{step, true}
		}
	}
}

// remind adds a change that is not binding, unless the fact has one already.
func (m *model) remind(f fact, step int) {
	if _, isPending := m.pending[f]; !isPending {
		m.pending[f] = change{step, false}
	}
}

// release lifts the binding of the changes whose access exists again.
func (m *model) release(now facts) {
	for f := range m.pending {
		if now.grants(f) {
			m.unbind(f)
		}
	}
}

func (m *model) unbind(f fact) {
	if c := m.pending[f]; c.binding {
		m.ended[ending{f, c.step}], m.pending[f] = true, change{c.step, false}
	}
}

// noteApply records a successful apply of an owner's manifests. They agree with every change by hand, except for a
// lockout that they neither have nor remove.
func (m *model) noteApply(old, next, manifests facts, owner string, step int) {
	m.noteWrite(old, next, step)
	for f, c := range m.pending {
		isLeftAlone := f.field.isLockout() && next[f] && !manifests[f]
		if f.object.owner() == owner && !isLeftAlone {
			m.ended[ending{f, c.step}] = true
			delete(m.pending, f)
		}
	}
}

// noteRestore records a restore of the selected objects, which adds the archive's changes by hand.
func (m *model) noteRestore(old, next facts, a *archive, selected func(object) bool) {
	for f, c := range a.model.pending {
		c.binding = c.binding && !m.ended[ending{f, c.step}]
		if selected(f.object) && !m.pending[f].binding {
			m.pending[f] = c
		}
	}
	m.release(next)
	for f := range old.minus(next) { // a rule that goes with its login was accepted too
		if f.field.isRule() && next.has(f.object) && !next.hasAny(f.object, login) {
			m.unbind(f)
		}
	}

	// A restored object may be as old as the archive's, even if it has the same facts as before.
	changed := map[object]bool{}
	for f := range old.changedIn(next) {
		changed[f.object] = true
	}
	for f, step := range m.takenAt {
		if selected(f.object) {
			m.takenAt[f] = min(step, a.model.takenAt[f])
		}
	}
	for f, step := range a.model.takenAt {
		if changed[f.object] {
			m.takenAt[f] = step
		}
	}
}
