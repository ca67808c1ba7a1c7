package pki

import (
	"crypto/hkdf"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"strings"

	"github.com/cpctl/cpctl/internal/base/secrethash"
)

// SecretPrefix begins every generated client secret, so that scanners can find leaked
// ones.
const SecretPrefix = "cps_"

const (
	secretSeedBytes = 32
	labelSecret     = "cpctl client secret 1\x00" // followed by the request ID
	sha256Prefix    = "sha256$"
)

// DeriveSecret derives a client secret, [SecretPrefix] followed by 256 bits in base64url, from a
// request ID and a 32-byte random seed. The caller reuses the seed for retries, so every attempt
// yields the same secret and the cluster does not need to store it.
func DeriveSecret(seed []byte, requestID string) (string, error) {
	if len(seed) != secretSeedBytes {
		return "", fmt.Errorf("invalid secret seed: got %d bytes, expected %d", len(seed), secretSeedBytes)
	}
	if requestID == "" {
		return "", fmt.Errorf("a request ID is required to derive a secret")
	}
	raw, err := hkdf.Key(sha256.New, seed, nil, labelSecret+requestID, 32)
	if err != nil {
		return "", err
	}
	return SecretPrefix + base64.RawURLEncoding.EncodeToString(raw), nil
}

// HashSecret returns the stored form of a generated secret: sha256$<salt>$<digest>,
// both base64url without padding, where digest is SHA-256(salt, secret). A slow hash
// would not protect 256 random bits any better, and would slow down the token endpoint.
func HashSecret(secret string, salt [16]byte) string {
	digest := saltedDigest(secret, salt[:])
	return sha256Prefix + base64.RawURLEncoding.EncodeToString(salt[:]) + "$" + base64.RawURLEncoding.EncodeToString(digest[:])
}

// VerifySecret reports whether secret matches hash, using a constant-time comparison. It returns
// false if the hash's parameters would require too much time or memory.
func VerifySecret(hash, secret string) bool { return secrethash.Verify(hash, []byte(secret)) }

// SecretHint returns the form of a secret that is shown in listings: "..." followed by the last
// four characters. It returns just "..." if the secret is shorter than 16 bytes or those characters
// are not visible ASCII.
func SecretHint(secret string) string {
	const dots, shown, minLen = "...", 4, 16
	if len(secret) < minLen {
		return dots
	}

	end := secret[len(secret)-shown:]
	if strings.ContainsFunc(end, func(r rune) bool { return r <= ' ' || r > '~' }) {
		return dots
	}
	return dots + end
}

// saltedDigest returns SHA-256(salt, secret).
func saltedDigest(secret string, salt []byte) [32]byte {
	return sha256.Sum256(append(append(make([]byte, 0, len(salt)+len(secret)), salt...), secret...))
}

// IsGenerated reports whether a secret looks randomly generated: either it has cpctl's own format,
// or [secrethash.IsRandom] accepts it. A fast hash protects such a secret as well as a slow one.
func IsGenerated(secret string) bool {
	raw, err := decodeBase64(base64.RawURLEncoding, strings.TrimPrefix(secret, SecretPrefix))
	ownFormat := strings.HasPrefix(secret, SecretPrefix) && err == nil && len(raw) == 32
	return ownFormat || secrethash.IsRandom(secret)
}
