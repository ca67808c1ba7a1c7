package snapshot

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/pkg/store"
)

// pendingDoc is a tenant, client, scope or key document that has been read but not yet loaded.
type pendingDoc struct {
	path          string
	bytes         []byte
	revision      uint64 // revision of the archive
	doc           *store.Doc
	jwksPath      string // for a keyset, the path of its jwks.json
	jwksBytes     []byte // for a keyset, the expected content of its jwks.json
	validationErr error  // non-fatal validation error; see decodeDoc
	err           error
}

// addDoc queues a document for checking and loading. It takes ownership of b.
func (rd *reader) addDoc(path string, b []byte) error {
	return rd.docs.add(&pendingDoc{path: path, bytes: b, revision: rd.head.Revision}, len(b))
}

// loadDoc loads a document that has been checked. Errors include the tar entry's name.
func (rd *reader) loadDoc(p *pendingDoc) error {
	if p.err == nil && p.jwksBytes != nil {
		p.err = rd.comparePublic(p)
	}
	switch {
	case errors.Is(p.err, store.ErrNewer), errors.Is(p.err, store.ErrIntegrity):
		return p.err
	case p.err != nil:
		return damaged("file %q: %v", p.path, p.err)
	}

	if rd.shared != nil {
		if d := rd.shared(p.path); d != nil && bytes.Equal(d.Bytes, p.bytes) {
			p.doc = d
		}
	}
	rd.noteValidationError(p.path, p.validationErr)
	rd.tx.LoadDoc(p.doc)
	return nil
}

// noteValidationError records err if it is the archive's first non-fatal validation error.
func (rd *reader) noteValidationError(path string, err error) {
	if err != nil && rd.validationErr == nil {
		rd.validationErr = damaged("file %q: %v", path, err)
	}
}

// check decodes and validates the document in isolation.
func (p *pendingDoc) check() {
	p.doc, p.validationErr = decodeDoc(p.path, p.bytes)
	if p.doc == nil {
		p.err = p.validationErr
		return
	}

	if _, ok := p.doc.Head.(*store.KeysetHead); ok {
		ks, err := store.Stored[store.Keyset](p.doc)
		if err != nil {
			p.err = err
			return
		}
		p.jwksPath = store.JWKSPath(ks.Tenant)
		p.jwksBytes = store.JWKSOf(ks)
	}
	if d := p.doc; d.Revision > p.revision || d.CreateRevision > d.Revision {
		p.err = fmt.Errorf("inconsistent revisions: the object has revision %d and create_revision %d, and the archive has revision %d",
			d.Revision, d.CreateRevision, p.revision)
	}
}

// decodeDoc decodes a document. If decoding fails, it returns a nil document and the error.
//
// A stored document may fail request validation, because the rule was added later or was unknown
// to the leader that accepted the document. Such documents must remain readable, or nodes could
// not start. decodeDoc therefore returns both the document and the validation error, which callers
// use only to explain a digest mismatch. A jwks.json is not validated here, because it is derived
// from its keyset.
func decodeDoc(path string, b []byte) (doc *store.Doc, validationErr error) {
	ref, err := store.ParsePath(path)
	if err != nil {
		return nil, err
	}
	if ref.Kind == kinds.JWKS {
		return store.NewDoc(path, b)
	}

	decoded, validationErr := store.DecodeDoc(path, b)
	if validationErr == nil {
		return store.NewDocOf(path, b, decoded)
	}
	if errors.Is(validationErr, store.ErrNewer) {
		return nil, validationErr
	}

	doc, err = store.NewDoc(path, b)
	if err != nil {
		return nil, err
	}
	if owner, err := nameIn(doc); err != nil || owner != ref {
		return nil, validationErr
	}
	return doc, validationErr
}

// nameIn returns the reference formed by the tenant and name fields inside doc.
func nameIn(doc *store.Doc) (ref store.Ref, err error) {
	switch h := doc.Head.(type) {
	case *store.Tenant:
		return store.Ref{Kind: kinds.Tenant, Tenant: h.Slug}, nil
	case *store.ClientHead:
		return store.Ref{Kind: kinds.Client, Tenant: h.Tenant, Name: h.ClientID}, nil
	case *store.ScopeHead:
		return store.Ref{Kind: kinds.Scope, Tenant: h.Tenant, Name: h.Name}, nil
	}

	ks, err := store.Stored[store.Keyset](doc)
	if err != nil {
		return ref, err
	}
	return store.Ref{Kind: kinds.Keyset, Tenant: ks.Tenant}, nil
}

// comparePublic checks that jwks.json contains the keyset's public keys. The file is already
// loaded, because it precedes its keyset in the archive.
func (rd *reader) comparePublic(p *pendingDoc) error {
	set := rd.tx.Get(p.jwksPath)
	if set == nil {
		return fmt.Errorf("%s is missing", p.jwksPath)
	}
	if !bytes.Equal(set.Bytes, p.jwksBytes) {
		return damaged("file %q does not match the public keys in %s", p.jwksPath, p.path)
	}
	return nil
}
