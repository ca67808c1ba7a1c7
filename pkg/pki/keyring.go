package pki

import (
	"bytes"
	"fmt"
	"strings"

	"github.com/cpctl/cpctl/pkg/store"
)

// Keyring is an immutable list of a node's cluster keys: normally one, and two during a rotation.
// The replicated state determines which key encrypts new values. The first key is the one that was
// active when the keyring was written.
type Keyring struct {
	keys [maxKeys]ClusterKey
	n    int
}

const maxKeys = 2

// NewKeyring returns a keyring with one or two keys. Its first key is the first argument. Its
// second key, if any, is one of the remaining arguments that differs from the first.
func NewKeyring(first ClusterKey, other ...ClusterKey) Keyring {
	r := Keyring{keys: [maxKeys]ClusterKey{first}, n: 1}
	for _, k := range other {
		if k != first && r.n < maxKeys {
			r.keys[r.n] = k
			r.n++
		}
	}
	return r
}

// ParseKeyring parses the file cluster.key, which has one line per key; see [ClusterKey.Encode].
// Errors are of type [*store.Error] with CodeIntegrity and never contain the input.
func ParseKeyring(b []byte) (Keyring, error) {
	lines := bytes.Split(bytes.TrimSuffix(b, []byte("\n")), []byte("\n"))
	if len(lines) > maxKeys {
		return Keyring{}, damaged("invalid cluster key file: it has %d lines, but may contain at most %d keys", len(lines), maxKeys)
	}

	var keys []ClusterKey
	for _, line := range lines {
		k, err := ParseClusterKey(line)
		if err != nil {
			return Keyring{}, err
		}
		keys = append(keys, k)
	}

	r := NewKeyring(keys[0], keys[1:]...)
	if r.n != len(keys) {
		return Keyring{}, damaged("invalid cluster key file: it contains the same key twice")
	}
	return r, nil
}

// Encode returns the content of the file cluster.key.
func (r Keyring) Encode() []byte {
	var b []byte
	for _, k := range r.Keys() {
		b = append(b, k.Encode()...)
	}
	return b
}

// Keys returns the keys in their order.
func (r Keyring) Keys() []ClusterKey { return r.keys[:r.n:r.n] }

// First returns the key that was active when the keyring was written.
func (r Keyring) First() ClusterKey { return r.keys[0] }

// Key returns the key with this id and check value.
func (r Keyring) Key(id, check string) (ClusterKey, bool) {
	for _, k := range r.Keys() {
		if k.ID() == id && k.Check() == check {
			return k, true
		}
	}
	return ClusterKey{}, false
}

// Checks returns the check values of the keys.
func (r Keyring) Checks() []string {
	out := make([]string, 0, maxKeys)
	for _, k := range r.Keys() {
		out = append(out, k.Check())
	}
	return out
}

// IDs returns the key IDs, formatted for use in a message.
func (r Keyring) IDs() string {
	var out []string
	for _, k := range r.Keys() {
		out = append(out, k.ID())
	}
	return strings.Join(out, " and ")
}

// Open decrypts a value with the cluster key that encrypted it. See [ClusterKey.Open].
func (r Keyring) Open(s store.Sealed, aad ...string) ([]byte, error) {
	for _, k := range r.Keys() {
		if k.ID() == s.KeyID {
			return k.Open(s, aad...)
		}
	}

	if r.n == 1 {
		return r.First().Open(s, aad...) // fails with a more specific error
	}
	return nil, damaged("the value was encrypted with cluster key %q, but this node has keys %s", s.KeyID, r.IDs()).
		WithHint("use the cluster key file of the cluster that encrypted the value")
}

// Format prints only the ids, for every verb.
func (r Keyring) Format(f fmt.State, _ rune) { fmt.Fprintf(f, "[cluster key %s]", r.IDs()) }

// MarshalText returns only the IDs, which keeps the keys out of JSON and logs.
func (r Keyring) MarshalText() ([]byte, error) { return fmt.Appendf(nil, "%v", r), nil }
