// Package minimal makes the manifest of a document: the text that a person would write to get
// it, without the fields that the server sets or `create` fills in. It does no I/O, and has
// the rules of documents from package store. Begin with Of.
package minimal

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/pkg/store"
)

var (
	// serverSet are the members that a document has from the server.
	serverSet = []string{
		"format_version", "uid", "secrets", "system",
		"create_revision", "revision", "created_at", "updated_at", "updated_by",
		"applied", "ended_secrets", "registered", "registration_token_hash", "locked_fields",
	}

	// inFull are the members that every manifest has: the kind and the name, and the
	// policies, on which others rely.
	inFull = []string{
		"kind", "tenant", "slug", "client_id", "name",
		"token_policy", "oauth_policy", "key_policy", "quotas",
	}

	// derived are the members whose defaults follow from other members.
	derived = []string{"response_types", "scopes", "application_type"}
)

// Of returns the manifest of a tenant, a client or a scope as JSON, with its members in the
// order of the document. The document is one as `get` prints it, which has no secrets.
// What `create` makes of the manifest is the document again, but for what the server
// sets. Members that this build does not know are kept.
//
// The manifest of a scope that every tenant has from the start also has what was changed
// there.
func Of(doc []byte) ([]byte, error) {
	d, err := read(doc)
	if err != nil {
		return nil, err
	}

	// 1. What differs from a new document.
	fresh := newDocuments()[d.kind]
	given := givenScope(d)
	kept := map[string]bool{}
	for _, m := range d.members {
		differs := !bytes.Equal(m.value, fresh[m.name]) || given != nil && !bytes.Equal(m.value, given[m.name])
		kept[m.name] = slices.Contains(inFull, m.name) || differs && !slices.Contains(derived, m.name)
	}
	for _, name := range serverSet {
		delete(kept, name)
	}
	kept["registered"] = true // without the mark, a copy of a self-registered client would be trusted

	// 2. What `create` would make something else of.
	made, err := create(d.kind, d.name, object(d.members, kept))
	if err != nil {
		d.keepDerived(kept)
	} else {
		created := valuesOf(store.Encode(made))
		for _, m := range d.members {
			if !slices.Contains(serverSet, m.name) && !bytes.Equal(m.value, created[m.name]) {
				kept[m.name] = true
			}
		}
	}

	for _, m := range d.unknown {
		kept[m.name] = true
	}
	return object(append(d.members, d.unknown...), kept), nil
}

// keepDerived keeps the derived members without which `create` refuses a manifest, or makes
// something else of it. A document that is older than a rule of today cannot be created
// at all; it keeps all of them.
func (d *document) keepDerived(kept map[string]bool) {
	for _, name := range derived {
		kept[name] = true
	}

	for _, name := range derived {
		kept[name] = false
		made, err := create(d.kind, d.name, object(d.members, kept))
		kept[name] = err != nil || !d.hasValues(valuesOf(store.Encode(made)))
	}
}

// IsGiven reports whether a document needs no manifest: a scope as every new tenant has it, or a client that
// has registered itself, since its application changes it.
func IsGiven(doc []byte) bool {
	if IsRegistered(doc) {
		return true
	}
	if !bytes.Contains(doc, []byte(`"system"`)) {
		return false // most documents
	}

	d, err := read(doc)
	if err != nil {
		return false
	}

	given := givenScope(d)
	return given != nil && d.hasValues(given)
}

// IsRegistered reports whether a document or manifest is marked as that of a self-registered client.
func IsRegistered(doc []byte) bool {
	if !bytes.Contains(doc, []byte(`"registered"`)) {
		return false // most documents
	}
	var fields map[string]json.RawMessage
	return json.Unmarshal(doc, &fields) == nil && string(fields["registered"]) == "true"
}

// LooksExported reports whether a manifest has the shape of a result of [Of]: it has its kind, its
// name and, for a tenant, all policies; its fields are in document order; and none is set by the server.
func LooksExported(kind string, fields []string) bool {
	order := []string{}
	for _, p := range store.Properties(kind) {
		if !strings.Contains(p.Path, ".") {
			order = append(order, p.Path)
		}
	}

	for _, name := range order {
		present := len(fields) > 0 && fields[0] == name
		switch {
		case present && slices.Contains(serverSet, name), !present && slices.Contains(inFull, name):
			return false
		case present:
			fields = fields[1:]
		}
	}
	return len(fields) == 0
}

// givenScope returns the members of a scope as every new tenant has it, nil if a document
// is none of those.
func givenScope(d *document) map[string][]byte {
	scope, isScope := d.typed.(*store.Scope)
	if !isScope || !scope.System {
		return nil
	}

	for _, given := range store.SystemScopes(scope.Tenant) {
		if given.Name == scope.Name {
			return valuesOf(store.Encode(given))
		}
	}
	return nil
}

// Makes reports whether `create` makes a document of a manifest, which may say more than
// the one that Of returns.
func Makes(manifest, doc []byte) bool {
	d, err := read(doc)
	if err != nil {
		return false
	}

	made, err := create(d.kind, d.name, manifest)
	if err != nil {
		return false
	}

	return d.hasValues(valuesOf(store.Encode(made)))
}
