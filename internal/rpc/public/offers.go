package public

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/pkg/store"
)

// feature connects a registration field to the metadata field with which a server offers it.
type feature struct {
	field string

	// offeredBy is a list that must contain the requested values, or a flag or endpoint that must be
	// present.
	offeredBy string

	// optional is true if the client works, and loses no protection, without the feature. The field is
	// then omitted from the registration instead of causing an error (RFC 7591 section 3.2.1).
	optional bool
}

var features = []feature{
	{field: "token_endpoint_auth_method", offeredBy: "token_endpoint_auth_methods_supported"},
	{field: "token_endpoint_auth_signing_alg", offeredBy: "token_endpoint_auth_signing_alg_values_supported"},
	{field: "response_types", offeredBy: "response_types_supported"},
	{field: "subject_type", offeredBy: "subject_types_supported"},
	{field: "id_token_signed_response_alg", offeredBy: "id_token_signing_alg_values_supported"},
	{field: "id_token_encrypted_response_alg", offeredBy: "id_token_encryption_alg_values_supported"},
	{field: "id_token_encrypted_response_enc", offeredBy: "id_token_encryption_enc_values_supported"},
	{field: "userinfo_signed_response_alg", offeredBy: "userinfo_signing_alg_values_supported"},
	{field: "userinfo_encrypted_response_alg", offeredBy: "userinfo_encryption_alg_values_supported"},
	{field: "userinfo_encrypted_response_enc", offeredBy: "userinfo_encryption_enc_values_supported"},
	{field: "request_object_signing_alg", offeredBy: "request_object_signing_alg_values_supported"},
	{field: "request_object_encryption_alg", offeredBy: "request_object_encryption_alg_values_supported"},
	{field: "request_object_encryption_enc", offeredBy: "request_object_encryption_enc_values_supported"},
	{field: "introspection_signed_response_alg", offeredBy: "introspection_signing_alg_values_supported"},
	{field: "introspection_encrypted_response_alg", offeredBy: "introspection_encryption_alg_values_supported"},
	{field: "introspection_encrypted_response_enc", offeredBy: "introspection_encryption_enc_values_supported"},
	{field: "authorization_signed_response_alg", offeredBy: "authorization_signing_alg_values_supported"},
	{field: "authorization_encrypted_response_alg", offeredBy: "authorization_encryption_alg_values_supported"},
	{field: "authorization_encrypted_response_enc", offeredBy: "authorization_encryption_enc_values_supported"},
	{field: "require_signed_request_object", offeredBy: "request_object_signing_alg_values_supported"},
	{field: "require_pushed_authorization_requests", offeredBy: "pushed_authorization_request_endpoint"},
	{field: "dpop_bound_access_tokens", offeredBy: "dpop_signing_alg_values_supported"},
	{field: "tls_client_certificate_bound_access_tokens", offeredBy: "tls_client_certificate_bound_access_tokens"},
	{field: "default_acr_values", offeredBy: "acr_values_supported"},
	{field: "backchannel_token_delivery_mode", offeredBy: "backchannel_token_delivery_modes_supported"},
	{field: "backchannel_authentication_request_signing_alg", offeredBy: "backchannel_authentication_request_signing_alg_values_supported"},

	{field: "frontchannel_logout_uri", offeredBy: "frontchannel_logout_supported", optional: true},
	{field: "frontchannel_logout_session_required", offeredBy: "frontchannel_logout_session_supported", optional: true},
	{field: "backchannel_logout_uri", offeredBy: "backchannel_logout_supported", optional: true},
	{field: "backchannel_logout_session_required", offeredBy: "backchannel_logout_session_supported", optional: true},
	{field: "request_uris", offeredBy: "request_uri_parameter_supported", optional: true},
	{field: "authorization_details_types", offeredBy: "authorization_details_types_supported", optional: true},
	{field: "backchannel_client_notification_endpoint", offeredBy: "backchannel_token_delivery_modes_supported", optional: true},
	{field: "backchannel_user_code_parameter", offeredBy: "backchannel_user_code_parameter_supported", optional: true},
}

// offers reports whether the server offers a feature with the given value, which is a string, a list
// of strings or true.
func (m metadata) offers(f feature, value json.RawMessage) bool {
	offered := m.list(f.offeredBy)
	isURL := strings.HasSuffix(f.field, "_endpoint")
	onlyEnables := isURL || string(value) == "true" // the value is not a choice from a list
	if offered == nil || onlyEnables {
		return m.has(f.offeredBy)
	}

	// cpctl-provider's metadata also lists the name that RFC 9864 gives to this algorithm.
	if f.field == "token_endpoint_auth_signing_alg" && slices.Contains(offered, "EdDSA") {
		offered = append(offered, "Ed25519")
	}

	requested := make([]string, 1)
	if json.Unmarshal(value, &requested[0]) != nil {
		_ = json.Unmarshal(value, &requested) // the value comes from a valid client
	}
	return !slices.ContainsFunc(requested, func(s string) bool { return !slices.Contains(offered, s) })
}

// offeredItems returns the items of a list that the server offers, or nil if value is not a list.
func (m metadata) offeredItems(f feature, value json.RawMessage) (items []string) {
	_ = json.Unmarshal(value, &items)
	offered := m.list(f.offeredBy)
	return slices.DeleteFunc(items, func(s string) bool { return !slices.Contains(offered, s) })
}

// limitToOffers checks the registration against the tenant's metadata. It removes list items and
// optional features that the server does not offer from the patch, and returns an error for any other
// such feature. current is the client to update, or nil. It may keep the values that it already has.
func (reg *registration) limitToOffers(m metadata, current *store.Client) error {
	requested, stored := fieldsOf(reg.client), jsonObject{}
	if current != nil {
		stored = fieldsOf(current)
	}

	for _, f := range features {
		value := requested[f.field]
		signingIsOptional := f.field == "userinfo_signed_response_alg" || f.field == "request_object_signing_alg"
		unsigned := signingIsOptional && string(value) == `"none"`
		if isEmpty(value) || unsigned {
			continue // the feature is not requested
		}
		if bytes.Equal(value, stored[f.field]) || m.offers(f, value) {
			continue
		}
		if some := m.offeredItems(f, value); len(some) > 0 {
			reg.patch[f.field] = encode(some)
			continue
		}
		if !f.optional {
			return invalid(f.field + ": the server does not support " + string(value) + "; see " + f.offeredBy + " in its metadata")
		}
		reg.patch[f.field] = null
	}

	// A tenant needs no endpoints if its server publishes its own metadata, and may list only some. So
	// the authorization endpoint, which nearly every server has, is assumed to exist.
	offered := m.list("grant_types_supported")
	grants := slices.DeleteFunc(slices.Clone(reg.client.GrantTypes), func(grant string) bool {
		kept := current != nil && slices.Contains(current.GrantTypes, grant)
		unreachable := m.describesServer() && grant != store.GrantAuthorizationCode && m.lacksEndpointFor(grant)
		return !kept && (unreachable || !slices.Contains(offered, grant))
	})
	if !canGetFirstToken(grants) {
		return invalid("grant_types: must include a supported grant type other than refresh_token, such as authorization_code")
	}
	if len(grants) < len(reg.client.GrantTypes) {
		reg.patch["grant_types"], reg.patch["response_types"] = encode(grants), null
	}
	return nil
}

// fieldsOf returns the fields of a client document as compact JSON.
func fieldsOf(c *store.Client) (fields jsonObject) {
	_ = json.Unmarshal(encode(c), &fields) // cannot fail: the value was just encoded
	return fields
}
