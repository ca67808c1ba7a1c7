package plan

import (
	"bytes"
	"encoding/json"

	"github.com/cpctl/cpctl/internal/errtext"
	"github.com/cpctl/cpctl/pkg/store"
)

// follow plans how one document follows its manifest.
func (p *planner) follow(path string, w *Wanted) error {
	// 1. The document that is there, or that its tenant will bring.
	ref := w.Ref()
	doc := p.img.Get(path)
	if err := p.checkIdentity(ref, doc, w.Expect); err != nil {
		return err
	}
	if initial, ok := p.initial[path]; doc == nil && ok {
		doc = &initial
	}
	if doc == nil && ref.Kind != "tenant" && p.img.Get(store.TenantPath(ref.Tenant)) == nil && p.wanted[store.TenantPath(ref.Tenant)] == nil {
		p.fault(ref, "", "tenant %q is neither in the cluster nor in the manifests", ref.Tenant)
		return nil
	}

	if p.Owner == "" {
		return p.patch(ref, path, doc, w)
	}

	// 2. Whose it is.
	before, err := doc.Applied()
	if err != nil {
		return err
	}
	if before != nil && before.Owner != p.Owner && !p.TakeOver {
		p.fault(ref, "applied.owner", "it is applied by owner %q, and this is %q; to take it over: %s", before.Owner, p.Owner, errtext.TakeOverFlag)
		return nil
	}

	// 3. The document as it is wanted.
	var current []byte
	var fields []string
	if doc != nil {
		current = doc.Bytes
	}
	if before != nil {
		fields = before.Fields
	}
	patch, named, err := store.ManifestPatch(current, w.Manifest, fields)
	var next *document
	if err == nil {
		next, err = p.complete(ref, doc, patch, w)
	}
	if err != nil {
		if err := p.faultsOf(ref, err); err != nil {
			return err
		}
		return p.standIn(ref, path, doc)
	}
	return p.add(ref, path, doc, next, &store.Applied{Owner: p.Owner, Fields: named}, named)
}

// checkIdentity returns a conflict unless the current document and its tenant have the expected uids.
func (p *planner) checkIdentity(ref store.Ref, doc *store.Doc, expect *Identity) error {
	if expect == nil {
		return nil
	}

	var current Identity
	if doc != nil {
		if err := json.Unmarshal(doc.Bytes, &current); err != nil {
			return err
		}
	}
	switch {
	case expect.TenantUID != "" && expect.TenantUID != p.img.TenantUID(ref.Tenant):
		ref = store.Ref{Kind: "tenant", Tenant: ref.Tenant}
	case expect.UID == current.UID:
		return nil
	}
	return store.Errorf(store.CodeConflict, "%s was created, deleted or replaced in the meantime; nothing was changed", ref).
		WithHint("see: cpctl history %s", ref)
}

// patch plans a merge patch in place of a manifest. It changes the fields that it names, also those that manifests own, and
// null deletes the object.
func (p *planner) patch(ref store.Ref, path string, doc *store.Doc, w *Wanted) error {
	if string(w.Manifest) == "null" {
		if doc != nil {
			p.delete(ref, doc)
		}
		return nil
	}

	var current []byte
	if doc != nil {
		current = doc.Bytes
	}
	patch, named, err := store.ManifestPatch(current, w.Manifest, nil)
	if err != nil {
		return p.faultsOf(ref, err)
	}
	next, err := p.complete(ref, doc, patch, w)
	if err != nil {
		return p.faultsOf(ref, err)
	}
	return p.add(ref, path, doc, next, *next.applied, named)
}

// standIn puts an empty tenant or scope in the place of a new one whose manifest is faulty,
// so that what refers to it can be judged as well.
func (p *planner) standIn(ref store.Ref, path string, doc *store.Doc) error {
	if doc != nil || ref.Kind == "client" {
		return nil
	}
	next, err := p.complete(ref, nil, store.ReadPatch(nil), &Wanted{})
	if err != nil {
		return err
	}
	return p.add(ref, path, nil, next, nil, nil)
}

// document is a document that is planned.
type document struct {
	whole       any // *store.Tenant, *store.Client or *store.Scope
	uid         *string
	applied     **store.Applied
	meta        *store.Meta
	needsSecret bool
	secretNote  string // what the difference says of a secret that becomes active

	// revokesToken is set if the change revokes the client's registration access token.
	revokesToken bool
}

// complete makes the whole document of a patch.
func (p *planner) complete(ref store.Ref, doc *store.Doc, patch *store.Patch, w *Wanted) (*document, error) {
	switch ref.Kind {
	case "tenant":
		current, err := stored[store.Tenant](doc)
		if err != nil {
			return nil, err
		}
		if current == nil {
			patch.SetSlug(ref.Tenant)
		}

		t, err := patch.Tenant(current)
		if err != nil {
			return nil, err
		}
		return &document{whole: t, uid: &t.UID, applied: &t.Applied, meta: &t.Meta}, nil

	case "client":
		current, err := stored[store.Client](doc)
		if err != nil {
			return nil, err
		}
		c, err := patch.Client(current, ref.Tenant, ref.Name)
		if err != nil {
			return nil, err
		}

		d := &document{whole: c, uid: &c.UID, applied: &c.Applied, meta: &c.Meta}
		err = p.secret(ref, c, d, w)
		if current != nil && p.img.Counters().Level >= 3 {
			meta := p.source.Meta()
			c.RememberEnded(current.Secrets, meta.UpdatedAt, meta.UpdatedBy)
		}
		return d, err
	}

	current, err := stored[store.Scope](doc)
	if err != nil {
		return nil, err
	}
	s, err := patch.Scope(current, ref.Tenant, ref.Name)
	if err != nil {
		return nil, err
	}
	return &document{whole: s, uid: &s.UID, applied: &s.Applied, meta: &s.Meta}, nil
}

// add adds the next document to the plan if it differs from the one that is there. named
// are the fields that its manifest names.
func (p *planner) add(ref store.Ref, path string, doc *store.Doc, next *document, applied *store.Applied, named []string) error {
	o := Object{Name: ref.String(), path: path, NeedsSecret: next.needsSecret}
	exists := doc != nil && doc.Revision > 0
	if exists {
		// 1. Without the note of who applies it: has anything changed?
		o.Revision = doc.Revision
		same := bytes.Equal(store.Encode(next.whole), doc.Bytes)
		*next.applied = applied
		noted := bytes.Equal(store.Encode(next.whole), doc.Bytes)
		switch {
		case noted && same, same && ref.Kind == "tenant" && p.KeepTenants:
			p.plan.Unchanged++
			return nil
		case same:
			o.Action = Adopt
		default:
			o.Action = Update
		}
		if err := p.recordOperatorChange(doc, next); err != nil {
			return err
		}
	} else {
		// 2. A new one gets an id.
		o.Action = Create
		*next.applied = applied
		if *next.uid == "" {
			uid, err := p.source.UID(ref)
			if err != nil {
				return err
			}
			*next.uid = uid
		}
		if ref.Kind == "tenant" {
			if err := p.addSystemScopes(ref.Tenant); err != nil {
				return err
			}
		}
	}

	// 3. What the server notes in it.
	meta := p.source.Meta()
	if exists {
		meta.CreatedAt = next.meta.CreatedAt
		meta.UpdatedAt = max(meta.CreatedAt, meta.UpdatedAt)
	}
	*next.meta = meta
	o.payload = store.Encode(next.whole)

	if !p.Brief {
		var old []byte
		if exists {
			old = doc.Bytes
		}
		fields, err := store.DifferenceOf(old, o.payload, named)
		if err != nil {
			return err
		}
		o.Fields = fields
		if next.secretNote != "" && exists {
			o.Fields = append(o.Fields, Field{Path: "client_secret", Note: next.secretNote})
		}
		if next.revokesToken {
			o.Fields = append(o.Fields, Field{Path: "registration_access_token", Note: "is revoked"})
		}
	}
	p.plan.Objects = append(p.plan.Objects, o)
	return nil
}

// recordOperatorChange limits the registration access token of a client that changes from doc to
// next. A manifest adopts the client, which revokes the token. An undo locks the fields that it changes.
func (p *planner) recordOperatorChange(doc *store.Doc, next *document) error {
	client, ok := next.whole.(*store.Client)
	if !ok || client.RegistrationTokenHash == "" {
		return nil
	}
	before, err := store.Stored[store.Client](doc)
	if err != nil {
		return err
	}
	err = client.RecordOperatorChange(before, p.canLockFields())
	next.revokesToken = client.RegistrationTokenHash == ""
	return err
}

// canLockFields reports whether the cluster is at level 4, which has [store.Client.LockedFields].
func (p *planner) canLockFields() bool { return p.img.Counters().Level >= 4 }

// addSystemScopes adds the scopes with which a new tenant begins. Manifests may change
// them at once.
func (p *planner) addSystemScopes(slug string) error {
	for _, s := range store.SystemScopes(slug) {
		ref := store.Ref{Kind: "scope", Tenant: slug, Name: s.Name}
		uid, err := p.source.UID(ref)
		if err != nil {
			return err
		}

		s.UID = uid
		s.Meta = p.source.Meta()
		path := ref.Path()
		payload := store.Encode(s)
		if p.wanted[path] == nil {
			p.plan.Objects = append(p.plan.Objects, Object{Action: Create, Name: ref.String(), path: path, payload: payload, implied: true})
			continue
		}

		if p.initial == nil {
			p.initial = map[string]store.Doc{}
		}
		p.initial[path] = store.Doc{Path: path, Bytes: payload}
	}
	return nil
}

// stored decodes a document, nil if there is none.
func stored[T any](doc *store.Doc) (*T, error) {
	if doc == nil {
		return nil, nil
	}
	return store.Stored[T](doc)
}
