package store

import (
	"bytes"
	"encoding/json"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/internal/base/jsontree"
	"github.com/cpctl/cpctl/internal/base/kinds"
)

// Settings hold arbitrary JSON, but secrets in them must be sealed (encrypted with the cluster
// key). A sealed value may appear at any depth, except inside a list. It has two forms:
//
//	stored  {"sealed": {"ciphertext": "...", "enc": "A256GCM", "key_id": "...", "nonce": "..."}}
//	shown   {"sealed": true}
//
// In input, {"sealed": true} keeps the existing encrypted value. A patch replaces an encrypted
// value and never merges into it. The keys "sealed" and "secret_file" are reserved. The CLI turns
// {"secret_file": PATH} into {"sealed": "text"}, which the leader encrypts with [SealSettings]
// before the patch is merged.
const (
	sealedMember     = "sealed"
	secretFileMember = "secret_file"
	maxSettingKey    = 128 // bytes
)

// secretWords identify settings that must be stored encrypted. A key matches if it equals one of
// the words, or ends in "_" followed by one, ignoring case.
var secretWords = []string{"password", "secret", "dsn", "private_key", "token"}

// secretWord returns the element of secretWords that key matches, or "".
func secretWord(key string) string {
	key = strings.ToLower(key)
	for _, w := range secretWords {
		if key == w || strings.HasSuffix(key, "_"+w) {
			return w
		}
	}
	return ""
}

// mergeSettings merges settings into m. Objects are merged, null removes a key, and any
// other value replaces the old one.
func (f *decoder) mergeSettings(n *jsontree.Node, m *map[string]json.RawMessage) {
	if !f.expectKind(n, jsontree.Object) {
		return
	}

	all := maps.Clone(*m)
	if all == nil {
		all = map[string]json.RawMessage{}
	}
	for _, x := range n.Members {
		f.path.PushMember(x.Name)
		var old *jsontree.Node
		if raw, ok := all[x.Name]; ok {
			old, _ = jsontree.Parse(raw) // stored settings are already validated
		}
		if v := f.mergeSetting(x.Name, old, x.Value); v != nil {
			all[x.Name] = canonicalJSON(v)
		} else {
			delete(all, x.Name)
		}
		f.path.Pop()
	}

	*m = all
}

// mergeSetting returns the new value of a key, or nil to remove it.
func (f *decoder) mergeSetting(key string, old, n *jsontree.Node) *jsontree.Node {
	f.checkSettingKey(key)
	switch {
	case n.Kind == jsontree.Null:
		if !f.patch {
			f.errorf("must not be null")
		}
		return nil
	case n.Get(sealedMember) != nil:
		return f.sealedSetting(old, n)
	case secretWord(key) != "" && !isNumberOrBool(n):
		f.errorf("looks like a secret and must not be stored in plaintext; use {secret_file: PATH} to encrypt it (if it is not a secret, rename it: names ending in %s are reserved for secrets)",
			secretWord(key))
		return n
	case n.Kind == jsontree.List:
		f.checkListSetting(n)
		return n
	case n.Kind != jsontree.Object:
		return n
	}

	return f.mergeSettingObject(old, n)
}

// mergeSettingObject merges the object n into the old value, if that is an object too.
func (f *decoder) mergeSettingObject(old, n *jsontree.Node) *jsontree.Node {
	merged := jsontree.NewObject()
	if old != nil && old.Get(sealedMember) == nil {
		merged.Members = slices.Clone(old.Members)
	}
	at := make(map[string]int, len(merged.Members)+len(n.Members))
	for i, m := range merged.Members {
		at[m.Name] = i
	}
	for _, x := range n.Members {
		f.path.PushMember(x.Name)
		if i, ok := at[x.Name]; ok {
			merged.Members[i].Value = f.mergeSetting(x.Name, merged.Members[i].Value, x.Value)
		} else {
			merged.Add(x.Name, f.mergeSetting(x.Name, nil, x.Value))
		}
		f.path.Pop()
	}

	merged.Members = slices.DeleteFunc(merged.Members, func(m jsontree.Member) bool { return m.Value == nil })
	return merged
}

// checkSettingKey checks the length of a key, and that it is not reserved.
func (f *decoder) checkSettingKey(key string) {
	_, hasControlChar := firstControlChar(key, false)
	validLength := key != "" && len(key) <= maxSettingKey
	if hasControlChar || !validLength {
		f.errorf("key must be 1 to %d bytes without control characters", maxSettingKey)
	}
	switch key {
	case secretFileMember:
		f.errorf("is allowed only in a manifest, because the cpctl command reads the secret file before it sends the request")
	case sealedMember:
		f.errorf("is reserved for encrypted values, which are not allowed here")
	}
}

// sealedSetting resolves an object that has the key "sealed". It returns the new encrypted value,
// or the old value for {"sealed": true}.
func (f *decoder) sealedSetting(old, n *jsontree.Node) *jsontree.Node {
	v := n.Get(sealedMember)
	f.path.PushMember(sealedMember)
	defer f.path.Pop()
	switch {
	case len(n.Members) > 1:
		f.errorf("is reserved and must be the only key in its object")
	case v.Kind == jsontree.Object:
		var s Sealed
		f.decode(v, reflect.ValueOf(&s).Elem(), reflect.Value{})
		s.check(f.path.String(), &f.fieldErrors)
	case f.patch && isTrue(v):
		if old.Get(sealedMember) != nil {
			return old
		}
		f.errorf("there is no stored secret to keep; use {secret_file: PATH} to set one")
	default:
		f.errorf("must be an encrypted value")
	}

	return n
}

// checkListSetting rejects secrets inside a list. A patch replaces a list as a whole, and list
// items have no names, so {"sealed": true} could not identify the secret to keep.
func (f *decoder) checkListSetting(n *jsontree.Node) {
	for i, item := range n.Items {
		f.path.PushIndex(i)
		f.checkListSetting(item)
		f.path.Pop()
	}

	for _, m := range n.Members {
		f.path.PushMember(m.Name)
		reserved := m.Name == sealedMember || m.Name == secretFileMember
		if !reserved {
			f.checkSettingKey(m.Name)
		}
		looksSecret := secretWord(m.Name) != "" && !isNumberOrBool(m.Value)
		if reserved || looksSecret {
			f.errorf("looks like a secret, but lists cannot contain secrets; replace the list with an object that has one key per item, and use {secret_file: PATH} for the secret")
		} else {
			f.checkListSetting(m.Value)
		}
		f.path.Pop()
	}
}

// View redacts a canonical document for output. It removes secret hashes and private keys, and
// shows encrypted settings as {"sealed": true}. A tenant's login always has its upstream. Applying the
// result as a patch changes nothing.
//
// The result may be doc itself, so the caller must not modify it.
func View(doc []byte) ([]byte, error) {
	if jsontree.LooksCanonical(doc) {
		// Most documents have nothing else to hide, and need not be parsed. Without this shortcut, listing
		// or exporting 20,000 clients takes about 15% more CPU time.
		if shown := withoutHashes(doc); !hasHiddenName(shown) {
			return shown, nil
		}
	}

	var errs fieldErrors
	n := parse(doc, len(doc), &errs)
	if err := errs.asError("document"); err != nil {
		return nil, err
	}

	if kind := n.Get("kind"); kind != nil { // a JWKS has no kind, and holds public keys only
		removeSecretFields(n, kind.Text)
		if kind.Text == kinds.Tenant {
			unguardLogin(n)
		}
	}

	hideSealed(n.Get("settings"))
	return append(n.Append(make([]byte, 0, len(doc)), 0), '\n'), nil
}

// hiddenNames has the quoted name of each field that [View] changes, with a rare byte of it for [hasText].
var hiddenNames = func() (names []searchText) {
	all := []string{sealedMember, "guarded_upstream"}
	for _, f := range kinds.SecretFields {
		all = append(all, f.Name)
	}
	slices.Sort(all)
	for _, name := range slices.Compact(all) {
		const lettersByRarity = "zqjxvkgwyhfbdmpulcnisroate"
		rarest := lettersByRarity[strings.IndexAny(lettersByRarity, name)]
		names = append(names, searchText{`"` + name + `"`, rarest})
	}
	return names
}()

type searchText struct {
	text string
	rare byte
}

// hasHiddenName reports whether doc may have a field that [View] changes.
func hasHiddenName(doc []byte) bool {
	return slices.ContainsFunc(hiddenNames, func(name searchText) bool { return hasText(doc, name.text, name.rare) })
}

// withoutHashes removes the "hash" and "mark" fields from the secrets in a canonical client
// document. It is only a shortcut: [View] parses the document if a secret field is left.
func withoutHashes(doc []byte) []byte {
	// The final newline excludes an empty list, after which the next "\n  ]" would end another field.
	const start = "\n  \"secrets\": [\n"
	at := indexText(doc, start, '[')
	if at < 0 {
		return doc // not a client, or one without secrets
	}
	head, rest := doc[:at+len(start)], doc[at+len(start):]
	secrets, after, found := bytes.Cut(rest, []byte("\n  ]"))
	if !found {
		return doc
	}

	b := append(make([]byte, 0, len(doc)), head...)
	for line := range bytes.SplitAfterSeq(secrets, []byte("\n")) {
		if !bytes.HasPrefix(line, []byte(`      "hash": `)) && !bytes.HasPrefix(line, []byte(`      "mark": `)) {
			b = append(b, line...)
		}
	}

	return append(append(b, "\n  ]"...), after...)
}

// removeSecretFields removes the [kinds.SecretFields] from a parsed document of the given kind.
func removeSecretFields(doc *jsontree.Node, kind string) {
	for _, f := range kinds.SecretFields {
		if f.Kind != kind {
			continue
		}
		if f.List == "" {
			doc.Remove(f.Name)
		} else if list := doc.Get(f.List); list != nil {
			for _, item := range list.Items {
				item.Remove(f.Name)
			}
		}
	}
}

// hideSealed replaces every encrypted value below n by true.
func hideSealed(n *jsontree.Node) {
	if n == nil {
		return
	}
	for i := range n.Members {
		if m := &n.Members[i]; m.Name == sealedMember {
			m.Value = &jsontree.Node{Kind: jsontree.Bool, Text: "true"}
		} else {
			hideSealed(m.Value)
		}
	}
}
