package prepare

import (
	"fmt"
	"slices"

	"github.com/cpctl/cpctl/internal/state/revocation"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
)

// importKey adds an externally generated key to a keyset. Importing it in state "active" retires
// the current active key. Importing it in state "next" replaces the current key in that state,
// which has not signed anything yet.
func (r *PendingRequest) importKey(img *store.Image, c *Completion, ks *store.Keyset, policy store.KeyPolicy, now store.Time) error {
	imported := r.Request.Key
	if imported == nil {
		return store.Errorf(store.CodeInvalid, "the request has no key")
	}
	if slices.ContainsFunc(ks.All(), func(k *store.Key) bool { return k.KID == imported.KID }) {
		return store.Errorf(store.CodeExists, "the keyset of tenant %q has already used kid %q: a kid cannot be reused", ks.Tenant, imported.KID)
	}
	public, thumbprint, err := pki.CheckImportedKey(imported)
	if err != nil {
		return err
	}

	chain := chainOf(public, imported.X5C)
	if left := len(imported.X5C) - len(chain); left > 0 {
		c.addNote(fmt.Sprintf("%d of %d certificates in the file do not belong to the chain of key %s and were ignored", left, len(imported.X5C), imported.KID))
	}

	k := store.Key{
		KID:         imported.KID,
		Alg:         imported.Alg,
		State:       imported.State,
		PublicJWK:   public,
		CreatedAt:   now,
		PublishedAt: now,
		Imported:    imported.KID != thumbprint,
		X5C:         chain,
	}
	if err := revocation.In(img, now).CheckKey(ks.Tenant, &k); err != nil {
		return err
	}
	if k.State == store.KeyRetiring {
		k.RetiringAt = now
		k.VerifyUntil = imported.VerifyUntil
		if k.VerifyUntil <= now {
			return store.Errorf(store.CodeInvalid, "a verification-only key needs an expiry time in the future")
		}
	} else {
		if imported.Private == nil {
			return store.Errorf(store.CodeInvalid, "the file has only the public part of key %s, which can verify but not sign", k.KID).
				WithHint("import it for verification only: --verify-until 30d")
		}
		sealed, err := r.sealingKey.Seal(imported.Private, SigningKeyLabel(ks.Tenant, k.KID, k.Alg)...)
		if err != nil {
			return fmt.Errorf("encrypt key %s: %w", k.KID, err)
		}
		k.PrivateKey = &sealed
	}

	switch k.State {
	case store.KeyActive:
		k.ActivatedAt = now
		for i := range ks.Keys {
			if ks.Keys[i].State == store.KeyActive {
				retire(&ks.Keys[i], policy, now)
			}
		}
	case store.KeyNext:
		ks.Keys = slices.DeleteFunc(ks.Keys, func(k store.Key) bool { return k.State == store.KeyNext })
	}
	ks.Keys = append(ks.Keys, k)
	if err := r.addMissingKeys(&ks.Keys, ks.Tenant, policy.Alg, now); err != nil {
		return err
	}
	if k.State != store.KeyRetiring {
		c.noteSmallerSuccessors(&k, policy)
		c.warnOfReplacedAlg(ks, policy, k.Alg)
	}
	return nil
}

// retire deletes a key's private part. The key stays published for the policy's verification TTL.
func retire(k *store.Key, policy store.KeyPolicy, now store.Time) {
	k.State = store.KeyRetiring
	k.RetiringAt = now
	k.VerifyUntil = now.Add(policy.VerificationTTL)
	k.PrivateKey = nil
}
