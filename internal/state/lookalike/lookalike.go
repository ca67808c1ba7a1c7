// Package lookalike finds the values that [store.SealedIn] reports although the cluster did not encrypt
// them, such as an extra parameter of a client's public key. Versions before 1.2.0 accepted such values.
// SealedIn must keep reporting them, because the effect of log entries and the manifest of an archive
// depend on its result.
package lookalike

import (
	"slices"
	"strings"

	"github.com/cpctl/cpctl/internal/base/jsontree"
	"github.com/cpctl/cpctl/pkg/store"
)

// tenantsPrefix begins the paths of the only documents that hold JSON from a caller.
const tenantsPrefix = "tenants/"

// Field is a field whose value only looks encrypted.
type Field struct {
	Path  string // such as jwks.keys[0].private_key
	Value store.Sealed
}

// Find returns the lookalikes in the document at path. Only tenants and clients can have any.
func Find(path string, doc []byte) (found []Field) {
	if !strings.HasPrefix(path, tenantsPrefix) || len(store.SealedIn(path, doc)) == 0 {
		return nil
	}
	root, _ := jsontree.Parse(doc) // SealedIn has parsed it too
	walk(root, nil, func(f Field, _ *jsontree.Node) { found = append(found, f) })
	return found
}

// Relabel returns a copy of a canonical tenant or client in which every lookalike has the given key_id.
// The copy's revisions are 0, so that it can be the payload of an update.
func Relabel(doc []byte, keyID string) ([]byte, error) {
	root, errs := jsontree.Parse(doc)
	if len(errs) > 0 {
		return nil, store.Invalid("document", []store.Field{{Path: errs[0].Path, Message: errs[0].Message}})
	}
	walk(root, nil, func(_ Field, n *jsontree.Node) { *n.Get("key_id") = *jsontree.NewString(keyID) })
	for _, m := range root.Members {
		if m.Name == "revision" || m.Name == "create_revision" {
			m.Value.Text = "0"
		}
	}
	return append(root.Append(nil, 0), '\n'), nil
}

// walk calls visit for each lookalike in n, which is at the given path of a tenant or client.
func walk(n *jsontree.Node, at jsontree.Path, visit func(Field, *jsontree.Node)) {
	for i, item := range n.Items {
		at.PushIndex(i)
		walk(item, at, visit)
		at.Pop()
	}
	for _, m := range n.Members {
		at.PushMember(m.Name)
		if isSecretSetting := m.Name == "sealed" && at.First() == "settings"; !isSecretSetting {
			if value, ok := asSealed(m); ok {
				visit(Field{at.String(), value}, m.Value)
			}
		}
		walk(m.Value, at, visit)
		at.Pop()
	}
}

// asSealed reports whether [store.SealedIn] takes a field itself for an encrypted value, and returns that value.
func asSealed(m jsontree.Member) (store.Sealed, bool) {
	notString := func(inner jsontree.Member) bool { return inner.Value.Kind != jsontree.String }
	if len(m.Value.Members) == 0 || slices.ContainsFunc(m.Value.Members, notString) {
		return store.Sealed{}, false
	}
	alone := jsontree.Node{Kind: jsontree.Object, Members: []jsontree.Member{m}}
	if found := store.SealedIn(tenantsPrefix, alone.Append(nil, 0)); len(found) > 0 {
		return found[0], true
	}
	return store.Sealed{}, false
}
