package store

import (
	"encoding/json"
	"errors"
	"iter"
	"reflect"
	"strings"

	"github.com/cpctl/cpctl/internal/base/errtext"
	"github.com/cpctl/cpctl/internal/base/kinds"
)

// Access provides the repositories of one state. [*Tx] implements it for reading and writing.
type Access interface {
	Tenants() Repository
	Clients(slug string) Repository
	Scopes(slug string) Repository
	Keys(slug string) Repository
}

var _ Access = (*Tx)(nil)

// Repository holds either all tenants, or one tenant's documents of one kind. Documents are named
// by slug, client ID or scope name. A keyset is named by its tenant's slug.
type Repository struct {
	tx     *Tx
	prefix string
	kind   string
	path   func(name string) string
}

// Tenants returns the repository of all tenants, by slug.
func (t *Tx) Tenants() Repository {
	return Repository{t, "tenants/", kinds.Tenant, TenantPath}
}

// Clients returns the repository of a tenant's clients, by client id.
func (t *Tx) Clients(slug string) Repository {
	path := func(id string) string { return ClientPath(slug, id) }
	return Repository{t, "tenants/" + slug + "/clients/", kinds.Client, path}
}

// Scopes returns the repository of a tenant's scopes, by name.
func (t *Tx) Scopes(slug string) Repository {
	path := func(name string) string { return ScopePath(slug, name) }
	return Repository{t, "tenants/" + slug + "/scopes/", kinds.Scope, path}
}

// Keys returns the repository of a tenant's keyset. The published jwks.json is kept up to date
// with it.
func (t *Tx) Keys(slug string) Repository {
	return Repository{t, "keys/" + slug + "/", kinds.Keyset, func(string) string { return KeysetPath(slug) }}
}

// Get returns a document. The error has CodeNotFound if there is none.
func (r Repository) Get(name string) (*Doc, error) {
	path := r.path(name)
	if d := r.tx.Get(path); d != nil {
		return d, nil
	}
	return nil, notFound(path)
}

// notFound returns the error for a path without a document.
func notFound(path string) error {
	ref, err := ParsePath(path)
	if err != nil {
		return Errorf(CodeInvalid, "%v", err)
	}
	return NotFound(ref)
}

// NotFound returns the error for an object that does not exist.
func NotFound(ref Ref) *Error {
	switch ref.Kind {
	case kinds.Tenant:
		return Errorf(CodeNotFound, errtext.TenantNotFound, ref.Tenant)
	case kinds.Keyset:
		return Errorf(CodeNotFound, "tenant %q has no signing keys", ref.Tenant).
			WithHint("see: cpctl key rotate -t %s", ShellWord(ref.Tenant))
	}
	return Errorf(CodeNotFound, "%s %q not found in tenant %q", ref.Kind, ref.Name, ref.Tenant)
}

// List yields the documents, sorted by file name.
func (r Repository) List() iter.Seq[*Doc] {
	return func(yield func(*Doc) bool) {
		for d := range r.tx.Scan(r.prefix) {
			if r.owns(d.Path) && !yield(d) {
				return
			}
		}
	}
}

// owns reports whether a path belongs to the repository.
func (r Repository) owns(path string) bool {
	ref, err := ParsePath(path)
	if err != nil {
		return false
	}
	return ref.Kind == r.kind && strings.HasPrefix(path, r.prefix)
}

// Upsert creates or replaces a document. Its path must belong to the repository.
func (r Repository) Upsert(d *Doc) error {
	if !r.owns(d.Path) {
		return Errorf(CodeInternal, "%s does not belong to the %ss under %s", d.Path, r.kind, r.prefix)
	}
	if r.kind == kinds.Keyset {
		jwks, err := jwksDoc(d)
		if err != nil {
			return err
		}
		r.tx.put(jwks)
	}
	r.tx.put(d)
	return nil
}

// Delete deletes a document. Deleting a keyset also deletes its jwks.json. The error has
// CodeNotFound if the document does not exist.
func (r Repository) Delete(name string) error {
	path := r.path(name)
	if !r.tx.del(path) {
		return notFound(path)
	}
	if r.kind == kinds.Keyset {
		if ref, err := ParsePath(path); err == nil {
			r.tx.del(JWKSPath(ref.Tenant))
		}
	}
	return nil
}

// Stored decodes a document of the image. It returns an error if d is nil, so it accepts any result
// of [Image.Get].
func Stored[T any](d *Doc) (*T, error) {
	if d == nil {
		return nil, Errorf(CodeNotFound, "the document does not exist")
	}
	v := new(T)
	switch any(v).(type) {
	case *Client, *Scope: // the most numerous kinds take the fast path
		if decodeCanonical(d.Bytes, reflect.ValueOf(v).Elem()) {
			return v, nil
		}
		v = new(T)
	}
	if err := unmarshal(d.Bytes, v); err != nil {
		return nil, errors.Join(Errorf(CodeInternal, "cannot decode %s", d.Path), err)
	}
	return v, nil
}

// jwksDoc builds the jwks.json document for a keyset.
func jwksDoc(keyset *Doc) (*Doc, error) {
	ks, err := Stored[Keyset](keyset)
	if err != nil {
		return nil, err
	}
	return NewDoc(JWKSPath(ks.Tenant), JWKSOf(ks))
}

// unmarshal decodes JSON that this package has written.
func unmarshal(b []byte, v any) error { return json.Unmarshal(b, v) }
