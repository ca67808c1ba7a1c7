package store

import (
	"bytes"
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	"github.com/cpctl/cpctl/internal/base/jsontree"
)

// eachMember is like [jsontree.EachField], but reports a document that cannot be split with CodeInvalid.
func eachMember(doc []byte, visit func(name, value []byte) error) error {
	err := jsontree.EachField(doc, visit)
	if err == jsontree.ErrNotCanonical {
		return errNotCanonical
	}
	return err
}

// indexText is like [bytes.Index], but skips ahead to rare, which must be a byte of text. bytes.Index skips ahead
// to the first byte, and a document is full of quotes and newlines.
func indexText(doc []byte, text string, rare byte) int {
	offset := strings.IndexByte(text, rare)
	for at := 0; at+len(text) <= len(doc); at++ {
		n := bytes.IndexByte(doc[at+offset:], rare)
		if at += n; n < 0 || at+len(text) > len(doc) {
			break
		}
		if doc[at] == text[0] && string(doc[at:at+len(text)]) == text {
			return at
		}
	}
	return -1
}

func hasText(doc []byte, text string, rare byte) bool { return indexText(doc, text, rare) >= 0 }

// ValueEnd returns the length of the JSON value at the start of text. text must be the rest of a
// valid JSON object.
func ValueEnd(text []byte) int {
	if bytes.IndexByte([]byte(`{["`), text[0]) < 0 { // a number, true, false or null
		return bytes.IndexAny(text, " \t\r\n,}")
	}

	depth := 0
	for i := 0; ; i++ {
		switch text[i] {
		case '{', '[':
			depth++
		case '}', ']':
			depth--
		case '"':
			for i++; text[i] != '"'; i++ {
				if text[i] == '\\' {
					i++
				}
			}
		default:
			continue
		}
		if depth == 0 {
			return i + 1
		}
	}
}

var errNotCanonical = Errorf(CodeInvalid, "is not in canonical form")

// readString decodes a JSON string. If the result equals one of the likely strings, it reuses that
// string instead of allocating. The image holds every document in memory, and most of their strings
// are the same few words.
func readString(value []byte, dst *string, likely ...string) error {
	n := len(value)
	quoted := n >= 2 && value[0] == '"' && value[n-1] == '"'
	if !quoted || bytes.IndexByte(value, '\\') >= 0 {
		return json.Unmarshal(value, dst)
	}

	for _, word := range likely {
		if string(value[1:n-1]) == word {
			*dst = word
			return nil
		}
	}

	*dst = string(value[1 : n-1])
	return nil
}

// readStrings decodes a list of strings with [readString], reusing the capacity of dst.
func readStrings(value []byte, dst *[]string, likely ...string) error {
	if string(value) == "[]" {
		*dst = []string{}
		return nil
	}

	items, opens := bytes.CutPrefix(value, []byte("[\n    "))
	items, closes := bytes.CutSuffix(items, []byte("\n  ]"))
	if !opens || !closes {
		return json.Unmarshal(value, dst)
	}

	list := slices.Grow((*dst)[:0], bytes.Count(items, []byte{'\n'})+1)
	for item := range bytes.SplitSeq(items, []byte(",\n    ")) {
		list = append(list, "")
		if err := readString(item, &list[len(list)-1], likely...); err != nil {
			return err
		}
	}

	*dst = list
	return nil
}

// readBool decodes a boolean.
func readBool(value []byte, dst *bool) error {
	switch string(value) {
	case "true":
		*dst = true
	case "false":
		*dst = false
	default:
		return errNotCanonical
	}

	return nil
}

// readRevision decodes a revision.
func readRevision(value []byte, dst *uint64) (err error) {
	*dst, err = strconv.ParseUint(string(value), 10, 64)
	return err
}

// readDuration decodes a duration.
func readDuration(value []byte, dst *Duration) error {
	if string(value) == `""` {
		*dst = 0
		return nil
	}
	return dst.UnmarshalJSON(value)
}

// readClient decodes the fields of a client that the image keeps.
func readClient(doc []byte, d *Doc, ref Ref) error {
	h, ok := d.Head.(*ClientHead)
	if !ok {
		h = new(ClientHead)
		d.Head = h
	}
	return eachMember(doc, func(name, value []byte) error {
		switch string(name) {
		case "tenant":
			return readString(value, &h.Tenant, ref.Tenant)
		case "client_id":
			return readString(value, &h.ClientID, ref.Name)
		case "grant_types":
			return readStrings(value, &h.GrantTypes, grantTypes...)
		case "scopes":
			return readStrings(value, &h.Scopes, usualScopes...)
		case "token_endpoint_auth_method":
			return readString(value, &h.TokenEndpointAuthMethod, authMethods...)
		case "require_pkce":
			return readBool(value, &h.RequirePKCE)
		case "registered":
			return readBool(value, &h.Registered)
		case "access_token_ttl":
			return readDuration(value, &h.AccessTokenTTL)
		case "id_token_ttl":
			return readDuration(value, &h.IDTokenTTL)
		case "refresh_token_ttl":
			return readDuration(value, &h.RefreshTokenTTL)
		}

		return readRevisions(name, value, d)
	})
}

// readScope decodes the fields of a scope that the image keeps.
func readScope(doc []byte, d *Doc, ref Ref) error {
	h := new(ScopeHead)
	d.Head = h
	return eachMember(doc, func(name, value []byte) error {
		switch string(name) {
		case "tenant":
			return readString(value, &h.Tenant, ref.Tenant)
		case "name":
			return readString(value, &h.Name, ref.Name)
		case "depends_on":
			return readStrings(value, &h.DependsOn, usualScopes...)
		case "system":
			return readBool(value, &h.System)
		}

		return readRevisions(name, value, d)
	})
}

// readRevisions decodes the field into d if it is create_revision or revision, and ignores any
// other field.
func readRevisions(name, value []byte, d *Doc) error {
	switch string(name) {
	case "create_revision":
		return readRevision(value, &d.CreateRevision)
	case "revision":
		return readRevision(value, &d.Revision)
	}
	return nil
}
