package loginrules

import (
	"testing"

	"github.com/cpctl/cpctl/pkg/reader"
)

// Registration keeps the grant, so only this rule stops a self-registered client.
func TestCanExchangeRefusesASelfRegisteredClient(t *testing.T) {
	for _, registered := range []bool{false, true} {
		c := &reader.Client{GrantTypes: []string{GrantExchange}, TokenEndpointAuthMethod: "client_secret_basic", Registered: registered}
		if err := CanExchange(c); (err != nil) != registered {
			t.Errorf("registered: %t, got %v", registered, err)
		}
	}
}
