//go:build integration

package owners

import (
	"slices"
	"strings"
)

// A team is a login that is bound to an owner.
type team struct{ name, owner string }

// The name of the second team begins like that of the first one, but is not below it.
var teams = []team{{"shop", "shop"}, {"shopping", "shopping"}, {"previews", "shop/pr"}}

var owners = []string{"shop", "shop/pr/7", "shopping", "default"}

func (t team) owns(owner string) bool {
	own, other := strings.Split(t.owner, "/"), strings.Split(owner, "/")
	return len(other) >= len(own) && slices.Equal(own, other[:len(own)])
}

// tenants has the owner of each tenant, by slug. It is "" for a tenant that was never applied.
type tenants map[string]string

// A place is how a slug relates to a team.
type place string

const (
	own       place = "its own tenant"
	below     place = "a tenant below its owner"
	free      place = "a free slug"
	foreign   place = "another owner's tenant"
	ownerless place = "a tenant without an owner"
)

func (all tenants) placeOf(slug string, t team) place {
	owner, exists := all[slug]
	switch {
	case !exists:
		return free
	case owner == "":
		return ownerless
	case owner == t.owner:
		return own
	case t.owns(owner):
		return below
	}
	return foreign
}

// An intent is all that the rule needs to know about a request.
type intent struct {
	slugs []string // the tenants that it changes, or in which it checks a secret
	owner string   // the owner of its manifests, if it is an apply

	wholeCluster  bool // it is about the platform's keys, or searches all tenants
	createsByHand bool // it adds a tenant without applying it
	strayIssuer   bool // it moves an issuer to a new host or another tenant's shortcut, or takes that of a trust
}

// operates reports whether a team is an operator for a request. Otherwise, it is a reader.
func (all tenants) operates(t team, i intent) bool {
	if i.wholeCluster || i.createsByHand || i.strayIssuer {
		return false
	}
	if i.owner != "" && !t.owns(i.owner) {
		return false
	}
	return !slices.ContainsFunc(i.slugs, func(slug string) bool {
		at := all.placeOf(slug, t)
		return at == foreign || at == ownerless
	})
}

// warns reports whether the plan job must warn that no team can apply its manifests.
func (all tenants) warns(i intent) bool {
	isBound := slices.ContainsFunc(teams, func(t team) bool { return t.owns(i.owner) })
	return isBound && !slices.ContainsFunc(teams, func(t team) bool { return all.operates(t, i) })
}

// regained reports whether a restore of archived would give an existing tenant to a team that does not have it.
func (all tenants) regained(archived tenants) bool {
	for slug, owner := range all {
		if slices.ContainsFunc(teams, func(t team) bool { return t.owns(archived[slug]) && !t.owns(owner) }) {
			return true
		}
	}
	return false
}
