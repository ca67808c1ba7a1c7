package provider

import (
	"encoding/json"
	"testing"

	"github.com/cpctl/cpctl/internal/login/loginrules"
	"github.com/cpctl/cpctl/pkg/reader"
)

// Registration ignores settings, but an operator can still add them to such a client.
func TestKeycloakModeGivesASelfRegisteredClientNoRoles(t *testing.T) {
	settings := map[string]json.RawMessage{loginrules.KeycloakSetting: []byte(`{"realm_roles":["admin"]}`)}
	c := client{Client: &reader.Client{Settings: settings}}
	for _, c.Registered = range []bool{false, true} {
		if claims, err := c.serviceRoles(); err != nil || (len(claims) == 0) != c.Registered {
			t.Errorf("registered is %t: got %v, %v", c.Registered, claims, err)
		}
	}
}
