package loginrules

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/internal/base/claims"
)

// TenantSettingMistakes describes the settings of a tenant that do not have their intended effect.
func TenantSettingMistakes(settings Settings) []string {
	return append(unknownSettings(settings, KeycloakSetting, AZPSetting), switchMistakes(settings, KeycloakSetting)...)
}

// ClientSettingMistakes is like [TenantSettingMistakes] for a client. hasScope reports whether the tenant has a scope.
func ClientSettingMistakes(settings Settings, hasScope func(string) bool) []string {
	mistakes := unknownSettings(settings, KeycloakSetting, RoleAudiencesSetting, ServiceClaimsSetting, VisibleRolesSetting)
	add := func(format string, args ...any) { mistakes = append(mistakes, fmt.Sprintf(format, args...)) }

	service, err := ParseService(settings)
	if err != nil {
		add("%v, so the client gets no tokens of its own", err)
	}
	for _, scope := range service.WithheldScopes {
		if !hasScope(scope) {
			add("settings.%s.withheld_scopes has %q, but the tenant has no such scope", KeycloakSetting, scope)
		}
	}
	for _, name := range []string{"realm_roles", "withheld_scopes"} {
		if service.ClientRoles[name] != nil {
			add("settings.%s has %s inside client_roles, where it names an API; check the indentation", KeycloakSetting, name)
		}
	}

	if value := settings[ServiceClaimsSetting]; isSet(value) {
		fixed, err := claims.Parse(value)
		if err != nil {
			add("settings.%s is ignored, because it is not an object", ServiceClaimsSetting)
		}
		for _, name := range slices.Sorted(maps.Keys(fixed)) {
			if !AllowsServiceClaim(name, fixed[name]) {
				add("the claim %q in settings.%s is ignored, because it is reserved or has a secret", name, ServiceClaimsSetting)
			}
		}
	}
	if value := settings[VisibleRolesSetting]; isSet(value) {
		if _, err := parseVisibleRoles(value); err != nil {
			add("%v; until then, the client sees only its own roles", err)
		}
	}
	return append(mistakes, switchMistakes(settings, RoleAudiencesSetting)...)
}

// reservedKey matches cpctl's keys, also with another case or separator, but not an operator's own cpctl_team.
var reservedKey = regexp.MustCompile(`(?i)^cpctl($|/|.?(keycloak|azp|role.?audience|service.?claim|visible.?role))`)

// unknownSettings describes the other keys that are probably meant for cpctl.
func unknownSettings(settings Settings, known ...string) (mistakes []string) {
	add := func(format string, args ...any) { mistakes = append(mistakes, fmt.Sprintf(format, args...)) }
	for key, value := range settings {
		if slices.Contains(known, key) || !isSet(value) {
			continue
		}
		if reservedKey.MatchString(key) {
			add("the setting %q is ignored, because cpctl reads only %s here", key, strings.Join(known, ", "))
		} else if key == "withheld_scopes" || bytes.Contains(value, []byte(`"withheld_scopes":`)) {
			add("the setting %q withholds nothing, because withheld_scopes belongs inside a client's %s", key, KeycloakSetting)
		}
	}
	slices.Sort(mistakes)
	return mistakes
}

func switchMistakes(settings Settings, key string) []string {
	if value := settings[key]; isSet(value) && json.Unmarshal(value, new(bool)) != nil {
		return []string{"settings." + key + " counts as false, because it must be true or false, without quotes"}
	}
	return nil
}

// isSet is false for null, with which a manifest removes a setting.
func isSet(value json.RawMessage) bool { return value != nil && string(value) != "null" }
