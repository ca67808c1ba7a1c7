package fields

// The specifications that define the client metadata below. Except for the fields specific to
// cpctl, every field is in the IANA registry "OAuth Dynamic Client Registration Metadata".
const (
	registration = "OpenID Connect Dynamic Client Registration 1.0 section 2"
	frontChannel = "OpenID Connect Front-Channel Logout 1.0"
	backChannel  = "OpenID Connect Back-Channel Logout 1.0 section 2.2"
	jarm         = "JWT Secured Authorization Response Mode for OAuth 2.0"
	ciba         = "OpenID Connect Client-Initiated Backchannel Authentication 1.0"
)

// metadataTexts describes the less common client fields.
var metadataTexts = []text{
	{"software_id", "identifier of the client software, shared by all its instances", "It stays the same across versions of the software.", "RFC 7591 section 2", nil},
	{"software_version", "version of the client software", "", "RFC 7591 section 2", nil},

	{"sector_identifier_uri", "URL whose host identifies a group of related clients", "A user has the same pairwise subject at every client in the group.", registration, nil},
	{"subject_type", "whether users have the same subject at every client", "With public, every client sees the same subject. With pairwise, each client or group of clients sees a different one.", registration, nil},
	{"id_token_signed_response_alg", "signing algorithm for ID tokens", "", registration, nil},
	{"id_token_encrypted_response_alg", "key management algorithm for encrypted ID tokens", "If omitted, ID tokens are not encrypted.", registration, nil},
	{"id_token_encrypted_response_enc", "content encryption algorithm for ID tokens", "", registration, nil},
	{"userinfo_signed_response_alg", "signing algorithm for UserInfo responses", "If omitted, responses are plain JSON.", registration, nil},
	{"userinfo_encrypted_response_alg", "key management algorithm for encrypted UserInfo responses", "If omitted, responses are not encrypted.", registration, nil},
	{"userinfo_encrypted_response_enc", "content encryption algorithm for UserInfo responses", "", registration, nil},
	{"request_object_signing_alg", "signing algorithm for the client's request objects", "Request objects signed with another algorithm are rejected.", registration, nil},
	{"request_object_encryption_alg", "key management algorithm for the client's encrypted request objects", "", registration, nil},
	{"request_object_encryption_enc", "content encryption algorithm for the client's request objects", "", registration, nil},
	{"token_endpoint_auth_signing_alg", "signing algorithm for the JWT that authenticates the client", "Used with private_key_jwt.", registration, nil},
	{"default_max_age", "seconds after which a user must log in again", "With 0, every request requires a new login.", registration, nil},
	{"require_auth_time", "whether ID tokens must include the time of login", "The claim is auth_time.", registration, nil},
	{"default_acr_values", "authentication context classes that the client requests, in order of preference",
		"cpctl-provider passes them to the SSO. The application must check the acr claim of the ID token.", registration, []string{"acr_values"}},
	{"initiate_login_uri", "URL that a third party can use to start a login at the client", "", registration, nil},
	{"request_uris", "URLs from which request objects may be fetched", "", registration, nil},

	{"frontchannel_logout_uri", "URL that the browser loads when the user logs out", "", frontChannel, nil},
	{"frontchannel_logout_session_required", "whether front-channel logout requests must include the issuer and session ID", "", frontChannel, nil},
	{"backchannel_logout_uri", "URL that the authorization server calls when the user logs out", "", backChannel, nil},
	{"backchannel_logout_session_required", "whether logout tokens must include the session ID", "The claim is sid.", backChannel, nil},

	{"tls_client_auth_subject_dn", "subject of the client's certificate", "Set at most one of the tls_client_auth fields.", "RFC 8705 section 2.1.2", nil},
	{"tls_client_auth_san_dns", "DNS name in the client's certificate", "", "RFC 8705 section 2.1.2", nil},
	{"tls_client_auth_san_uri", "URI in the client's certificate", "", "RFC 8705 section 2.1.2", nil},
	{"tls_client_auth_san_ip", "IP address in the client's certificate", "", "RFC 8705 section 2.1.2", nil},
	{"tls_client_auth_san_email", "email address in the client's certificate", "", "RFC 8705 section 2.1.2", nil},
	{"tls_client_certificate_bound_access_tokens", "whether access tokens are valid only with the client's certificate", "", "RFC 8705", nil},

	{"require_signed_request_object", "whether every authorization request must be a signed request object", "", "RFC 9101", nil},
	{"require_pushed_authorization_requests", "whether every authorization request must be pushed first", "", "RFC 9126", []string{"par", "require_par"}},
	{"dpop_bound_access_tokens", "whether access tokens are valid only with a DPoP proof", "", "RFC 9449", nil},
	{"authorization_details_types", "types of authorization_details that the client may use", "", "RFC 9396", []string{"rar"}},
	{"introspection_signed_response_alg", "signing algorithm for introspection responses", "", "RFC 9701", nil},
	{"introspection_encrypted_response_alg", "key management algorithm for encrypted introspection responses", "", "RFC 9701", nil},
	{"introspection_encrypted_response_enc", "content encryption algorithm for introspection responses", "", "RFC 9701", nil},

	{"authorization_signed_response_alg", "signing algorithm for authorization responses", "", jarm, nil},
	{"authorization_encrypted_response_alg", "key management algorithm for encrypted authorization responses", "", jarm, nil},
	{"authorization_encrypted_response_enc", "content encryption algorithm for authorization responses", "", jarm, nil},

	{"backchannel_token_delivery_mode", "how the client receives tokens after a backchannel login", "", ciba, nil},
	{"backchannel_client_notification_endpoint", "URL that is notified when a backchannel login completes", "Required for the ping and push modes.", ciba, nil},
	{"backchannel_authentication_request_signing_alg", "signing algorithm for the client's backchannel authentication requests", "", ciba, nil},
	{"backchannel_user_code_parameter", "whether the client supports user codes in backchannel logins", "", ciba, nil},

	{"default_scopes", "scopes granted when a request specifies none", "They must also be listed in scopes.", "", nil},
	{"response_modes", "response modes that the client may request", "An empty list allows all modes.", "", nil},
	{"access_token_format", "whether access tokens are JWTs or opaque", "If omitted, the authorization server uses its default.", "", nil},
	{"localized", "translations of the client's name and URLs", "For example, client_name#ja is the name in Japanese. cpctl-provider ignores them; your own server can use them.", "RFC 7591 section 2.2", nil},
}
