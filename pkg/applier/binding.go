package applier

import (
	"slices"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// bindingLevel is the level from which certificate and token records carry their tenant's uid.
//
// It is compared with the level of the state, not of the command: a command that was proposed
// just before the level rose must not leave a record without a uid. No older node applies entries
// to such a state.
const bindingLevel = 4

// bindingUID returns the uid to store in a new record that is bound to the slug. It is empty below
// bindingLevel, and for a record that is not bound.
func (ch *change) bindingUID(slug string) string {
	if slug == "" || ch.Counters().Level < bindingLevel {
		return ""
	}
	return ch.TenantUID(slug)
}

// FormerTenant returns the error for a certificate or token whose tenant no longer has its slug.
func FormerTenant(credential, slug string) *store.Error {
	return store.Errorf(store.CodeDenied, "%s is bound to a former tenant named %q", credential, slug).
		WithHint("log in again with a new token")
}

// stampBindings binds the existing certificates and tokens to the tenants that have their slugs
// now. It runs once, when the state reaches bindingLevel. Revoked certificates and tokens that
// are no longer open may belong to an earlier tenant, so they get no uid.
func (ch *change) stampBindings() error {
	for _, c := range slices.Collect(ch.certificates()) {
		c.TenantUID = ch.bindingUID(c.Tenant)
		if c.TenantUID == "" || c.Revoked {
			continue
		}
		if err := ch.PutSystem(CertPath(c.Serial), c); err != nil {
			return err
		}
	}

	for _, t := range slices.Collect(records[mutation.TokenRecord](ch, TokensPrefix)) {
		t.TenantUID = ch.bindingUID(t.Tenant)
		if t.TenantUID == "" || t.UsedAt != 0 || t.RevokedAt != 0 {
			continue
		}
		if err := ch.PutSystem(TokenPath(t.ID), t); err != nil {
			return err
		}
	}
	return nil
}
