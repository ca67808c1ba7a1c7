package loginreview

import (
	"fmt"
	"slices"

	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/internal/login/loginrules"
	"github.com/cpctl/cpctl/pkg/store"
)

// Findings about settings are only warnings. Refusing these changes would break existing guarded pipelines.

func (c *comparison) compareTenantSettings() {
	for _, mistake := range loginrules.TenantSettingMistakes(c.after.Settings) {
		c.add(Advice, "%s", mistake)
	}
	if inKeycloakMode(c.before) && !inKeycloakMode(c.after) {
		c.add(Advice, "leaves Keycloak mode, so Keycloak's endpoints stop working, and people must log in again")
	}
	hadAZP := inKeycloakMode(c.before) && loginrules.IsOn(c.before.Settings, loginrules.AZPSetting)
	if hadAZP && !loginrules.IsOn(c.after.Settings, loginrules.AZPSetting) {
		c.add(Advice, "drops the setting %s, so an API that checks azp only if it is present accepts other clients' tokens",
			loginrules.AZPSetting)
	}
}

func inKeycloakMode(t *store.Tenant) bool {
	return loginrules.IsOn(t.Settings, loginrules.KeycloakSetting)
}

func (c *comparison) compareClientSettings(ref store.Ref, next []byte) {
	settings := field[loginrules.Settings](next, "settings")
	messages := loginrules.ClientSettingMistakes(settings, c.hasScope)

	old, _ := loginrules.ParseService(field[loginrules.Settings](c.stored(ref), "settings")) // an invalid one allowed no tokens at all
	service, err := loginrules.ParseService(settings)
	for _, scope := range old.WithheldScopes {
		getsTokens := err == nil && slices.Contains(field[[]string](next, "grant_types"), store.GrantClientCredentials)
		if getsTokens && !service.Withholds(scope) && slices.Contains(field[[]string](next, "scopes"), scope) {
			messages = append(messages, fmt.Sprintf("the scope %s is no longer withheld, so the client's own tokens can have it", scope))
		}
	}
	for _, message := range messages {
		c.findings = append(c.findings, Finding{Kind: Advice, Object: ref, Message: message})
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
