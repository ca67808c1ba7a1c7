// Package loginreview explains a tenant's login to operators, and finds the mistakes in it that would let
// people in unnoticed: a restriction whose target does not exist, a deny rule that cannot match, and a
// change that lifts either.
//
// Single writes, applies, restores and lint all use it. It does no I/O. Package loginrules enforces the
// rules.
package loginreview

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/cpctl/cpctl/internal/loginrules"
	"github.com/cpctl/cpctl/pkg/reader"
	"github.com/cpctl/cpctl/pkg/store"
)

// Everyone describes who may use a target without a restriction.
const Everyone = "everyone who may log in"

// Name returns the target of a restriction, such as "scope mcp:admin".
func Name(r store.Restriction) string {
	kind, name := loginrules.Target(reader.Restriction(r))
	return string(kind) + " " + name
}

// Who describes the rules of a restriction, such as "only groups=sre or groups=finance".
func Who(rules []loginrules.Rule) string {
	if len(rules) == 0 {
		return "nobody"
	}
	return "only " + Rules(rules...)
}

// Rules describes alternative rules, such as "groups=sre or (groups=eng and level=senior)".
func Rules(rules ...loginrules.Rule) string {
	quote := func(s string) string {
		if strings.ContainsAny(s, ` ="()`) {
			return strconv.Quote(s)
		}
		return s
	}
	alternatives := make([]string, len(rules))
	for i, rule := range rules {
		var conditions []string
		for _, name := range slices.Sorted(maps.Keys(rule)) {
			conditions = append(conditions, quote(name)+"="+quote(rule[name]))
		}
		alternatives[i] = strings.Join(conditions, " and ")
		if len(rule) > 1 && len(rules) > 1 {
			alternatives[i] = "(" + alternatives[i] + ")"
		}
	}
	return strings.Join(alternatives, " or ")
}

// Effect is the change to who may use one target.
type Effect struct {
	Target        string // see [Name]
	Before, After string // [Everyone], or see [Who]
	Widens        bool   // someone may gain access
}

func (e Effect) String() string { return e.Target + ": " + e.Before + " -> " + e.After }

// Effects compares two lists of restrictions. The removed restrictions come first.
func Effects(before, after []store.Restriction) (effects []Effect) {
	for _, old := range before {
		if find(after, old) == nil {
			effects = append(effects, Effect{Name(old), Who(old.Allow), Everyone, true})
		}
	}
	for _, r := range after {
		switch old := find(before, r); {
		case old == nil:
			effects = append(effects, Effect{Name(r), Everyone, Who(r.Allow), false})
		case Who(old.Allow) != Who(r.Allow):
			effects = append(effects, Effect{Name(r), Who(old.Allow), Who(r.Allow), len(without(r.Allow, old.Allow)) > 0})
		}
	}
	return effects
}

// find returns the item of a list that has the same target as r, or nil.
func find(list []store.Restriction, r store.Restriction) *store.Restriction {
	for i, other := range list {
		if other.Client == r.Client && other.Scope == r.Scope && other.Resource == r.Resource {
			return &list[i]
		}
	}
	return nil
}

// without returns the rules that are not among the others.
func without(rules, others []loginrules.Rule) []loginrules.Rule {
	return slices.DeleteFunc(slices.Clone(rules), func(rule loginrules.Rule) bool {
		return slices.ContainsFunc(others, func(other loginrules.Rule) bool { return maps.Equal(rule, other) })
	})
}

// IsPattern reports whether a rule has a value that is probably meant as a pattern, such as
// *@partner.example. Rules compare values literally, so it would match nobody.
func IsPattern(rule loginrules.Rule) bool {
	for name, value := range rule {
		if strings.Contains(value, "*") || (name == "email" && strings.HasPrefix(value, "@")) {
			return true
		}
	}
	return false
}

// loginOf returns a tenant's login, or an empty one. t may be nil.
func loginOf(t *store.Tenant) *store.Login {
	if t == nil || t.Login == nil {
		return new(store.Login)
	}
	return t.Login
}

// Warnings returns the warnings for replacing a document with next. current is nil if there is none.
//
// A restore prints no diff, so its warnings also cover each change that gives access back, such as a
// lifted deny rule or a client that is enabled again.
func Warnings(current, next *store.Doc, restore bool) ([]string, error) {
	if tenant, ok := next.Head.(*store.Tenant); ok {
		return tenantWarnings(tenantIn(current), tenant, restore), nil
	}
	if _, isClient := next.Head.(*store.ClientHead); !isClient || !restore || current == nil {
		return nil, nil
	}
	before, err := store.Stored[store.Client](current)
	if err != nil || before.Enabled {
		return nil, err
	}
	after, err := store.Stored[store.Client](next)
	if err != nil || !after.Enabled {
		return nil, err
	}
	return []string{fmt.Sprintf("client/%s/%s: is disabled, and becomes enabled again; to disable it: cpctl client disable %s -t %s",
		after.Tenant, after.ClientID, store.ShellWord(after.ClientID), store.ShellWord(after.Tenant))}, nil
}

// UpgradeWarnings returns the warning for a tenant's first restriction or session revocation.
func UpgradeWarnings(current, next *store.Doc) []string {
	if t, ok := next.Head.(*store.Tenant); ok && len(loginOf(tenantIn(current)).Requires) == 0 && len(loginOf(t).Requires) > 0 {
		return []string{"tenant/" + t.Slug + ": cpctl-provider 0.5.0 refuses all of this tenant's people, because it cannot enforce restrictions or session revocations; upgrade any that still runs"}
	}
	return nil
}

func tenantWarnings(before, after *store.Tenant, restore bool) (warnings []string) {
	add := func(format string, args ...any) {
		warnings = append(warnings, "tenant/"+after.Slug+": "+fmt.Sprintf(format, args...))
	}
	if restore && before != nil && before.State == store.TenantSuspended && after.State == store.TenantActive {
		add("is suspended, and becomes active again")
	}
	if after.Login == nil {
		return warnings
	}

	old, login := loginOf(before), after.Login
	for _, rule := range without(login.Deny, old.Deny) {
		if IsPattern(rule) {
			add("the rule %s of login.deny matches only that exact text, because rules have no wildcards", Rules(rule))
		}
	}
	for _, e := range Effects(old.Restrict, login.Restrict) {
		if e.After == Everyone {
			add("%s is no longer restricted, and is open to %s", e.Target, Everyone)
		} else if restore && e.Widens {
			add("%s", e)
		}
	}
	if restore && before != nil {
		for _, rule := range without(old.Deny, login.Deny) {
			add("the rule %s of login.deny is lifted; to end that access again, add the rule after the restore", Rules(rule))
		}
		for _, rule := range without(login.Allow, old.Allow) {
			add("the rule %s of login.allow lets people log in again", Rules(rule))
		}
	}
	return warnings
}

// tenantIn returns the tenant in a document, or nil if doc is nil.
func tenantIn(doc *store.Doc) *store.Tenant {
	if doc == nil {
		return nil
	}
	return doc.Head.(*store.Tenant)
}
