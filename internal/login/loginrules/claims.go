package loginrules

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/internal/base/claims"
	"github.com/cpctl/cpctl/pkg/reader"
)

// claimEvidence is the [evidence] in a user's claims. [encodeFacts] must record whatever its methods can report.
type claimEvidence struct{ User }

func newClaimEvidence(login *reader.Login, user User) claimEvidence {
	// Operators see the subject with its prefix in logs and tokens, so rules may have either form. The default
	// prefix always works, so that setting another lifts no rule.
	sub := user.Claims.Text("sub")
	prepared := make(claims.Set, len(user.Claims)+1)
	maps.Copy(prepared, user.Claims)
	forms := []any{sub, login.Upstream + "|" + sub}
	if subject := login.Subject(sub); !slices.Contains(forms, any(subject)) {
		forms = append(forms, subject)
	}
	prepared["sub"] = forms
	return claimEvidence{User{Claims: prepared, TrustEmail: user.TrustEmail}}
}

func (c claimEvidence) has(name, want string) bool {
	if name == "email" && want != "" {
		sameAddress := func(got string) bool { return lowerASCII(got) == lowerASCII(want) }
		return slices.ContainsFunc(claims.Texts(c.Claims[name]), sameAddress)
	}
	return c.Claims.Has(name, want)
}

// lowerASCII leaves other letters alone, because Unicode folds some of them to ASCII, such as the Kelvin
// sign, and an address with one of those belongs to someone else.
func lowerASCII(s string) string {
	b := []byte(s)
	for i, c := range b {
		if 'A' <= c && c <= 'Z' {
			b[i] += 'a' - 'A'
		}
	}
	return string(b)
}

// mentions matches more broadly than an allow rule does. An email address matches in any case, a group
// path such as Keycloak's /eng covers /eng/backend, an object matches by its keys (Zitadel's roles) and
// values, and a name that is ambiguous matches if any of its claims does.
func (c claimEvidence) mentions(name, want string) bool {
	equal := func(got string) bool {
		if got == want || isSubgroup(got, want) {
			return true
		}
		return name == "email" && strings.EqualFold(got, want)
	}
	return c.anyText(name, equal)
}

func (c claimEvidence) hasSubgroup(name, want string) bool {
	return c.anyText(name, func(group string) bool { return slices.Contains(subgroupNames(group), want) })
}

// anyText reports whether any text that deny rules see in the named claim satisfies equal.
func (c claimEvidence) anyText(name string, equal func(string) bool) bool {
	return containsText(c.Claims.Lookup(name), equal) || containsText(c.overridden().Lookup(name), equal)
}

// subgroupNames returns backend and oncall for /eng/backend/oncall, and nothing for a group that is not a path.
func subgroupNames(group string) []string {
	path, isPath := strings.CutPrefix(group, "/")
	_, rest, isNested := strings.Cut(path, "/")
	if !isPath || !isNested {
		return nil
	}
	return strings.Split(rest, "/")
}

// isSubgroup reports whether a group's path, such as /eng/backend, is below that of parent.
func isSubgroup(group, parent string) bool {
	if !strings.HasPrefix(parent, "/") {
		return false
	}
	rest, hasPrefix := strings.CutPrefix(group, parent)
	return hasPrefix && strings.HasPrefix(rest, "/")
}

func (c claimEvidence) overridden() claims.Set {
	overridden, _ := c.Claims[ClaimOverridden].(map[string]any)
	return overridden
}

// containsText reports whether any key or scalar in a JSON value satisfies equal.
func containsText(value any, equal func(string) bool) bool {
	switch value := value.(type) {
	case []any:
		return slices.ContainsFunc(value, func(item any) bool { return containsText(item, equal) })
	case map[string]any:
		for key, item := range value {
			if equal(key) || containsText(item, equal) {
				return true
			}
		}
		return false
	}
	return equal(claims.Texts(value)[0])
}

// isTruncated reports whether the upstream refers to another source for a claim (OpenID Connect Core
// section 5.6.2). Entra ID does that, or sets hasgroups, for a user with too many groups.
func (c claimEvidence) isTruncated(name string) bool {
	if c.elsewhere()[name] != nil {
		return true
	}
	return name == "groups" && c.Claims.Text("hasgroups") == "true"
}

func (c claimEvidence) elsewhere() map[string]any {
	names, _ := c.Claims["_claim_names"].(map[string]any)
	return names
}

func (c claimEvidence) hasTruncatedClaims() bool {
	return c.Claims["_claim_names"] != nil || c.Claims["hasgroups"] != nil
}

func (c claimEvidence) isPartial() bool { return c.Claims[ClaimPartial] == true }

func (c claimEvidence) isUnknown(name string) bool {
	return c.isPartial() && len(c.Claims.Lookup(name)) == 0
}

func (c claimEvidence) emailVerified() bool { return c.EmailVerified() }

func (c claimEvidence) describe(name string) string {
	if values := c.Claims.Lookup(name); len(values) > 0 {
		return fmt.Sprintf("; %s is %v", name, values[0])
	}
	return "; the upstream sent no " + name
}
