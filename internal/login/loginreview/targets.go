package loginreview

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/internal/login/loginrules"
	"github.com/cpctl/cpctl/pkg/reader"
	"github.com/cpctl/cpctl/pkg/store"
)

// Targets is the set of a tenant's clients, scopes and resources. Each is represented by a restriction
// without rules.
type Targets struct {
	all       map[string]store.Restriction // by [keyOf]
	clients   map[string]*store.Client
	dependsOn map[string][]string // by scope
	restrict  []store.Restriction
	byName    map[string][]reader.Restriction // restrict, by the normalized name of the target
	resources []reader.Resource

	keycloakMode    bool
	derivesAudience bool // some client has a [loginrules.RoleAudience]
}

// NewTargets returns a set with the tenant's own resources.
func NewTargets(tenant *store.Tenant) *Targets {
	t := &Targets{all: map[string]store.Restriction{}, clients: map[string]*store.Client{}, dependsOn: map[string][]string{}}
	t.keycloakMode = inKeycloakMode(tenant)
	for _, r := range tenant.Resources {
		t.add(store.Restriction{Resource: r.URI})
		t.resources = append(t.resources, reader.Resource{URI: r.URI, IntrospectionClient: r.IntrospectionClient})
	}
	t = t.restrictedBy(loginOf(tenant).Restrict)
	for _, r := range t.restrict {
		if strings.Contains(r.Client, "://") && t.Has(r) {
			t.add(store.Restriction{Client: r.Client})
		}
	}
	return t
}

// restrictedBy returns the same targets under other restrictions. It shares their memory with t.
func (t *Targets) restrictedBy(restrict []store.Restriction) *Targets {
	other := *t
	other.restrict, other.byName = restrict, make(map[string][]reader.Restriction, len(restrict))
	for _, r := range restrict {
		_, name := loginrules.Target(reader.Restriction(r))
		name = loginrules.NormalizeResource(name)
		other.byName[name] = append(other.byName[name], reader.Restriction(r))
	}
	return &other
}

// AddClient adds a client and its audience. It also uses the client's grant types and settings.
func (t *Targets) AddClient(c *store.Client) {
	t.clients[c.ClientID] = c
	if t.keycloakMode && loginrules.IsOn(c.Settings, loginrules.RoleAudiencesSetting) {
		t.derivesAudience = true
	}
	t.add(store.Restriction{Client: c.ClientID})
	for _, audience := range c.Audience {
		t.add(store.Restriction{Resource: audience})
	}
}

// AddScope adds a scope.
func (t *Targets) AddScope(name string, dependsOn []string) {
	t.dependsOn[name] = dependsOn
	t.add(store.Restriction{Scope: name})
}

// add keeps the lowest of several spellings, so that messages do not depend on the order of the calls.
func (t *Targets) add(r store.Restriction) {
	key := keyOf(r)
	if other, found := t.all[key]; !found || r.Resource < other.Resource {
		t.all[key] = r
	}
}

// Has reports whether the target of a restriction exists. The cluster does not know the clients that have
// metadata documents, so it accepts any URL as a client, except the URL of a resource, which is a likely mistake.
func (t *Targets) Has(r store.Restriction) bool {
	if strings.Contains(r.Client, "://") {
		return !t.Has(store.Restriction{Resource: r.Client})
	}
	_, found := t.all[keyOf(r)]
	return found
}

// Affects is like [Targets.Has], but also covers the audiences that tokens have although no document lists them.
func (t *Targets) Affects(r store.Restriction) bool {
	return t.Has(r) || t.isRoleAudience(r) || t.isOwnAudience(r)
}

// keycloakClients have roles in every realm, and are not imported.
var keycloakClients = []string{"account", "broker", "realm-management"}

func (t *Targets) isRoleAudience(r store.Restriction) bool {
	return t.derivesAudience && (t.clients[r.Resource] != nil || slices.Contains(keycloakClients, r.Resource))
}

// isOwnAudience reports whether a resource is the ID of a client that has no other audience for people's tokens.
func (t *Targets) isOwnAudience(r store.Restriction) bool {
	c := t.clients[r.Resource]
	return c != nil && len(c.Audience) == 0 && loginrules.LogsInPeople(c.GrantTypes)
}

// HasKindOf reports whether the set has any target of the same kind as that of a restriction.
func (t *Targets) HasKindOf(r store.Restriction) bool {
	for _, other := range t.all {
		if sameKind(other, r) {
			return true
		}
	}
	return false
}

func sameKind(a, b store.Restriction) bool {
	return (a.Client == "") == (b.Client == "") && (a.Scope == "") == (b.Scope == "")
}

// isService reports whether a client exists, and gets no tokens for people.
func (t *Targets) isService(id string) bool {
	c := t.clients[id]
	return c != nil && !loginrules.LogsInPeople(c.GrantTypes) && !slices.Contains(c.GrantTypes, store.GrantTokenExchange)
}

func keyOf(r store.Restriction) string {
	r.Resource = loginrules.NormalizeResource(r.Resource)
	return Name(r)
}

// list returns the targets in a fixed order.
func (t *Targets) list() (targets []store.Restriction) {
	for _, key := range slices.Sorted(maps.Keys(t.all)) {
		targets = append(targets, t.all[key])
	}
	return targets
}

// isRestricted reports whether any restriction limits who may use a target.
func (t *Targets) isRestricted(target store.Restriction) bool {
	kind, name := loginrules.Target(reader.Restriction(target))
	names := []string{name}
	switch kind {
	case loginrules.KindScope:
		names = loginrules.WithDependencies(name, func(scope string) []string { return t.dependsOn[scope] })
	case loginrules.KindResource:
		kind, names = loginrules.KindAudience, loginrules.AudienceNames(name, t.resources)
	}
	for _, name := range names {
		for _, r := range t.byName[loginrules.NormalizeResource(name)] {
			if loginrules.Applies(r, kind, name) {
				return true
			}
		}
	}
	return false
}

// OpenNames describes the names of restricted applications that the provider leaves open, because they may
// be meant for everyone. See [loginrules.AudienceNames] for the names that it covers.
func (t *Targets) OpenNames() (open []string) {
	for _, r := range t.restrict {
		if r.Resource == "" {
			continue
		}
		for _, id := range loginrules.AudienceNames(r.Resource, t.resources) {
			c := t.clients[id]
			if c == nil || t.isRestricted(store.Restriction{Client: id}) {
				continue
			}
			// Without an audience, a client is already refused if its ID is the restricted one.
			isRefused := id == r.Resource && len(c.Audience) == 0
			if loginrules.LogsInPeople(c.GrantTypes) && !isRefused {
				open = append(open, fmt.Sprintf("the restriction of %s does not cover logins to client %s, which may be the same application; if it is, restrict that client too", Name(r), id))
			}
		}
	}
	return open
}
