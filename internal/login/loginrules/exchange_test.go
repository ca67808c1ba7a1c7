package loginrules

import (
	"reflect"
	"strings"
	"testing"

	"github.com/cpctl/cpctl/pkg/reader"
)

// exchangeTenant has a resource that belongs to the client server, and one that does not.
var exchangeTenant = &reader.Tenant{Resources: []reader.Resource{
	{URI: "shop", IntrospectionClient: "server"},
	{URI: "mail", IntrospectionClient: "postman"},
}}

func TestCheckExchange(t *testing.T) {
	unchanged := func(*reader.Client) {}
	for _, tt := range []struct {
		name, audience string
		change         func(*reader.Client)
		reason         string
	}{
		{"valid", "shop", unchanged, ""},
		{"named in the audience", "server shop mail", unchanged, ""},
		{"one resource belongs to another client", "shop mail", unchanged, "no longer the introspection_client"},
		{"grant type removed", "shop", func(c *reader.Client) { c.GrantTypes = nil }, "grant_types"},
		{"public", "shop", func(c *reader.Client) { c.TokenEndpointAuthMethod = "none" }, "confidential client"},
		// Registration keeps the grant, so only this rule stops a self-registered client.
		{"self-registered", "shop", func(c *reader.Client) { c.Registered = true }, "an operator has created"},
		{"secret revoked", "shop", func(c *reader.Client) { c.Secrets = nil }, "revoked"},
	} {
		c := &reader.Client{ClientID: "server", GrantTypes: []string{GrantExchange}, Secrets: []reader.Secret{{ID: "s1"}}}
		ref := SecretRef(&c.Secrets[0])
		tt.change(c)
		wantError(t, tt.name, CheckExchange(exchangeTenant, c, ref, Step{Audience: strings.Fields(tt.audience)}), tt.reason)
	}
}

func TestExchangeAudience(t *testing.T) {
	for audience, want := range map[string]string{
		"shop mail":   "shop",
		"shop server": "shop",
		"mail server": "mail server",
		"mail":        "",
	} {
		got := ExchangeAudience(exchangeTenant, &reader.Client{ClientID: "server"}, strings.Fields(audience))
		wantList(t, audience, got, want)
	}
}

func TestCheckNotExchanged(t *testing.T) {
	for claim, reason := range map[string]string{`"act": {}`: "", `"cpctl_chain": []`: "comes from a token exchange"} {
		wantError(t, claim, CheckNotExchanged(parseUser(t, claim).Claims), reason)
	}
}

func TestStampInheritsWhatEndsThePreviousToken(t *testing.T) {
	tenant := &reader.Tenant{Login: new(reader.Login)}
	current := Stamp{Facts: []byte("current")}
	for _, tt := range []struct {
		name           string
		previous, want Stamp
		wantInStep     string
	}{
		{"same facts", current, current, ""},
		{"other facts", Stamp{Facts: []byte("earlier")}, current, "earlier"},
		{"too many facts", Stamp{Rules: []byte("digest")}, Stamp{Rules: digestRules(tenant, Request{})}, ""},
	} {
		got, step := current, Step{}
		got.Inherit(tenant, &tt.previous, &step, Request{})
		if !reflect.DeepEqual(got, tt.want) || string(step.Facts) != tt.wantInStep {
			t.Errorf("%s: got %+v and %q in the step, want %+v and %q", tt.name, got, step.Facts, tt.want, tt.wantInStep)
		}
	}
}
