package loginreview

import (
	"fmt"
	"slices"

	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/pkg/store"
)

// compareDefaultScopes warns if a client gets its first default scope. That seems to add a scope, but until
// then, a request without scopes gets all of the client's scopes.
func (c *comparison) compareDefaultScopes() {
	docs, newDefault := c.changed, false
	for ref := range c.changed {
		isStoredScope := ref.Kind == kinds.Scope && c.stored(ref) != nil
		if isStoredScope && !c.wasDefault(ref.Name) && c.isDefault(ref.Name) {
			docs, newDefault = c.documents(c.changed), true // unchanged clients can have this scope too
			break
		}
	}

	clients := map[string][]string{} // by their first default scope
	for ref, next := range docs {
		if ref.Kind != kinds.Client || next == nil || c.stored(ref) == nil {
			continue
		}
		before, after := field[[]string](c.stored(ref), "scopes"), field[[]string](next, "scopes")
		mayGain := newDefault || !slices.Equal(before, after)
		if !mayGain || len(field[[]string](next, "default_scopes")) > 0 {
			continue
		}
		if scope := c.firstDefaultScope(before, after); scope != "" {
			clients[scope] = append(clients[scope], ref.Name)
		}
	}

	for scope, names := range clients {
		message := fmt.Sprintf("gains the default scope %q, so requests without a scope no longer get its other scopes; "+
			"to keep those, list them in the client's default_scopes", scope)
		if len(names) > 1 {
			message += fmt.Sprintf(" (%d clients with this scope are affected)", len(names))
		}
		first := store.Ref{Kind: kinds.Client, Tenant: c.tenant.Tenant, Name: slices.Min(names)}
		c.findings = append(c.findings, Finding{Kind: Advice, Object: first, Message: message})
	}
}

// firstDefaultScope returns a default scope of a client that had none and keeps other scopes, or "".
func (c *comparison) firstDefaultScope(before, after []string) string {
	if slices.ContainsFunc(before, c.wasDefault) {
		return ""
	}
	isHidden := func(scope string) bool { return slices.Contains(after, scope) && !c.isDefault(scope) }
	if i := slices.IndexFunc(after, c.isDefault); i >= 0 && slices.ContainsFunc(before, isHidden) {
		return after[i]
	}
	return ""
}

// wasDefault reports whether a scope is a default before the change.
func (c *comparison) wasDefault(scope string) bool {
	return field[bool](c.stored(c.scopeRef(scope)), "default")
}

// isDefault reports whether a scope is a default after the change.
func (c *comparison) isDefault(scope string) bool {
	if doc, changed := c.changed[c.scopeRef(scope)]; changed {
		return field[bool](doc, "default")
	}
	return c.wasDefault(scope)
}

func (c *comparison) scopeRef(name string) store.Ref {
	return store.Ref{Kind: kinds.Scope, Tenant: c.tenant.Tenant, Name: name}
}
