package pki

import (
	"encoding/base64"
	"fmt"

	"golang.org/x/crypto/argon2"
)

// Parameters for new argon2id hashes: 19 MiB, 2 passes and 1 lane, which take about 30 ms on one
// core. This is the minimum that the OWASP Password Storage Cheat Sheet recommends.
const (
	argonMemory = 19 * 1024 // KiB
	argonTime   = 2
	argonLanes  = 1
	argonBytes  = 32
)

// HashImported hashes a client secret that the caller supplied. A randomly generated secret (see
// [IsGenerated]) gets the fast hash of [HashSecret]. Any other secret may have been chosen by a
// person and gets argon2id in the PHC string format,
// $argon2id$v=19$m=...,t=...,p=...$<salt>$<hash>, with unpadded base64.
func HashImported(secret string, salt [16]byte) string {
	if IsGenerated(secret) {
		return HashSecret(secret, salt)
	}
	sum := argon2.IDKey([]byte(secret), salt[:], argonTime, argonMemory, argonLanes, argonBytes)
	return fmt.Sprintf("$argon2id$v=%d$m=%d,t=%d,p=%d$%s$%s", argon2.Version, argonMemory, argonTime, argonLanes,
		base64.RawStdEncoding.EncodeToString(salt[:]), base64.RawStdEncoding.EncodeToString(sum))
}
