package store

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/internal/base/jsontree"
)

// Restriction limits one client, scope or resource to the users who match a rule in Allow.
type Restriction struct {
	Client   string `json:"client,omitempty" level:"6"`
	Scope    string `json:"scope,omitempty" level:"6"`
	Resource string `json:"resource,omitempty" level:"6"`

	// Allow is empty if nobody is allowed. It is nil only in invalid input.
	Allow []map[string]string `json:"allow"`
}

// SessionRevocation ends the sessions that match Claims and started before it. Without claims, it ends
// all of a tenant's sessions.
type SessionRevocation struct {
	ID        string            `json:"id"`
	Claims    map[string]string `json:"claims,omitempty" level:"6"`
	RevokedAt Time              `json:"revoked_at"`
}

const maxRestrictions = 500

func checkRestrictions(restrictions []Restriction, errs *fieldErrors) {
	if len(restrictions) > maxRestrictions {
		errs.add("login.restrict", "has %d items; at most %d are allowed", len(restrictions), maxRestrictions)
		return
	}

	seen := map[[3]string]bool{}
	for i, r := range restrictions {
		at := fmt.Sprintf("login.restrict[%d]", i)
		targets := [3]string{r.Client, r.Scope, r.Resource}
		target := cmp.Or(targets[:]...)
		switch {
		case target == "" || target != strings.Join(targets[:], ""):
			errs.add(at, "must have exactly one of client, scope and resource")
		case seen[targets]:
			errs.add(at, "%s is restricted more than once; put all its rules in one entry", quote(target))
		case r.Scope != "":
			errs.addErr(at+".scope", CheckScopeName(r.Scope))
		case r.Resource != "":
			errs.addErr(at+".resource", checkAudience(r.Resource))
		case strings.Contains(r.Client, "://"): // a client with a metadata document
			errs.addErr(at+".client", checkPageURI(r.Client))
		default:
			errs.addErr(at+".client", CheckClientID(r.Client))
		}
		seen[targets] = true

		if r.Allow == nil {
			errs.add(at+".allow", "is required; to allow nobody, use []")
		}
		checkLoginRules(at+".allow", r.Allow, errs)
	}
}

func checkSessionRevocations(revocations []SessionRevocation, errs *fieldErrors) {
	for i, r := range revocations {
		at := fmt.Sprintf("session_revocations[%d]", i)
		errs.addErr(at+".id", lengthCheck(maxClaimText)(r.ID))
		checkRequiredClaims(at+".claims", r.Claims, errs)
	}
}

// SetSessionRevocations replaces the tenant's session revocations. It reports whether the list is within
// its limit and leaves the document small enough. A single revocation without claims always fits, because
// it is smaller than [serverReserve].
func (t *Tenant) SetSessionRevocations(revocations []SessionRevocation) (fits bool) {
	t.SessionRevocations = revocations
	t.guardLogin()
	onlyRevokesAll := len(revocations) == 1 && len(revocations[0].Claims) == 0
	if len(revocations) == 0 || onlyRevokesAll {
		return true
	}
	if len(revocations) > MaxSessionRevocations {
		return false
	}
	return canonicalSize(t, &t.Meta, nil) <= MaxDocument-serverReserve
}

// guardLogin converts the tenant's login to the form in which it is stored and published.
//
// cpctl-provider 0.5.0 ignores fields that it does not know, but refuses people if it cannot find their
// upstream. If the tenant uses any later feature, guardLogin therefore moves the upstream to
// another field, and lists those features in Requires, which later providers check. This happens before the
// document is stored, rather than when it is published, so that it also works with a 0.5.0 mirror.
func (t *Tenant) guardLogin() {
	if t.Login == nil {
		return
	}
	l := *t.Login
	l.Upstream, l.GuardedUpstream, l.Requires = cmp.Or(l.Upstream, l.GuardedUpstream), "", nil
	if len(l.Restrict) > 0 {
		l.Requires = append(l.Requires, "restrict")
	}
	if len(t.SessionRevocations) > 0 {
		l.Requires = append(l.Requires, "session_revocations")
	}
	if l.SubjectPrefix != nil {
		l.Requires = append(l.Requires, "subject_prefix")
	}
	if l.Requires != nil {
		l.Upstream, l.GuardedUpstream = "", l.Upstream
	}
	t.Login = &l
}

// checkGuard validates that guardLogin has been applied to a stored tenant.
func (t *Tenant) checkGuard(errs *fieldErrors) {
	if t.Login == nil {
		return
	}
	guarded := *t
	guarded.guardLogin()
	if l, want := t.Login, guarded.Login; l.Upstream != want.Upstream || !slices.Equal(l.Requires, want.Requires) {
		errs.add("login.requires", "does not match the features that the tenant uses")
	}
}

// unguardLogin reverts guardLogin in a parsed tenant, for output and for input that was copied from the
// published file.
func unguardLogin(tenant *jsontree.Node) {
	login := tenant.Get("login")
	if login == nil {
		return
	}
	if upstream := login.Get("guarded_upstream"); upstream != nil && login.Get("upstream") == nil {
		login.Members = slices.Insert(login.Members, 0, jsontree.Member{Name: "upstream", Value: upstream})
	}
	login.Remove("guarded_upstream")
	login.Remove("requires")
}
