package applier

import (
	"fmt"

	"github.com/cpctl/cpctl/internal/base/errtext"
	"github.com/cpctl/cpctl/internal/base/phrase"
	"github.com/cpctl/cpctl/internal/state/revocation"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// maxListed is the maximum number of names in an error message.
const maxListed = 10

// createTenant applies tenant.create.
func (ex *execution) createTenant(m *mutation.Mutation) error {
	if err := store.CheckSlug(m.Tenant); err != nil {
		return store.Errorf(store.CodeInvalid, "%v", err)
	}
	if _, err := ex.Tenants().Get(m.Tenant); err == nil {
		return store.Errorf(store.CodeExists, "tenant %q already exists", m.Tenant)
	}

	d, err := ex.tenantDocument(m, nil)
	if err != nil {
		return err
	}

	ex.recordChange(m.Ref())
	return ex.Tenants().Upsert(d)
}

// updateTenant applies tenant.update.
func (ex *execution) updateTenant(m *mutation.Mutation) error {
	_, old, err := ex.tenant(m.Tenant)
	if err != nil {
		return err
	}
	if err := checkRevision(m.Ref(), old, m); err != nil {
		return err
	}

	d, err := ex.tenantDocument(m, old)
	if err != nil {
		return err
	}

	next := d.Head.(*store.Tenant)
	if !revocation.KeepsSessions(old.Head.(*store.Tenant), next, ex.Time) {
		return errStale // a restore can repeat the revision that the update is based on
	}
	if ex.Violates(next) {
		if err := ex.listViolations(next); err != nil {
			return err
		}
	}
	ex.recordChange(m.Ref())
	return ex.Tenants().Upsert(d)
}

// tenantDocument decodes the payload and checks that no other tenant has its issuer.
func (ex *execution) tenantDocument(m *mutation.Mutation, old *store.Doc) (*store.Doc, error) {
	d, err := ex.decodePayload(m.Ref(), m, old)
	if err != nil {
		return nil, err
	}

	t := d.Head.(*store.Tenant)
	changesUID := old != nil && old.Head.(*store.Tenant).UID != t.UID
	if t.Slug != m.Tenant || changesUID {
		return nil, store.Errorf(store.CodeInternal, "the payload for tenant %q describes a different tenant", m.Tenant)
	}
	if t.Issuer == "" {
		return d, nil
	}
	if owner, taken := ex.IssuerOf(t.Issuer); taken && owner != t.Slug {
		return nil, store.Invalid(fmt.Sprintf("tenant %q", t.Slug), []store.Field{{Path: "issuer",
			Message: fmt.Sprintf("%s %s %q", t.Issuer, errtext.IssuerTaken, owner)}})
	}
	return d, nil
}

// listViolations returns an error that lists the clients that violate t's policy, or nil if none do.
func (ex *execution) listViolations(t *store.Tenant) error {
	var names []string
	for d := range ex.Clients(t.Slug).List() {
		if store.CheckClientPolicy(clientForPolicy(d.Head.(*store.ClientHead)), t) != nil {
			names = append(names, d.Head.(*store.ClientHead).ClientID)
		}
	}

	if len(names) == 0 {
		return nil
	}
	return store.Errorf(store.CodeRefused, "tenant %q: %s would violate the new policy: %s",
		t.Slug, plural(len(names), "client"), phrase.Some(names, maxListed)).
		WithHint("update these clients first, or use a less restrictive policy")
}

// deleteTenant applies tenant.delete. It also deletes the tenant's clients, scopes and keyset.
func (ex *execution) deleteTenant(m *mutation.Mutation) error {
	_, old, err := ex.tenant(m.Tenant)
	if err != nil {
		return err
	}
	if m.Flags&mutation.Expected != 0 {
		if err := checkRevision(m.Ref(), old, m); err != nil {
			return err
		}
	}
	if old.Head.(*store.Tenant).Protected {
		return protectedError(m.Tenant)
	}

	ex.recordChange(m.Ref())
	for _, all := range []store.Repository{ex.Clients(m.Tenant), ex.Scopes(m.Tenant), ex.Keys(m.Tenant)} {
		var gone []store.Ref
		for d := range all.List() {
			ref, err := store.ParsePath(d.Path)
			if err != nil {
				return err
			}
			gone = append(gone, ref)
		}

		for _, ref := range gone {
			if err := all.Delete(ref.Name); err != nil {
				return err
			}
			ex.recordChange(ref)
		}
	}

	if err := ex.revokeTenantBindings(m.Tenant); err != nil {
		return err
	}
	return ex.Tenants().Delete(m.Tenant)
}

// protectedError returns the error for deleting a protected tenant.
func protectedError(slug string) *store.Error {
	return store.Errorf(store.CodeRefused, "tenant %q is protected and cannot be deleted", slug).
		WithHint("remove the protection first: cpctl tenant update %s --set protected=false", store.ShellWord(slug))
}

// plural formats a count with its noun, such as "1 client" or "2 clients".
func plural(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}
