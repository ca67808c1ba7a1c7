package pki

import (
	"crypto/aes"
	"crypto/cipher"
	"encoding/base64"
	"encoding/binary"

	"github.com/cpctl/cpctl/pkg/store"
)

const (
	sealEnc   = "A256GCM"
	nonceSize = 12
)

// Seal encrypts plain with AES-256-GCM, using a key derived from k and a random 96-bit nonce. That
// is safe for 2^32 values per cluster key (NIST SP 800-38D section 8.3).
//
// The aad strings, such as tenant, kid and algorithm, bind the ciphertext to its context:
// [ClusterKey.Open] needs the same strings. The GCM additional data consists of the scheme label,
// the key ID and the aad strings. Each has a 4-byte big-endian length prefix, so that the
// boundaries between them are unambiguous.
func (k ClusterKey) Seal(plain []byte, aad ...string) (store.Sealed, error) {
	aead, err := k.aead()
	if err != nil {
		return store.Sealed{}, err
	}

	id := k.ID()
	sealed := aead.Seal(nil, nil, plain, additionalData(id, aad))
	return store.Sealed{
		Enc:        sealEnc,
		KeyID:      id,
		Nonce:      base64.RawURLEncoding.EncodeToString(sealed[:nonceSize]),
		Ciphertext: base64.RawURLEncoding.EncodeToString(sealed[nonceSize:]),
	}, nil
}

// Open decrypts a value that [ClusterKey.Seal] encrypted with the same aad. Errors are of type
// [*store.Error] with CodeIntegrity, and the message distinguishes damaged data from a wrong key.
func (k ClusterKey) Open(s store.Sealed, aad ...string) ([]byte, error) {
	if s.Enc != sealEnc {
		return nil, damaged("this version of cpctl does not support encryption algorithm %q", s.Enc)
	}

	id := k.ID()
	if s.KeyID != id {
		return nil, damaged("the value was encrypted with cluster key %q, but this node has key %q", s.KeyID, id).
			WithHint("use the cluster key file of the cluster that encrypted the value")
	}

	nonce, err := decodeBase64(base64.RawURLEncoding, s.Nonce)
	if err != nil || len(nonce) != nonceSize {
		return nil, damaged("invalid encrypted value: the nonce must be 12 bytes")
	}

	text, err := decodeBase64(base64.RawURLEncoding, s.Ciphertext)
	if err != nil {
		return nil, damaged("invalid encrypted value: the ciphertext is not base64url")
	}

	aead, err := k.aead()
	if err != nil {
		return nil, err
	}

	plain, err := aead.Open(nil, nil, append(nonce, text...), additionalData(id, aad))
	if err != nil {
		return nil, damaged("cannot decrypt the value: it was modified, or was encrypted for a different object")
	}
	return plain, nil
}

// aead returns the cipher for encrypted values. It generates the nonce itself and prepends it to the
// ciphertext, which is the only use of GCM that GODEBUG=fips140=only allows.
func (k ClusterKey) aead() (cipher.AEAD, error) {
	block, err := aes.NewCipher(k.derive(labelSeal))
	if err != nil {
		return nil, err
	}
	return cipher.NewGCMWithRandomNonce(block)
}

// additionalData returns the additional data of an encrypted value.
func additionalData(keyID string, parts []string) []byte {
	var b []byte
	for _, p := range append([]string{labelSeal, keyID}, parts...) {
		b = binary.BigEndian.AppendUint32(b, uint32(len(p)))
		b = append(b, p...)
	}
	return b
}
