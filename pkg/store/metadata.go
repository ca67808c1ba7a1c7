package store

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/internal/base/jsontree"
)

// ClientMetadata holds a client's optional fields: the rest of the IANA registry "OAuth Dynamic
// Client Registration Metadata", with the registered names and meanings. Every field is unset by
// default, and requires cluster level 2 unless its level tag names another.
type ClientMetadata struct {
	// RFC 7591 section 2.
	SoftwareID      string `json:"software_id,omitempty"`
	SoftwareVersion string `json:"software_version,omitempty"`

	// OpenID Connect Dynamic Client Registration 1.0 section 2.
	SectorIdentifierURI          string   `json:"sector_identifier_uri,omitempty"`
	SubjectType                  string   `json:"subject_type,omitempty"`
	IDTokenSignedResponseAlg     string   `json:"id_token_signed_response_alg,omitempty"`
	IDTokenEncryptedResponseAlg  string   `json:"id_token_encrypted_response_alg,omitempty"`
	IDTokenEncryptedResponseEnc  string   `json:"id_token_encrypted_response_enc,omitempty"`
	UserinfoSignedResponseAlg    string   `json:"userinfo_signed_response_alg,omitempty"`
	UserinfoEncryptedResponseAlg string   `json:"userinfo_encrypted_response_alg,omitempty"`
	UserinfoEncryptedResponseEnc string   `json:"userinfo_encrypted_response_enc,omitempty"`
	RequestObjectSigningAlg      string   `json:"request_object_signing_alg,omitempty"`
	RequestObjectEncryptionAlg   string   `json:"request_object_encryption_alg,omitempty"`
	RequestObjectEncryptionEnc   string   `json:"request_object_encryption_enc,omitempty"`
	TokenEndpointAuthSigningAlg  string   `json:"token_endpoint_auth_signing_alg,omitempty"`
	DefaultMaxAge                *int     `json:"default_max_age,omitempty"` // seconds; 0 requires a new login every time
	RequireAuthTime              bool     `json:"require_auth_time,omitempty"`
	DefaultACRValues             []string `json:"default_acr_values,omitempty"`
	InitiateLoginURI             string   `json:"initiate_login_uri,omitempty"`
	RequestURIs                  []string `json:"request_uris,omitempty"`

	// OpenID Connect Front-Channel Logout 1.0 and Back-Channel Logout 1.0.
	FrontchannelLogoutURI             string `json:"frontchannel_logout_uri,omitempty"`
	FrontchannelLogoutSessionRequired bool   `json:"frontchannel_logout_session_required,omitempty"`
	BackchannelLogoutURI              string `json:"backchannel_logout_uri,omitempty"`
	BackchannelLogoutSessionRequired  bool   `json:"backchannel_logout_session_required,omitempty"`

	// RFC 8705: mutual TLS. At most one of the subject fields may be set.
	TLSClientAuthSubjectDN                string `json:"tls_client_auth_subject_dn,omitempty"`
	TLSClientAuthSANDNS                   string `json:"tls_client_auth_san_dns,omitempty"`
	TLSClientAuthSANURI                   string `json:"tls_client_auth_san_uri,omitempty"`
	TLSClientAuthSANIP                    string `json:"tls_client_auth_san_ip,omitempty"`
	TLSClientAuthSANEmail                 string `json:"tls_client_auth_san_email,omitempty"`
	TLSClientCertificateBoundAccessTokens bool   `json:"tls_client_certificate_bound_access_tokens,omitempty"`

	// RFC 9101, RFC 9126, RFC 9449, RFC 9396, RFC 9701.
	RequireSignedRequestObject         bool     `json:"require_signed_request_object,omitempty"`
	RequirePushedAuthorizationRequests bool     `json:"require_pushed_authorization_requests,omitempty"`
	DPoPBoundAccessTokens              bool     `json:"dpop_bound_access_tokens,omitempty"`
	AuthorizationDetailsTypes          []string `json:"authorization_details_types,omitempty"`
	IntrospectionSignedResponseAlg     string   `json:"introspection_signed_response_alg,omitempty"`
	IntrospectionEncryptedResponseAlg  string   `json:"introspection_encrypted_response_alg,omitempty"`
	IntrospectionEncryptedResponseEnc  string   `json:"introspection_encrypted_response_enc,omitempty"`

	// JWT Secured Authorization Response Mode (JARM).
	AuthorizationSignedResponseAlg    string `json:"authorization_signed_response_alg,omitempty"`
	AuthorizationEncryptedResponseAlg string `json:"authorization_encrypted_response_alg,omitempty"`
	AuthorizationEncryptedResponseEnc string `json:"authorization_encrypted_response_enc,omitempty"`

	// OpenID Connect Client-Initiated Backchannel Authentication 1.0 (CIBA).
	BackchannelTokenDeliveryMode               string `json:"backchannel_token_delivery_mode,omitempty"`
	BackchannelClientNotificationEndpoint      string `json:"backchannel_client_notification_endpoint,omitempty"`
	BackchannelAuthenticationRequestSigningAlg string `json:"backchannel_authentication_request_signing_alg,omitempty"`
	BackchannelUserCodeParameter               bool   `json:"backchannel_user_code_parameter,omitempty"`

	// Fields that are common in practice but not in the registry.
	DefaultScopes     []string `json:"default_scopes,omitempty"`      // subset of scopes, granted when a request specifies none
	ResponseModes     []string `json:"response_modes,omitempty"`      // modes that the client may request; empty allows all
	AccessTokenFormat string   `json:"access_token_format,omitempty"` // jwt or opaque; empty uses the server's default

	// Localized holds translated names and URLs under keys such as client_name#ja (RFC 7591 section
	// 2.2).
	Localized map[string]string `json:"localized,omitempty"`
}

// Limits for client metadata.
const (
	maxMetadataItems = 50
	maxMetadataText  = 255 // characters
	maxLocalized     = 200
	maxAge           = 100 * 366 * 24 * 60 * 60 // seconds
)

// The algorithms of RFC 7518, RFC 8037, RFC 8725 and RFC 9864.
var (
	signatureAlgs = []string{
		"none", "RS256", "RS384", "RS512", "PS256", "PS384", "PS512", "ES256", "ES384", "ES512", "EdDSA",
		"HS256", "HS384", "HS512", "Ed25519", "Ed448",
	}
	algsOfLevel3 = signatureAlgs[len(signatureAlgs)-2:]
	keyWrapAlgs  = []string{
		"RSA1_5", "RSA-OAEP", "RSA-OAEP-256", "A128KW", "A192KW", "A256KW", "dir", "ECDH-ES",
		"ECDH-ES+A128KW", "ECDH-ES+A192KW", "ECDH-ES+A256KW", "A128GCMKW", "A192GCMKW", "A256GCMKW",
		"PBES2-HS256+A128KW", "PBES2-HS384+A192KW", "PBES2-HS512+A256KW",
	}
	contentEncs = []string{"A128CBC-HS256", "A192CBC-HS384", "A256CBC-HS512", "A128GCM", "A192GCM", "A256GCM"}

	subjectTypes       = []string{"public", "pairwise"}
	deliveryModes      = []string{"poll", "ping", "push"}
	accessTokenFormats = []string{"jwt", "opaque"}

	responseModes = []string{"query", "fragment", "form_post", "jwt", "query.jwt", "fragment.jwt", "form_post.jwt"}
)

// check validates the metadata. scopes lists the client's scopes.
func (m *ClientMetadata) check(scopes []string, errs *fieldErrors) {
	m.checkChoices(errs)
	m.checkURIs(errs)
	m.checkTLSSubject(errs)

	// 1. Check the free-form values.
	checkText("software_id", m.SoftwareID, maxMetadataText, errs)
	checkText("software_version", m.SoftwareVersion, maxMetadataText, errs)
	checkLength := lengthCheck(maxMetadataText)
	checkList("default_acr_values", m.DefaultACRValues, maxMetadataItems, errs, checkLength)
	checkList("authorization_details_types", m.AuthorizationDetailsTypes, maxMetadataItems, errs, checkLength)
	if m.DefaultMaxAge != nil && (*m.DefaultMaxAge < 0 || *m.DefaultMaxAge > maxAge) {
		errs.add("default_max_age", "must be between 0 and %d seconds", maxAge)
	}

	// 2. Default scopes must be a subset of the client's scopes.
	checkList("default_scopes", m.DefaultScopes, maxClientScopes, errs, func(s string) error {
		if !contains(scopes, s) {
			return fmt.Errorf("%s is not one of the client's scopes", quote(s))
		}
		return nil
	})

	m.checkLocalized(errs)
}

// eachChoice calls f with the path, value and allowed values of each enumerated field. The value is
// empty if the field is unset.
func (m *ClientMetadata) eachChoice(f func(path, value string, allowed []string)) {
	f("subject_type", m.SubjectType, subjectTypes)
	f("id_token_signed_response_alg", m.IDTokenSignedResponseAlg, signatureAlgs)
	f("id_token_encrypted_response_alg", m.IDTokenEncryptedResponseAlg, keyWrapAlgs)
	f("id_token_encrypted_response_enc", m.IDTokenEncryptedResponseEnc, contentEncs)
	f("userinfo_signed_response_alg", m.UserinfoSignedResponseAlg, signatureAlgs)
	f("userinfo_encrypted_response_alg", m.UserinfoEncryptedResponseAlg, keyWrapAlgs)
	f("userinfo_encrypted_response_enc", m.UserinfoEncryptedResponseEnc, contentEncs)
	f("request_object_signing_alg", m.RequestObjectSigningAlg, signatureAlgs)
	f("request_object_encryption_alg", m.RequestObjectEncryptionAlg, keyWrapAlgs)
	f("request_object_encryption_enc", m.RequestObjectEncryptionEnc, contentEncs)
	f("token_endpoint_auth_signing_alg", m.TokenEndpointAuthSigningAlg, signatureAlgs[1:])
	f("introspection_signed_response_alg", m.IntrospectionSignedResponseAlg, signatureAlgs[1:])
	f("introspection_encrypted_response_alg", m.IntrospectionEncryptedResponseAlg, keyWrapAlgs)
	f("introspection_encrypted_response_enc", m.IntrospectionEncryptedResponseEnc, contentEncs)
	f("authorization_signed_response_alg", m.AuthorizationSignedResponseAlg, signatureAlgs[1:])
	f("authorization_encrypted_response_alg", m.AuthorizationEncryptedResponseAlg, keyWrapAlgs)
	f("authorization_encrypted_response_enc", m.AuthorizationEncryptedResponseEnc, contentEncs)
	f("backchannel_authentication_request_signing_alg", m.BackchannelAuthenticationRequestSigningAlg, signatureAlgs[1:])
	f("backchannel_token_delivery_mode", m.BackchannelTokenDeliveryMode, deliveryModes)
	f("access_token_format", m.AccessTokenFormat, accessTokenFormats)
}

// checkChoices validates the enumerated fields.
func (m *ClientMetadata) checkChoices(errs *fieldErrors) {
	m.eachChoice(func(path, value string, allowed []string) {
		if value != "" {
			checkOneOf(path, value, allowed, errs)
		}
	})

	checkList("response_modes", m.ResponseModes, len(responseModes), errs, choiceCheck(responseModes))
}

// checkURIs validates the URI fields.
func (m *ClientMetadata) checkURIs(errs *fieldErrors) {
	errs.addErr("sector_identifier_uri", checkPageURI(m.SectorIdentifierURI))
	errs.addErr("initiate_login_uri", checkPageURI(m.InitiateLoginURI))
	errs.addErr("frontchannel_logout_uri", checkPageURI(m.FrontchannelLogoutURI))
	errs.addErr("backchannel_logout_uri", checkServerURI(m.BackchannelLogoutURI))
	errs.addErr("backchannel_client_notification_endpoint", checkPageURI(m.BackchannelClientNotificationEndpoint))

	// A request URI may have a fragment, which holds a hash of the referenced content (OpenID
	// Connect Core section 6.2).
	checkList("request_uris", m.RequestURIs, maxMetadataItems, errs, func(s string) error {
		address, _, _ := strings.Cut(s, "#")
		if address == "" {
			return errors.New("must not be empty")
		}
		return checkPageURI(address)
	})
}

// checkTLSSubject validates the fields that identify the client's certificate (RFC 8705 section
// 2.1.2).
func (m *ClientMetadata) checkTLSSubject(errs *fieldErrors) {
	given := 0
	for _, x := range []struct{ path, value string }{
		{"tls_client_auth_subject_dn", m.TLSClientAuthSubjectDN},
		{"tls_client_auth_san_dns", m.TLSClientAuthSANDNS},
		{"tls_client_auth_san_uri", m.TLSClientAuthSANURI},
		{"tls_client_auth_san_ip", m.TLSClientAuthSANIP},
		{"tls_client_auth_san_email", m.TLSClientAuthSANEmail},
	} {
		if x.value != "" {
			given++
		}
		checkText(x.path, x.value, maxURI, errs)
	}

	if given > 1 {
		errs.add("tls_client_auth_subject_dn",
			"at most one of the tls_client_auth fields may be set (RFC 8705 section 2.1.2)")
	}
	if _, err := netip.ParseAddr(m.TLSClientAuthSANIP); m.TLSClientAuthSANIP != "" && err != nil {
		errs.add("tls_client_auth_san_ip", "must be an IP address")
	}
}

// hasTLSSubject reports whether any field identifies the subject of the client's certificate.
func (m *ClientMetadata) hasTLSSubject() bool {
	san := m.TLSClientAuthSANDNS + m.TLSClientAuthSANURI + m.TLSClientAuthSANIP + m.TLSClientAuthSANEmail
	return m.TLSClientAuthSubjectDN != "" || san != ""
}

// localizable maps each field that may be translated to its validation function.
var localizable = map[string]func(string) error{
	"client_name": lengthCheck(maxTitle),
	"client_uri":  checkPageURI,
	"logo_uri":    checkPageURI,
	"tos_uri":     checkPageURI,
	"policy_uri":  checkPageURI,
}

func (m *ClientMetadata) checkLocalized(errs *fieldErrors) {
	if len(m.Localized) > maxLocalized {
		errs.add("localized", "has %d entries; at most %d are allowed", len(m.Localized), maxLocalized)
		return
	}

	for _, name := range slices.Sorted(maps.Keys(m.Localized)) {
		at := jsontree.PathTo("localized", name).String()
		member, language, _ := strings.Cut(name, "#")
		check := localizable[member]
		if check == nil || !languagePattern().MatchString(language) {
			errs.add(at, "key must be FIELD#LANGUAGE, such as client_name#ja, where FIELD is one of %s",
				strings.Join(slices.Sorted(maps.Keys(localizable)), ", "))
			continue
		}
		if m.Localized[name] == "" {
			errs.add(at, "must not be empty")
			continue
		}
		errs.addErr(at, check(m.Localized[name]))
	}
}
