package loginreview

import (
	"slices"

	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/internal/state/byhand"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/applier"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// Tenants is a state before or after a change.
type Tenants interface {
	Get(path string) *store.Doc
	TenantsAt(address string) []string
	IsIssuerHost(host string) bool
}

// TenantsAfter returns the tenants as they are once docs have been written or deleted.
func TenantsAfter(img *store.Image, docs []mutation.StageDoc) Tenants {
	after := img.Overlay()
	for _, d := range docs {
		switch ref, err := store.ParsePath(d.Path); {
		case err != nil || ref.Kind != kinds.Tenant:
		case d.Bytes == nil:
			_ = after.Tenants().Delete(ref.Tenant) // it may not exist
		default:
			_ = after.Load(d.Path, d.Bytes) // validation reports a malformed one
		}
	}
	return after
}

// These messages name no trust, because readers may not list them.
const (
	issuerHandedOver = "a trust with its issuer accepts no more logins, because a team could give itself that trust's role; " +
		"to keep them, give this tenant an owner that is no team's"
	issuerLeftBehind = "a trust for it accepts no more logins, because that trust's issuer stays with the former team"
)

// closedTrusts finds the changes after which a trust accepts no logins; see [ExposingTenant]. moved has the slugs of
// the tenants that get another owner or issuer.
func closedTrusts(change Change, moved map[string]bool) (findings []Finding) {
	if len(moved) == 0 || change.IgnoreTrusts {
		return nil
	}
	before, teams := change.Before, applier.Teams(change.Before)
	if len(teams) == 0 {
		return nil
	}

	after := TenantsAfter(before, change.Docs)
	for doc := range before.Scan(applier.TrustsPrefix) {
		t := applier.ShownTrust(before, doc.Path)
		if t == nil || ExposingTenant(before, teams, &t.Trust) != "" {
			continue
		}
		var f Finding
		switch slug := ExposingTenant(after, teams, &t.Trust); {
		case slug != "" && moved[slug]:
			f = Finding{Kind: GuardRemoved, Object: store.Ref{Kind: kinds.Tenant, Tenant: slug}, Message: issuerHandedOver}
			// A restore that brings back both the tenant and its issuer ends no logins, because none were possible.
			f.endsLogins = before.Get(f.Object.Path()) != nil || len(before.TenantsAt(store.IssuerAddress(t.Issuer))) > 0
		case slug != "" && moved[t.Tenant]: // taking a tenant from a team may be urgent, so it does not stop
			f = Finding{Kind: Advice, Object: store.Ref{Kind: kinds.Tenant, Tenant: t.Tenant}, Message: issuerLeftBehind}
		default:
			continue
		}
		if !slices.Contains(findings, f) {
			findings = append(findings, f)
		}
	}
	return findings
}

// ExposingTenant returns the slug of a tenant in which one of the teams could issue JWTs for t, and so gain access, or "".
func ExposingTenant(all Tenants, teams map[string]string, t *mutation.Trust) string {
	for _, slug := range all.TenantsAt(store.IssuerAddress(t.Issuer)) {
		for _, owner := range teams {
			team := access.Actor{Owner: owner}
			if team.Owns(byhand.Owner(all.Get(store.TenantPath(slug)))) && !hasAtLeast(all, team, t) {
				return slug
			}
		}
	}
	return ""
}

// hasAtLeast reports whether a team already may do whatever a trust grants.
func hasAtLeast(all Tenants, team access.Actor, t *mutation.Trust) bool {
	switch access.Role(t.Role) {
	case access.Reader: // this includes the trusts of teams
		return t.Owner == "" || team.Owns(t.Owner)
	case access.Operator, access.Verifier:
		return t.Tenant != "" && team.Owns(byhand.Owner(all.Get(store.TenantPath(t.Tenant))))
	}
	return false
}
