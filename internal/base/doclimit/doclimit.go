// Package doclimit limits how many revoked credentials a document lists. Package store validates
// these limits, and package revocation trims documents to them.
package doclimit

const (
	// EndedSecrets is the maximum length of a client's ended_secrets.
	EndedSecrets = 10

	// RevokedKeys is the maximum number of revoked keys that a keyset lists.
	RevokedKeys = 32

	// SessionRevocations is the maximum length of a tenant's session_revocations.
	SessionRevocations = 200
)
