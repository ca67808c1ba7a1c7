package reader

// A Requirement is a client field that asks for a feature beyond the basic flows. A server must
// either implement the feature or reject the client. Ignoring the field would give the client less
// protection than its operator configured.
type Requirement struct {
	// Field is the JSON name of the field, such as "dpop_bound_access_tokens".
	Field string

	// Application is true if the code that logs users in and out can meet the requirement without
	// help from the protocol library: pairwise subjects, logout notifications and identity providers.
	Application bool
}

// Requirements returns the requirements of the client, or nil if it has none. Later versions may
// report more fields, so a server should list the ones that it implements and reject all others.
//
// Requirements does not allocate for a client without requirements.
func (c *Client) Requirements() []Requirement {
	var found []Requirement
	application := func(field string, set bool) {
		if set {
			found = append(found, Requirement{Field: field, Application: true})
		}
	}
	protocol := func(field string, set bool) {
		if set {
			found = append(found, Requirement{Field: field})
		}
	}
	signs := func(alg string) bool { return alg != "" && alg != "none" }

	pairwise := c.SubjectType != "" && c.SubjectType != "public"
	application("identity_providers", len(c.IdentityProviders) > 0)
	application("subject_type", pairwise)
	application("sector_identifier_uri", pairwise && c.SectorIdentifierURI != "")

	frontchannel, backchannel := c.FrontchannelLogoutURI != "", c.BackchannelLogoutURI != ""
	application("frontchannel_logout_uri", frontchannel)
	application("frontchannel_logout_session_required", frontchannel && c.FrontchannelLogoutSessionRequired)
	application("backchannel_logout_uri", backchannel)
	application("backchannel_logout_session_required", backchannel && c.BackchannelLogoutSessionRequired)

	protocol("dpop_bound_access_tokens", c.DPoPBoundAccessTokens)
	protocol("tls_client_certificate_bound_access_tokens", c.TLSClientCertificateBoundAccessTokens)
	protocol("tls_client_auth_subject_dn", c.TLSClientAuthSubjectDN != "")
	protocol("tls_client_auth_san_dns", c.TLSClientAuthSANDNS != "")
	protocol("tls_client_auth_san_uri", c.TLSClientAuthSANURI != "")
	protocol("tls_client_auth_san_ip", c.TLSClientAuthSANIP != "")
	protocol("tls_client_auth_san_email", c.TLSClientAuthSANEmail != "")
	protocol("require_pushed_authorization_requests", c.RequirePushedAuthorizationRequests)
	protocol("require_signed_request_object", c.RequireSignedRequestObject)
	protocol("request_object_signing_alg", signs(c.RequestObjectSigningAlg))
	protocol("request_object_encryption_alg", c.RequestObjectEncryptionAlg != "")
	protocol("request_object_encryption_enc", c.RequestObjectEncryptionEnc != "")
	protocol("id_token_encrypted_response_alg", c.IDTokenEncryptedResponseAlg != "")
	protocol("id_token_encrypted_response_enc", c.IDTokenEncryptedResponseEnc != "")
	protocol("userinfo_signed_response_alg", signs(c.UserinfoSignedResponseAlg))
	protocol("userinfo_encrypted_response_alg", c.UserinfoEncryptedResponseAlg != "")
	protocol("userinfo_encrypted_response_enc", c.UserinfoEncryptedResponseEnc != "")
	protocol("introspection_signed_response_alg", c.IntrospectionSignedResponseAlg != "")
	protocol("introspection_encrypted_response_alg", c.IntrospectionEncryptedResponseAlg != "")
	protocol("introspection_encrypted_response_enc", c.IntrospectionEncryptedResponseEnc != "")
	protocol("authorization_signed_response_alg", c.AuthorizationSignedResponseAlg != "")
	protocol("authorization_encrypted_response_alg", c.AuthorizationEncryptedResponseAlg != "")
	protocol("authorization_encrypted_response_enc", c.AuthorizationEncryptedResponseEnc != "")
	return found
}
