package auditlines

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/cpctl/cpctl/internal/history"
	"github.com/cpctl/cpctl/pkg/audit"
	"github.com/cpctl/cpctl/pkg/store"
)

// Filter says which lines are wanted. The zero value matches all of them.
type Filter struct {
	Tenant  string    `json:"tenant,omitempty"`  // about its objects, or by its people
	Objects []string  `json:"objects,omitempty"` // about one of these, such as client/acme/web
	By      string    `json:"by,omitempty"`      // actor, or its name alone
	Types   []string  `json:"types,omitempty"`   // client.delete; client.* and client are all of a kind, delete is of all kinds
	Until   time.Time `json:"until,omitzero"`
}

// Match reports whether a line is wanted.
func (f *Filter) Match(l *audit.Line) bool {
	switch {
	case f == nil:
		return true
	case f.Tenant != "" && !OfTenant(l, f.Tenant):
		return false
	case f.By != "" && !history.IsBy(l.Actor, f.By):
		return false
	case len(f.Types) > 0 && !slices.ContainsFunc(f.Types, func(t string) bool { return isType(l.Type, t) }):
		return false
	case !f.Until.IsZero() && l.Time.After(f.Until):
		return false
	}
	return len(f.Objects) == 0 || len(f.Names(l)) > 0
}

// MayMatch reports false for a line, as it is in the file, that certainly does not match. That is
// known much faster than a line is decoded.
func (f *Filter) MayMatch(line string) bool {
	if f == nil {
		return true
	}
	has := func(object string) bool {
		return strings.Contains(line, object) || strings.Contains(line, `"tenant/`+tenantOf(object)+`"`)
	}
	return strings.Contains(line, f.Tenant) && strings.Contains(line, f.By) && (len(f.Objects) == 0 || slices.ContainsFunc(f.Objects, has))
}

// Names returns the names of the wanted objects that a line is about.
func (f *Filter) Names(l *audit.Line) []string {
	names := Names(l)
	if f == nil || len(f.Objects) == 0 {
		return names
	}
	return slices.DeleteFunc(names, func(name string) bool {
		return !slices.ContainsFunc(f.Objects, func(object string) bool { return name == object || isFateOf(l, object) })
	})
}

// isFateOf reports whether a line is about the creation or deletion of an object's tenant.
func isFateOf(l *audit.Line, object string) bool {
	return (l.Type == "tenant.create" || l.Type == "tenant.delete") && l.Target == "tenant/"+tenantOf(object)
}

// OfTenant reports whether a line is about an object of a tenant, or about what its people did.
func OfTenant(l *audit.Line, slug string) bool {
	return tenantOf(l.Target) == slug || TenantOfActor(l.Actor) == slug
}

// tenantOf returns the tenant of an object, and "" for what belongs to none.
func tenantOf(name string) string {
	part := strings.SplitN(name, "/", 3)
	if len(part) < 2 || !slices.Contains([]string{"tenant", "client", "scope", "keyset", "key"}, part[0]) {
		return ""
	}
	return part[1]
}

// TenantOfActor returns the tenant to which an actor is bound, or "".
func TenantOfActor(actor string) string {
	_, tenant, _ := strings.Cut(actor, "@")
	return tenant
}

// Owner returns the slug of the tenant that a line belongs to: the one to which its actor is bound,
// or else the one that its target is in. It is empty if there is none.
func Owner(actor, target string) string {
	slug := cmp.Or(TenantOfActor(actor), tenantOf(target))
	if slug == store.GlobalOwner {
		return ""
	}
	return slug
}

// isType reports whether a type is the wanted one, or has the wanted kind or verb.
func isType(is, wanted string) bool {
	wanted = strings.TrimSuffix(wanted, ".*")
	return is == wanted || strings.HasPrefix(is, wanted+".") || strings.HasSuffix(is, "."+wanted)
}

// BelongsTo reports whether a line with the tenant's slug belongs to that tenant, and not to another
// one that had the slug at the time. The baseline decides about lines without a uid.
func BelongsTo(l *audit.Line, t *store.Tenant, baseline *history.Baseline) bool {
	if l.TenantUID != "" {
		return l.TenantUID == t.UID
	}
	return !l.Time.Before(t.CreatedAt.Std()) && baseline.Inherits(t, l.Time)
}

// Restrict reduces a line to the part that a caller who is bound to a tenant may see. It reports
// false for a line that is not for them.
func Restrict(l *audit.Line, tenant string) bool {
	by := TenantOfActor(l.Actor)
	if !OfTenant(l, tenant) || by != "" && by != tenant {
		return false
	}

	// Numbers and hashes tell of the lines between.
	l.Seq, l.Prev, l.Hash = 0, "", ""
	if by == tenant {
		return true
	}

	// The tenant need not know the address and the certificate of an administrator. The reason of a
	// refusal may name another tenant.
	l.Serial = ""
	if l.Source != Source {
		l.Source = ""
	}
	if !slices.Contains([]string{audit.OK, audit.Replayed, audit.Unchanged, audit.DryRun, audit.Asked}, l.Result) {
		l.Message = ""
	}
	return true
}
