package rules

func openShift() *Format {
	return &Format{
		Name:  "other",
		Title: "OpenShift",
		About: "The rules are based on openshift/api at commit 2a3d73913, openshift/oauth-server at f892602b8 and " +
			"openshift/cluster-authentication-operator at f3df4f5b2 (June to August 2026). OpenShift's tokens are for the " +
			"cluster, so applications need your own scopes instead of `user:info` and `user:full`.",
		RejectUnknownFields: true,
		SettingsHint:        "compare them with the cluster's OAuth resource",
		Loopback:            AnyPortOnIP,
		CannotBeUpstream:    true,
		Server:              otherServer(),
		Client:              openShiftClient(),

		ChangedEndpoints: "/oauth/authorize and /oauth/token/request",
	}
}

func openShiftClient() []Rule {
	return []Rule{
		{Field: "metadata.name", Action: Copy, To: []string{"client_id"}, Source: "oauth/v1/types.go"},
		{Field: "name", Action: Copy, To: []string{"client_id"},
			When: []Condition{IsOff("metadata.name")},
			Text: "used if the client has no `metadata`", Source: "oauth/v1/types.go"},
		{Field: "metadata", Action: Drop, Severity: Minor, Text: "Kubernetes metadata", Source: "oauth/v1/types.go"},
		{Field: "secret", Action: Copy, To: []string{"client_secret"},
			Text: "a client without a secret is public", Source: "registrystorage/storage.go"},
		{Field: "token_endpoint_auth_method", Implicit: true, Default: "none", Action: Copy, To: []string{"token_endpoint_auth_method"},
			DefaultIf: []Default{{Value: "client_secret_basic", When: []Condition{IsOn("secret")}}},
			Source:    "registrystorage/storage.go"},
		{Field: "additionalSecrets", Action: Drop, Severity: Breaking,
			Text: "additional secrets are not imported; applications must use the first one", Source: "registrystorage/storage.go"},
		{Field: "require_pkce", Implicit: true, Type: Bool, Default: "false", Action: Copy, To: []string{"require_pkce"},
			Text: "PKCE is optional by default", Source: "osin/access.go"},
		{Field: "grant_types", Implicit: true, Default: "authorization_code", Action: Copy, To: []string{"grant_types"},
			Text: "OpenShift issues no refresh tokens", Source: "registrystorage/storage.go"},
		{Field: "redirectURIs", Action: Copy, To: []string{"redirect_uris"}, Source: "osin/urivalidate.go"},
		{Field: "redirectURIs", Action: Drop, Severity: Breaking,
			Text: "any path below these URLs was also accepted; list each URL that the application uses", Source: "osin/urivalidate.go"},
		{Field: "grantMethod", Default: "deny", Action: Copy, To: []string{"first_party"},
			Map:       map[string]string{"auto": "true"},
			Otherwise: "false",
			Source:    "handlers/grant.go"},
		{Field: "grantMethod", Action: Copy, To: []string{"enabled"},
			Map:       map[string]string{"deny": "false"},
			Otherwise: "true",
			Text:      "`deny` prevents all logins", Source: "handlers/grant.go"},
		{Field: "scopeRestrictions.literals", DefaultText: "all scopes", Action: Copy, To: []string{"scopes"}, Source: "oauth/v1/types.go"},
		{Field: "scopeRestrictions.clusterRole", Action: Drop, Severity: Decision, StaysOpen: NotServed,
			Text: "the client was limited to the scopes of this role; list them in `scopes`", Source: "oauth/v1/types.go"},
		{Field: "accessTokenMaxAgeSeconds", Action: Copy, To: []string{"access_token_ttl"},
			DefaultIf: []Default{{Value: "86400", When: []Condition{IsNot("accessTokenMaxAgeSeconds", "0")}}},
			Map:       map[string]string{"0": "-1"},
			Text:      "0 means that tokens never expire", Source: "observe_tokenconfig.go"},
		{Field: "access token format", Implicit: true, Default: "opaque", Action: Copy, To: []string{"access_token_format"},
			Source: "registrystorage/storage.go"},
		{Field: "accessTokenInactivityTimeoutSeconds", DefaultText: "the cluster's setting", Action: Drop, Severity: Decision, StaysOpen: SameAccess,
			Text: "tokens expired after this many idle seconds; set a short `access_token_ttl` instead", Source: "oauth/v1/types.go"},
		{Field: "respondWithChallenges", Type: Bool, Default: "false", Action: Drop,
			Text: "programs that log in without a browser must use the device grant instead", Source: "oauth/v1/types.go"},
		{Field: "apiVersion", Action: Drop, Severity: Minor, Text: "Kubernetes metadata", Source: "oauth/v1/types.go"},
		{Field: "kind", Action: Drop, Severity: Minor, Text: "Kubernetes metadata", Source: "oauth/v1/types.go"},
	}
}
