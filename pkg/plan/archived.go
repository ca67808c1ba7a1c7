package plan

import (
	"bytes"
	"encoding/json"
	"slices"

	"github.com/cpctl/cpctl/internal/revocation"
	"github.com/cpctl/cpctl/pkg/store"
)

// Archived says of a document where it comes from.
type Archived struct {
	TenantUID string `json:"tenant_uid"`        // of its tenant in the archive
	IfGone    bool   `json:"if_gone,omitempty"` // only wanted if the state has none: another document needs it
}

// bringBack plans that a document of an archive is there again.
func (p *planner) bringBack(path string, w *Wanted) error {
	ref := w.Ref()
	doc := p.img.Get(path)
	if doc != nil && w.Archived.IfGone || !p.belongs(ref, w) {
		return nil
	}

	next, err := p.archived(ref, doc, w)
	if err != nil {
		return p.faultsOf(ref, err)
	}
	if next == nil {
		p.plan.Unchanged++
		return nil
	}
	return p.put(ref, path, doc, next)
}

// belongs reports whether the tenant of an archived document is there, and is the one that
// the document was of.
func (p *planner) belongs(ref store.Ref, w *Wanted) bool {
	if ref.Tenant == store.GlobalOwner {
		return true
	}

	tenant := p.img.Get(store.TenantPath(ref.Tenant))
	switch {
	case tenant == nil && ref.Kind != "tenant" && p.wanted[store.TenantPath(ref.Tenant)] == nil:
		p.fault(ref, "", "tenant %q is gone; to bring it back with all that it had: --tenant %s", ref.Tenant, ref.Tenant)
		return false
	case tenant != nil && tenant.Head.(*store.Tenant).UID != w.Archived.TenantUID && !p.Replace:
		p.fault(ref, "", "tenant %q was deleted and created again since; to put the archived objects into the new one: --replace", ref.Tenant)
		return false
	}
	return true
}

// archived returns a document of an archive as it can be there now, nil if nothing of it is
// missing.
func (p *planner) archived(ref store.Ref, doc *store.Doc, w *Wanted) (*document, error) {
	old := &store.Doc{Path: ref.Path(), Bytes: w.Manifest}
	switch ref.Kind {
	case "tenant":
		t, err := store.Stored[store.Tenant](old)
		if err != nil {
			return nil, err
		}
		if doc != nil { // what was protected since then stays so
			t.Protected = t.Protected || doc.Head.(*store.Tenant).Protected
		}
		return &document{whole: t, uid: &t.UID, applied: &t.Applied, meta: &t.Meta}, nil

	case "client":
		c, err := store.Stored[store.Client](old)
		if err != nil {
			return nil, err
		}
		current, err := stored[store.Client](doc)
		if err != nil {
			return nil, err
		}
		return &document{whole: c, uid: &c.UID, applied: &c.Applied, meta: &c.Meta}, p.archivedSecrets(c, current)

	case "scope":
		s, err := store.Stored[store.Scope](old)
		if err != nil {
			return nil, err
		}
		return &document{whole: s, uid: &s.UID, applied: &s.Applied, meta: &s.Meta}, nil
	}
	return p.archivedKeys(old, doc)
}

// archivedSecrets leaves out what must not come back. A client that is there has the
// secrets that are good: one that it no longer has was revoked, or has expired.
func (p *planner) archivedSecrets(c, current *store.Client) error {
	if current != nil && current.UID != c.UID && !p.Replace {
		return store.Errorf(store.CodeInvalid, "was deleted and created again since; to put the archived one in its place: --replace")
	}

	withheld, err := p.revoked.FilterClient(c)
	if err != nil {
		return err
	}
	p.noteWithheld(withheld)

	if current != nil && current.UID == c.UID {
		c.Secrets = current.Secrets
		c.EndedSecrets = current.EndedSecrets
		if c.RegistrationTokenHash != "" {
			c.LockedFields = current.LockedFields
		}
		return c.RecordOperatorChange(current, p.canLockFields())
	}

	now := p.source.Meta().UpdatedAt
	c.Secrets = slices.DeleteFunc(c.Secrets, func(s store.Secret) bool { return s.ExpiresAt != 0 && s.ExpiresAt <= now })
	return nil
}

func (p *planner) noteWithheld(withheld []revocation.Withheld) {
	for _, w := range withheld {
		p.plan.StillRevoked = append(p.plan.StillRevoked, w.Field())
	}
}

// archivedKeys merges a keyset with the current one. No current key is dropped. A key that
// is only in the archive was revoked or has expired, unless the tenant was created again:
// then the old keys verify for a while the tokens that they have signed.
func (p *planner) archivedKeys(old, doc *store.Doc) (*document, error) {
	archived, err := store.Stored[store.Keyset](old)
	if err != nil {
		return nil, err
	}
	if doc == nil {
		withheld, usable, err := p.revoked.FilterKeyset(archived, false)
		p.noteWithheld(withheld)
		if err != nil || !usable {
			return nil, err
		}
		return &document{whole: archived, applied: &archived.Applied, meta: &archived.Meta}, nil
	}

	// The current keys stay, so revoked ones need no replacement.
	withheld, err := p.revoked.MarkRevoked(archived)
	if err != nil {
		return nil, err
	}
	p.noteWithheld(withheld)

	current, err := store.Stored[store.Keyset](doc)
	if err != nil || !p.Replace {
		return nil, err
	}

	now := p.source.Meta().UpdatedAt
	added := false
	for _, k := range archived.Keys {
		signed := k.State == store.KeyActive || k.State == store.KeyRetiring && k.VerifyUntil > now
		if !signed || slices.ContainsFunc(current.All(), func(other *store.Key) bool { return other.KID == k.KID }) {
			continue
		}
		if k.State == store.KeyActive {
			k.State = store.KeyRetiring
			k.RetiringAt = now
			k.PrivateKey = nil
			k.VerifyUntil = now.Add(p.verificationTTL(current.Tenant))
		}
		current.Keys = append(current.Keys, k)
		added = true
	}
	if !added {
		return nil, nil
	}
	return &document{whole: current, applied: &current.Applied, meta: &current.Meta}, nil
}

// verificationTTL returns how long a tenant's keys verify after they have signed for the
// last time.
func (p *planner) verificationTTL(slug string) store.Duration {
	tenant := p.img.Get(store.TenantPath(slug))
	if tenant == nil { // the platform's own keys
		return store.DefaultOverlap
	}
	return tenant.Head.(*store.Tenant).KeyPolicy.VerificationTTL
}

// put adds an archived document to the plan if it differs from the one that is there.
func (p *planner) put(ref store.Ref, path string, doc *store.Doc, next *document) error {
	o := Object{Name: ref.String(), Action: Create, path: path}
	meta := p.source.Meta()
	meta.CreatedAt = next.meta.CreatedAt
	meta.UpdatedAt = max(meta.CreatedAt, meta.UpdatedAt)
	if doc != nil {
		o.Action = Update
		o.Revision = doc.Revision

		// 1. What the server notes is that of the document that is there.
		var noted struct {
			Applied *store.Applied `json:"applied"`
			store.Meta
		}
		if err := json.Unmarshal(doc.Bytes, &noted); err != nil {
			return err
		}
		*next.applied = noted.Applied
		*next.meta = noted.Meta
		if bytes.Equal(store.Encode(next.whole), doc.Bytes) {
			p.plan.Unchanged++
			return nil
		}
	}

	// 2. The next document.
	*next.meta = meta
	o.payload = store.Encode(next.whole)
	if doc != nil && !p.Brief && ref.Kind != "keyset" {
		fields, err := store.Difference(doc.Bytes, o.payload)
		if err != nil {
			return err
		}
		o.Fields = fields
	}
	p.plan.Objects = append(p.plan.Objects, o)
	return nil
}
