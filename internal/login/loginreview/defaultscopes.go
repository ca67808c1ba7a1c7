package loginreview

import (
	"fmt"
	"slices"

	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/pkg/store"
)

// compareDefaultScopes warns if a client may get its first default scope. That seems to add a scope, but until
// then, a request without scopes gets all of the client's scopes.
func (c *comparison) compareDefaultScopes() {
	for ref, next := range c.changed {
		old := c.stored(ref)
		if old == nil || next == nil {
			continue
		}
		var message string
		switch ref.Kind {
		case kinds.Scope:
			if !field[bool](old, "default") && field[bool](next, "default") {
				message = "becomes a default, so clients that have it and request no scope get only default scopes, instead of all of theirs"
			}
		case kinds.Client:
			if scope := c.firstDefaultScope(old, next); scope != "" {
				message = fmt.Sprintf("gains the default scope %q, so requests without a scope no longer get its other scopes", scope)
			}
		}
		if message != "" {
			message += "; to keep those, list them in the client's default_scopes"
			c.findings = append(c.findings, Finding{Kind: Advice, Object: ref, Message: message})
		}
	}
}

// firstDefaultScope returns a default scope that a change adds to a client that had only other scopes, or "".
func (c *comparison) firstDefaultScope(old, next []byte) string {
	before, after := field[[]string](old, "scopes"), field[[]string](next, "scopes")
	if len(before) == 0 || slices.Equal(before, after) {
		return ""
	}
	isDefault := func(name string) bool {
		ref := store.Ref{Kind: kinds.Scope, Tenant: c.tenant.Tenant, Name: name}
		doc, changed := c.changed[ref]
		if !changed {
			doc = c.stored(ref)
		}
		return field[bool](doc, "default")
	}
	if len(field[[]string](next, "default_scopes")) > 0 || slices.ContainsFunc(before, isDefault) {
		return ""
	}
	if i := slices.IndexFunc(after, isDefault); i >= 0 {
		return after[i]
	}
	return ""
}
