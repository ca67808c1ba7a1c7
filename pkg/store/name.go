package store

import (
	"errors"
	"fmt"
	"strings"

	"github.com/cpctl/cpctl/internal/base/jsontree"
	"github.com/cpctl/cpctl/internal/base/kinds"
)

// GlobalOwner is the slug of the platform's own keyset. No tenant can have it.
const GlobalOwner = "global"

// maxName is the maximum length of client ids and scope names, in bytes. With every
// byte escaped and ".json" added, a name still fits into the 255 bytes of a file name.
const maxName = 80

var (
	slugChars     = newCharset(lower + digits + "-")
	clientIDChars = newCharset(lower + upper + digits + "._~-")
	requestChars  = newCharset(lower + upper + digits + "._-")
	kidChars      = newCharset(lower + upper + digits + "_-")
)

// CheckSlug validates a tenant's slug. A slug is a lowercase DNS label (1 to 63 letters, digits or
// hyphens, not starting or ending with a hyphen) other than "global".
func CheckSlug(s string) error {
	if s == GlobalOwner {
		return errors.New(`slug "global" is reserved for the platform's own keys`)
	}
	return CheckKeysetOwner(s)
}

// CheckKeysetOwner validates the slug of a keyset's owner, which is a tenant or "global".
func CheckKeysetOwner(s string) error {
	switch {
	case s == "":
		return errors.New("slug must not be empty")
	case !slugChars.matches(s, 63) || hasOuterDash(s):
		return fmt.Errorf(`slug %s must be 1 to 63 lowercase letters, digits or "-", and must not start or end with "-"`,
			quote(s))
	}
	return nil
}

// CheckClientID validates a client_id: 1 to 80 unreserved characters (RFC 3986), starting with a
// letter or digit.
func CheckClientID(s string) error {
	switch {
	case s == "":
		return errors.New("client_id must not be empty")
	case !clientIDChars.matches(s, maxName) || !startsAlphanumeric(s):
		return fmt.Errorf("client_id %s must be 1 to %d letters, digits, \".\", \"_\", \"~\" or \"-\", and start with a letter or digit",
			quote(s), maxName)
	}
	return nil
}

// startsAlphanumeric reports whether a string begins with a letter or digit.
func startsAlphanumeric(s string) bool {
	return strings.IndexByte(lower+upper+digits, s[0]) >= 0
}

// CheckScopeName checks the name of a scope: a scope-token of RFC 6749 section 3.3 with
// 1 to 80 characters.
func CheckScopeName(s string) error {
	if s == "" {
		return errors.New("scope name must not be empty")
	}
	if len(s) > maxName {
		return fmt.Errorf("scope name %s is longer than %d characters", quote(s), maxName)
	}

	for i := range len(s) {
		c := s[i]
		visible := c > ' ' && c <= '~'
		needsEscape := c == '"' || c == '\\'
		if !visible || needsEscape {
			return fmt.Errorf(`scope name %s must contain only printable ASCII characters other than space, '"' and '\'`,
				quote(s))
		}
	}

	return nil
}

// CheckRequestID validates a request ID: 1 to 64 letters, digits, ".", "_" or "-".
func CheckRequestID(s string) error {
	if !requestChars.matches(s, 64) {
		return fmt.Errorf(`request ID %s must be 1 to 64 letters, digits, ".", "_" or "-"`, quote(s))
	}
	return nil
}

const upperHex = "0123456789ABCDEF"

// EscapeName returns a document's file name without ".json". It encodes every byte outside
// [a-z0-9._-], and a leading ".", as %XX. As a result, "A" and "a" get different files even on a
// case-insensitive file system, and no file is hidden.
func EscapeName(name string) string {
	if isFileName(name) {
		return name
	}

	var b strings.Builder
	b.Grow(len(name))
	for i := range len(name) {
		if c := name[i]; isPlain(c, i) {
			b.WriteByte(c)
		} else {
			b.Write([]byte{'%', upperHex[c>>4], upperHex[c&15]})
		}
	}

	return b.String()
}

// isPlain reports whether the byte c at index i of a name needs no escaping.
func isPlain(c byte, i int) bool {
	if c == '.' {
		return i > 0
	}
	return slugChars[c] || c == '_'
}

// isFileName reports whether name can be used as a file name without escaping.
func isFileName(name string) bool {
	for i := range len(name) {
		if !isPlain(name[i], i) {
			return false
		}
	}
	return true
}

// UnescapeName is the inverse of [EscapeName]. It rejects any file name that EscapeName would not
// produce, so that each document has exactly one path. The result may share memory with file.
func UnescapeName(file string) (string, error) {
	if file == "" || len(file) > 3*maxName {
		return "", fmt.Errorf("file name %s is empty or too long", quote(file))
	}
	if isFileName(file) {
		return file, nil
	}

	name := make([]byte, 0, len(file))
	for i := 0; i < len(file); i++ {
		c := file[i]
		if c == '%' {
			if i+2 >= len(file) {
				return "", fmt.Errorf("file name %s ends with an incomplete escape", quote(file))
			}
			hi := strings.IndexByte(upperHex, file[i+1])
			lo := strings.IndexByte(upperHex, file[i+2])
			if hi < 0 || lo < 0 {
				return "", fmt.Errorf("file name %s has an escape that is not two uppercase hex digits", quote(file))
			}
			c = byte(hi<<4 | lo)
			i += 2
		}
		name = append(name, c)
	}

	if EscapeName(string(name)) != file {
		return "", fmt.Errorf("file name %s is not escaped canonically", quote(file))
	}
	return string(name), nil
}

// TenantPath returns the path of a tenant under data/: tenants/<slug>/tenant.json.
// Like the other path functions, it does not check the names.
func TenantPath(slug string) string { return "tenants/" + slug + "/tenant.json" }

// ClientPath returns tenants/<slug>/clients/<escaped id>.json.
func ClientPath(slug, id string) string {
	return "tenants/" + slug + "/clients/" + EscapeName(id) + ".json"
}

// ScopePath returns tenants/<slug>/scopes/<escaped name>.json.
func ScopePath(slug, name string) string {
	return "tenants/" + slug + "/scopes/" + EscapeName(name) + ".json"
}

// KeysetPath returns keys/<slug>/keyset.json.
func KeysetPath(slug string) string { return "keys/" + slug + "/keyset.json" }

// JWKSPath returns keys/<slug>/jwks.json.
func JWKSPath(slug string) string { return "keys/" + slug + "/jwks.json" }

// Ref identifies one document, or, with the kind "key", one key of a keyset.
type Ref struct {
	Kind   string // tenant, client, scope, keyset, jwks or key
	Tenant string // tenant slug; may be "global" for a keyset, jwks or key
	Name   string // client_id, scope name or kid; empty for other kinds
}

// Path returns the path of the document under data/. For a key it is the path of its
// keyset.
func (r Ref) Path() string {
	switch r.Kind {
	case kinds.Tenant:
		return TenantPath(r.Tenant)
	case kinds.Client:
		return ClientPath(r.Tenant, r.Name)
	case kinds.Scope:
		return ScopePath(r.Tenant, r.Name)
	case kinds.Keyset, kinds.Key:
		return KeysetPath(r.Tenant)
	case kinds.JWKS:
		return JWKSPath(r.Tenant)
	}

	return ""
}

// String returns the name that operators use: tenant/acme, client/acme/web.
func (r Ref) String() string {
	s := r.Kind + "/" + r.Tenant
	if r.Name != "" {
		s += "/" + r.Name
	}
	return s
}

// check checks the kind and the names.
func (r Ref) check() error {
	switch r.Kind {
	case kinds.Tenant:
		return CheckSlug(r.Tenant)
	case kinds.Client:
		return errors.Join(CheckSlug(r.Tenant), CheckClientID(r.Name))
	case kinds.Scope:
		return errors.Join(CheckSlug(r.Tenant), CheckScopeName(r.Name))
	case kinds.Keyset, kinds.JWKS:
		return CheckKeysetOwner(r.Tenant)
	case kinds.Key:
		if err := CheckKeysetOwner(r.Tenant); err != nil {
			return err
		}
		if !kidChars.matches(r.Name, 64) {
			return fmt.Errorf("kid %s must be base64url, at most 64 characters", quote(r.Name))
		}
		return nil
	}

	return fmt.Errorf("kind %s must be one of tenant, client, scope, keyset, jwks, key", quote(r.Kind))
}

// ParsePath is the inverse of the five path functions. It rejects any path that they would not
// return for valid names, such as an absolute path, a path with "..", an invalid slug or a name
// with non-canonical escapes.
func ParsePath(path string) (Ref, error) {
	part := make([]string, 0, 4) // stays on the stack
	for name := range strings.SplitSeq(path, "/") {
		part = append(part, name)
	}
	inTenantDir := len(part) == 3 && part[0] == "tenants"
	inTenantSubdir := len(part) == 4 && part[0] == "tenants"
	inKeysDir := len(part) == 3 && part[0] == "keys"

	var r Ref
	switch {
	case inTenantDir && part[2] == "tenant.json":
		r = Ref{Kind: kinds.Tenant, Tenant: part[1]}
	case inKeysDir && part[2] == "keyset.json":
		r = Ref{Kind: kinds.Keyset, Tenant: part[1]}
	case inKeysDir && part[2] == "jwks.json":
		r = Ref{Kind: kinds.JWKS, Tenant: part[1]}
	case inTenantSubdir && (part[2] == "clients" || part[2] == "scopes"):
		file, ok := strings.CutSuffix(part[3], ".json")
		if !ok {
			return Ref{}, fmt.Errorf("path %s is not a valid object path", quote(path))
		}
		name, err := UnescapeName(file)
		if err != nil {
			return Ref{}, fmt.Errorf("path %s: %w", quote(path), err)
		}
		r = Ref{Kind: strings.TrimSuffix(part[2], "s"), Tenant: part[1], Name: name}
	default:
		return Ref{}, fmt.Errorf("path %s is not a valid object path", quote(path))
	}

	if err := r.check(); err != nil {
		return Ref{}, fmt.Errorf("path %s: %w", quote(path), err)
	}
	return r, nil
}

// ParseRef is the inverse of Ref.String. The name of a scope may contain slashes.
func ParseRef(s string) (Ref, error) {
	part := strings.SplitN(s, "/", 3)
	if len(part) < 2 {
		return Ref{}, fmt.Errorf("name %s must be KIND/TENANT or KIND/TENANT/NAME", quote(s))
	}

	r := Ref{Kind: part[0], Tenant: part[1]}
	if len(part) == 3 {
		r.Name = part[2]
		onePerTenant := r.Kind == kinds.Tenant || r.Kind == kinds.Keyset || r.Kind == kinds.JWKS
		if r.Name == "" || onePerTenant {
			return Ref{}, fmt.Errorf("name %s has too many parts", quote(s))
		}
	}
	if err := r.check(); err != nil {
		return Ref{}, fmt.Errorf("name %s: %w", quote(s), err)
	}
	return r, nil
}

// quote quotes a string for a message and shortens a long one.
func quote(s string) string { return jsontree.Quote(s) }
