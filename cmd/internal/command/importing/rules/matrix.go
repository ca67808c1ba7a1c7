package rules

func matrix() *Format {
	return &Format{
		Name:                "other",
		Title:               "Matrix Authentication Service",
		About:               "The rules are based on element-hq/matrix-authentication-service at commit 682b8d26d (August 2026, after 1.22.0).",
		RejectUnknownFields: true,
		SettingsHint:        "pass the configuration file as well",
		Loopback:            AnyPortIfOmitted,
		Server:              otherServer(),
		Client:              matrixClient(),

		ChangedEndpoints: "the paths under /oauth2",
	}
}

func matrixClient() []Rule {
	return []Rule{
		{Field: "client_id", Action: Copy, To: []string{"client_id"}, Source: "sections/clients.rs"},
		{Field: "client_name", Action: Copy, To: []string{"client_name"}, Source: "sections/clients.rs"},
		{Field: "client_uri", Action: Copy, To: []string{"client_uri"}, Source: "sections/clients.rs"},
		{Field: "client_auth_method", Action: Copy, To: []string{"token_endpoint_auth_method"}, Source: "sections/clients.rs"},
		{Field: "client_secret", Action: Copy, To: []string{"client_secret"}, Source: "sections/clients.rs"},
		{Field: "client_secret_file", Action: Drop, Severity: Breaking,
			Text: "refer to this file in the manifest with `client_secret: {file: PATH}`", Source: "sections/mod.rs"},
		{Field: "jwks", Action: Copy, To: []string{"jwks"}, Source: "sections/clients.rs"},
		{Field: "jwks_uri", Action: Copy, To: []string{"jwks_uri"}, Source: "sections/clients.rs"},
		{Field: "require_pkce", Implicit: true, Type: Bool, Default: "false", Action: Copy, To: []string{"require_pkce"},
			Text: "PKCE is optional by default", Source: "handlers/src/oauth2/token.rs"},
		{Field: "grant_types", Implicit: true, Default: "refresh_token client_credentials urn:ietf:params:oauth:grant-type:device_code", Action: Copy, To: []string{"grant_types"},
			DefaultIf: []Default{{Value: "authorization_code refresh_token client_credentials urn:ietf:params:oauth:grant-type:device_code", When: []Condition{IsOn("redirect_uris")}}},
			Text:      "every configured client has all the grant types that it can use", Source: "storage-pg/src/oauth2/client.rs"},
		{Field: "redirect_uris", Action: Copy, To: []string{"redirect_uris"}, Source: "sections/clients.rs"},
		{Field: "scopes", Implicit: true, Action: Copy, To: []string{"scopes"},
			DefaultIf: []Default{{Value: "openid email urn:matrix:client:api:* offline_access", When: []Condition{IsOn("redirect_uris")}}},
			Text:      "the scopes that every client can request", Source: "authorization_grant.rego"},
		{Field: "device scopes", Implicit: true, Action: Drop, Severity: Breaking,
			DefaultIf: []Default{{Value: "urn:matrix:client:device:*", When: []Condition{IsOn("redirect_uris")}}},
			Text:      "logins request this scope with a device ID; the authorization server must allow it", Source: "authorization_grant.rego"},
		{Field: "offline access", Implicit: true, Action: Drop, Severity: Breaking,
			DefaultIf: []Default{{Value: "on", When: []Condition{IsOn("redirect_uris")}}},
			Text:      "a login with `openid` now gets a refresh token only with the scope `offline_access`; make the application request it", Source: "oauth2/token.rs"},
		{Field: "refresh token end", Implicit: true, Type: Lifetime, Action: Copy, To: []string{"refresh_token_ttl"},
			DefaultIf: []Default{{Value: "-1", When: []Condition{IsOn("redirect_uris")}}},
			Source:    "data-model/src/tokens.rs"},
		{Field: "access token format", Implicit: true, Default: "opaque", Action: Copy, To: []string{"access_token_format"},
			Source: "data-model/src/tokens.rs"},
		{Field: "refresh token use", Implicit: true, Action: Drop, Severity: Decision, StaysOpen: SameAccess,
			DefaultIf: []Default{{Value: "on", When: []Condition{IsOn("redirect_uris")}}},
			Text:      "refresh tokens were single-use; cpctl-provider rotates only those of public clients", Source: "authorization_grant.rego"},
		{Field: "grants for itself", Implicit: true, Action: Drop, Severity: Decision, Closes: ServiceScopes,
			DefaultIf: []Default{{Value: "client_credentials", When: []Condition{IsOn("redirect_uris"), IsNot("client_auth_method", "none")}}},
			Text:      "the client could get these scopes only on behalf of a user", Source: "authorization_grant.rego"},
		{Field: "access_token_ttl", Type: Lifetime, Default: "300", Action: Copy, To: []string{"access_token_ttl"},
			DefaultIf: []Default{{From: "experimental.access_token_ttl", When: []Condition{IsOn("experimental.access_token_ttl")}}},
			Source:    "sections/experimental.rs"},
	}
}
