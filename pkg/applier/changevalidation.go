package applier

import (
	"fmt"
	"maps"
	"slices"

	"github.com/cpctl/cpctl/internal/base/errtext"
	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/internal/base/phrase"
	"github.com/cpctl/cpctl/pkg/store"
)

// baseline holds the information that validation needs about the state before a change.
type baseline struct {
	counts map[string]tenantCounts // by tenant

	// issuers maps each issuer that the change assigns to the slug of the tenant that had it before.
	issuers map[string]string
}

type tenantCounts struct{ clients, registered, scopes int }

func (ex *execution) captureBaseline(replaced []replacement) baseline {
	s := baseline{counts: map[string]tenantCounts{}, issuers: map[string]string{}}
	for _, r := range replaced {
		slug := r.ref.Tenant
		if _, known := s.counts[slug]; !known {
			clients, registered := ex.countClients(slug)
			s.counts[slug] = tenantCounts{clients: clients, registered: registered, scopes: ex.Count(slug, kinds.Scope)}
		}

		if r.now == nil || r.ref.Kind != kinds.Tenant {
			continue
		}
		issuer := r.now.Head.(*store.Tenant).Issuer
		if owner, taken := ex.IssuerOf(issuer); taken {
			s.issuers[issuer] = owner
		}
	}
	return s
}

// validator collects the errors in the state that results from a change.
type validator struct {
	*execution
	before      baseline
	fieldErrors []store.Field
	refused     int // number of errors for input that is well formed but not allowed
	total       int // number of all errors, including those that did not fit into fieldErrors
	cycles      cycleFinder
}

// maxFieldErrors is the maximum number of errors listed in one rejection.
const maxFieldErrors = 100

// isFull reports whether the error list is full, so that further errors are only counted. Callers
// use it to avoid building messages that require searching the tenant's scopes.
func (v *validator) isFull() bool { return len(v.fieldErrors) >= maxFieldErrors }

func (v *validator) add(ref store.Ref, path, format string, args ...any) {
	v.total++
	if !v.isFull() {
		v.fieldErrors = append(v.fieldErrors, store.Field{
			Object:  ref.String(),
			Path:    path,
			Message: fmt.Sprintf(format, args...),
		})
	}
}

// refuse adds an error for input that is well formed but not allowed.
func (v *validator) refuse(ref store.Ref, path, format string, args ...any) {
	v.refused++
	v.add(ref, path, format, args...)
}

// addAll adds the field errors of one document.
func (v *validator) addAll(ref store.Ref, fields []store.Field) {
	for _, f := range fields {
		v.add(ref, f.Path, "%s", f.Message)
	}
}

// validateChange checks the rules that span several documents, after the change has been written.
func (ex *execution) validateChange(replaced []replacement, before baseline) error {
	v := &validator{execution: ex, before: before, cycles: cycleFinder{state: ex, scopes: map[string]*scopeVisit{}}}
	for _, r := range replaced {
		if err := v.checkObject(r); err != nil {
			return err
		}
	}

	for _, slug := range slices.Sorted(maps.Keys(before.counts)) {
		if err := v.checkTenantLimits(slug, before.counts[slug]); err != nil {
			return err
		}
	}

	if v.total == 0 {
		return nil
	}
	code := store.CodeInvalid
	if v.refused == v.total {
		code = store.CodeRefused
	}
	err := store.Errorf(code, "the change has %s; nothing was changed", plural(v.total, "error"))
	err.Fields = v.fieldErrors
	return err
}

// checkObject validates one document of the change.
func (v *validator) checkObject(r replacement) error {
	if r.ref.Kind == kinds.Keyset {
		return v.checkKeyset(r)
	}

	var tenant *store.Tenant
	if d := v.Get(store.TenantPath(r.ref.Tenant)); d != nil {
		tenant = d.Head.(*store.Tenant)
	}
	if r.now == nil {
		return v.checkDeletion(r, tenant)
	}
	if tenant == nil {
		v.add(r.ref, "", "tenant %q not found", r.ref.Tenant)
		return nil
	}

	switch h := r.now.Head.(type) {
	case *store.Tenant:
		v.checkIssuer(r, h)
	case *store.ClientHead:
		if refusal, ok := store.CheckClientPolicy(clientForPolicy(h), tenant).(*store.Error); ok {
			v.addAll(r.ref, refusal.Fields)
		}
		v.checkScopesExist(r.ref, "scopes", h.Scopes)
	case *store.ScopeHead:
		v.checkScope(r, h)
	}
	return nil
}

// checkIssuer checks that no other tenant uses t's issuer.
func (v *validator) checkIssuer(r replacement, t *store.Tenant) {
	if t.Issuer == "" {
		return
	}

	// Check two tenants for a conflict. One is the tenant that had the issuer before the change,
	// although the change may have given it another issuer. The other is the tenant that the issuer
	// index lists now. If the change assigns the issuer to several tenants, that is the one written
	// last.
	for _, slug := range []string{v.before.issuers[t.Issuer], v.currentIssuerOwner(t.Issuer)} {
		if slug == t.Slug {
			continue
		}
		other := v.Get(store.TenantPath(slug))
		if other != nil && other.Head.(*store.Tenant).Issuer == t.Issuer {
			v.add(r.ref, "issuer", "%s %s %q", t.Issuer, errtext.IssuerTaken, slug)
			return
		}
	}
}

func (v *validator) currentIssuerOwner(issuer string) string {
	slug, _ := v.IssuerOf(issuer)
	return slug
}

// checkScope validates a scope's system flag and its dependencies on other scopes.
func (v *validator) checkScope(r replacement, h *store.ScopeHead) {
	system := r.old != nil && r.old.Head.(*store.ScopeHead).System
	if tenantIsNew := v.Get(store.TenantPath(h.Tenant)).CreateRevision == v.revision; r.old == nil && tenantIsNew {
		system = h.System
	}
	if h.System != system {
		v.refuse(r.ref, "system", "cannot change whether a scope is a system scope")
	}

	v.checkScopesExist(r.ref, "depends_on", h.DependsOn)
	if !v.cycles.isOnCycle(h.Tenant, h.Name) {
		return
	}
	if v.isFull() {
		v.total++
		return
	}
	v.add(r.ref, "depends_on", "creates a dependency cycle: %s", v.findCycle(h.Tenant, h.Name, h.DependsOn))
}

// checkScopesExist adds an error for each scope in a document's list that does not exist.
func (v *validator) checkScopesExist(ref store.Ref, field string, scopes []string) {
	if !v.isFull() {
		v.addAll(ref, v.missingScopes(ref.Tenant, field, scopes))
		return
	}
	for _, name := range scopes {
		if v.Get(store.ScopePath(ref.Tenant, name)) == nil {
			v.total++
		}
	}
}

// checkDeletion validates a deletion. For a deleted tenant, it also revokes the certificates and
// tokens that are bound to the tenant. tenant is nil if the object's tenant is being deleted too.
func (v *validator) checkDeletion(r replacement, tenant *store.Tenant) error {
	switch {
	case r.old == nil:
		return nil
	case r.ref.Kind == kinds.Tenant && r.old.Head.(*store.Tenant).Protected:
		v.refuse(r.ref, "protected", "%s", protectedError(r.ref.Tenant).Message)
		return nil
	case r.ref.Kind == kinds.Tenant:
		return v.revokeTenantBindings(r.ref.Tenant)
	case r.ref.Kind != kinds.Scope || tenant == nil:
		return nil
	}

	if r.old.Head.(*store.ScopeHead).System {
		v.refuse(r.ref, "", "is a system scope and cannot be deleted")
	}
	if users := slices.Collect(v.UsersOf(r.ref.Tenant, r.ref.Name)); len(users) > 0 {
		names, err := namesOf(users)
		if err != nil {
			return err
		}
		v.refuse(r.ref, "", "is used by %s", phrase.Some(names, maxListed))
	}
	return nil
}

// checkKeyset validates the new version of a keyset.
func (v *validator) checkKeyset(r replacement) error {
	owner := r.ref.Tenant
	if owner != store.GlobalOwner && v.Get(store.TenantPath(owner)) == nil {
		if r.now != nil {
			v.add(r.ref, "", "tenant %q not found", owner)
		}
		return nil
	}
	if r.now == nil {
		v.refuse(r.ref, "", "a keyset can only be deleted together with its tenant")
		return nil
	}

	before := new(store.Keyset)
	if r.old != nil {
		var err error
		before, err = store.Stored[store.Keyset](r.old)
		if err != nil {
			return err
		}
	}
	after, err := store.Stored[store.Keyset](r.now)
	if err != nil {
		return err
	}
	return v.checkTransition(before, after)
}

// checkTenantLimits checks the quotas and the policy of a tenant that the change affects.
func (v *validator) checkTenantLimits(slug string, before tenantCounts) error {
	clients, registered := v.countClients(slug)
	scopes := v.Count(slug, kinds.Scope)
	d := v.Get(store.TenantPath(slug))
	if d == nil {
		if slug == store.GlobalOwner {
			return nil
		}
		hasOrphans := clients+registered+scopes > 0 || v.Get(store.KeysetPath(slug)) != nil
		if hasOrphans && v.total == 0 {
			return errStale // objects were added to the tenant after its deletion was prepared
		}
		return nil
	}

	// 1. Check each quota, but only if the change increases the number of objects that it limits.
	t := d.Head.(*store.Tenant)
	ref := store.Ref{Kind: kinds.Tenant, Tenant: slug}
	if clients > before.clients && clients > t.Quotas.MaxClients {
		v.refuse(ref, "quotas.max_clients", "the tenant would have %s, exceeding its quota of %d",
			plural(clients, "client"), t.Quotas.MaxClients)
	}
	if registered > before.registered && registered > t.Quotas.MaxRegisteredClients {
		v.refuse(ref, "quotas.max_registered_clients", "the tenant would have %s, exceeding its quota of %d",
			plural(registered, "registered client"), t.Quotas.MaxRegisteredClients)
	}
	if scopes > before.scopes && scopes > t.Quotas.MaxScopes {
		v.refuse(ref, "quotas.max_scopes", "the tenant would have %s, exceeding its quota of %d",
			plural(scopes, "scope"), t.Quotas.MaxScopes)
	}

	// 2. If the tenant itself changed, all of its clients must satisfy its policy.
	if d.Revision == v.revision && v.Violates(t) {
		if err, ok := v.listViolations(t).(*store.Error); ok && v.total == 0 {
			v.refuse(ref, "", "%s", err.Message)
		}
	}
	return nil
}
