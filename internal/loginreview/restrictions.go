package loginreview

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/pkg/store"
)

// compareRestrictions finds the targets that lose their restriction, and the restrictions that lose their
// target. It reads all of the tenant's clients, so it returns early if it can.
func (c *comparison) compareRestrictions() {
	old, next := loginOf(c.before).Restrict, loginOf(c.after).Restrict
	if c.after.Login == nil || len(old)+len(next) == 0 || !c.affectsTargets() {
		return
	}
	before, after := c.targets(c.before, nil), c.targets(c.after, c.changed)

	for _, target := range before.list() {
		if target.Client != "" && find(old, target) == nil {
			continue // only its own entry restricts a client, and there may be many clients
		}
		if after.Has(target) && before.isRestricted(target) && !after.isRestricted(target) {
			c.add(GuardRemoved, "%s is no longer restricted, and is open to %s", Name(target), Everyone)
		}
	}

	var opened []store.Restriction // the new targets without a restriction
	for _, target := range after.list() {
		if !before.Has(target) && !after.isRestricted(target) {
			opened = append(opened, target)
		}
	}
	moved := c.movedResources()
	for _, r := range old {
		lost, kept := before.Has(r) && !after.Has(r), after.isRestricted(r)
		switch i := slices.IndexFunc(opened, c.isSuccessor(r, lost, moved)); {
		case i >= 0:
			c.add(GuardRemoved, "the restriction of %s does not cover %s, which may be its successor, and is open to %s", Name(r), Name(opened[i]), Everyone)
		case lost && kept: // another change may add the successor
			c.add(GuardRemoved, "the restriction of %s loses its target, and would not cover it under another name; update or remove the entry in login.restrict", Name(r))
		case !kept && !before.Has(r) && after.clients[r.Resource] != nil: // its ID is the audience of its tokens
			c.add(GuardRemoved, "%s is no longer restricted, and is open to %s", Name(r), Everyone)
		case !kept && !before.Has(r):
			c.add(Advice, "%s is no longer restricted, also if it is created again", Name(r))
		}
	}

	for i, r := range next {
		if find(old, r) != nil || after.Has(r) {
			continue
		}
		message := fmt.Sprintf("the tenant has no %s, so this would restrict nothing; check the spelling, or create it first", Name(r))
		if r.Resource != "" {
			message += " (in the tenant's resources or a client's audience)"
		}
		c.findings = append(c.findings, Finding{MissingTarget, c.tenant, fmt.Sprintf("login.restrict[%d]", i), message})
	}

	known := before.OpenNames()
	for _, open := range after.OpenNames() {
		if !slices.Contains(known, open) {
			c.add(Advice, "%s", open)
		}
	}
}

// affectsTargets reports whether the change alters anything that [Targets] holds. It ignores self-registered
// clients without an audience, which come and go at a high rate, and can take another ID anyway.
func (c *comparison) affectsTargets() bool {
	if !reflect.DeepEqual(loginOf(c.before).Restrict, loginOf(c.after).Restrict) || !slices.Equal(c.before.Resources, c.after.Resources) {
		return true
	}
	for ref, next := range c.changed {
		old := c.stored(ref)
		if old == nil && c.Manifests == nil && !c.namesAPI(ref.Name, field[[]string](next, "audience")) {
			continue // only an apply can leave behind the client that a new one replaces
		}
		isTarget := ref.Kind == kinds.Client || ref.Kind == kinds.Scope
		isRegistered := field[bool](old, "registered") || field[bool](next, "registered")
		changesItself := (old == nil) != (next == nil) || !sameList(old, next, "grant_types") || !sameList(old, next, "depends_on")
		if (isTarget && !isRegistered && changesItself) || !sameList(old, next, "audience") {
			return true
		}
	}
	return false
}

// namesAPI reports whether a client's ID or audience may be another name of a restricted resource.
func (c *comparison) namesAPI(id string, audience []string) bool {
	introspects := func(r store.Resource) bool {
		return r.IntrospectionClient == id || slices.Contains(audience, r.IntrospectionClient)
	}
	return slices.ContainsFunc(c.after.Resources, introspects) || find(c.after.Login.Restrict, store.Restriction{Resource: id}) != nil
}

// targets returns the targets of a version of the tenant, once the documents in changed are written.
func (c *comparison) targets(t *store.Tenant, changed map[store.Ref][]byte) *Targets {
	docs := map[store.Ref][]byte{}
	for doc := range c.Before.Scan("tenants/" + c.tenant.Tenant + "/") {
		if ref, err := store.ParsePath(doc.Path); err == nil {
			docs[ref] = doc.Bytes
		}
	}
	maps.Copy(docs, changed)

	targets := NewTargets(t)
	for ref, doc := range docs {
		switch {
		case doc != nil && ref.Kind == kinds.Scope:
			targets.AddScope(ref.Name, field[[]string](doc, "depends_on"))
		case doc != nil && ref.Kind == kinds.Client:
			targets.AddClient(&store.Client{ClientID: ref.Name, Audience: field[[]string](doc, "audience"), GrantTypes: field[[]string](doc, "grant_types")})
		}
	}
	return targets
}

// isSuccessor returns a function that reports whether a new target may be the target of r under another name.
// lost means that the old name no longer exists. Otherwise, there must be some other sign of a rename.
func (c *comparison) isSuccessor(r store.Restriction, lost bool, moved map[[2]string]bool) func(store.Restriction) bool {
	switch {
	case r.Scope != "":
		return func(target store.Restriction) bool { return target.Scope != "" && lost }
	case r.Resource != "":
		from := keyOf(r)
		return func(target store.Restriction) bool {
			return target.Resource != "" && (lost || moved[[2]string{from, keyOf(target)}])
		}
	}

	// An apply without --prune leaves the old client behind.
	ref := store.Ref{Kind: kinds.Client, Tenant: c.tenant.Tenant, Name: r.Client}
	old := c.stored(ref)
	leftBehind := old != nil && c.Manifests != nil && !c.Manifests[ref.Path()]
	return func(target store.Restriction) bool {
		next := c.changed[store.Ref{Kind: kinds.Client, Tenant: ref.Tenant, Name: target.Client}]
		isCopy := leftBehind && sameList(old, next, "redirect_uris") && sameList(old, next, "grant_types") &&
			field[store.Applied](old, "applied").Owner == field[store.Applied](next, "applied").Owner
		return target.Client != "" && (lost || isCopy)
	}
}

// movedResources returns the pairs of keys for which one document drops the first resource and gains the
// second. Another document may still have the first.
func (c *comparison) movedResources() map[[2]string]bool {
	moved := map[[2]string]bool{}
	for ref, next := range c.changed {
		was, is := resourcesIn(c.stored(ref)), resourcesIn(next)
		for from := range was {
			for to := range is {
				if !is[from] && !was[to] {
					moved[[2]string{from, to}] = true
				}
			}
		}
	}
	return moved
}

// resourcesIn returns the keys of a tenant's resources or a client's audience.
func resourcesIn(doc []byte) map[string]bool {
	keys := map[string]bool{}
	for _, r := range field[[]store.Resource](doc, "resources") {
		keys[keyOf(store.Restriction{Resource: r.URI})] = true
	}
	for _, audience := range field[[]string](doc, "audience") {
		keys[keyOf(store.Restriction{Resource: audience})] = true
	}
	return keys
}

func sameList(a, b []byte, name string) bool {
	return slices.Equal(field[[]string](a, name), field[[]string](b, name))
}

// field returns a top-level field of a canonical document, or the zero value. doc may be nil. A tenant can
// have 100,000 clients, and this is many times faster than decoding each.
func field[T any](doc []byte, name string) (value T) {
	if _, rest, found := bytes.Cut(doc, []byte("\n  \""+name+"\": ")); found {
		_ = json.NewDecoder(bytes.NewReader(rest)).Decode(&value) // cannot fail for a canonical document
	}
	return value
}
