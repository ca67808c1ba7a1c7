package sequence

import (
	"slices"
	"strings"
)

var historySteps = []step{
	{"undo", weights{secrets: 3, keys: 2, undo: 12, access: 1, registration: 3, mirrors: 1}, (*world).undo},
	{"get --revision", weights{undo: 2, access: 1}, func(w *world) bool {
		path, command := tenantPath(w.tenant), "tenant get "+w.tenant
		if pick(w, true, false) {
			path, command = w.ref().path(), "client get "+w.client+" -t "+w.tenant
		}
		changes := w.changesOf(path)
		if len(changes) == 0 {
			return false
		}
		change := pickRecent(w, changes)
		if change.after.uid(path) == "" {
			return false
		}

		type version struct {
			UID      string
			Revision uint64
		}
		want := decode[version](w, result{stdout: change.after.files[path]})
		readers := []*user{nil}
		if u := w.currentUser(); u != nil && u.tenantUID == change.after.tenants[w.tenant].UID {
			readers = append(readers, u)
		}
		for _, u := range readers {
			r := w.readAs(u, "%s --revision %s -o json", command, change.revision)
			if !r.ok() || decode[version](w, r) != want {
				w.violate(getRevision, "want %+v, got %s", want, r)
				return false
			}
		}
		return true
	}},
}

// changesOf returns the writes that have changed a document whose path has the prefix.
func (w *world) changesOf(prefix string) []write {
	return slices.DeleteFunc(slices.Clone(w.history), func(change write) bool {
		return !slices.ContainsFunc(change.paths, func(path string) bool { return strings.HasPrefix(path, prefix) })
	})
}

// undo reverts an earlier change. That must fail if the object or its tenant has been replaced
// by another one with the same name.
func (w *world) undo() bool {
	changes := w.changesOf(pick(w, w.ref().path(), w.ref().path(), "tenants/"+w.tenant+"/", ""))
	if len(changes) == 0 {
		return false
	}
	change := pickRecent(w, changes)
	r := w.write("undo %s --yes", change.revision)

	replaced := func(path string) bool {
		current := w.before.uid(path)
		return current != "" && current != change.after.uid(path) && current != change.before.uid(path)
	}
	for _, path := range change.paths {
		if !replaced(path) && !replaced(tenantPath(strings.Split(path, "/")[1])) {
			continue
		}
		if w.now.files[path] != w.before.files[path] {
			w.violate(undoUID, "undo has changed %s, although it or its tenant was replaced after that revision", path)
		}
		// Changes of keys, secrets and self-registered clients may be rejected for another reason first.
		createdOrDeleted := change.before.uid(path) != change.after.uid(path)
		registered := slices.ContainsFunc(w.registrations, func(r *registered) bool { return r.ref.path() == path })
		if len(change.paths) == 1 && createdOrDeleted && !registered && r.code != exitConflict {
			w.violate(undoUID, "%s or its tenant was replaced, but undo returns %s", path, r)
		}
	}
	return r.ok()
}
