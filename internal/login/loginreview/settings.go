package loginreview

import (
	"fmt"
	"slices"

	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/internal/login/loginrules"
	"github.com/cpctl/cpctl/pkg/store"
)

func (c *comparison) compareTenantSettings() {
	for _, mistake := range loginrules.TenantSettingMistakes(c.after.Settings) {
		c.add(Advice, "%s", mistake)
	}
	if inKeycloakMode(c.before) && !inKeycloakMode(c.after) {
		c.add(Advice, "leaves Keycloak mode, so Keycloak's endpoints stop working, and people must log in again")
	}
}

func inKeycloakMode(t *store.Tenant) bool {
	return loginrules.IsOn(t.Settings, loginrules.KeycloakSetting)
}

func (c *comparison) compareClientSettings(ref store.Ref, next []byte) {
	settings := field[loginrules.Settings](next, "settings")
	stored := field[loginrules.Settings](c.stored(ref), "settings")
	for _, mistake := range loginrules.ClientSettingMistakes(settings, c.hasScope) {
		f := Finding{Kind: IneffectiveSetting, Object: ref, Path: "settings", Message: mistake}
		if slices.Contains(loginrules.ClientSettingMistakes(stored, c.hasScope), mistake) {
			f.Kind, f.Path = Advice, "" // a stored mistake must not block other changes, such as a revocation
		}
		c.findings = append(c.findings, f)
	}

	old, _ := loginrules.ParseService(stored) // an invalid one allowed no tokens at all
	service, err := loginrules.ParseService(settings)
	for _, scope := range old.WithheldScopes {
		getsTokens := err == nil && slices.Contains(field[[]string](next, "grant_types"), store.GrantClientCredentials)
		if getsTokens && !service.Withholds(scope) && slices.Contains(field[[]string](next, "scopes"), scope) {
			message := fmt.Sprintf("the scope %s is no longer withheld, so the client's own tokens can have it", scope)
			c.findings = append(c.findings, Finding{Kind: Advice, Object: ref, Message: message})
		}
	}
}

// hasScope reports whether the tenant has a scope after the change.
func (c *comparison) hasScope(name string) bool {
	ref := store.Ref{Kind: kinds.Scope, Tenant: c.tenant.Tenant, Name: name}
	if next, changed := c.changed[ref]; changed {
		return next != nil
	}
	return c.stored(ref) != nil
}
