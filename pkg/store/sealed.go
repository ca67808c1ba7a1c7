package store

import (
	"bytes"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/internal/base/jsontree"
)

// SealedIn returns a document's encrypted values in document order. An encrypted value is an object
// with exactly the fields of [Sealed]. In a published document it counts only under "private_key"
// (in keysets) or "sealed" (in settings), because an ordinary setting could have the same shape. In
// a system document it may appear anywhere. Most documents contain no ciphertext and are not
// parsed.
func SealedIn(path string, doc []byte) []Sealed {
	if !hasText(doc, `"ciphertext"`, 'x') {
		return nil
	}
	root, _ := jsontree.Parse(doc)
	system := strings.HasPrefix(path, SystemPrefix)
	return findSealed(root, system, system, nil)
}

// A Lookalike is a value that [SealedIn] reports, although the cluster did not encrypt it, such as an extra
// parameter of a client's public key. Versions before 1.2.0 accepted such values. SealedIn must keep reporting
// them, because the effect of log entries and the manifest of an archive depend on its result.
type Lookalike struct {
	Path  string // such as jwks.keys[0].private_key
	Value Sealed
}

// Lookalikes returns the lookalikes of encrypted values in the document at path. Only tenants and clients
// can have any, because other documents hold no JSON that a caller has supplied.
func Lookalikes(path string, doc []byte) (found []Lookalike) {
	if !strings.HasPrefix(path, "tenants/") || !hasText(doc, `"ciphertext"`, 'x') {
		return nil
	}
	root, _ := jsontree.Parse(doc)
	eachLookalike(root, nil, func(at jsontree.Path, n *jsontree.Node) {
		value, _ := asSealed(n)
		found = append(found, Lookalike{at.String(), value})
	})
	return found
}

// RelabelLookalikes returns a copy of a canonical tenant or client in which every [Lookalike] has the given key_id.
// The copy's revisions are 0, so that it can be the payload of an update.
func RelabelLookalikes(doc []byte, keyID string) ([]byte, error) {
	var errs fieldErrors
	root := parse(doc, len(doc), &errs)
	if err := errs.asError("document"); err != nil {
		return nil, err
	}
	eachLookalike(root, nil, func(_ jsontree.Path, n *jsontree.Node) { *n.Get("key_id") = *jsontree.NewString(keyID) })
	for _, m := range root.Members {
		if m.Name == "revision" || m.Name == "create_revision" {
			m.Value.Text = "0"
		}
	}
	return append(root.Append(nil, 0), '\n'), nil
}

// eachLookalike calls f for each lookalike in n, which is at the given path of a tenant or client.
func eachLookalike(n *jsontree.Node, at jsontree.Path, f func(jsontree.Path, *jsontree.Node)) {
	if n == nil {
		return
	}
	for i, item := range n.Items {
		at.PushIndex(i)
		eachLookalike(item, at, f)
		at.Pop()
	}
	for _, m := range n.Members {
		at.PushMember(m.Name)
		_, hasShape := asSealed(m.Value)
		isSecretSetting := m.Name == sealedMember && at.First() == "settings"
		if hasShape && mayHoldSealed(m.Name) && !isSecretSetting {
			f(at, m.Value)
		}
		eachLookalike(m.Value, at, f)
		at.Pop()
	}
}

// mayHoldSealed reports whether a field of a published document has a name under which [SealedIn] looks.
func mayHoldSealed(name string) bool { return name == sealedMember || name == "private_key" }

// findSealed appends the encrypted values in the JSON value n to the slice found. n itself is
// considered only if mayBeSealed is true. If childrenMayBeSealed is true, every value nested in n
// is considered, regardless of its field name.
func findSealed(n *jsontree.Node, mayBeSealed, childrenMayBeSealed bool, found []Sealed) []Sealed {
	if n == nil {
		return found
	}
	if mayBeSealed {
		if s, ok := asSealed(n); ok {
			return append(found, s)
		}
	}
	for _, item := range n.Items {
		found = findSealed(item, childrenMayBeSealed, childrenMayBeSealed, found)
	}
	for _, m := range n.Members {
		mayBeSealed := childrenMayBeSealed || mayHoldSealed(m.Name)
		found = findSealed(m.Value, mayBeSealed, childrenMayBeSealed, found)
	}
	return found
}

// asSealed converts n to a [Sealed] if n has exactly the fields of one.
func asSealed(n *jsontree.Node) (s Sealed, ok bool) {
	if n == nil {
		return s, false
	}
	text := func(name string) (string, bool) {
		v := n.Get(name)
		if v == nil || v.Kind != jsontree.String {
			return "", false
		}
		return v.Text, true
	}

	var has [4]bool
	s.Enc, has[0] = text("enc")
	s.KeyID, has[1] = text("key_id")
	s.Nonce, has[2] = text("nonce")
	s.Ciphertext, has[3] = text("ciphertext")
	return s, len(n.Members) == 4 && has == [4]bool{true, true, true, true}
}

// SealedUnder reports whether a document has a value that is encrypted with the cluster key of that
// id. It is fast for documents that do not contain the id.
func SealedUnder(path string, doc []byte, keyID string) bool {
	if !bytes.Contains(doc, []byte(`"`+keyID+`"`)) {
		return false
	}

	return slices.ContainsFunc(SealedIn(path, doc), func(s Sealed) bool { return s.KeyID == keyID })
}

// Reseal returns a copy of doc with the encrypted value old replaced by replacement. All other
// bytes are unchanged. It fails unless doc contains old exactly once.
func Reseal(doc []byte, old, replacement Sealed) ([]byte, error) {
	mark := []byte(`"` + old.Ciphertext + `"`)
	i := bytes.Index(doc, mark)
	if i < 0 || i != bytes.LastIndex(doc, mark) {
		return nil, Errorf(CodeConflict,
			"cannot replace the encrypted value: it must appear exactly once in the object")
	}

	start := bytes.LastIndexByte(doc[:i], '{')
	end := i + bytes.IndexByte(doc[i:], '}') + 1
	if start < 0 || end <= i {
		return nil, Errorf(CodeConflict,
			"cannot replace the encrypted value: it must appear exactly once in the object")
	}

	object := doc[start:end]
	if n, _ := jsontree.Parse(object); n == nil {
		return nil, Errorf(CodeConflict, "the encrypted value is malformed")
	} else if current, ok := asSealed(n); !ok || current != old {
		return nil, Errorf(CodeConflict, "the stored encrypted value does not match the value to replace")
	}
	for _, change := range [][2]string{
		{old.Enc, replacement.Enc},
		{old.KeyID, replacement.KeyID},
		{old.Nonce, replacement.Nonce},
		{old.Ciphertext, replacement.Ciphertext},
	} {
		from, to := []byte(`"`+change[0]+`"`), []byte(`"`+change[1]+`"`)
		if bytes.Count(object, from) != 1 {
			return nil, Errorf(CodeConflict,
				"cannot replace the encrypted value: the contents of enc, key_id, nonce and ciphertext must each appear exactly once in it")
		}
		object = bytes.Replace(object, from, to, 1)
	}

	out := append(bytes.Clone(doc[:start]), object...)
	return append(out, doc[end:]...), nil
}
