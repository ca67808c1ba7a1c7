package loginrules

import (
	"strings"

	"github.com/cpctl/cpctl/pkg/reader"
)

// KeycloakSetting is the key in settings that "cpctl import" writes and the provider reads. Its value is true in
// a tenant, and a [KeycloakService] in a client. Keys that start with "cpctl/" are reserved for cpctl.
const KeycloakSetting = "cpctl/keycloak"

// KeycloakMode reports whether a tenant serves applications that were written for Keycloak.
func KeycloakMode(t *reader.Tenant) bool { return string(t.Settings[KeycloakSetting]) == "true" }

// IsKeycloakRoleClaim reports whether a claim is one in which Keycloak lists roles, or a field of one.
func IsKeycloakRoleClaim(name string) bool {
	return strings.HasPrefix(name, "realm_access") || strings.HasPrefix(name, "resource_access")
}

// KeycloakService replaces the service account that a client had in Keycloak.
type KeycloakService struct {
	RealmRoles []string `json:"realm_roles,omitempty"`

	// ClientRoles has the service's roles at each API, by the API's client ID.
	ClientRoles map[string][]string `json:"client_roles,omitempty"`

	// WithheldScopes are scopes that the client may get for others, but not with client_credentials.
	WithheldScopes []string `json:"withheld_scopes,omitempty"`
}
