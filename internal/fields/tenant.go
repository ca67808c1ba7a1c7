package fields

var tenantTexts = []text{
	{"slug", "name of the tenant in commands and paths", "It cannot be changed.", "", []string{"id", "realm", "name"}},
	{"display_name", "display name of the tenant", "Shown on login and consent pages.", "", nil},
	{"state", "whether the tenant is active or suspended", "An authorization server issues no tokens for a suspended tenant.", "", []string{"enabled", "status", "disabled"}},
	{"issuer", "issuer of the tenant's tokens",
		"The iss claim of tokens, and the base URL of the authorization server's metadata. Relying parties require an exact match.",
		"RFC 8414 section 2", []string{"iss"}},
	{"default_language", "language of pages for users who have no language preference", "", "RFC 5646", []string{"locale", "language", "default_locale"}},
	{"contacts", "people responsible for the tenant", "Usually email addresses.", "", nil},

	{"token_policy", "default and maximum token lifetimes", "A client may set its own lifetimes, up to the maximums.", "", nil},
	{"token_policy.access_token_ttl", "default lifetime of access tokens", "Applies to clients that do not set their own. It is sent as expires_in in the token response.",
		"RFC 6749 section 5.1", []string{"access_token_lifespan", "token_lifetime", "access_token_lifetime"}},
	{"token_policy.id_token_ttl", "default lifetime of ID tokens", "Applies to clients that do not set their own.", "OpenID Connect Core 1.0 section 2", []string{"id_token_lifetime"}},
	{"token_policy.refresh_token_ttl", "default lifetime of refresh tokens", "Applies to clients that do not set their own.", "RFC 6749 section 1.5",
		[]string{"refresh_token_lifetime", "sso_session_max_lifespan"}},
	{"token_policy.max_access_token_ttl", "maximum access token lifetime that a client may set", "", "", nil},

	{"token_policy.max_id_token_ttl", "maximum ID token lifetime that a client may set", "Defaults to id_token_ttl.", "", nil},
	{"token_policy.max_refresh_token_ttl", "maximum refresh token lifetime that a client may set", "Defaults to refresh_token_ttl.", "", nil},

	{"oauth_policy", "restrictions on the tenant's clients", "A client that violates the policy is rejected, and so is a policy change that an existing client would violate.", "", nil},
	{"oauth_policy.grant_types_allowed", "grant types that clients may use",
		"The implicit and password grants are not supported, because RFC 9700 advises against them.", "RFC 7591 section 2", nil},
	{"oauth_policy.token_endpoint_auth_methods_allowed", "authentication methods that clients may use", "", "RFC 7591 section 2", nil},
	{"oauth_policy.require_pkce", "whether all clients must use PKCE", "", "RFC 7636, RFC 9700 section 2.1.1", nil},

	{"key_policy", "algorithm and rotation schedule of the signing keys", "", "", nil},
	{"key_policy.alg", "algorithm of new signing keys", "Existing keys keep their algorithm.", "RFC 7518 section 3.1, RFC 8037", nil},
	{"key_policy.rotation_period", "how long each signing key should be used before it is rotated", "With auto_rotate, the cluster rotates keys at this interval. Otherwise, run cpctl key rotate this often.", "", nil},
	{"key_policy.prepublish", "how long a key should be published before it is used for signing", "This gives relying parties time to fetch the key before they see a token signed with it.", "", nil},
	{"key_policy.verification_ttl", "how long a key stays published after it stops signing",
		"It must be at least the longest access or ID token lifetime plus jwks_max_age, so that no token outlives its key.", "", nil},
	{"key_policy.jwks_max_age", "how long relying parties may cache jwks.json", "An authorization server sends it as max-age in the Cache-Control header.", "RFC 9111 section 5.2.2.1", nil},
	{"key_policy.auto_rotate", "whether the cluster rotates the keys automatically", "If true, the cluster also generates the tenant's first signing keys.", "", nil},
	{"key_policy.rotates", "whether automatic key rotation is in effect", "cpctl 0.1.0 stored auto_rotate but did not act on it. If you set auto_rotate with that version, set it again to start automatic rotation.", "", nil},

	{"more_key_algs", "signing algorithms in addition to key_policy.alg",
		"Use this for applications that cannot verify the main algorithm. jwks.json contains the keys for all algorithms, and cpctl key export --alg exports the key for one algorithm.", "RFC 7518 section 3.1", nil},

	{"endpoints", "URLs of the tenant's authorization server", "Clients discover them in the server metadata, which cpctl node --public serves.", "RFC 8414 section 2", []string{"urls"}},
	{"endpoints.authorization_endpoint", "where users log in", "", "RFC 8414 section 2", []string{"authorize_url"}},
	{"endpoints.token_endpoint", "where clients get tokens", "", "RFC 8414 section 2", []string{"token_url"}},
	{"endpoints.userinfo_endpoint", "where clients read the claims of a user", "", "OpenID Connect Discovery 1.0 section 3", nil},
	{"endpoints.revocation_endpoint", "where clients revoke tokens", "", "RFC 8414 section 2", nil},
	{"endpoints.introspection_endpoint", "where services introspect tokens", "", "RFC 8414 section 2", nil},
	{"endpoints.end_session_endpoint", "where clients send users to log out", "", "OpenID Connect RP-Initiated Logout 1.0 section 2.1", []string{"logout_url"}},
	{"endpoints.pushed_authorization_request_endpoint", "where clients push authorization requests", "", "RFC 9126 section 5", nil},
	{"endpoints.device_authorization_endpoint", "where devices start a login", "", "RFC 8628 section 4", nil},

	{"registration", "who may register clients over HTTP",
		"With token, registration requires a token with the registrar role. With open, anyone may register. With off, registration is disabled. See docs/registration.md.",
		"RFC 7591 section 3", []string{"dynamic_client_registration", "dcr"}},
	{"registration_scopes", "scopes that self-registered clients may have", "Other scopes are never granted to them, even if requested.", "RFC 7591 section 2", nil},

	{"protected", "whether the tenant is protected from deletion", "The tenant cannot be deleted while this is true.", "", []string{"deletion_protection"}},

	{"quotas", "limits on the number of objects in the tenant", "", "", nil},
	{"quotas.max_clients", "maximum number of clients", "", "", nil},
	{"quotas.max_scopes", "maximum number of scopes", "", "", nil},
	{"quotas.max_registered_clients", "maximum number of self-registered clients", "They do not count toward max_clients. The default is 1000 while registration is on.", "", nil},
}
