package certs

import (
	"maps"

	"github.com/cpctl/cpctl/internal/login/loginreview"
	"github.com/cpctl/cpctl/pkg/applier"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// TakeOverAdvice is the remedy for a trust whose issuer is a team's tenant.
const TakeOverAdvice = "take the tenant over, and rotate its secrets"

// CheckTeamIssuers refuses new trusts that would accept no logins, and a new team that would end those of an existing
// trust. owner is that of the new token or trust, or "".
func CheckTeamIssuers(img *store.Image, owner string, affected ...*mutation.Trust) error {
	before := applier.Teams(img)
	after := maps.Clone(before)
	if owner != "" {
		after[""] = owner
	}

	for doc := range img.Scan(applier.TrustsPrefix) {
		if existing := applier.ShownTrust(img, doc.Path); existing != nil && loginreview.ExposingTenant(img, before, &existing.Trust) == "" {
			affected = append(affected, &existing.Trust)
		}
	}
	for _, trust := range affected {
		if slug := loginreview.ExposingTenant(img, after, trust); slug != "" {
			return store.Errorf(store.CodeRefused, "trust %q would accept no logins: its issuer is that of tenant %q, in which a team "+
				"could give itself that trust's role; nothing was changed", trust.Name, slug).
				WithHint("first " + TakeOverAdvice + "; its new owner must not belong to a team")
		}
	}
	return nil
}
