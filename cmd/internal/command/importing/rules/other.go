package rules

// otherServer returns the server rules that all formats named "other" share.
func otherServer() []Rule {
	return []Rule{
		{Field: "spring.security.oauth2.authorizationserver.issuer", Aliases: []string{"http.issuer", "http.public_base"}, Action: Copy, To: []string{"issuer"},
			Text: "for Spring and Matrix Authentication Service", Source: "OAuth2AuthorizationServerProperties.java, sections/http.rs"},
		{Field: "issuer address", Implicit: true, Default: "on", Action: Drop, Severity: Breaking,
			When: []Condition{IsOff("spring.security.oauth2.authorizationserver.issuer"), IsOff("http.issuer"), IsOff("http.public_base")},
			Text: "set `issuer` to the old server's; applications and APIs check it", Source: "OpenID Connect Core 1.0"},
		{Field: "other settings", Implicit: true, Default: "on", Action: Drop, Severity: Decision, StaysOpen: EveryLogin,
			Text: "server-wide settings such as sessions and second factors are not imported; compare them with the authorization server's"},
		{Field: "jwt.token.policy.accessTokenValiditySeconds", Aliases: []string{"jwt.token.policy.global.accessTokenValiditySeconds"}, Type: Lifetime, Action: Copy, To: []string{"token_policy.access_token_ttl", "token_policy.id_token_ttl"},
			Text: "UAA's default for clients", Source: "oauth-endpoints.xml"},
		{Field: "jwt.token.policy.refreshTokenValiditySeconds", Aliases: []string{"jwt.token.policy.global.refreshTokenValiditySeconds"}, Type: Lifetime, Action: Copy, To: []string{"token_policy.refresh_token_ttl"},
			Text: "UAA's default for clients", Source: "oauth-endpoints.xml"},
		{Field: "experimental.access_token_ttl", Type: Lifetime, Action: Copy, To: []string{"token_policy.access_token_ttl"},
			Text: "for Matrix Authentication Service", Source: "sections/experimental.rs"},
		{Field: "*", Action: Drop, Severity: Minor, Text: "not imported"},
	}
}
