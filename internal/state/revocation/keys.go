package revocation

import (
	"cmp"
	"slices"

	"github.com/cpctl/cpctl/internal/base/doclimit"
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
	byUse := func(a, b store.Key) int {
		return cmp.Or(cmp.Compare(keyOrder[a.State], keyOrder[b.State]), -cmp.Compare(max(a.RetiringAt, a.RevokedAt), max(b.RetiringAt, b.RevokedAt)))
	}
	slices.SortStableFunc(ks.Keys, byUse)
	slices.SortStableFunc(ks.More, func(a, b store.Key) int { return cmp.Or(cmp.Compare(a.Alg, b.Alg), byUse(a, b)) })

	for _, keys := range []*[]store.Key{&ks.Keys, &ks.More} {
		revoked := 0
		*keys = slices.DeleteFunc(*keys, func(k store.Key) bool {
			if k.State == store.KeyRevoked {
				revoked++
			}
			return revoked > doclimit.RevokedKeys
		})
	}
}
