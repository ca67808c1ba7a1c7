// Package unlock encrypts the private keys in a node's data directory with keys from outside that
// directory, which the operator supplies in unlock files (--unlock-file).
//
// An encrypted value is one line of text that names its unlock key:
//
//	cpctl-encrypted-1:KEY-ID:NONCE:CIPHERTEXT
//
// Because each file states how it is stored, a directory stays readable while only some of its
// files have been converted. The package does no I/O. Start reading at [Keys].
package unlock

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
)

// Purpose identifies what a value is. A value decrypts only for the purpose that it was encrypted for.
type Purpose string

// The values that are encrypted.
const (
	ClusterKey Purpose = "cluster key"
	TLSKey     Purpose = "TLS key"
)

const (
	prefix = "cpctl-encrypted-1:"

	// label separates these values from those that a cluster key encrypts with the same cipher.
	label = "cpctl unlock 1"
)

// Keys is an immutable list of unlock keys. The first key encrypts, and all keys decrypt. A nil
// *Keys means that there is no unlock file: values are stored in plaintext.
type Keys struct {
	keys        []key
	decryptOnly bool
}

type key struct {
	secret *pki.ClusterKey // a pointer, so that printing a key does not reveal it
	file   string
}

// Append returns the keys of k followed by those of more.
func (k *Keys) Append(more *Keys) *Keys {
	if k == nil {
		return more
	}
	return &Keys{keys: slices.Concat(k.keys, more.keys)}
}

// DecryptOnly returns keys that read encrypted values but store them in plaintext.
func (k *Keys) DecryptOnly() *Keys { return &Keys{keys: k.keys, decryptOnly: true} }

// Only returns the key that encrypted stored, or nil if k does not have it.
func (k *Keys) Only(stored []byte) *Keys {
	if k == nil {
		return nil
	}
	for _, candidate := range k.keys {
		if bytes.HasPrefix(stored, []byte(prefix+candidate.secret.ID()+":")) {
			return &Keys{keys: []key{candidate}}
		}
	}
	return nil
}

// Encrypts reports whether [Keys.Encrypt] encrypts.
func (k *Keys) Encrypts() bool { return k != nil && !k.decryptOnly }

// ID returns the public identifier of the first key.
func (k *Keys) ID() string { return k.keys[0].secret.ID() }

// File returns the name of the file that has the first key, or "" if k is nil.
func (k *Keys) File() string {
	if k == nil {
		return ""
	}
	return k.keys[0].file
}

// IsEncrypted reports whether stored is an encrypted value.
func IsEncrypted(stored []byte) bool { return bytes.HasPrefix(stored, []byte(prefix)) }

// IsCurrent reports whether stored is in the form that [Keys.Encrypt] produces.
func (k *Keys) IsCurrent(stored []byte) bool {
	if !k.Encrypts() {
		return !IsEncrypted(stored)
	}
	return bytes.HasPrefix(stored, []byte(prefix+k.ID()+":"))
}

// Encrypt returns plain in the form in which it is stored: encrypted with the first key, or
// unchanged if k does not encrypt.
func (k *Keys) Encrypt(purpose Purpose, plain []byte) ([]byte, error) {
	if !k.Encrypts() {
		return plain, nil
	}
	sealed, err := k.keys[0].secret.Seal(plain, label, string(purpose))
	if err != nil {
		return nil, err
	}
	return fmt.Appendf(nil, "%s%s:%s:%s\n", prefix, sealed.KeyID, sealed.Nonce, sealed.Ciphertext), nil
}

// Decrypt is the inverse of [Keys.Encrypt]. It returns a plaintext value unchanged. name identifies
// the value in errors, which have [store.CodeInvalid] if k lacks the key, and [store.CodeIntegrity]
// if the value is damaged.
func (k *Keys) Decrypt(purpose Purpose, name string, stored []byte) ([]byte, error) {
	if !IsEncrypted(stored) {
		return stored, nil
	}

	fields := strings.Split(strings.TrimSuffix(string(stored[len(prefix):]), "\n"), ":")
	if len(fields) != 3 || !isKeyID(fields[0]) {
		return nil, store.Errorf(store.CodeIntegrity, "%s is damaged: it is not a valid encrypted key", name)
	}
	sealed := store.Sealed{Enc: "A256GCM", KeyID: fields[0], Nonce: fields[1], Ciphertext: fields[2]}

	if k == nil {
		return nil, RequiredError(name)
	}
	match := k.Only(stored)
	if match == nil {
		return nil, store.Errorf(store.CodeInvalid, "wrong unlock file: %s is encrypted with unlock key %s, but %s", name, sealed.KeyID, k.describe()).
			WithHint("nothing was changed; pass the file that has this key with --unlock-file")
	}

	plain, err := match.keys[0].secret.Open(sealed, label, string(purpose))
	if err != nil {
		return nil, store.Errorf(store.CodeIntegrity, "%s is damaged: it is not a %s that unlock key %s encrypted", name, purpose, sealed.KeyID)
	}
	return plain, nil
}

// RequiredError returns the error for an encrypted file or directory when there is no unlock file.
func RequiredError(name string) error {
	return store.Errorf(store.CodeInvalid, "%s is encrypted and requires an unlock file", name).
		WithHint("nothing was changed; pass --unlock-file FILE, or set CPCTL_UNLOCK_FILE")
}

func isKeyID(s string) bool { return len(s) == 16 && strings.Trim(s, "0123456789abcdef") == "" }

// describe lists the keys and their files.
func (k *Keys) describe() string {
	var parts []string
	for _, each := range k.keys {
		parts = append(parts, each.file+" has key "+each.secret.ID())
	}
	return strings.Join(parts, " and ")
}
