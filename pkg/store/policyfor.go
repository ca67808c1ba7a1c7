package store

// PolicyFor returns the "cpctl tenant update" flags that would make the policy of t allow c. It
// returns none if the policy already allows c, and skips values that no policy can allow.
func PolicyFor(c *Client, t *Tenant) []string {
	var flags []string
	allow := func(list, value string) { flags = append(flags, "--add oauth_policy."+list+"="+value) }
	for _, g := range c.GrantTypes {
		if contains(grantTypes, g) && !contains(t.OAuthPolicy.GrantTypesAllowed, g) {
			allow("grant_types_allowed", g)
		}
	}

	if m := c.TokenEndpointAuthMethod; contains(authMethods, m) && !contains(t.OAuthPolicy.TokenEndpointAuthMethodsAllowed, m) {
		allow("token_endpoint_auth_methods_allowed", m)
	}
	if t.OAuthPolicy.RequirePKCE && !c.RequirePKCE {
		flags = append(flags, "--set oauth_policy.require_pkce=false")
	}

	tp := t.TokenPolicy
	raise := func(path string, limit *Duration, asked Duration) {
		if asked > *limit {
			*limit = asked
			flags = append(flags, "--set "+path+"="+asked.String())
		}
	}
	raise("token_policy.max_access_token_ttl", &tp.MaxAccessTokenTTL, c.AccessTokenTTL)
	if c.IDTokenTTL > tp.longestIDToken() {
		raise("token_policy."+limitFieldName("id_token_ttl", tp.MaxIDTokenTTL), &tp.MaxIDTokenTTL, c.IDTokenTTL)
	}
	if c.RefreshTokenTTL > tp.longestRefreshToken() {
		raise("token_policy."+limitFieldName("refresh_token_ttl", tp.MaxRefreshTokenTTL), &tp.MaxRefreshTokenTTL, c.RefreshTokenTTL)
	}

	// A signing key must stay published until the tokens that it signed have expired.
	verification := t.KeyPolicy.VerificationTTL
	raise("key_policy.verification_ttl", &verification, max(tp.MaxAccessTokenTTL, tp.longestIDToken())+t.KeyPolicy.JWKSMaxAge)
	return flags
}
