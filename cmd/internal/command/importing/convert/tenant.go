package convert

import (
	"slices"
	"strings"

	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/pkg/store"
)

// widenPolicy extends a tenant's policies to allow the grant types, authentication methods, lifetimes
// and signing algorithms of its clients.
func (r *Result) widenPolicy(tenant *Object) {
	const grants, methods = "oauth_policy.grant_types_allowed", "oauth_policy.token_endpoint_auth_methods_allowed"

	// Errors are ignored here, because Convert validates the tenant again and reports them.
	_ = r.validate([]*Object{tenant})
	current, err := store.CompleteTenant(nil, tenant.sampleManifest())
	if err != nil {
		return
	}
	tenant.add(grants, current.OAuthPolicy.GrantTypesAllowed...)
	tenant.add(methods, current.OAuthPolicy.TokenEndpointAuthMethodsAllowed...)

	policy := current.TokenPolicy
	limits := map[string]store.Duration{
		"access_token_ttl":  policy.MaxAccessTokenTTL,
		"id_token_ttl":      policy.IDTokenTTL,
		"refresh_token_ttl": policy.RefreshTokenTTL,
	}
	raiseLimit := func(field string, ttl store.Duration) {
		if limit, limited := limits[field]; limited && ttl > limit {
			limits[field] = ttl
			tenant.target["token_policy.max_"+field] = ttl
		}
	}

	raiseLimit("access_token_ttl", policy.AccessTokenTTL)
	for _, o := range r.Objects {
		if o.tenant != tenant || o.Ref.Kind != kinds.Client || o.Rejected != "" {
			continue
		}
		tenant.add(grants, o.list("grant_types")...)
		tenant.add(methods, o.authMethod())
		for field, value := range o.target {
			if ttl, isLifetime := value.(store.Duration); isLifetime {
				raiseLimit(field, ttl)
			}
			if strings.HasSuffix(field, "_signed_response_alg") && value != current.KeyPolicy.Alg {
				tenant.add("more_key_algs", textOf(value))
			}
		}
	}
	slices.Sort(tenant.list("more_key_algs"))
}
