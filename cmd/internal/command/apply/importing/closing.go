package importing

import (
	"slices"
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/command/apply/importing/rules"
	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/internal/login/loginrules"
	"github.com/cpctl/cpctl/pkg/store"
)

// An import never opens what was closed. It does not write restrictions itself, because the new SSO may name its
// groups differently. It closes their targets instead, until the tenant's manifest restricts them.

// limits describes what the old server did not give to all users of a client, or not to the client itself.
type limits struct {
	logins       bool     // only some users could log in
	wholeClient  bool     // the limit is not about users, so no restriction replaces it
	userScopes   []string // only some users got these
	userAudience []string // only some users got tokens for these APIs
	notForItself []string // the client's own tokens did not get these scopes

	// rules has the rules with a closure that have reported a field. They apply once the client's scopes are known.
	rules []*rules.Rule
}

// closedClient is the item of [Object.Closed] for the whole client.
const closedClient = "client"

// closeLimited closes what the old server limited, and the tenant's manifest does not restrict. The manifests must be valid.
func (r *Result) closeLimited() {
	restrictions := map[string][]store.Restriction{}
	for _, o := range r.Objects { // tenants come first
		switch slug := o.Ref.Tenant; {
		case o.Ref.Kind == kinds.Tenant && r.options.Restrictions != nil:
			restrictions[slug] = r.options.Restrictions(slug)
		case o.Ref.Kind == kinds.Client && o.Rejected == "":
			o.findLimits()
			o.close(restrictions[slug])
			o.writeManifest()
		}
	}
}

// findLimits completes o.limits with those that depend on the finished client.
func (o *Object) findLimits() {
	l := &o.limits
	for _, r := range l.rules {
		switch r.Closes {
		case rules.Logins:
			l.logins = true
		case rules.WholeClient:
			l.wholeClient = true
		case rules.UserScopes:
			l.userScopes = loginrules.Without(o.list("scopes"), r.Except)
		case rules.ServiceScopes:
			l.notForItself = loginrules.Without(o.list("scopes"), words(o.get("authorities")))
		}
	}
	lostProviders := func(n Note) bool { return n.target == "identity_providers" && n.Outcome == NotImported }
	if len(o.list("identity_providers")) == 0 && slices.ContainsFunc(o.Notes, lostProviders) {
		l.logins = true
	}
	o.findKeycloakLimits()
	o.findAuth0Limits()
}

// close closes the parts of a client that o.limits names, except for the targets of restrictions.
func (o *Object) close(restrictions []store.Restriction) {
	isRestricted := func(target store.Restriction) bool {
		return slices.ContainsFunc(restrictions, func(r store.Restriction) bool {
			return r.Client == target.Client && r.Scope == target.Scope && r.Resource == target.Resource
		})
	}
	if o.logsInUsers() {
		hadDefaults := len(o.list("default_scopes")) > 0
		for _, scope := range o.limits.userScopes {
			if !isRestricted(store.Restriction{Scope: scope}) && o.removeItem("scopes", scope) {
				o.removeItem("default_scopes", scope)
				o.Closed = append(o.Closed, "scope "+scope)
			}
		}
		for _, api := range o.limits.userAudience {
			if !isRestricted(store.Restriction{Resource: api}) && o.removeItem("audience", api) {
				o.Closed = append(o.Closed, "resource "+api)
			}
		}
		if hadDefaults && len(o.list("default_scopes")) == 0 { // a request without scope would get all the others
			o.add("scopes", "openid")
			o.add("default_scopes", "openid")
		}
	}
	o.withhold(o.limits.notForItself)

	var disabled bool
	if o.limits.wholeClient {
		disabled = o.disable("the old server limited its use in a way that no restriction can express")
	} else if o.limits.logins && o.logsInUsers() && !isRestricted(store.Restriction{Client: o.Ref.Name}) {
		disabled = o.disable("only some users could log in, and login.restrict has no entry for it")
	}
	if disabled {
		o.Closed = append(o.Closed, closedClient)
	}
}

// removeItem removes an item from a list, and reports whether it was there.
func (o *Object) removeItem(field, item string) bool {
	found := slices.Contains(o.list(field), item)
	if found {
		o.target[field] = loginrules.Without(o.list(field), []string{item})
	}
	return found
}

// withhold keeps those of the scopes that a client has out of its own tokens.
func (o *Object) withhold(scopes []string) {
	scopes = slices.DeleteFunc(slices.Clone(scopes), func(scope string) bool {
		return scope == "offline_access" || !slices.Contains(o.list("scopes"), scope) // a service gets no refresh token anyway
	})
	if len(scopes) > 0 && o.hasGrant(store.GrantClientCredentials) {
		o.addSetting(loginrules.KeycloakSetting, loginrules.KeycloakService{WithheldScopes: scopes})
	}
}

// disable disables a client, and reports whether the old server had it enabled.
func (o *Object) disable(reason string) bool {
	if o.DisabledAtSource() {
		return false
	}
	o.target["enabled"], o.disabledBecause = false, append(o.disabledBecause, reason)
	// "cpctl lint" and "cpctl dev" recognize the client by this annotation.
	o.target["annotations"] = map[string]string{"import.disabled": strings.Join(o.disabledBecause, "; ")}
	return true
}

// DisabledAtSource reports whether the old server had disabled the client.
func (o *Object) DisabledAtSource() bool {
	return o.target["enabled"] == false && len(o.disabledBecause) == 0
}

// closedAdvice returns the line of the report for an item of [Object.Closed].
func (o *Object) closedAdvice(item string) string {
	const remedy = "add its entry to `login.restrict` in the tenant's manifest, and import again with the same --out"
	switch {
	case item != closedClient:
		return item + ": left out, because only some users got it; " + remedy
	case o.limits.wholeClient:
		return "disabled, because the old server limited its use; decide about that limit, then remove `enabled: false`"
	}
	return "disabled, because only some users could log in; " + remedy
}
