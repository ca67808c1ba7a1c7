package provider_test

import (
	"context"
	"testing"

	"github.com/cpctl/cpctl/pkg/provider"
)

// newKeycloakFixture returns a tenant with the client shop, whose user has claims that imitate both kinds of token.
func newKeycloakFixture(t *testing.T) *fixture {
	x := newFixture(t, nil, map[string]object{"shop": {
		"token_endpoint_auth_method": "client_secret_post",
		"grant_types":                []string{"authorization_code", "client_credentials"},
	}})
	x.cpctl("scope", "create", "odd", "-t", x.slug,
		"--claim", "typ", "--claim", "TYP", "--claim", "AZP", "--claim", "AT_HASH", "--claim", "resource_access")
	x.update("--add", "scopes=odd")
	x.start(provider.Options{
		StatelessMachineTokens:   true,
		UserClaimsInAccessTokens: true,
		Claims: func(context.Context, string, string) (map[string]any, error) {
			roles := object{"account": object{"roles": []string{"view-profile"}}}
			return object{"typ": "Bearer", "TYP": "ID", "AZP": "other", "AT_HASH": "x", "resource_access": roles}, nil
		},
	})
	return x
}

func (x *fixture) setKeycloakSettings(mode, azp string) {
	x.cpctl("tenant", "update", x.slug, "--set", "settings.cpctl/keycloak="+mode, "--set", "settings.cpctl/azp="+azp)
}

func TestKeycloakAZPKeepsTheKindsOfTokenApart(t *testing.T) {
	x := newKeycloakFixture(t)
	settings := []struct {
		name, mode, azp string
		want            any
	}{
		{"neither setting", "false", "false", nil},
		{"only the mode", "true", "false", "shop"},
		{"only azp", "false", "true", nil},
		{"both settings", "true", "true", "shop"},
	}
	isHint := func(token string) bool { return x.authorize("shop", "id_token_hint", token).get("code") != "" }
	introspect := func(token string) object { return x.ok(x.post("/oauth/introspect", "shop", "token", token)).fields }

	for _, issued := range settings {
		x.setKeycloakSettings(issued.mode, issued.azp)
		person := x.tokens("shop", "scope", "openid odd offline_access")
		accessTokens := []string{person.get("access_token"), x.ok(x.machineToken("shop")).get("access_token")}
		for _, token := range accessTokens {
			x.equal("with "+issued.name+", azp", claims(t, token)["azp"], issued.want)
			x.equal("with "+issued.name+", the introspected azp", introspect(token)["azp"], issued.want)
		}

		for _, current := range settings {
			x.setKeycloakSettings(current.mode, current.azp)
			when := "issued with " + issued.name + " and used with " + current.name + ": "
			x.equal(when+"isHint(ID token)", isHint(person.get("id_token")), true)
			x.equal(when+"isHint(access token)", isHint(person.get("access_token")), false)
			x.equal(when+"active of the ID token", introspect(person.get("id_token"))["active"], false)
			for _, token := range accessTokens {
				x.equal(when+"active of an access token", introspect(token)["active"], true)
			}
		}

		for _, token := range accessTokens {
			x.ok(x.post("/revoke", "shop", "token", token))
			x.equal("with "+issued.name+", active after a revocation", introspect(token)["active"], false)
		}
	}
}

func TestKeycloakModeKeepsRolesOutOfIDTokens(t *testing.T) {
	x := newKeycloakFixture(t)
	for mode, want := range map[string]bool{"false": true, "true": false} {
		x.setKeycloakSettings(mode, "false")
		_, got := claims(t, x.tokens("shop", "scope", "openid odd").get("id_token"))["resource_access"]
		x.equal("with cpctl/keycloak "+mode+", the ID token has roles", got, want)
	}
}

func TestVisibleRolesLimitEveryResponse(t *testing.T) {
	x := newKeycloakFixture(t)
	x.update("--add", "grant_types=refresh_token", "--add", "scopes=offline_access")
	hasRole := func(fields object) bool { return fields["resource_access"] != nil }
	for _, mode := range []string{"false", "true"} {
		x.setKeycloakSettings(mode, "false")
		for scope, want := range map[string]bool{"odd": true, "email": false} {
			x.update("--set", "settings.cpctl/visible-roles=null") // --set merges objects
			x.update("--set", `settings.cpctl/visible-roles={"scopes":{"`+scope+`":{"client_roles":{"account":["view-profile"]}}}}`)
			tokens := x.tokens("shop", "scope", "openid odd offline_access")
			introspection := x.ok(x.post("/oauth/introspect", "shop", "token", tokens.get("access_token")))

			when := "with cpctl/keycloak " + mode + " and the role in the scope " + scope + ", it is in "
			x.equal(when+"the access token", hasRole(claims(t, tokens.get("access_token"))), want)
			x.equal(when+"the ID token", hasRole(claims(t, tokens.get("id_token"))), want && mode == "false")
			x.equal(when+"userinfo", hasRole(x.ok(x.userinfo(tokens)).fields), want)
			x.equal(when+"the introspection", hasRole(introspection.fields), want)
			x.equal(when+"a refreshed token", hasRole(claims(t, x.ok(x.refresh("shop", tokens)).get("access_token"))), want)
		}
	}
}

func TestKeycloakVoluntaryACRNeverDisplacesACRValues(t *testing.T) {
	x := newFixture(t, nil, map[string]object{"shop": {"default_acr_values": []string{"bronze"}}})
	requested := func(acr, acrValues string) []any {
		x.tokens("shop", "claims", `{"id_token":{"acr":`+acr+`}}`, "acr_values", acrValues) // a login has no acr here
		return []any{x.lastLogin.ACRValues, x.lastLogin.ACREssential}
	}
	x.equal("outside the mode", requested(`{"value":"gold"}`, ""), "[[bronze] false]")
	x.setKeycloakSettings("true", "false")
	x.equal("a voluntary level", requested(`{"essential":false,"values":["gold"]}`, ""), "[[gold] false]")
	x.equal("with acr_values", requested(`{"value":"silver"}`, "gold"), "[[gold] false]")
	x.equal("no level", requested(`{"value":""}`, ""), "[[bronze] false]")
}
