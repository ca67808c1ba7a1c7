package provider

import (
	"context"
	"maps"
	"net/http"
	"slices"

	"github.com/cpctl/cpctl/internal/login/loginrules"
	"github.com/cpctl/cpctl/pkg/provider/internal/oauth"
	"github.com/cpctl/cpctl/pkg/reader"
)

// metadata serves the tenant's metadata. One document serves both OpenID Connect Discovery 1.0 and
// RFC 8414, and it lists only what both the provider and the tenant's policy allow.
func (p *Provider) metadata(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Access-Control-Allow-Origin", "*")
	m, err := p.buildMetadata(r.Context(), p.Tenant(r))
	if err != nil {
		p.refuse(w, r, err)
		return
	}
	writeJSON(w, http.StatusOK, m)
}

func (p *Provider) buildMetadata(ctx context.Context, t *reader.Tenant) (map[string]any, error) {
	scopes, err := p.reader.Scopes(t.Slug)
	if err != nil {
		return nil, err
	}
	claims := []string{"sub"}
	for _, name := range scopes {
		scope, err := p.scope(ctx, name)
		if err != nil {
			return nil, err
		}
		if scope != nil {
			claims = append(claims, scope.Claims...)
		}
	}
	slices.Sort(claims)
	signingAlgorithms, err := p.signingAlgorithms(ctx, t)
	if err != nil {
		return nil, err
	}

	grantTypes := []string{
		string(oauth.GrantTypeCode),
		string(oauth.GrantTypeRefreshToken),
		string(oauth.GrantTypeClientCredentials),
	}
	if p.options.DevicePage != "" {
		grantTypes = append(grantTypes, string(oauth.GrantTypeDeviceCode))
	}
	if p.options.TokenExchange {
		grantTypes = append(grantTypes, loginrules.GrantExchange)
	}
	grantTypes = intersect(grantTypes, t.OAuthPolicy.GrantTypesAllowed)
	confidential := []string{
		string(oauth.AuthMethodBasic),
		string(oauth.AuthMethodPost),
		string(oauth.AuthMethodPrivateKeyJWT),
	}
	methods := append([]string{string(oauth.AuthMethodNone)}, confidential...)
	methods = intersect(methods, t.OAuthPolicy.TokenEndpointAuthMethodsAllowed)

	m := map[string]any{
		"issuer":                 t.Issuer,
		"authorization_endpoint": endpointURL(t, pathAuthorize),
		"token_endpoint":         endpointURL(t, pathToken),
		"introspection_endpoint": endpointURL(t, pathIntrospect),
		"userinfo_endpoint":      endpointURL(t, pathUserinfo),
		"revocation_endpoint":    endpointURL(t, pathRevoke),
		"end_session_endpoint":   endpointURL(t, pathEndSession),
		"jwks_uri":               endpointURL(t, pathKeys),

		"scopes_supported":                      scopes,
		"claims_supported":                      slices.Compact(claims),
		"response_types_supported":              []string{oauth.ResponseTypeCode},
		"response_modes_supported":              responseModes,
		"grant_types_supported":                 grantTypes,
		"subject_types_supported":               []string{"public"},
		"id_token_signing_alg_values_supported": signingAlgorithms,
		"code_challenge_methods_supported":      []string{oauth.CodeChallengeMethodS256},

		"token_endpoint_auth_methods_supported":                    methods,
		"token_endpoint_auth_signing_alg_values_supported":         assertionAlgorithms,
		"revocation_endpoint_auth_methods_supported":               methods,
		"revocation_endpoint_auth_signing_alg_values_supported":    assertionAlgorithms,
		"introspection_endpoint_auth_methods_supported":            intersect(methods, confidential),
		"introspection_endpoint_auth_signing_alg_values_supported": assertionAlgorithms,

		"authorization_response_iss_parameter_supported": true,
		"request_parameter_supported":                    false,
		"request_uri_parameter_supported":                false, // the default is true
	}
	// RFC 8414 section 3.2 forbids empty lists.
	maps.DeleteFunc(m, func(_ string, value any) bool {
		list, ok := value.([]string)
		return ok && len(list) == 0
	})
	if slices.Contains(grantTypes, string(oauth.GrantTypeDeviceCode)) {
		m["device_authorization_endpoint"] = endpointURL(t, pathDevice)
	}
	if allowsRegistration(t) {
		m["registration_endpoint"] = endpointURL(t, pathRegister)
	}
	if len(t.ClientMetadataHosts) > 0 {
		m["client_id_metadata_document_supported"] = true
	}
	for _, field := range p.options.Handles {
		maps.Copy(m, applicationFeatures[field])
	}
	return m, nil
}
