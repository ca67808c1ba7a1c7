package store

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/internal/base/kinds"
)

// Doc is one document in the image. It is immutable.
type Doc struct {
	Path           string // relative to data/, or system/...
	Bytes          []byte // canonical JSON
	Sum            Digest // the document's contribution to the digests; see [Sum]
	CreateRevision uint64
	Revision       uint64
	Head           any // *Tenant, *ClientHead, *ScopeHead or *KeysetHead; nil for other documents
}

// ClientHead holds the client fields that the image keeps decoded, for validation and listing.
type ClientHead struct {
	Tenant                  string
	ClientID                string
	GrantTypes              []string
	Scopes                  []string
	TokenEndpointAuthMethod string
	RequirePKCE             bool
	Registered              bool
	AccessTokenTTL          Duration
	IDTokenTTL              Duration
	RefreshTokenTTL         Duration
}

// ScopeHead holds the scope fields that the image keeps decoded, for validation.
type ScopeHead struct {
	Tenant    string
	Name      string
	DependsOn []string
	System    bool
}

// KeysetHead summarizes a keyset, so that callers can check it without decoding it.
type KeysetHead struct {
	Expiry Time // earliest VerifyUntil among retiring keys; 0 if there are none
	Live   int  // number of keys that are not revoked

	Alg       string // algorithm of the active key
	Activated Time   // when the active key was activated
	Published Time   // when the newest key in state "next" was published; 0 if there is none
	Rotation  Time   // when the scheduled rotation is due; 0 if none is scheduled
	MoreAlgs  string // additional algorithms that have an active key, sorted and space-separated
}

// clientDoc holds a client's Doc, its head and the head's short lists in a single allocation. There
// are many clients, and garbage collection time grows with the number of heap objects.
type clientDoc struct {
	Doc
	head  ClientHead
	words [3]string
}

// newClientDoc returns a document with an empty head that has capacity for two grant types and one
// scope.
func newClientDoc() (*Doc, *ClientHead) {
	c := new(clientDoc)
	c.head.GrantTypes = c.words[0:0:2]
	c.head.Scopes = c.words[2:2:3]
	c.Head = &c.head
	return &c.Doc, &c.head
}

// NewDoc returns the image's entry for a published document, which must be in canonical form. It
// decodes only the fields in [Doc.Head] and the revisions.
func NewDoc(path string, b []byte) (*Doc, error) {
	ref, err := ParsePath(path)
	if err != nil {
		return nil, err
	}

	d := new(Doc)
	if ref.Kind == kinds.Client {
		d, _ = newClientDoc()
	}
	d.Path, d.Bytes, d.Sum = path, b, documentDigest(path, b)
	return d, d.decodeHead(ref)
}

// decodeHead sets d.Head and the revisions from d.Bytes.
func (d *Doc) decodeHead(ref Ref) (err error) {
	b := d.Bytes
	switch ref.Kind {
	case kinds.Tenant:
		t := new(Tenant)
		err = json.Unmarshal(b, t)
		d.CreateRevision = t.CreateRevision
		d.Revision = t.Revision
		d.Head = t
	case kinds.Client:
		err = readClient(b, d, ref)
	case kinds.Scope:
		err = readScope(b, d, ref)
	case kinds.Keyset:
		var ks Keyset
		err = json.Unmarshal(b, &ks)
		d.CreateRevision = ks.CreateRevision
		d.Revision = ks.Revision
		d.Head = ks.head()
	}
	if err != nil {
		return fmt.Errorf("%s: %w", d.Path, err)
	}
	return nil
}

// NewDocOf is like [NewDoc] for bytes that [DecodeDoc] has already decoded. It avoids decoding a
// client a second time.
func NewDocOf(path string, b []byte, decoded any) (*Doc, error) {
	c, ok := decoded.(*Client)
	if !ok {
		return NewDoc(path, b)
	}

	ref, err := ParsePath(path)
	if err != nil {
		return nil, err
	}
	d, h := newClientDoc()
	d.Path, d.Bytes, d.Sum = path, b, documentDigest(path, b)
	d.CreateRevision, d.Revision = c.CreateRevision, c.Revision
	c.fillHead(h, ref)
	return d, nil
}

// Stamped returns a copy of d with the given revisions. Both revisions must be 0 in d.
func (d *Doc) Stamped(create, revision uint64) (*Doc, error) {
	b, err := Stamp(d.Bytes, create, revision)
	if err != nil {
		return nil, err
	}
	stamped := &Doc{Head: d.Head}
	switch old := d.Head.(type) { // client and scope heads contain no revisions, so they need not be decoded again
	case *ClientHead:
		var h *ClientHead
		stamped, h = newClientDoc() // sharing the old head would keep the old document in memory
		grants, scopes := append(h.GrantTypes, old.GrantTypes...), append(h.Scopes, old.Scopes...)
		*h = *old
		h.GrantTypes, h.Scopes = grants, scopes
	case *ScopeHead:
	default:
		return NewDoc(d.Path, b)
	}
	stamped.Path, stamped.Bytes, stamped.Sum = d.Path, b, documentDigest(d.Path, b)
	stamped.CreateRevision, stamped.Revision = create, revision
	return stamped, nil
}

// At returns a copy of d with the given revisions, for a document that will only be validated. It
// is cheaper than [Doc.Stamped] because it does not write the revisions into Bytes, and may leave
// Sum unset.
func (d *Doc) At(create, revision uint64) (*Doc, error) {
	if _, _, err := cutRevisions(d.Bytes); err != nil {
		return nil, err
	}
	at := *d
	if at.Head == nil {
		ref, err := ParsePath(d.Path)
		if err == nil {
			err = at.decodeHead(ref)
		}
		if err != nil {
			return nil, err
		}
	}
	at.CreateRevision, at.Revision = create, revision
	return &at, nil
}

// fillHead copies the client's fields into h, with the same result as decoding its JSON with
// [readClient]. It copies the strings, because the strings in c may be slices of a larger buffer
// that would otherwise stay in memory.
func (c *Client) fillHead(h *ClientHead, ref Ref) {
	h.Tenant = ref.Tenant
	h.ClientID = ref.Name
	h.TokenEndpointAuthMethod = intern(c.TokenEndpointAuthMethod, authMethods)
	h.RequirePKCE = c.RequirePKCE
	h.Registered = c.Registered
	h.AccessTokenTTL = c.AccessTokenTTL
	h.IDTokenTTL = c.IDTokenTTL
	h.RefreshTokenTTL = c.RefreshTokenTTL
	for _, g := range c.GrantTypes {
		h.GrantTypes = append(h.GrantTypes, intern(g, grantTypes))
	}
	for _, s := range c.Scopes {
		h.Scopes = append(h.Scopes, intern(s, usualScopes))
	}
}

// intern returns the element of words that equals s, so that documents share its memory. If there
// is none, it returns a copy of s.
func intern(s string, words []string) string {
	if i := slices.Index(words, s); i >= 0 {
		return words[i]
	}
	return strings.Clone(s)
}

// head returns the keyset's summary.
func (ks *Keyset) head() *KeysetHead {
	h := new(KeysetHead)
	if ks.Rotation != nil {
		h.Rotation = ks.Rotation.EffectiveAt
	}

	var more []string
	for i, k := range ks.All() {
		if k.State != KeyRevoked {
			h.Live++
		}
		switch {
		case k.State == KeyRetiring:
			if h.Expiry == 0 || k.VerifyUntil < h.Expiry {
				h.Expiry = k.VerifyUntil
			}
		case k.State == KeyNext:
			h.Published = max(h.Published, k.PublishedAt)
		case k.State == KeyActive && i < len(ks.Keys):
			h.Alg = intern(k.Alg, KeyAlgs())
			h.Activated = k.ActivatedAt
		case k.State == KeyActive:
			more = append(more, k.Alg)
		}
	}

	slices.Sort(more)
	h.MoreAlgs = strings.Join(more, " ")
	return h
}

// scopes returns the scopes that the document refers to.
func (d *Doc) scopes() []string {
	switch h := d.Head.(type) {
	case *ClientHead:
		return h.Scopes
	case *ScopeHead:
		return h.DependsOn
	}
	return nil
}

// newSystemDoc returns the entry for a document under system/. It is replicated but not
// published.
func newSystemDoc(path string, b []byte) *Doc {
	return &Doc{Path: path, Bytes: b, Sum: documentDigest(path, b)}
}

// isPublished reports whether the document at a path is published under data/.
func isPublished(path string) bool { return !strings.HasPrefix(path, SystemPrefix) }

// SystemPrefix is the path prefix of documents that are replicated but not published.
const SystemPrefix = "system/"

// Meta holds the fields that the server sets on every document. The two revisions are set when the
// command is applied (see [Stamp]). The leader sets the other fields.
type Meta struct {
	CreateRevision uint64 `json:"create_revision"`
	Revision       uint64 `json:"revision"`
	CreatedAt      Time   `json:"created_at"`
	UpdatedAt      Time   `json:"updated_at"`
	UpdatedBy      string `json:"updated_by"`
}
