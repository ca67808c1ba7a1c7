package prepare

import (
	"cmp"
	"slices"
	"time"

	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/internal/state/revocation"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
)

// platformPolicy is the key policy for the platform's own keys, which belong to no tenant. It
// equals the default key_policy of a tenant.
var platformPolicy = store.KeyPolicy{
	Alg:             store.SigningAlgs[0],
	VerificationTTL: store.Duration(25 * time.Hour),
	JWKSMaxAge:      store.Duration(15 * time.Minute),
}

// KeyPolicy returns the policy for the keys of a tenant, or that for the platform's
// keys if tenant is nil.
func KeyPolicy(tenant *store.Doc) store.KeyPolicy {
	if tenant == nil {
		return platformPolicy
	}
	return tenant.Head.(*store.Tenant).KeyPolicy
}

// NewKeyset generates the first keyset of a tenant or of the platform. It has two encrypted keys,
// in states "active" and "next".
func NewKeyset(owner, alg string, sealingKey pki.ClusterKey, actor string, now store.Time) (*store.Keyset, error) {
	r := &PendingRequest{actor: actor, sealingKey: sealingKey}
	ks := &store.Keyset{FormatVersion: store.FormatVersion, Kind: kinds.Keyset, Tenant: owner, Meta: r.newMeta(now)}
	return ks, r.addMissingKeys(&ks.Keys, owner, alg, now)
}

// keyset builds the command for key.rotate, key.revoke, key.import and automatic rotations. Each
// command carries the entire new keyset.
func (r *PendingRequest) keyset(img *store.Image, now store.Time) (*Completion, error) {
	// 1. Find the keyset and its policy.
	owner := r.Request.Tenant
	c, doc, err := r.find(img, store.Ref{Kind: kinds.Keyset, Tenant: owner})
	if err != nil {
		return nil, err
	}
	tenant := img.Get(store.TenantPath(owner))
	policy := KeyPolicy(tenant)
	cached := CachedKeySetsOf(img).For(owner)
	r.keysUsed = 0
	r.sealingKey, err = r.completer.Keys.SealingKey(img)
	if err != nil {
		return nil, err
	}
	if doc == nil {
		return r.createKeyset(img, c, tenant, now)
	}

	// 2. Change it.
	ks, err := store.Stored[store.Keyset](doc)
	if err != nil {
		return nil, err
	}

	before := mainAlgsOf(ks)
	DropExpired(ks, min(now, r.completer.Clock()))
	if waitsForCaches := r.automatic || r.Request.Safe; waitsForCaches {
		if err := r.addNextKeys(ks, policy, now); err != nil {
			return nil, err
		}
		if err := r.prepareDemotion(ks, tenant, now); err != nil {
			return nil, err
		}
	}
	switch {
	case r.automatic:
		err = r.tendKeys(ks, policy, cached, now)
	case r.Request.Op == mutation.OpKeyRotate:
		err = r.rotateKeys(c, ks, policy, cached, now)
	case r.Request.Op == mutation.OpKeyImport:
		err = r.importKey(img, c, ks, policy, now)
	default:
		err = r.revokeKey(ks, policy, now)
	}
	if err == nil {
		err = r.followPolicy(ks, tenant, policy, now)
	}
	if err != nil {
		return nil, err
	}

	// Remove unrelated certificates from each chain. Earlier versions kept them, which made jwks.json
	// unusable.
	for _, k := range ks.All() {
		k.X5C = chainOf(k.PublicJWK, k.X5C)
	}
	settleRotation(ks, policy, cached)
	revocation.SortKeys(ks)

	// 3. Report a change of the algorithm. An import is such a choice itself.
	if r.Request.Op != mutation.OpKeyImport {
		after := mainAlgsOf(ks)
		if c.outcome == mutation.Scheduled {
			after = mainAlgs{active: after.next, next: cmp.Or(ks.Rotation.Alg, policy.Alg)}
		}
		r.AlgChange = describeAlgChange(owner, policy, before, after)
		if r.Request.Op == mutation.OpKeyRevoke && r.AlgChange != "" { // whoever revokes a key does not expect that
			c.warnings = append(c.warnings, r.AlgChange)
		} else {
			c.addNote(r.AlgChange)
		}
	}
	return r.update(c, doc, ks, &ks.Meta, mutation.Mutation{Kind: mutation.KeyRotate, Tenant: owner}, now)
}

// createKeyset builds the command for the first key.rotate or key.import of an owner that has no
// keys.
func (r *PendingRequest) createKeyset(img *store.Image, c *Completion, tenant *store.Doc, now store.Time) (*Completion, error) {
	policy := KeyPolicy(tenant)
	turnedOff := r.automatic && !policy.Rotates // since the leader queued the tenant
	if r.Request.Op == mutation.OpKeyRevoke || turnedOff {
		return nil, store.NotFound(c.Ref)
	}

	revision, given, err := r.expectedRevision()
	if err != nil {
		return nil, err
	}
	if given && revision != 0 {
		return nil, store.Errorf(store.CodeConflict, "%s does not exist, so it is not at revision %d", c.Ref, revision)
	}

	ks := &store.Keyset{FormatVersion: store.FormatVersion, Kind: kinds.Keyset, Tenant: c.Ref.Tenant, Meta: r.newMeta(now)}
	if r.Request.Op == mutation.OpKeyImport {
		err = r.importKey(img, c, ks, policy, now)
	} else {
		alg := cmp.Or(r.Request.Alg, policy.Alg)
		err = r.addMissingKeys(&ks.Keys, ks.Tenant, alg, now)
		c.effectiveAt = now
		c.warnOfReplacedAlg(ks, policy, alg)
	}
	if err == nil {
		err = r.followPolicy(ks, tenant, policy, now)
	}
	if err != nil {
		return nil, err
	}

	revocation.SortKeys(ks)
	c.Command = r.Command(now, mutation.Mutation{Kind: mutation.KeyRotate, Tenant: c.Ref.Tenant, Payload: store.Encode(ks)})
	return c, nil
}

// revokeKey revokes the requested key, and any copy of it that was imported under another kid.
func (r *PendingRequest) revokeKey(ks *store.Keyset, policy store.KeyPolicy, now store.Time) error {
	all := ks.All()
	i := slices.IndexFunc(all, func(k *store.Key) bool { return k.KID == r.Request.KID })
	if i < 0 {
		return store.Errorf(store.CodeNotFound, "key %q not found in the keyset of tenant %q", r.Request.KID, ks.Tenant).WithHint("see: cpctl key list -t %s", store.ShellWord(ks.Tenant))
	}

	thumbprint := revocation.Thumbprint(all[i])
	for {
		i := slices.IndexFunc(ks.All(), func(k *store.Key) bool {
			return k.State != store.KeyRevoked && revocation.Thumbprint(k) == thumbprint
		})
		if i < 0 {
			return nil
		}
		if err := r.revokeKeyAt(ks, i, policy, now); err != nil {
			return err
		}
	}
}

// revokeKeyAt revokes the key at index i of ks.All. If that key was active, the key in state "next"
// becomes active. The revoked key stays in the keyset, so that its kid is not reused and the reason
// for the revocation is kept.
func (r *PendingRequest) revokeKeyAt(ks *store.Keyset, i int, policy store.KeyPolicy, now store.Time) error {
	k := ks.All()[i]
	wasActive := k.State == store.KeyActive
	revocation.RevokeKey(k, now, r.reason())

	if i >= len(ks.Keys) { // the key belongs to an additional algorithm
		return r.changeAlgKeys(ks, k.Alg, func(line *[]store.Key) error {
			if wasActive {
				activateNext(*line, now)
			}
			return r.addMissingKeys(line, ks.Tenant, k.Alg, now)
		})
	}
	if wasActive {
		activateNext(ks.Keys, now)
		ks.Rotation = nil
	}
	return r.addMissingKeys(&ks.Keys, ks.Tenant, policy.Alg, now)
}

// activateNext activates the key in state "next". All of the given keys have the same algorithm.
func activateNext(keys []store.Key, now store.Time) {
	for i := range keys {
		if k := &keys[i]; k.State == store.KeyNext {
			k.State = store.KeyActive
			k.ActivatedAt = now
		}
	}
}

// addMissingKeys generates keys as needed so that an algorithm has one key in state "active" and
// one in state "next".
func (r *PendingRequest) addMissingKeys(keys *[]store.Key, tenant, alg string, now store.Time) error {
	if err := r.addMissingKey(keys, tenant, alg, store.KeyActive, now); err != nil {
		return err
	}
	return r.addMissingKey(keys, tenant, alg, store.KeyNext, now)
}

// addMissingKey generates a key in the given state, unless there is one.
func (r *PendingRequest) addMissingKey(keys *[]store.Key, tenant, alg, state string, now store.Time) error {
	if slices.ContainsFunc(*keys, func(k store.Key) bool { return k.State == state }) {
		return nil
	}

	k, err := r.signingKey(r.keysUsed, tenant, alg)
	if err != nil {
		return err
	}

	r.keysUsed++
	k.State = state
	k.CreatedAt = now
	k.PublishedAt = now
	if state == store.KeyActive {
		k.ActivatedAt = now
	}
	*keys = append(*keys, k)
	return nil
}

// DropExpired removes the retiring keys that have expired.
func DropExpired(ks *store.Keyset, now store.Time) {
	expired := func(k store.Key) bool { return k.State == store.KeyRetiring && k.VerifyUntil <= now }
	ks.Keys = slices.DeleteFunc(ks.Keys, expired)
	ks.More = slices.DeleteFunc(ks.More, expired)
}
