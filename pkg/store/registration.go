package store

import (
	"slices"
	"strings"
)

// registrationFields are the fields that a registration request and a client document have under the same name.
var registrationFields = []string{
	"client_name", "client_uri", "logo_uri", "tos_uri", "policy_uri", "contacts", "application_type",
	"redirect_uris", "post_logout_redirect_uris", "grant_types", "response_types", "token_endpoint_auth_method", "jwks_uri", "jwks",
	"software_id", "software_version",
	"sector_identifier_uri", "subject_type", "id_token_signed_response_alg", "id_token_encrypted_response_alg",
	"id_token_encrypted_response_enc", "userinfo_signed_response_alg", "userinfo_encrypted_response_alg",
	"userinfo_encrypted_response_enc", "request_object_signing_alg", "request_object_encryption_alg",
	"request_object_encryption_enc", "token_endpoint_auth_signing_alg", "default_max_age", "require_auth_time", "default_acr_values",
	"initiate_login_uri", "request_uris",
	"frontchannel_logout_uri", "frontchannel_logout_session_required", "backchannel_logout_uri", "backchannel_logout_session_required",
	"tls_client_auth_subject_dn", "tls_client_auth_san_dns", "tls_client_auth_san_uri", "tls_client_auth_san_ip",
	"tls_client_auth_san_email", "tls_client_certificate_bound_access_tokens",
	"require_signed_request_object", "require_pushed_authorization_requests", "dpop_bound_access_tokens", "authorization_details_types",
	"introspection_signed_response_alg", "introspection_encrypted_response_alg", "introspection_encrypted_response_enc",
	"authorization_signed_response_alg", "authorization_encrypted_response_alg", "authorization_encrypted_response_enc",
	"backchannel_token_delivery_mode", "backchannel_client_notification_endpoint", "backchannel_authentication_request_signing_alg",
	"backchannel_user_code_parameter",
}

// RegistrationFields returns the names of the fields that are the same in a registration request
// (RFC 7591) and in a client document. A request also sets "scopes" and "localized", but under
// different names. All other fields, such as enabled, the lifetimes and the settings, are reserved
// for operators.
func RegistrationFields() []string { return slices.Clone(registrationFields) }

// AcceptsRegistrationToken reports whether the client's registration access token (RFC 7592) may be
// used now. t is the client's tenant.
func (c *Client) AcceptsRegistrationToken(t *Tenant) bool {
	return c.RegistrationTokenHash != "" && c.Enabled && t.State == TenantActive && !c.TakenOver()
}

// TakenOver reports whether an operator has adopted a self-registered client or rotated its secret.
// Such a client may still hold the hash of its registration access token, because earlier versions
// did not remove it.
func (c *Client) TakenOver() bool {
	rotated := slices.ContainsFunc(c.Secrets, func(s Secret) bool { return s.ID != "s1" })
	return c.Applied != nil || c.FirstParty || rotated
}

// RecordOperatorChange limits the client's registration access token after an operator has changed
// the client. The parameter before is the client's previous version. Every code path that lets an
// operator change a client must call RecordOperatorChange.
//
// Adopting the client or changing its secrets revokes the token. Otherwise the changed fields that
// the token could overwrite are added to LockedFields. That needs cluster level 4; if canLock is
// false, the token is revoked instead.
func (c *Client) RecordOperatorChange(before *Client, canLock bool) error {
	if c.RegistrationTokenHash == "" {
		return nil
	}

	changes, err := Difference(Encode(before), Encode(c))
	if err != nil {
		return err
	}
	locked := slices.Clone(c.LockedFields)
	for _, change := range changes {
		field, _, _ := strings.Cut(change.Path, ".")
		writable := field == "scopes" || field == "localized" || slices.Contains(registrationFields, field)
		if writable && !slices.Contains(locked, field) {
			locked = append(locked, field)
		}
	}
	slices.Sort(locked)

	sameSecrets := slices.EqualFunc(before.Secrets, c.Secrets, func(a, b Secret) bool { return a.Hash == b.Hash })
	unprotected := len(locked) > len(c.LockedFields) && !canLock
	if before.TakenOver() || c.TakenOver() || !sameSecrets || unprotected {
		c.RegistrationTokenHash = ""
		locked = nil
	}
	c.LockedFields = locked
	return nil
}
