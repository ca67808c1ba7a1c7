package revocation

import (
	"cmp"
	"slices"

	"github.com/cpctl/cpctl/pkg/store"
)

// RevokeKey marks a key as revoked and erases its key material. An imported key keeps its public
// key, because its kid is not a thumbprint and cannot identify the key.
func RevokeKey(k *store.Key, at store.Time, reason string) {
	k.State = store.KeyRevoked
	k.RevokedAt = at
	k.RevokeReason = reason
	k.VerifyUntil = 0
	k.PrivateKey = nil
	k.X5C = nil
	if !k.Imported {
		k.PublicJWK = nil
	}
}

// keyOrder is the sort order of key states in a keyset.
var keyOrder = map[string]int{store.KeyActive: 0, store.KeyNext: 1, store.KeyRetiring: 2, store.KeyRevoked: 3}

// SortKeys sorts keys by state, and within a state from newest to oldest. It drops the oldest
// revoked keys if there are more than a keyset may list.
func SortKeys(ks *store.Keyset) {
	ks.Keys = sortAndTrim(ks.Keys)
	// Group by algorithm only after trimming, which needs the revoked keys at the end.
	ks.More = sortAndTrim(ks.More)
	slices.SortStableFunc(ks.More, func(a, b store.Key) int { return cmp.Compare(a.Alg, b.Alg) })
}

// sortAndTrim is [SortKeys] for one list, without regard to algorithms.
func sortAndTrim(keys []store.Key) []store.Key {
	endedAt := func(k store.Key) store.Time { return max(k.RetiringAt, k.RevokedAt) }
	slices.SortStableFunc(keys, func(a, b store.Key) int {
		return cmp.Or(cmp.Compare(keyOrder[a.State], keyOrder[b.State]), cmp.Compare(endedAt(b), endedAt(a)))
	})
	firstRevoked := slices.IndexFunc(keys, func(k store.Key) bool { return k.State == store.KeyRevoked })
	if firstRevoked < 0 {
		return keys
	}
	return keys[:min(len(keys), firstRevoked+store.MaxRevokedKeys)]
}
