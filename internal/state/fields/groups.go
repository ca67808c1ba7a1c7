package fields

import (
	"slices"
	"strings"

	"github.com/cpctl/cpctl/internal/base/kinds"
)

// A Group is a set of client fields that an authorization server treats in the same way. Every
// client field belongs to exactly one group.
type Group struct {
	Name    string
	Meaning string   // what pkg/provider does with the fields, in full sentences
	Fields  []string // top-level field names
}

// Names of the groups.
const (
	Honored     = "honored"
	Descriptive = "descriptive"
	Application = "left to the application"
	Rejected    = "rejected"
)

// The groups Application and Rejected must match reader.Client.Requirements.
var groups = []Group{
	{Honored, "The provider enforces or applies the field.", []string{
		"tenant", "client_id", "uid", "enabled", "application_type", "redirect_uris", "post_logout_redirect_uris", "allowed_cors_origins",
		"grant_types", "response_types", "response_modes", "scopes", "default_scopes", "audience", "registered",
		"token_endpoint_auth_method", "token_endpoint_auth_signing_alg", "jwks_uri", "jwks", "workload", "secrets", "require_pkce",
		"access_token_ttl", "id_token_ttl", "refresh_token_ttl", "refresh_token_idle_ttl", "access_token_format",
		"id_token_signed_response_alg", "default_max_age", "require_auth_time", "default_acr_values", "settings",
	}},
	{Descriptive, "The field is information for people, consent pages or cpctl, or describes an optional feature that the provider does not offer. Ignoring it weakens nothing.", []string{
		"client_name", "description", "first_party", "client_uri", "logo_uri", "tos_uri", "policy_uri", "contacts", "localized",
		"software_id", "software_version", "initiate_login_uri", "labels", "annotations", "managed_by",
		"request_uris", "authorization_details_types", "backchannel_token_delivery_mode", "backchannel_client_notification_endpoint",
		"backchannel_authentication_request_signing_alg", "backchannel_user_code_parameter",
		"format_version", "kind", "ended_secrets", "registration_token_hash", "locked_fields", "applied",
		"create_revision", "revision", "created_at", "updated_at", "updated_by",
	}},
	{Application, "A server built on pkg/provider must implement the field, and list it in Options.Handles. " +
		"Otherwise, the package rejects the client. " +
		"cpctl-provider implements identity_providers, and rejects a client that requires pairwise subjects, or front-channel or back-channel logout.", []string{
		"identity_providers", "subject_type", "sector_identifier_uri",
		"frontchannel_logout_uri", "frontchannel_logout_session_required", "backchannel_logout_uri", "backchannel_logout_session_required",
	}},
	{Rejected, "The provider does not implement the feature, and rejects a client that requires it.", []string{
		"dpop_bound_access_tokens", "tls_client_certificate_bound_access_tokens",
		"tls_client_auth_subject_dn", "tls_client_auth_san_dns", "tls_client_auth_san_uri", "tls_client_auth_san_ip", "tls_client_auth_san_email",
		"require_pushed_authorization_requests", "require_signed_request_object",
		"request_object_signing_alg", "request_object_encryption_alg", "request_object_encryption_enc",
		"id_token_encrypted_response_alg", "id_token_encrypted_response_enc",
		"userinfo_signed_response_alg", "userinfo_encrypted_response_alg", "userinfo_encrypted_response_enc",
		"introspection_signed_response_alg", "introspection_encrypted_response_alg", "introspection_encrypted_response_enc",
		"authorization_signed_response_alg", "authorization_encrypted_response_alg", "authorization_encrypted_response_enc",
	}},
}

// Groups returns the groups of client fields. The caller must not modify the result.
func Groups() []Group { return groups }

// Group returns the group of a client field. A nested field is in the group of its parent. The
// result is false for the fields of other kinds.
func (f Field) Group() (Group, bool) {
	top, _, _ := strings.Cut(f.Path, ".")
	i := slices.IndexFunc(groups, func(g Group) bool { return slices.Contains(g.Fields, top) })
	if f.Kind != kinds.Client || i < 0 {
		return Group{}, false
	}
	return groups[i], true
}
