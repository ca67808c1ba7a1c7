//go:build linux || darwin

package dev

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/manifest"
	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/pkg/plan"
	"github.com/cpctl/cpctl/pkg/store"
)

// testUserClaim is true for every test user, so that one rule can allow them all.
const testUserClaim = "cpctl_test_user"

// protocolClaims describe a login. The provider handles them, so they need no scope.
var protocolClaims = []string{"sub", "iss", "auth_time", "acr", "amr", "sid"}

// admit lets the users of --users log in to the sample, and to each tenant that has applications but no
// login, as after "cpctl import". A login of the user's own is left alone, because they want to test it.
func (m *manifests) admit(env *cli.Env, all users) {
	admitted := map[string]*store.Tenant{}
	hasApplications := map[string]bool{}
	passedOn := map[string][]string{} // the claims that scopes list, by tenant
	for _, w := range m.wanted {
		doc, err := manifest.Complete(w)
		if err != nil {
			return // the node reports it
		}
		switch doc := doc.(type) {
		case *store.Tenant:
			if doc.Login == nil || m.isSample {
				admitted[w.Tenant] = doc
			}
		case *store.Client:
			if slices.Contains(doc.GrantTypes, store.GrantAuthorizationCode) || slices.Contains(doc.GrantTypes, store.GrantDeviceCode) {
				hasApplications[w.Tenant] = true
			}
		case *store.Scope:
			passedOn[w.Tenant] = append(passedOn[w.Tenant], doc.Claims...)
		}
	}
	maps.DeleteFunc(admitted, func(slug string, t *store.Tenant) bool {
		return !hasApplications[slug] && len(t.RegistrationScopes) == 0
	})

	for i := range m.wanted {
		switch w := &m.wanted[i]; {
		case admitted[w.Tenant] != nil && w.Kind == kinds.Tenant:
			edit(w, nil, field("login", map[string]any{"upstream": "dev", "allow": []map[string]string{{testUserClaim: "true"}}}))
		case admitted[w.Tenant] != nil && w.Kind == kinds.Client:
			unblockClient(env, w)
		}
	}
	for _, slug := range slices.Sorted(maps.Keys(admitted)) {
		m.extendProfile(env, slug, all.claimsBesides(passedOn[slug]))
	}
}

// unblockClient changes what would keep everyone from logging in to a client that was just imported.
func unblockClient(env *cli.Env, w *plan.Wanted) {
	doc, _ := manifest.Complete(*w) // admit has checked it
	c := doc.(*store.Client)
	edit(w, []string{"identity_providers"}) // they name the old server's upstreams
	if c.BackchannelLogoutURI != "" || c.FrontchannelLogoutURI != "" {
		edit(w, []string{"backchannel_logout_uri", "backchannel_logout_session_required", "frontchannel_logout_uri", "frontchannel_logout_session_required"})
		cli.Warn(env, cli.UnlessQuiet, "%s: ignoring its back-channel or front-channel logout URI, for which cpctl-provider would reject it", w.Ref())
	}
	reason := c.Annotations["import.disabled"]
	if c.Enabled || reason == "" {
		return
	}
	edit(w, []string{"enabled"})
	if !strings.Contains(reason, "redirect URI") || len(c.RedirectURIs) == 0 {
		cli.Warn(env, cli.UnlessQuiet, "%s: enabled only here; it was imported as disabled, because %s", w.Ref(), reason)
		return
	}
	if strings.HasSuffix(c.RedirectURIs[0], ".invalid/") {
		c.RedirectURIs = []string{"http://localhost:3000/callback"}
		edit(w, nil, field("redirect_uris", c.RedirectURIs), field("application_type", "native"))
	}
	cli.Warn(env, cli.UnlessQuiet, "%s: enabled only here, with the redirect URI %s; set its redirect_uris", w.Ref(), c.RedirectURIs[0])
}

// claimsBesides returns the sorted names of the users' claims that neither passedOn nor a system scope covers.
func (all users) claimsBesides(passedOn []string) []string {
	passedOn = slices.Concat(passedOn, protocolClaims)
	for _, scope := range store.SystemScopes("") {
		passedOn = append(passedOn, scope.Claims...)
	}
	names := map[string]any{}
	for _, user := range all {
		maps.Copy(names, user)
	}
	return slices.DeleteFunc(slices.Sorted(maps.Keys(names)), func(name string) bool {
		return slices.ContainsFunc(passedOn, func(listed string) bool { return listed == name || strings.HasPrefix(listed, name+".") })
	})
}

// extendProfile adds claims to a tenant's scope "profile".
func (m *manifests) extendProfile(env *cli.Env, tenant string, names []string) {
	if len(names) == 0 {
		return
	}
	i := slices.IndexFunc(m.wanted, func(w plan.Wanted) bool { return w.Kind == kinds.Scope && w.Tenant == tenant && w.Name == "profile" })
	if i < 0 {
		scopes := store.SystemScopes(tenant)
		system := scopes[slices.IndexFunc(scopes, func(s *store.Scope) bool { return s.Name == "profile" })]
		fields := []output.Member{field("name", system.Name), field("display_name", system.DisplayName), field("claims", system.Claims)}
		i, m.wanted = len(m.wanted), append(m.wanted, plan.Wanted{Kind: kinds.Scope, Tenant: tenant, Name: system.Name, Manifest: output.Object(fields)})
	}

	var added []string
	for _, name := range names {
		doc, _ := manifest.Complete(m.wanted[i]) // it is replaced only by valid versions
		extended := m.wanted[i]
		edit(&extended, nil, field("claims", append(doc.(*store.Scope).Claims, name)))
		if _, err := manifest.Complete(extended); err != nil {
			cli.Warn(env, cli.UnlessQuiet, "tokens of %s lack the claim %q: %v", tenant, name, err)
			continue
		}
		m.wanted[i], added = extended, append(added, name)
	}
	if len(added) > 0 {
		env.Note("%s: the scope profile also has these claims, which no scope lists: %s", tenant, strings.Join(added, ", "))
	}
}

// field returns a field for [edit].
func field(name string, value any) output.Member {
	encoded, _ := json.Marshal(value) // cannot fail for strings, lists and maps
	return output.Member{Name: name, Value: encoded}
}
