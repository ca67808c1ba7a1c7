package lint

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/cpctl/cpctl/internal/base/jsontree"
	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/internal/state/lookalike"
	"github.com/cpctl/cpctl/pkg/store"
)

// refusedValues finds stored values that current validation would reject. Such values remain
// readable, because a cluster that contains them could not start otherwise.
func refusedValues(c *check) {
	if c.Manifests { // check only for secrets; invalidManifests reports other invalid values
		c.refusedSecrets()
		return
	}

	for _, t := range c.Tenants {
		if t.FormatVersion == "" {
			continue // incomplete document
		}
		given := *t
		given.Settings = withoutSealed(t.Settings)
		_, err := store.CompleteTenant(nil, store.Encode(&given))
		c.addRefused(store.Ref{Kind: kinds.Tenant, Tenant: t.Slug}, err)
	}
	for _, s := range c.Scopes {
		if s.FormatVersion == "" || s.System {
			continue
		}
		_, err := store.CompleteScope(nil, s.Tenant, s.Name, store.Encode(s))
		c.addRefused(store.Ref{Kind: kinds.Scope, Tenant: s.Tenant, Name: s.Name}, err)
	}
	for _, client := range c.Clients {
		if client.FormatVersion == "" {
			continue
		}
		given := *client
		given.Secrets, given.Settings = nil, withoutSealed(client.Settings)
		_, err := store.CompleteClient(nil, client.Tenant, client.ClientID, store.Encode(&given))
		c.addRefused(clientRef(client), err)
	}
}

// refusedSecrets finds secrets that are written directly in the manifests, either in settings or as
// private keys in jwks.
func (c *check) refusedSecrets() {
	for _, t := range c.Tenants {
		if len(t.Settings) > 0 {
			patch, _ := json.Marshal(map[string]any{"slug": "new", "settings": withoutSealed(t.Settings)}) // cannot fail: the settings are valid JSON
			_, err := store.CompleteTenant(nil, patch)
			c.addRefused(store.Ref{Kind: kinds.Tenant, Tenant: t.Slug}, err)
		}
	}
	for _, client := range c.Clients {
		if len(client.Settings) > 0 || len(client.JWKS) > len("null") {
			patch, _ := json.Marshal(map[string]any{"redirect_uris": []string{"https://new.example/"}, "settings": withoutSealed(client.Settings), "jwks": client.JWKS})
			_, err := store.CompleteClient(nil, client.Tenant, client.ClientID, patch)
			c.addRefused(clientRef(client), err)
		}
	}
}

// encryptedLookalikes finds the values that are mistaken for encrypted ones; see package [lookalike].
func encryptedLookalikes(c *check) {
	find := func(object store.Ref, document any) {
		doc, _ := json.Marshal(document) // cannot fail: it was decoded from JSON
		for _, l := range lookalike.Find(object.Path(), doc) {
			c.add(object, fmt.Sprintf("Remove %s, because it looks like a value that the cluster has encrypted, and can make backups and restores fail.", l.Path))
		}
	}
	for _, t := range c.Tenants {
		find(store.Ref{Kind: kinds.Tenant, Tenant: t.Slug}, t)
	}
	for _, client := range c.Clients {
		find(clientRef(client), client)
	}
}

// coveringRules maps a field to the rule that already reports its most likely error.
var coveringRules = map[string]string{
	"redirect_uris": "http-redirect-uri", "post_logout_redirect_uris": "http-redirect-uri", "require_pkce": "no-pkce", "jwks": "refused-value",
}

// invalidManifests reports the validation errors of manifests, except in fields that have a
// placeholder or another finding.
func invalidManifests(c *check) {
	reported := map[[2]string]bool{} // by object, and rule or path
	for _, f := range c.findings {
		reported[[2]string{f.Object, f.Rule}] = true
	}
	for _, p := range c.Placeholders {
		reported[[2]string{p.Object.String(), p.Path}] = true
		reported[[2]string{p.Object.String(), p.Path + "[0]"}] = true // it stands for a whole list
	}

	for object, fields := range c.Invalid {
		for _, f := range fields {
			name := f.Path[:strings.IndexAny(f.Path+".", ".[")]
			if !reported[[2]string{object.String(), coveringRules[name]}] && !reported[[2]string{object.String(), f.Path}] {
				c.add(object, fmt.Sprintf("Fix %s, because a new %s would be rejected: %s.", cmp.Or(f.Path, "the manifest"), object.Kind, f.Message))
			}
		}
	}
}

// addRefused adds a finding for each field error in err.
func (c *check) addRefused(object store.Ref, err error) {
	var refusal *store.Error
	if !errors.As(err, &refusal) {
		return
	}
	for _, f := range refusal.Fields {
		c.add(object, fmt.Sprintf("Change %s, because a new %s would be rejected: it %s.", f.Path, object.Kind, f.Message))
	}
}

// withoutSealed returns settings without their encrypted secrets, which are not valid input for a
// new document.
func withoutSealed(settings map[string]json.RawMessage) map[string]json.RawMessage {
	return withoutSealedToDepth(settings, jsontree.MaxDepth)
}

// withoutSealedToDepth implements withoutSealed. Each nesting level parses its JSON again, so the
// recursion stops at the depth beyond which a document is invalid anyway.
func withoutSealedToDepth(settings map[string]json.RawMessage, depth int) map[string]json.RawMessage {
	if depth == 0 {
		return settings
	}
	rest := map[string]json.RawMessage{}
	for name, raw := range settings {
		var in map[string]json.RawMessage
		if json.Unmarshal(raw, &in) != nil || in == nil {
			rest[name] = raw
			continue
		}
		if in["sealed"] != nil {
			continue
		}
		object, err := json.Marshal(withoutSealedToDepth(in, depth-1))
		if err == nil {
			rest[name] = object
		}
	}
	return rest
}
