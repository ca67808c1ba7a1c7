package restore

import (
	"bytes"
	"maps"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/internal/state/revocation"
	"github.com/cpctl/cpctl/pkg/snapshot"
	"github.com/cpctl/cpctl/pkg/store"
)

// revokedFilter keeps revoked credentials out of the state that a restore leads to.
type revokedFilter struct {
	now store.Time

	// If exact is set, revoked credentials are restored too. The filter then only lists them.
	// Sessions stay revoked even then, because their owners can simply log in again.
	exact bool

	// edits has the archived documents that must change, by path.
	edits map[string]edit
}

// edit is the change of one archived document.
type edit struct {
	ref      store.Ref
	doc      *store.Doc // nil for a keyset that has no active key left
	withheld []revocation.Withheld
}

// newRevokedFilter examines every document in which the wanted state differs from the live one.
func newRevokedFilter(wanted, live *store.Image, now store.Time, exact bool) (*revokedFilter, error) {
	f := &revokedFilter{now: now, exact: exact, edits: map[string]edit{}}
	known := revocation.In(live, now)
	for change := range snapshot.Diff(live, wanted) {
		if err := f.examine(change.Path, known, wanted, live); err != nil {
			return nil, err
		}
	}
	return f, nil
}

// refresh reexamines the documents that other writers changed during the restore.
func (f *revokedFilter) refresh(changed []string, wanted, live *store.Image) error {
	// A key that is revoked in one tenant is revoked in all.
	if slices.ContainsFunc(changed, func(path string) bool { return strings.HasPrefix(path, "keys/") }) {
		for _, doc := range keysets(wanted) {
			changed = append(changed, doc.Path)
		}
	}

	known := revocation.In(live, f.now)
	for _, path := range changed {
		if err := f.examine(path, known, wanted, live); err != nil {
			return err
		}
	}
	return nil
}

// examine computes the edit of one document, if it needs one.
func (f *revokedFilter) examine(path string, known *revocation.Known, wanted, live *store.Image) error {
	delete(f.edits, path)
	doc := wanted.Get(path)
	if doc == nil || same(doc, live.Get(path)) {
		return nil
	}
	ref, err := store.ParsePath(path)
	if err != nil {
		return err
	}

	e := edit{ref: ref}
	var filtered any
	switch ref.Kind {
	case kinds.Tenant:
		tenant, err := store.Stored[store.Tenant](doc)
		if err != nil {
			return err
		}
		filtered = tenant
		if err := revocation.MergeSessions(live, tenant, f.now); err != nil {
			return err
		}

	case kinds.Client:
		if !known.AffectsClient(ref) {
			return nil
		}
		client, err := store.Stored[store.Client](doc)
		if err != nil {
			return err
		}
		filtered = client
		e.withheld, err = known.FilterClient(client)
		if err != nil {
			return err
		}

	case kinds.Keyset:
		keyset, err := store.Stored[store.Keyset](doc)
		if err != nil {
			return err
		}
		filtered = keyset
		var usable bool
		e.withheld, usable, err = known.FilterKeyset(keyset, live.TenantUID(ref.Tenant) == wanted.TenantUID(ref.Tenant))
		if err != nil {
			return err
		}
		if !usable {
			f.edits[path] = e
			return nil
		}

	default:
		return nil
	}

	b := store.Encode(filtered)
	if bytes.Equal(b, doc.Bytes) {
		return nil
	}
	e.doc, err = store.NewDoc(path, b)
	f.edits[path] = e
	return err
}

// apply returns the wanted state with the edits.
func (f *revokedFilter) apply(wanted *store.Image) (*store.Image, error) {
	if len(f.edits) == 0 {
		return wanted, nil
	}

	tx := wanted.Begin()
	for _, e := range f.edits {
		var err error
		switch {
		case e.ref.Kind == kinds.Tenant:
			err = tx.Tenants().Upsert(e.doc)
		case f.exact:
			continue
		case e.ref.Kind == kinds.Client:
			err = tx.Clients(e.ref.Tenant).Upsert(e.doc)
		case e.doc == nil:
			err = tx.Keys(e.ref.Tenant).Delete(e.ref.Tenant)
		default:
			err = tx.Keys(e.ref.Tenant).Upsert(e.doc)
		}
		if err != nil {
			return nil, err
		}
	}
	img, _ := tx.Freeze(0, 0)
	return img, nil
}

// report returns the archived credentials that have since been revoked, sorted by document. It
// returns them as reinstated if the filter is disabled (f.exact), and as stillRevoked otherwise.
func (f *revokedFilter) report() (stillRevoked, reinstated []store.Field) {
	for _, path := range slices.Sorted(maps.Keys(f.edits)) {
		for _, w := range f.edits[path].withheld {
			if f.exact {
				w.Remedy = ""
				reinstated = append(reinstated, w.Field())
			} else {
				stillRevoked = append(stillRevoked, w.Field())
			}
		}
	}
	return stillRevoked, reinstated
}
