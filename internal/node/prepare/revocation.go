package prepare

import (
	"encoding/base64"
)

// SaltOf derives the salt for hashing a client secret from the secret's mark.
//
// The mark is a keyed digest of the tenant, the client id and the secret, so it is as unique and
// unpredictable as a random salt. Unlike a random salt, it gives a secret the same hash each time
// a client receives it, and a revocation therefore also matches hashes in older exports and archives.
func SaltOf(mark string) (salt [16]byte) {
	b, _ := base64.RawURLEncoding.DecodeString(mark) // a mark is 16 bytes in this encoding
	copy(salt[:], b)
	return salt
}
