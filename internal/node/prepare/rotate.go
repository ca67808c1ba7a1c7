package prepare

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// rotateKeys builds the command for key.rotate. A safe rotation is scheduled for the time when
// relying parties will have fetched the keys in state "next". If that time has passed, the rotation
// is immediate.
func (r *PendingRequest) rotateKeys(c *Completion, ks *store.Keyset, policy store.KeyPolicy, cached CachedKeySet, now store.Time) error {
	if r.Request.Safe && r.Request.Alg == "" && justGenerated(ks, policy, now) {
		c.effectiveAt = now
		c.addNote("no rotation is needed: the cluster has just generated the first signing keys")
		return nil
	}

	known := knownFrom(ks, policy, cached)
	if known > now && r.Request.Safe {
		if ks.Rotation == nil {
			ks.Rotation = &store.Rotation{KID: keyIn(ks.Keys, store.KeyNext).KID, EffectiveAt: known}
		}
		ks.Rotation.Alg = cmp.Or(r.Request.Alg, ks.Rotation.Alg)
		c.outcome = mutation.Scheduled
		c.effectiveAt = ks.Rotation.EffectiveAt
		c.addNote(fmt.Sprintf("key %s becomes active at %s, when relying parties have had time to fetch it", ks.Rotation.KID, c.effectiveAt))
		return nil
	}

	if known > now {
		published := keyIn(ks.Keys, store.KeyNext).PublishedAt
		age := time.Duration(now-published) * time.Microsecond
		maxAge := policy.JWKSMaxAge
		if cached.Until > now {
			maxAge = max(maxAge, cached.MaxAge)
		}
		c.addNote(fmt.Sprintf("the new active key was published %s ago; relying parties may cache the old key set for up to %s", age.Round(time.Second), maxAge))
	}
	c.effectiveAt = now
	return r.rotateNow(ks, policy, r.Request.Alg, now)
}

// addNextKeys generates a key in state "next" for each algorithm that has none, which happens when
// a restore omits a revoked key. Otherwise a rotation would activate a key that was never
// published.
func (r *PendingRequest) addNextKeys(ks *store.Keyset, policy store.KeyPolicy, now store.Time) error {
	for _, alg := range algsOf(ks.More) {
		err := r.changeAlgKeys(ks, alg, func(line *[]store.Key) error { return r.addMissingKeys(line, ks.Tenant, alg, now) })
		if err != nil {
			return err
		}
	}
	return r.addMissingKeys(&ks.Keys, ks.Tenant, policy.Alg, now)
}

// justGenerated reports whether the cluster automatically generated the keyset's first keys within
// the last minute, and they still match the policy's algorithm. A rotation request is then treated as
// a request to create the first keys.
func justGenerated(ks *store.Keyset, policy store.KeyPolicy, now store.Time) bool {
	return ks.HasFirstAutomaticKeys() && now < ks.CreatedAt.Add(minute) && keyIn(ks.Keys, store.KeyActive).Alg == policy.Alg
}

const minute = store.Duration(time.Minute)

// rotateNow retires each algorithm's active key, activates the next key and generates a new one. If
// alg is not empty, it overrides the policy's algorithm for the new default key.
func (r *PendingRequest) rotateNow(ks *store.Keyset, policy store.KeyPolicy, alg string, now store.Time) error {
	ks.Rotation = nil
	rotate := func(keys *[]store.Key, alg string) error {
		for i := range *keys {
			if k := &(*keys)[i]; k.State == store.KeyActive {
				retire(k, policy, now)
			}
		}
		activateNext(*keys, now)
		return r.addMissingKeys(keys, ks.Tenant, alg, now)
	}

	for _, alg := range algsOf(ks.More) {
		err := r.changeAlgKeys(ks, alg, func(line *[]store.Key) error { return rotate(line, alg) })
		if err != nil {
			return err
		}
	}
	return rotate(&ks.Keys, cmp.Or(alg, policy.Alg))
}

// tendKeys performs a scheduled or policy-driven rotation if one is due.
func (r *PendingRequest) tendKeys(ks *store.Keyset, policy store.KeyPolicy, cached CachedKeySet, now store.Time) error {
	alg := ""
	switch {
	case ks.Rotation != nil && ks.Rotation.EffectiveAt <= now:
		alg = ks.Rotation.Alg
	case !rotationDue(policy, cached, keyIn(ks.Keys, store.KeyActive).ActivatedAt, keyIn(ks.Keys, store.KeyNext).PublishedAt, now),
		knownFrom(ks, policy, cached) > now: // an additional algorithm may have a key in state "next" that was published later
		return nil
	}
	return r.rotateNow(ks, policy, alg, now)
}

// rotationDue reports whether the rotation period has passed and relying parties have had time to
// fetch the key in state "next". The parameter active is when the current key was activated, and
// next is when its successor was published.
func rotationDue(policy store.KeyPolicy, cached CachedKeySet, active, next, now store.Time) bool {
	known := max(next.Add(policy.Prepublish), cached.knownAt(next, policy))
	return policy.Rotates && active.Add(policy.RotationPeriod) <= now && known <= now
}

// KeysDue reports whether a keyset needs an automatic change. tenant is nil for the platform's
// keyset, and keys is nil if the keyset does not exist yet.
func KeysDue(tenant *store.Tenant, keys *store.KeysetHead, cached CachedKeySet, now store.Time) bool {
	if keys == nil {
		return tenant != nil && tenant.KeyPolicy.Rotates
	}
	if keys.Rotation != 0 && keys.Rotation <= now {
		return true
	}
	return tenant != nil && (rotationDue(tenant.KeyPolicy, cached, keys.Activated, keys.Published, now) ||
		keys.MoreAlgs != strings.Join(moreAlgs(tenant, keys.Alg, strings.Fields(keys.MoreAlgs)), " "))
}

// BeginAutoRotation returns an internal request with which the leader makes the automatic changes that are due
// in a keyset, such as a scheduled rotation.
func (c Completer) BeginAutoRotation(img *store.Image, now store.Time, id, owner, actor string) (*PendingRequest, error) {
	r, err := c.Begin(img, now, &mutation.Request{ID: id, Op: mutation.OpKeyRotate, Tenant: owner}, actor)
	if err == nil {
		r.automatic = true
	}
	return r, err
}

// followPolicy generates keys for the tenant's additional algorithms, and retires the keys of
// algorithms that were removed.
func (r *PendingRequest) followPolicy(ks *store.Keyset, owner *store.Doc, policy store.KeyPolicy, now store.Time) error {
	var wanted []string
	if owner != nil {
		wanted = moreAlgs(owner.Head.(*store.Tenant), keyIn(ks.Keys, store.KeyActive).Alg, algsOf(ks.More))
	}

	demoted := demotedAlg(ks, owner)
	ks.More = slices.DeleteFunc(ks.More, func(k store.Key) bool {
		return k.State == store.KeyNext && !slices.Contains(wanted, k.Alg) && k.Alg != demoted
	})
	for i := range ks.More {
		if k := &ks.More[i]; k.State == store.KeyActive && !slices.Contains(wanted, k.Alg) {
			retire(k, policy, now)
		}
	}
	for _, alg := range wanted {
		err := r.changeAlgKeys(ks, alg, func(line *[]store.Key) error {
			if keyIn(*line, store.KeyActive).KID == "" {
				activateNext(*line, now)
			}
			return r.addMissingKeys(line, ks.Tenant, alg, now)
		})
		if err != nil {
			return err
		}
	}
	return r.prepareDemotion(ks, owner, now)
}

// demotedAlg returns the main algorithm if the next rotation makes it an additional one, and otherwise "".
func demotedAlg(ks *store.Keyset, owner *store.Doc) string {
	alg := keyIn(ks.Keys, store.KeyActive).Alg
	if owner == nil || alg == keyIn(ks.Keys, store.KeyNext).Alg || !slices.Contains(owner.Head.(*store.Tenant).MoreKeyAlgs, alg) {
		return ""
	}
	return alg
}

// prepareDemotion publishes the first additional key of [demotedAlg], so that relying parties can fetch it
// before it signs.
func (r *PendingRequest) prepareDemotion(ks *store.Keyset, owner *store.Doc, now store.Time) error {
	alg := demotedAlg(ks, owner)
	if alg == "" {
		return nil
	}
	return r.changeAlgKeys(ks, alg, func(line *[]store.Key) error { return r.addMissingKey(line, ks.Tenant, alg, store.KeyNext, now) })
}

// moreAlgs returns the algorithms for which a tenant has keys in addition to the default one, sorted.
// current lists those that have such keys now. If key_policy.alg is among them, it stays until it is the
// default key's algorithm, which takes two rotations.
func moreAlgs(t *store.Tenant, defaultAlg string, current []string) []string {
	algs := slices.Clone(t.MoreKeyAlgs)
	if slices.Contains(current, t.KeyPolicy.Alg) {
		algs = append(algs, t.KeyPolicy.Alg)
	}
	slices.Sort(algs)
	return slices.DeleteFunc(slices.Compact(algs), func(alg string) bool { return alg == defaultAlg })
}

// algsOf returns the algorithms that have an active key, sorted.
func algsOf(keys []store.Key) (algs []string) {
	for i := range keys {
		if keys[i].State == store.KeyActive {
			algs = append(algs, keys[i].Alg)
		}
	}
	slices.Sort(algs)
	return algs
}

// changeAlgKeys calls change with the keys of one additional algorithm and stores the result.
func (r *PendingRequest) changeAlgKeys(ks *store.Keyset, alg string, change func(line *[]store.Key) error) error {
	var line, others []store.Key
	for _, k := range ks.More {
		if k.Alg == alg {
			line = append(line, k)
		} else {
			others = append(others, k)
		}
	}
	if err := change(&line); err != nil {
		return err
	}
	ks.More = append(others, line...)
	return nil
}

// knownFrom returns the time by which relying parties will have fetched every key in state "next".
func knownFrom(ks *store.Keyset, policy store.KeyPolicy, cached CachedKeySet) (known store.Time) {
	for _, k := range ks.All() {
		if k.State == store.KeyNext {
			known = max(known, cached.knownAt(k.PublishedAt, policy))
		}
	}
	return known
}

// settleRotation updates the time of a scheduled rotation if the key in state "next" has been
// replaced.
func settleRotation(ks *store.Keyset, policy store.KeyPolicy, cached CachedKeySet) {
	next := keyIn(ks.Keys, store.KeyNext)
	if ks.Rotation == nil || ks.Rotation.KID == next.KID {
		return
	}
	ks.Rotation.KID = next.KID
	ks.Rotation.EffectiveAt = max(ks.Rotation.EffectiveAt, knownFrom(ks, policy, cached))
}

// keyIn returns the first key with the given key state, or the zero Key if there is none.
func keyIn(keys []store.Key, state string) store.Key {
	i := slices.IndexFunc(keys, func(k store.Key) bool { return k.State == state })
	if i < 0 {
		return store.Key{}
	}
	return keys[i]
}
