package rules

func appAuth() *Format {
	return &Format{
		Name:  "other",
		Title: "AppAuth",
		About: "The rules are based on openid/AppAuth-Android at commit 4df1eba (March 2025, after 0.11.1). This file configures an " +
			"application, not a server, so the application also needs the URL of the new issuer.",
		RejectUnknownFields: true,
		Loopback:            AnyPortIfNative,
		CannotBeUpstream:    true,
		Server:              otherServer(),
		Client:              appAuthClient(),

		ChangedEndpoints: "the endpoint URLs in this file",
	}
}

func appAuthClient() []Rule {
	return []Rule{
		{Field: "client_id", DefaultText: "the application registers itself", Action: Copy, To: []string{"client_id"},
			Text: "required", Source: "Configuration.java"},
		{Field: "token_endpoint_auth_method", Implicit: true, Default: "none", Action: Copy, To: []string{"token_endpoint_auth_method"},
			Text: "native applications have no secret", Source: "Configuration.java"},
		{Field: "require_pkce", Implicit: true, Type: Bool, Default: "true", Action: Copy, To: []string{"require_pkce"},
			Text: "AppAuth always uses PKCE", Source: "AuthorizationRequest.java"},
		{Field: "grant_types", Implicit: true, Default: "authorization_code refresh_token", Action: Copy, To: []string{"grant_types"},
			Source: "TokenRequest.java"},
		{Field: "redirect_uri", Action: Copy, To: []string{"redirect_uris"}, Source: "Configuration.java"},
		{Field: "end_session_redirect_uri", Action: Copy, To: []string{"post_logout_redirect_uris"}, Source: "Configuration.java"},
		{Field: "authorization_scope", Action: Copy, To: []string{"scopes"}, Source: "Configuration.java"},
		{Field: "discovery_uri", Action: Drop, Severity: Minor, Text: "a URL of the old server", Source: "Configuration.java"},
		{Field: "authorization_endpoint_uri", Action: Drop, Severity: Minor, Text: "a URL of the old server", Source: "Configuration.java"},
		{Field: "token_endpoint_uri", Action: Drop, Severity: Minor, Text: "a URL of the old server", Source: "Configuration.java"},
		{Field: "user_info_endpoint_uri", Action: Drop, Severity: Minor, Text: "a URL of the old server", Source: "Configuration.java"},
		{Field: "end_session_endpoint", Action: Drop, Severity: Minor, Text: "a URL of the old server", Source: "Configuration.java"},
		{Field: "registration_endpoint_uri", Action: Drop, Severity: Minor, Text: "a URL of the old server", Source: "Configuration.java"},
		{Field: "https_required", Default: "true", Action: Drop, Severity: Minor,
			Text: "https is always required, except on loopback hosts", Source: "Configuration.java"},
	}
}
