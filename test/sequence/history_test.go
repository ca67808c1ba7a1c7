//go:build integration

package sequence

import (
	"fmt"
	"net/http"
	"reflect"
	"slices"
	"strings"
)

var historySteps = []step{
	{"undo", weights{secrets: 3, keys: 2, undo: 12, access: 1, registration: 3, mirrors: 1, logins: 2}, (*world).undo},
	{"undo -t", weights{undo: 4}, (*world).undoOneTenant},
	{"get --revision", weights{undo: 2, access: 1}, func(w *world) bool {
		path, command := tenantPath(w.tenant), "tenant get "+w.tenant
		if pick(w, true, false) {
			path, command = w.ref().path(), "client get "+w.client+" -t "+w.tenant
		}
		changes := w.changesOf(path)
		if len(changes) == 0 {
			return false
		}
		w.probe(w.compareHistories)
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

// compareHistories checks that the pages of /v1/history add up to what "cpctl history" prints, and that
// they have every write to the current tenant.
func (w *world) compareHistories() {
	type page struct {
		Items    []map[string]any
		Continue string
	}
	var items []map[string]any
	for next := ""; ; {
		r := w.api(http.MethodGet, "/v1/history?tenant="+w.tenant+"&since=0&limit=5"+next, "")
		if !r.ok() {
			w.violate(historyComplete, "/v1/history fails: %s", r)
			return
		}
		p := decode[page](w, r)
		items = append(items, p.Items...)
		if p.Continue == "" {
			break
		}
		next = "&continue=" + p.Continue
	}

	r := w.read("history -t %s --since 0 -o json", w.tenant)
	if !r.ok() || !reflect.DeepEqual(items, decode[page](w, r).Items) {
		w.violate(historyComplete, "/v1/history returns %v, but the command returns %s", items, r)
	}
	for _, change := range w.changesOf("tenants/" + w.tenant + "/") {
		listed := slices.ContainsFunc(items, func(item map[string]any) bool {
			revision, _ := item["revision"].(float64)
			return change.before.revision < uint64(revision) && uint64(revision) <= change.after.revision
		})
		if !listed {
			w.violate(historyComplete, "the history lacks the change of %v in revision %d", change.paths, change.after.revision)
		}
	}
}

// undoOneTenant reverts the current tenant's part of an earlier change, or of a new one that renames both tenants.
func (w *world) undoOneTenant() bool {
	renames := pick(w, true, false)
	if renames && !w.renameTenants() {
		return false
	}
	changes := w.changesOf("")
	if len(changes) == 0 {
		return false
	}
	change := changes[len(changes)-1]
	if !renames {
		change = pickRecent(w, changes)
	}

	r := w.write("undo %s -t %s --yes", change.revision, w.tenant)
	isOwn := func(path string) bool { return strings.Split(path, "/")[1] == w.tenant }
	if others := slices.DeleteFunc(changedPaths(w.before, w.now), isOwn); len(others) > 0 {
		w.violate(undoTenant, "the undo for %s has changed %v", w.tenant, others)
	}
	if r.ok() && !slices.ContainsFunc(change.paths, isOwn) {
		w.violate(undoTenant, "the revision did not change %s, but undo returns %s", w.tenant, r)
	}
	if renames && w.now.tenants[w.tenant].DisplayName != change.before.tenants[w.tenant].DisplayName {
		w.violate(undoTenant, "%s keeps its new display name: %s", w.tenant, r)
	}
	return r.ok()
}

// renameTenants changes the display names of both tenants in one revision.
func (w *world) renameTenants() bool {
	defer func(tenant string) { w.tenant = tenant }(w.tenant)
	var manifests []string
	for _, name := range tenantNames {
		w.tenant = fmt.Sprint(name, w.id)
		if !w.needTenant() {
			return false
		}
		manifests = append(manifests, fmt.Sprintf("kind: tenant\nslug: %s\ndisplay_name: %s\nkey_policy: {alg: ES256}\n", w.tenant, w.unique("Name")))
	}
	return w.applied(w.writeGuarded(false, "apply -f %s --yes", w.writeFile("manifest", ".yaml", strings.Join(manifests, "---\n"))))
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
