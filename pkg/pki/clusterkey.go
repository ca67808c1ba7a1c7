package pki

import (
	"bytes"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"strings"
)

// ClusterKey is the secret that all nodes of a cluster share. It consists of 256 random bits and is
// stored in the file cluster.key, never in the replicated state. It is not used directly: each
// purpose has its own derived key, HKDF-SHA256(key, no salt, label).
type ClusterKey [32]byte

const (
	labelID    = "cpctl cluster key id 1"
	labelCheck = "cpctl cluster key check 1"
	labelSeal  = "cpctl cluster key seal 1"
	labelMAC   = "cpctl cluster key mac 1 " // followed by the caller's label

	keyLinePrefix = "cpctl-cluster-key-1:"
)

// NewClusterKey returns a random key.
func NewClusterKey() (k ClusterKey, err error) {
	_, err = rand.Read(k[:])
	return k, err
}

// ID returns the public identifier that encrypted values use to refer to the key. It is the first
// 64 bits of SHA-256(label, 0, key), as 16 lowercase hex digits.
func (k ClusterKey) ID() string {
	sum := sha256.Sum256(append([]byte(labelID+"\x00"), k[:]...))
	return hex.EncodeToString(sum[:8])
}

// Check returns the key check value, which lets a node confirm that it has the right key. The value
// is the HMAC-SHA256 of a constant, as 64 hex digits. It is public and does not reveal the key.
func (k ClusterKey) Check() string {
	sum := mac(k.derive(labelCheck), []byte(labelCheck))
	return hex.EncodeToString(sum[:])
}

// MAC returns the HMAC-SHA256 of data. Each label has its own key.
func (k ClusterKey) MAC(label string, data []byte) [32]byte {
	return mac(k.derive(labelMAC+label), data)
}

// Encode returns the key as a line of the file cluster.key. The line contains the format version,
// the key in unpadded base64url, and the key ID, which serves as a checksum.
func (k ClusterKey) Encode() []byte {
	return []byte(keyLinePrefix + base64.RawURLEncoding.EncodeToString(k[:]) + ":" + k.ID() + "\n")
}

// ParseClusterKey is the inverse of [ClusterKey.Encode]. The final newline is optional. Errors are
// of type [*store.Error] with CodeIntegrity and never contain the input.
func ParseClusterKey(b []byte) (ClusterKey, error) {
	line, ok := strings.CutPrefix(string(bytes.TrimSuffix(b, []byte("\n"))), keyLinePrefix)
	if !ok {
		return ClusterKey{}, damaged("invalid cluster key file: must begin with %q", keyLinePrefix)
	}

	text, id, _ := strings.Cut(line, ":")
	raw, err := decodeBase64(base64.RawURLEncoding, text)
	if err != nil || len(raw) != len(ClusterKey{}) {
		return ClusterKey{}, damaged("the cluster key is damaged: expected 32 bytes in base64url")
	}

	k := ClusterKey(raw)
	if subtle.ConstantTimeCompare([]byte(id), []byte(k.ID())) != 1 {
		return ClusterKey{}, damaged("the cluster key is damaged: it does not match the key ID stored with it")
	}
	return k, nil
}

// Format prints only the id, for every verb.
func (k ClusterKey) Format(f fmt.State, _ rune) { fmt.Fprintf(f, "[cluster key %s]", k.ID()) }

// MarshalText returns only the ID, which keeps the key out of JSON and logs.
func (k ClusterKey) MarshalText() ([]byte, error) { return fmt.Appendf(nil, "%v", k), nil }

// derive returns the subkey for the purpose that label names.
func (k ClusterKey) derive(label string) []byte {
	key, err := hkdf.Key(sha256.New, k[:], nil, label, 32)
	if err != nil {
		panic(err) // impossible: HKDF fails only for outputs longer than 255 hashes
	}
	return key
}

// decodeBase64 decodes s strictly. Unlike the default decoder, it rejects line breaks and nonzero
// padding bits.
func decodeBase64(enc *base64.Encoding, s string) ([]byte, error) {
	if i := strings.IndexAny(s, "\r\n"); i >= 0 {
		return nil, base64.CorruptInputError(i)
	}
	return enc.Strict().DecodeString(s)
}
