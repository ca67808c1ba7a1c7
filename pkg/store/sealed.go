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
		mayBeSealed := childrenMayBeSealed || m.Name == sealedMember || m.Name == "private_key"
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
