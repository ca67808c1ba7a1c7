package loginreview

import (
	"slices"

	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/internal/state/revocation"
	"github.com/cpctl/cpctl/pkg/store"
)

// compareEvicted finds the credentials that a restore makes valid again, once the revocation record has evicted
// entries. Nothing shows any more whether they were revoked.
func (c *comparison) compareEvicted() error {
	if !c.Restore || revocation.Evicted(c.Before) == 0 {
		return nil
	}
	withTenant := c.before.Slug == "" && c.after.Slug != ""
	for ref, next := range c.changed {
		var names []string
		switch ref.Kind {
		case kinds.Client:
			names = c.returningSecrets(c.stored(ref), next)
		case kinds.Keyset:
			before, err := decodeKeyset(ref, c.stored(ref))
			if err != nil {
				return err
			}
			after, err := decodeKeyset(ref, next)
			if err != nil {
				return err
			}
			names = c.returningKeys(before, after)
		}
		for _, name := range names {
			message := name + " becomes valid again, and may have been revoked, because the full revocation list has dropped entries"
			c.findings = append(c.findings, Finding{Kind: GuardRemoved, Object: ref, Message: message, mayBeRevoked: true, withTenant: withTenant})
		}
	}
	return nil
}

// returningSecrets names the valid credentials that only the restored version of a client has.
func (c *comparison) returningSecrets(current, restored []byte) (names []string) {
	kept := field[[]store.Secret](current, "secrets")
	for _, s := range field[[]store.Secret](restored, "secrets") {
		isExpired := s.ExpiresAt != 0 && s.ExpiresAt <= c.Now
		if !isExpired && !slices.ContainsFunc(kept, func(other store.Secret) bool { return SameSecret(s, other) }) {
			names = append(names, "secret "+s.ID)
		}
	}
	const token = "registration_token_hash"
	if hash := field[string](restored, token); hash != "" && hash != field[string](current, token) {
		names = append(names, "the registration access token")
	}
	return names
}

// returningKeys names the valid keys that only the restored version of a keyset has.
func (c *comparison) returningKeys(current, restored *store.Keyset) (names []string) {
	kept := map[string]bool{}
	for _, k := range current.All() {
		kept[revocation.Thumbprint(k)] = k.State != store.KeyRevoked
	}
	for _, k := range restored.All() {
		isExpired := k.State == store.KeyRetiring && k.VerifyUntil <= c.Now
		if k.State != store.KeyRevoked && !isExpired && !kept[revocation.Thumbprint(k)] {
			names = append(names, "key "+k.KID)
		}
	}
	return names
}
