package rules

// The groups that every user has, unless the configuration lists others.
const (
	uaaCommonGroups = "openid scim.me cloud_controller.read cloud_controller.write cloud_controller_service_permissions.read " +
		"password.write uaa.user approvals.me oauth.approvals profile roles user_attributes uaa.offline_token"
	uaaDefaultGroups = uaaCommonGroups + " scim.userids"
	// UAAGroupsInBOSH is the default of UAA's BOSH release.
	UAAGroupsInBOSH = uaaCommonGroups + " notification_preferences.read notification_preferences.write"
)

func uaa() *Format {
	return &Format{
		Name:  "other",
		Title: "Cloud Foundry UAA",
		About: "The rules are based on cloudfoundry/uaa 77.18.0. A list can also be a comma-separated string. " +
			"`oauth.client.autoapprove` is not imported. In a BOSH manifest, `uaa.clients` is read as `oauth.clients`, `uaa.user` as `oauth.user`, " +
			"and `uaa.jwt` as `jwt.token`.",
		ClientPaths:         []string{"resources", "oauth.clients"},
		ExportCommand:       `for n in $(seq 1 100 TOTAL); do curl -H "Authorization: Bearer $TOKEN" "$UAA/oauth/clients?count=100&startIndex=$n" >page$n.json; done`,
		RejectUnknownFields: true,
		SettingsHint:        "pass uaa.yml as well",
		Loopback:            ExactPort,
		Server:              append(uaaServer(), otherServer()...),
		Client:              uaaClient(),

		ChangedEndpoints: "/oauth/authorize, /token_keys, /introspect, /check_token, /logout.do and, " +
			"if the issuer ends in /oauth/token as UAA's does, also /oauth/token and /userinfo",
	}
}

func uaaServer() []Rule {
	return []Rule{
		{Field: "delete.clients", Action: Drop, Severity: Decision, Closes: Affected,
			Text: "UAA deletes these clients at startup; delete their manifests", Source: "ClientAdminBootstrap.java"},
		{Field: "oauth.user.authorities", Default: uaaDefaultGroups, Action: Consult,
			Text: "every user got these scopes, so they stay open; BOSH has a slightly different default", Source: "uaa.yml"},
	}
}

func uaaClient() []Rule {
	return []Rule{
		{Field: "entry name", Aliases: []string{"client_id"}, Action: Copy, To: []string{"client_id"},
			Text: "in the configuration file, the entry's name is the client ID", Source: "ClientAdminBootstrap.java"},
		{Field: "entry name", Aliases: []string{"client_id"}, Action: Copy, To: []string{"audience"},
			Text: "tokens have the client as their audience", Source: "UaaAuthorizationRequestManager.java"},
		{Field: "name", Action: Copy, To: []string{"client_name"}, Source: "ClientConstants.java"},
		{Field: "secret", Aliases: []string{"client_secret"}, Action: Copy, To: []string{"client_secret"},
			Text: "an empty secret makes the client public", Source: "ClientDetailsAuthenticationProvider.java"},
		{Field: "secondary_client_secret", Action: Drop, Severity: Breaking,
			Text: "additional secrets are not imported; applications must use the first one", Source: "ClientDetailsCreation.java"},
		{Field: "use-bcrypt-prefix", Default: "false", Action: Drop, Severity: Minor,
			Text: "controls how UAA stores the secret", Source: "ClientAdminBootstrap.java"},
		{Field: "allowpublic", Type: Bool, Default: "false", Action: Drop,
			When: []Condition{IsOn("secret")},
			Text: "the client could also authenticate without its secret; create a separate client for applications that do", Source: "ClientDetailsAuthenticationProvider.java"},
		{Field: "jwks", Action: Copy, To: []string{"jwks"}, Source: "ClientJwtConfiguration.java"},
		{Field: "jwks_uri", Action: Copy, To: []string{"jwks_uri"}, Source: "ClientJwtConfiguration.java"},
		{Field: "token_endpoint_auth_method", Implicit: true, Default: "none", Action: Copy, To: []string{"token_endpoint_auth_method"},
			DefaultIf: []Default{
				{Value: "client_secret_basic", When: []Condition{IsOn("secret")}},
				{Value: "client_secret_basic", When: []Condition{IsOn("client_secret")}},
				{Value: "private_key_jwt", When: []Condition{IsOn("jwks"), IsOff("allowpublic")}},
				{Value: "private_key_jwt", When: []Condition{IsOn("jwks_uri"), IsOff("allowpublic")}},
				{Value: "private_key_jwt", When: []Condition{IsOn("client_jwt_config"), IsOff("allowpublic")}},
				{Value: "client_secret_basic", When: []Condition{IsOn("lastModified"), IsOff("allowpublic")}},
			},
			Text: "inferred from the credentials; API responses, which have `lastModified`, omit the secret", Source: "ClientJwtConfiguration.java"},
		{Field: "client_jwt_config", Action: Copy, To: []string{"jwks"},
			Text: "a JWKS is imported, but a URL is not", Source: "ClientJwtConfiguration.java"},
		{Field: "require_pkce", Implicit: true, Type: Bool, Default: "false", Action: Copy, To: []string{"require_pkce"},
			DefaultIf: []Default{{Value: "true", When: []Condition{IsOn("allowpublic")}}},
			Text:      "only public clients need PKCE", Source: "ClientDetailsAuthenticationProvider.java"},
		{Field: "authorized-grant-types", Action: Copy, To: []string{"grant_types"}, Source: "ClientAdminBootstrap.java"},
		{Field: "authorized-grant-types", Action: Copy, To: []string{"grant_types"}, Value: "refresh_token",
			When:   []Condition{Is("authorized-grant-types", "authorization_code")},
			Source: "ClientAdminBootstrap.java"},
		{Field: "authorized-grant-types", Action: Copy, To: []string{"scopes"}, Value: "offline_access",
			When:   []Condition{Is("authorized-grant-types", "refresh_token", "authorization_code")},
			Source: "RefreshTokenCreator.java"},
		{Field: "authorized-grant-types", Action: Drop, Severity: Breaking,
			When: []Condition{Is("authorized-grant-types", "refresh_token", "authorization_code")},
			Text: "a login with `openid` now gets a refresh token only with the scope `offline_access`; make the application request it", Source: "RefreshTokenCreator.java"},
		{Field: "redirect-uri", Action: Copy, To: []string{"redirect_uris"},
			Text: "patterns with wildcards are not imported", Source: "UaaUrlUtils.java"},
		{Field: "redirect-uri", Action: Drop, Severity: Breaking,
			Text: "any path below these URLs was also accepted; list each URL that the application uses", Source: "UaaUrlUtils.java"},
		{Field: "signup_redirect_url", Action: Copy, To: []string{"redirect_uris"}, Source: "ClientAdminBootstrap.java"},
		{Field: "change_email_redirect_url", Action: Copy, To: []string{"redirect_uris"}, Source: "ClientAdminBootstrap.java"},
		{Field: "scopes", Aliases: []string{"scope"}, Default: "uaa.none", Action: Copy, To: []string{"scopes"},
			When:   []Condition{Is("authorized-grant-types", "authorization_code", "implicit", "user_token", "urn:ietf:params:oauth:grant-type:jwt-bearer", "urn:ietf:params:oauth:grant-type:saml2-bearer", "urn:ietf:params:oauth:grant-type:device_code")},
			Except: []string{"uaa.none"},
			Text:   "`uaa.none` means no scopes", Source: "UaaAuthorizationRequestManager.java"},
		{Field: "scopes", Aliases: []string{"scope"}, Action: Drop, Harmless: []string{"uaa.none", "openid"},
			Text: "tokens had the part of each scope before the last dot in `aud`; set `audience` to what the APIs check", Source: "UaaAuthorizationRequestManager.java"},
		{Field: "scopes", Aliases: []string{"scope"}, Action: Drop, Harmless: []string{"uaa.none", "openid"}, Severity: Decision, Closes: ServiceScopes,
			When: []Condition{Is("authorized-grant-types", "client_credentials"), Is("authorized-grant-types", "authorization_code", "implicit", "urn:ietf:params:oauth:grant-type:device_code")},
			Text: "the client could get these scopes only on behalf of a user", Source: "UaaAuthorizationRequestManager.java"},
		{Field: "scopes", Aliases: []string{"scope"}, Action: Drop, Harmless: []string{"uaa.none", "openid"}, Severity: Decision, Closes: UserScopes,
			Except: []string{"openid", "offline_access"},
			When:   []Condition{Is("authorized-grant-types", "authorization_code", "implicit", "urn:ietf:params:oauth:grant-type:device_code")},
			Text:   "users got only the scopes that match their groups; for each, add {scope: NAME, allow: [{groups: NAME}]} to `login.restrict`", Source: "UaaAuthorizationRequestManager.java"},
		{Field: "authorities", Default: "uaa.none", Action: Copy, To: []string{"scopes"},
			When:   []Condition{Is("authorized-grant-types", "client_credentials"), IsNot("authorized-grant-types", "authorization_code")},
			Except: []string{"uaa.none"},
			Text:   "the scopes for the client credentials grant", Source: "UaaAuthorizationRequestManager.java"},
		{Field: "authorities", Action: Convert, Converter: UAAAudience, To: []string{"audience"},
			When: []Condition{Is("authorized-grant-types", "client_credentials"), IsNot("authorized-grant-types", "authorization_code")},
			Text: "the part of each scope before the last dot", Source: "UaaAuthorizationRequestManager.java"},
		{Field: "authorities", Action: Drop, Harmless: []string{"uaa.none"},
			When: []Condition{Is("authorized-grant-types", "authorization_code"), Is("authorized-grant-types", "client_credentials")},
			Text: "not imported, because users would get these scopes too; create a separate client for `client_credentials`", Source: "UaaAuthorizationRequestManager.java"},
		{Field: "autoapprove", DefaultText: "no scopes", Action: Copy, To: []string{"first_party"},
			Map:       map[string]string{"[\"true\"]": "true", "true": "true"},
			Otherwise: "false",
			Source:    "UaaUserApprovalHandler.java"},
		{Field: "autoapprove", Action: Drop, Harmless: []string{"true", "false"},
			Text: "users must now consent to these scopes; `first_party` applies to all scopes or to none", Source: "UaaUserApprovalHandler.java"},
		{Field: "access-token-validity", Type: Lifetime, Default: "43200", Action: Copy, To: []string{"access_token_ttl", "id_token_ttl"},
			DefaultIf: []Default{
				{From: "jwt.token.policy.accessTokenValiditySeconds", When: []Condition{IsOn("jwt.token.policy.accessTokenValiditySeconds")}},
				{From: "jwt.token.policy.global.accessTokenValiditySeconds", When: []Condition{IsOn("jwt.token.policy.global.accessTokenValiditySeconds")}},
			},
			Text: "also the lifetime of ID tokens", Source: "oauth-endpoints.xml"},
		{Field: "access token format", Implicit: true, Default: "jwt", Action: Copy, To: []string{"access_token_format"},
			Text: "tokens are JWTs unless a request asks for an opaque one", Source: "UaaTokenServices.java"},
		{Field: "refresh-token-validity", Type: Lifetime, Default: "2592000", Action: Copy, To: []string{"refresh_token_ttl"},
			DefaultIf: []Default{
				{From: "jwt.token.policy.refreshTokenValiditySeconds", When: []Condition{IsOn("jwt.token.policy.refreshTokenValiditySeconds")}},
				{From: "jwt.token.policy.global.refreshTokenValiditySeconds", When: []Condition{IsOn("jwt.token.policy.global.refreshTokenValiditySeconds")}},
			},
			Source: "oauth-endpoints.xml"},
		{Field: "allowedproviders", Action: Copy, To: []string{"identity_providers"}, Source: "UaaAuthorizationRequestManager.java"},
		{Field: "allowedproviders", Action: Copy, To: []string{"enabled"},
			Map:       map[string]string{"[]": "false"},
			Otherwise: "true",
			Text:      "an empty list means that no user can log in", Source: "UaaAuthorizationRequestManager.java"},
		{Field: "required_user_groups", Action: Drop, Severity: Decision, Closes: Logins,
			Text: "only members of all these groups could log in; add {client: ID, allow: [{groups: GROUP}]} to `login.restrict`, with a group of those members", Source: "UaaAuthorizationRequestManager.java"},
		{Field: "app-launch-url", Action: Copy, To: []string{"client_uri"}, Source: "ClientAdminBootstrap.java"},
		{Field: "app-icon", Action: Drop, Severity: Minor, Text: "an image, not a URL", Source: "ClientAdminBootstrap.java"},
		{Field: "show-on-homepage", Default: "false", Action: Drop, Severity: Minor,
			Text: "the authorization server provides its own pages", Source: "ClientAdminBootstrap.java"},
		{Field: "resource-ids", Action: Drop, Severity: Minor, Text: "UAA ignores this field", Source: "ClientAdminBootstrap.java"},
		{Field: "override", Default: "true", Action: Drop, Severity: Minor, Text: "internal to UAA", Source: "ClientAdminBootstrap.java"},
		{Field: "id", Action: Drop, Severity: Minor, Text: "the entry's name takes precedence", Source: "ClientAdminBootstrap.java"},
		{Field: "token_salt", Action: Drop, Severity: Minor, Text: "internal to UAA", Source: "ClientConstants.java"},
		{Field: "approvals_deleted", Action: Drop, Severity: Minor, Text: "internal to UAA", Source: "ClientConstants.java"},
		{Field: "createdwith", Action: Drop, Severity: Minor, Text: "internal to UAA", Source: "ClientConstants.java"},
		{Field: "lastModified", Action: Drop, Severity: Minor, Text: "imported clients get new timestamps", Source: "ClientConstants.java"},
	}
}
