package loginrules

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/cpctl/cpctl/internal/base/claims"
	"github.com/cpctl/cpctl/pkg/reader"
)

// VisibleRoles lists the roles that a client may see besides its own. It replaces the scope mappings of a Keycloak
// client without "Full scope allowed".
type VisibleRoles struct {
	RoleScope

	// Scopes has what applies in addition if a scope is granted.
	Scopes map[string]RoleScope `json:"scopes,omitempty"`
}

// RoleScope is the part of [VisibleRoles] for the client itself, or for one of its scopes.
type RoleScope struct {
	RealmRoles []string `json:"realm_roles,omitempty"`

	// ClientRoles has the roles at each API, by the API's client ID.
	ClientRoles map[string][]string `json:"client_roles,omitempty"`

	// Claims maps each further claim with roles to the one that it repeats, such as groups to realm_access.roles.
	Claims map[string]string `json:"claims,omitempty"`
}

// RoleClaim returns the path of the claim that lists the roles at an API, or those of the realm if api is empty.
func RoleClaim(api string) string {
	if api == "" {
		return "realm_access.roles"
	}
	return "resource_access." + api + ".roles"
}

func parseVisibleRoles(value json.RawMessage) (VisibleRoles, error) {
	var visible VisibleRoles
	decoder := json.NewDecoder(bytes.NewReader(value))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(&visible); err != nil {
		return VisibleRoles{}, fmt.Errorf("settings.%s must be an object like "+
			"{realm_roles: [ROLE], client_roles: {API: [ROLE]}, scopes: {SCOPE: {realm_roles: [ROLE], claims: {CLAIM: realm_access.roles}}}}", VisibleRolesSetting)
	}
	return visible, nil
}

// HideRoles returns the claims for a token with the given scopes, without the roles that c may not see. It does not
// modify its argument. Access rules must use the original claims, or a hidden role would escape a deny rule.
//
// It also applies without Keycloak mode, so that turning the mode off reveals nothing.
func HideRoles(c *reader.Client, scopes []string, token map[string]any) map[string]any {
	setting := c.Settings[VisibleRolesSetting]
	if !isSet(setting) {
		return token
	}
	visible, _ := parseVisibleRoles(setting) // an invalid one lists no roles, and ClientSettingMistakes reports it
	f := roleFilter{ownClaim: RoleClaim(c.ClientID), visible: map[string][]string{}, repeats: map[string]string{}}
	f.add(visible.RoleScope)
	for _, scope := range scopes {
		f.add(visible.Scopes[scope])
	}
	return f.filterObject("", token)
}

// roleFilter identifies claims by their dotted paths, so it treats nested objects and dotted names alike.
type roleFilter struct {
	// ownClaim lists the client's own roles, which are all visible.
	ownClaim string
	// visible has the visible roles in each other claim.
	visible map[string][]string
	// repeats is the union of [RoleScope.Claims].
	repeats map[string]string
}

func (f roleFilter) add(s RoleScope) {
	f.visible[RoleClaim("")] = append(f.visible[RoleClaim("")], s.RealmRoles...)
	for api, roles := range s.ClientRoles {
		f.visible[RoleClaim(api)] = append(f.visible[RoleClaim(api)], roles...)
	}
	maps.Copy(f.repeats, s.Claims)
}

func (f roleFilter) filterObject(prefix string, object map[string]any) map[string]any {
	kept := make(map[string]any, len(object))
	for name, value := range object {
		if value, ok := f.filter(prefix+name, value); ok {
			kept[name] = value
		}
	}
	return kept
}

// filter returns the visible part of a claim. It returns false if the claim has roles, and none of them is visible.
func (f roleFilter) filter(path string, value any) (any, bool) {
	original, isRepetition := f.repeats[path]
	if isRepetition {
		path = original
	}
	hasRoles := isRepetition || IsKeycloakRoleClaim(path)
	if object, isObject := value.(map[string]any); isObject {
		kept := f.filterObject(path+".", object)
		return kept, len(kept) > 0 || !hasRoles
	}
	if !hasRoles || path == f.ownClaim {
		return value, true
	}

	if role, isSingle := value.(string); isSingle {
		return role, slices.Contains(f.visible[path], role)
	}
	roles := slices.DeleteFunc(slices.Clone(roleNames(value)), func(role string) bool { return !slices.Contains(f.visible[path], role) })
	return roles, len(roles) > 0
}

func roleNames(list any) []string {
	if names, ok := list.([]string); ok {
		return names
	}
	return claims.Texts(list)
}
