// Package loginrules decides what a tenant's login grants to a user: whether they may log in, which
// scopes and audience they get, and whether their session has been revoked.
//
// The provider and "cpctl tenant access" both call [Decide], so that the command cannot disagree with
// the tokens. A gate applies the same rules to the hashes in a token's [Stamp]. The package reads no clock.
// Start reading at [Decide].
package loginrules

import (
	"fmt"
	"slices"

	"github.com/cpctl/cpctl/internal/base/claims"
	"github.com/cpctl/cpctl/pkg/reader"
)

// User is what an upstream said about a person.
type User struct {
	Claims claims.Set

	// TrustEmail applies if the upstream does not say whether it has verified the email address.
	TrustEmail bool
}

// Request is what a client asks for on behalf of a user.
type Request struct {
	Client string
	Scopes []string

	// DependsOn returns the scopes that a scope depends on directly. It is called only if the user fails
	// the restriction of some scope, and may be nil if no scope has dependencies.
	DependsOn func(scope string) []string

	// Named lists the resources that the request names. The user must be allowed all of them.
	Named []string

	// Audience is the audience of the tokens if Named is empty. The user must be allowed at least one
	// item. If both lists are empty, the audience is the client's ID.
	Audience []string

	// Resources are the tenant's resources; see [AudienceNames].
	Resources []reader.Resource
}

// Kind is what a [Refusal] is about.
type Kind string

// The kinds of refusal.
const (
	KindLogin       Kind = "login"       // login.allow or login.deny
	KindClient      Kind = "client"      // a restricted client
	KindScope       Kind = "scope"       // a restricted scope; only in [Decision.Dropped]
	KindResource    Kind = "resource"    // a restricted resource
	KindAudience    Kind = "audience"    // every item of the audience is restricted
	KindUnsupported Kind = "unsupported" // the login needs a later version; this says nothing about the user
)

// Refusal explains why a user does not get something.
type Refusal struct {
	Kind Kind

	// Target is the client, scope or resource, and may be shown to the user. For KindAudience, it is the
	// first item of the audience.
	Target string

	// Reason names the deciding rule and the user's claims. It is for operators only.
	Reason string
}

func (r *Refusal) Error() string { return r.Reason }

// Decision is the result of [Decide]. Its lists may share memory with the request.
type Decision struct {
	// Refusal is nil if the user gets tokens. Otherwise the other fields are empty.
	Refusal *Refusal

	// Scopes are the granted scopes. The list may be empty.
	Scopes []string

	// Audience is Named, or else the allowed part of the request's Audience. It is empty only if both are.
	Audience []string

	// Dropped explains each scope and each item of the audience that was left out.
	Dropped []*Refusal

	// Rules are the rules that admitted the user: one of login.allow, and then one for each restriction
	// that the user passed.
	Rules []Rule
}

// Decide applies a tenant's login, which must not be nil, to a user's request. With an empty request,
// it only checks that the user may log in.
func Decide(login *reader.Login, user User, request Request) Decision {
	if refusal := checkSupported(login); refusal != nil {
		return Decision{Refusal: refusal}
	}
	return decide(login, subject{newClaimEvidence(login, user)}, request)
}

func checkSupported(login *reader.Login) *Refusal {
	if feature := Unsupported(login); feature != "" {
		reason := fmt.Sprintf("the tenant's login requires %q, which this version does not support; upgrade it", feature)
		return &Refusal{Kind: KindUnsupported, Reason: reason}
	}
	return nil
}

func decide(login *reader.Login, user subject, request Request) Decision {
	d := decider{login: login, user: user, dependsOn: request.DependsOn}
	rule, err := d.user.mayLogIn(login)
	if err != nil {
		return Decision{Refusal: &Refusal{Kind: KindLogin, Reason: err.Error()}}
	}
	d.Rules, d.Scopes, d.Audience = []Rule{rule}, request.Scopes, request.Audience
	if len(request.Named) > 0 {
		d.Audience = request.Named
	}
	if len(login.Restrict) == 0 {
		return d.Decision
	}

	if refusal := d.check(KindClient, request.Client); refusal != nil {
		return Decision{Refusal: refusal}
	}
	if refusal := d.narrowAudience(request); refusal != nil {
		return Decision{Refusal: refusal}
	}
	d.narrowScopes()
	return d.Decision
}

// Unsupported returns something that a login requires and this version does not implement, or "".
func Unsupported(login *reader.Login) string {
	supported := []string{reader.FeatureRestrict, reader.FeatureSessionRevocations, reader.FeatureSubjectPrefix}
	for _, feature := range login.Requires {
		if !slices.Contains(supported, feature) {
			return feature
		}
	}
	for i, r := range login.Restrict {
		if kind, _ := Target(r); kind == KindUnsupported {
			return fmt.Sprintf("restrict[%d]", i)
		}
	}
	return ""
}

// Target returns what a restriction applies to. The kind is KindUnsupported unless there is exactly one
// target.
func Target(r reader.Restriction) (Kind, string) {
	type targets struct{ client, scope, resource bool }
	given := targets{client: r.Client != "", scope: r.Scope != "", resource: r.Resource != ""}
	switch given {
	case targets{client: true}:
		return KindClient, r.Client
	case targets{scope: true}:
		return KindScope, r.Scope
	case targets{resource: true}:
		return KindResource, r.Resource
	}
	return KindUnsupported, ""
}

// Applies reports whether a restriction covers a client, scope or resource with one of the given names. For
// KindAudience, pass the result of [AudienceNames], each of which may be restricted as a client or a resource.
func Applies(r reader.Restriction, kind Kind, names ...string) bool {
	restricted, target := Target(r)
	canBeAudience := restricted == KindClient || restricted == KindResource
	if kind == KindAudience && canBeAudience {
		kind = restricted
	}
	if restricted != kind {
		return false
	}
	if kind == KindScope {
		return slices.Contains(names, target)
	}
	// The ID of a client with a metadata document is a URL, and its server may accept other spellings.
	return slices.ContainsFunc(names, func(name string) bool { return target == name || sameResource(target, name) })
}

// decider holds the state of one call to [Decide].
type decider struct {
	Decision
	login     *reader.Login
	user      subject
	dependsOn func(string) []string
}

// check returns nil if the user passes every restriction of a target with the given names.
func (d *decider) check(kind Kind, names ...string) *Refusal {
	for _, r := range d.login.Restrict {
		if !Applies(r, kind, names...) {
			continue
		}
		restricted, target := Target(r)
		rule, err := d.user.findAllowing(r.Allow, fmt.Sprintf("login.restrict for %s %s", restricted, target))
		if err != nil {
			return &Refusal{Kind: kind, Target: names[0], Reason: err.Error()}
		}
		d.Rules = append(d.Rules, rule)
	}
	return nil
}

func (d *decider) narrowAudience(request Request) *Refusal {
	audience := d.Audience
	if len(audience) == 0 {
		// Otherwise a client that is named like a restricted audience would get tokens for it.
		if refusal := d.check(KindResource, request.Client); refusal != nil {
			refusal.Kind = KindAudience
			return refusal
		}
		return nil
	}

	d.Audience = nil
	for _, resource := range audience {
		refusal := d.check(KindAudience, AudienceNames(resource, request.Resources)...)
		if refusal == nil {
			d.Audience = append(d.Audience, resource)
			continue
		}
		refusal.Kind = KindResource
		if len(request.Named) > 0 {
			return refusal
		}
		d.Dropped = append(d.Dropped, refusal)
	}
	if len(d.Audience) == 0 {
		return &Refusal{Kind: KindAudience, Target: audience[0], Reason: "no audience remains: " + d.Dropped[0].Reason}
	}
	return nil
}

// narrowScopes drops the scopes whose restriction the user fails, and those that depend on such a scope,
// whether or not it was requested.
func (d *decider) narrowScopes() {
	fails := func(r reader.Restriction) bool {
		return r.Scope != "" && !slices.ContainsFunc(r.Allow, d.user.isAllowedBy)
	}
	dependsOn := d.dependsOn
	if !slices.ContainsFunc(d.login.Restrict, fails) {
		dependsOn = nil // saves reading the scopes
	}

	requested := d.Scopes
	d.Scopes = make([]string, 0, len(requested))
next:
	for _, scope := range requested {
		for _, needed := range WithDependencies(scope, dependsOn) {
			if refusal := d.check(KindScope, needed); refusal != nil {
				if needed != scope {
					refusal.Target = scope
					refusal.Reason = fmt.Sprintf("scope %s depends on %s, and %s", scope, needed, refusal.Reason)
				}
				d.Dropped = append(d.Dropped, refusal)
				continue next
			}
		}
		d.Scopes = append(d.Scopes, scope)
	}
}

// WithDependencies returns a scope, followed by the scopes that it depends on, directly or not.
// dependsOn may be nil.
func WithDependencies(scope string, dependsOn func(string) []string) []string {
	all := []string{scope}
	for i := 0; dependsOn != nil && i < len(all); i++ {
		for _, needed := range dependsOn(all[i]) {
			if !slices.Contains(all, needed) {
				all = append(all, needed)
			}
		}
	}
	return all
}
