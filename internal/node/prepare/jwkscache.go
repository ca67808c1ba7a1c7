package prepare

import (
	"encoding/json"

	"github.com/cpctl/cpctl/pkg/applier"
	"github.com/cpctl/cpctl/pkg/store"
)

// CachedKeySetsSetting is the name of the cluster setting that stores [CachedKeySets].
const CachedKeySetsSetting = "cached_key_sets"

const (
	// maxCachedKeySets bounds the setting, which has to fit into one command.
	maxCachedKeySets = 1000

	// anyTenant is the key of a catch-all entry that is used once there are maxCachedKeySets
	// entries. The entry applies to all tenants.
	anyTenant = "*"
)

// CachedKeySets records the tenants whose jwks_max_age was lowered recently, by slug. Relying
// parties may still have those tenants' key sets cached for the earlier, longer time.
//
// It is a cluster setting and not a field of the tenant, so that undo and restore cannot revert it,
// and so that it does not need level 4: earlier versions replicate settings that they do not know.
type CachedKeySets map[string]CachedKeySet

// CachedKeySet describes the cached copies of one tenant's key set.
type CachedKeySet struct {
	MaxAge store.Duration `json:"max_age"` // the jwks_max_age with which the copies were served
	Until  store.Time     `json:"until"`   // when the last cached copy expires
}

// Setting decodes a cluster setting into v. It leaves v unchanged if the setting is absent.
func Setting(img *store.Image, name string, v any) {
	var all map[string]json.RawMessage
	if img.System(applier.SettingsPath, &all) && all[name] != nil {
		_ = json.Unmarshal(all[name], v) // the leader encoded it from the same type
	}
}

// CachedKeySetsOf returns the [CachedKeySets] setting stored in img. The result is never nil.
func CachedKeySetsOf(img *store.Image) CachedKeySets {
	cached := CachedKeySets{}
	Setting(img, CachedKeySetsSetting, &cached)
	return cached
}

// For returns the entry that applies to a tenant.
func (c CachedKeySets) For(slug string) CachedKeySet {
	if slug == store.GlobalOwner { // the platform's key set has a fixed max-age
		return CachedKeySet{}
	}
	return c[slug].merge(c[anyTenant])
}

// Add merges set into the entry for a tenant.
func (c CachedKeySets) Add(slug string, set CachedKeySet) {
	if _, exists := c[slug]; !exists && len(c) >= maxCachedKeySets {
		slug = anyTenant
	}
	c[slug] = c[slug].merge(set)
}

func (s CachedKeySet) merge(other CachedKeySet) CachedKeySet {
	return CachedKeySet{MaxAge: max(s.MaxAge, other.MaxAge), Until: max(s.Until, other.Until)}
}

// Covers reports whether s delays a key rotation at least as long as other does.
func (s CachedKeySet) Covers(other CachedKeySet) bool { return s.merge(other) == s }

// knownAt returns the time by which relying parties will have seen a new key, because every cached
// key set without it has expired. published is when the key was added to the key set.
func (s CachedKeySet) knownAt(published store.Time, policy store.KeyPolicy) store.Time {
	return max(published.Add(policy.JWKSMaxAge), min(published.Add(s.MaxAge), s.Until))
}

// LowersMaxAge reports whether a tenant's new key policy lowers the jwks_max_age with which its key
// set is served, and returns the current value.
func LowersMaxAge(img *store.Image, slug string, next store.KeyPolicy) (current store.Duration, lowers bool) {
	tenant := img.Get(store.TenantPath(slug))
	if tenant == nil || img.Get(store.KeysetPath(slug)) == nil {
		return 0, false
	}
	current = KeyPolicy(tenant).JWKSMaxAge
	return current, next.JWKSMaxAge < current
}
