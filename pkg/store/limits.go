package store

import (
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/internal/base/kinds"
)

// These limit how many revoked credentials a document lists. Package revocation trims documents to them.
const (
	// MaxEndedSecrets is the maximum length of a client's ended_secrets.
	MaxEndedSecrets = 10

	// MaxRevokedKeys is the maximum number of revoked keys that a keyset lists.
	MaxRevokedKeys = 32

	// MaxSessionRevocations is the maximum length of a tenant's session_revocations.
	MaxSessionRevocations = 200
)

// Limits describes the constraints on a field's value. Every valid value satisfies them, but
// validation may be stricter. For a list, every limit except Items applies to each item.
type Limits struct {
	Values []string // allowed values; nil allows any
	Never  []string // reserved values
	Items  int      // maximum number of list items or map keys; 0 means no limit
	Length int      // maximum characters in a string, or in each value of a map
	Least  int      // minimum of an integer; 1 for a duration that must be positive
	Max    int      // maximum of an integer
	Form   *Form    // syntax of a string; nil allows any single line of text
	Keys   *Form    // syntax of a map's keys
}

// Form describes the syntax of a string. Its regular expressions use only the syntax that RE2 and
// ECMA-262 have in common.
type Form struct {
	Name    string // unique name of the form, such as "duration"
	Words   string // description that completes the sentence "must be ..."
	Pattern string // regular expression that matches every valid value
	Unlike  string // regular expression that matches only invalid values; may be empty
	Or      *Form  // an alternative syntax; may be nil
}

// Building blocks of the URI patterns. Percent-escapes must be complete in a path, but not in a
// query.
const (
	uriHost   = `([A-Za-z0-9_.-]+|\[[0-9A-Fa-f:.]+\])(:[0-9]+)?`
	uriOrigin = `([a-z0-9_.-]+|\[[0-9a-f:.]+\])(:[0-9]+)?` // lowercase, because origins and issuers are compared exactly
	uriLocal  = `(127\.0\.0\.1|localhost|\[::1\])(:[0-9]+)?`
	uriChar   = `([!$&-;=@-Z\[\]_a-z~]|%[0-9A-Fa-f]{2})` // one character of a path
	uriFirst  = `([!$&-.0-;=@-Z\[\]_a-z~]|%[0-9A-Fa-f]{2})`
	uriPath   = `(/` + uriChar + `*)?`
	uriQuery  = `(\?[!$-;=?-Z\[\]_a-z~]*)?`
	uriApp    = `[A-Za-z][A-Za-z0-9+-]*(\.[A-Za-z0-9+-]+)*:(//` + uriHost + uriPath + `|///` + uriChar + `*|/|/?` + uriFirst + uriChar + `*)`
)

var (
	formSlug = &Form{
		Name:    "slug",
		Words:   `1 to 63 lowercase letters, digits or "-", not starting or ending with "-"`,
		Pattern: `^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$`,
	}
	formClientID = &Form{
		Name:    "client_id",
		Words:   `1 to 80 letters, digits, ".", "_", "~" or "-", starting with a letter or digit`,
		Pattern: `^[A-Za-z0-9][A-Za-z0-9._~-]{0,79}$`,
	}
	formScope = &Form{
		Name:    "scope_name",
		Words:   `1 to 80 visible ASCII characters other than '"' and '\'`,
		Pattern: `^[!#-\[\]-~]{1,80}$`,
	}
	formKeyID   = &Form{Name: "key_id", Words: "base64url, at most 64 characters", Pattern: `^[A-Za-z0-9_-]{1,64}$`}
	formTrimmed = &Form{
		Name:    "trimmed",
		Words:   "text with no leading or trailing spaces",
		Pattern: `^[^ \t]([^\t]*[^ \t])?$`,
	}
	formAudience = &Form{Name: "audience", Words: "text without spaces", Pattern: `^[^ \t]+$`}
	formClaim    = &Form{
		Name:    "claim",
		Words:   `1 to 128 letters, digits, "_", ":", "/", "." or "-"`,
		Pattern: claimSyntax,
	}
	formLanguage = &Form{Name: "language", Words: "a language tag such as en or pt-BR", Pattern: languageSyntax}
	formProvider = &Form{
		Name:    "identity_provider",
		Words:   `1 to 128 letters, digits, ".", "_", ":" or "-", starting with a letter or digit`,
		Pattern: providerSyntax,
	}
	formLabel = &Form{
		Name:    "label_key",
		Words:   `1 to 63 letters, digits, ".", "_", "/" or "-", starting and ending with a letter or digit`,
		Pattern: `^[A-Za-z0-9]([A-Za-z0-9._/-]{0,61}[A-Za-z0-9])?$`,
	}
	formNote = &Form{
		Name:    "annotation_key",
		Words:   `1 to 128 letters, digits, ".", "_", "/" or "-", starting and ending with a letter or digit`,
		Pattern: `^[A-Za-z0-9]([A-Za-z0-9._/-]{0,126}[A-Za-z0-9])?$`,
	}

	formPage = &Form{
		Name:    "page",
		Words:   "an https URL without a fragment; http is allowed for 127.0.0.1, [::1] and localhost",
		Pattern: `^(https://` + uriHost + uriPath + uriQuery + `|http://` + uriLocal + uriPath + uriQuery + `)?$`,
	}
	formServer = &Form{
		Name:    "server",
		Words:   "an https URL without a fragment; http is allowed for confidential clients",
		Pattern: `^(https?://` + uriHost + uriPath + uriQuery + `)?$`,
	}
	formIssuer = &Form{
		Name:    "issuer",
		Words:   "an https URL with a lowercase host and no query, fragment or default port; http is allowed for 127.0.0.1, [::1], localhost and *.localhost",
		Pattern: `^(https://` + uriOrigin + uriPath + `|http://(` + uriLocal + `|[a-z0-9_.-]+\.localhost(:[0-9]+)?)` + uriPath + `)?$`,
		Unlike:  `^(https://[^/]*:443|http://[^/]*:80)(/|$)`,
	}
	formRequestURI = &Form{
		Name:    "request_uri",
		Words:   "an https URL, optionally with a fragment; http is allowed for 127.0.0.1, [::1] and localhost",
		Pattern: `^(https://` + uriHost + uriPath + uriQuery + `|http://` + uriLocal + uriPath + uriQuery + `)(#.*)?$`,
	}
	formLocalized = &Form{
		Name:    "localized_name",
		Words:   "a field name followed by # and a language tag, such as client_name#ja",
		Pattern: `^(client_name|client_uri|logo_uri|tos_uri|policy_uri)#` + languageSyntax[1:],
	}
	formOrigin = &Form{
		Name:    "origin",
		Words:   "a lowercase scheme://host[:port] with no path and no default port",
		Pattern: `^https?://` + uriOrigin + `$`,
		Unlike:  `^(https:.*:443|http:.*:80)$`,
		Or: &Form{
			Name:    "app_origin",
			Words:   "an origin with a custom scheme, such as capacitor://localhost (native applications only)",
			Pattern: `^[a-z][a-z0-9+-]*(\.[a-z0-9+-]+)*://` + uriOrigin + `$`,
			Unlike:  `^(https?|` + strings.Join(publicSchemes, "|") + `):`,
		},
	}

	formResource = &Form{
		Name:    "resource_uri",
		Words:   "an absolute URI without a fragment or wildcard",
		Pattern: `^[A-Za-z][A-Za-z0-9+.-]*:[!$-)+-;=?-Z\[\]_a-z~]*$`,
	}
	formOptionalClientID = &Form{
		Name:    "optional_client_id",
		Words:   formClientID.Words,
		Pattern: `^$|` + formClientID.Pattern,
	}
	formMetadataHost = &Form{
		Name:    "metadata_host",
		Words:   `a lowercase host name without a scheme or port, or "*"`,
		Pattern: `^(\*|[a-z0-9_]([a-z0-9_.-]*[a-z0-9_])?)$`,
	}
	formMetadataName = &Form{
		Name:    "metadata_name",
		Words:   `1 to 128 letters, digits, "_" or "-", starting with a letter`,
		Pattern: metadataNameSyntax,
	}
	formUpstream = &Form{
		Name:    "upstream",
		Words:   `1 to 64 lowercase letters, digits, ".", "_" or "-"`,
		Pattern: upstreamSyntax,
	}
	formSubjectPrefix = &Form{
		Name:    "subject_prefix",
		Words:   "at most 64 ASCII characters without spaces",
		Pattern: subjectPrefixSyntax,
	}
	formSupport = &Form{
		Name:    "support_uri",
		Words:   "an https URL, or mailto: and an email address",
		Pattern: `^((https://` + uriHost + `|http://` + uriLocal + `)([/?#].*)?|mailto:.*@.*)?$`,
	}

	// FormDuration is the syntax of a duration written as a string.
	FormDuration = &Form{
		Name:    "duration",
		Words:   "a duration such as 15m, 12h or 30d, or a number of seconds",
		Pattern: `^(\+?[0-9]+|(([0-9]+\.?[0-9]*|\.[0-9]+)(ns|us|µs|μs|ms|s|m|h)|[0-9]+[dw])+)?$`,
	}
)

// formRedirect returns the syntax of redirect URIs.
func formRedirect() *Form {
	return &Form{
		Name:    "redirect_uri",
		Words:   "an https URL, or http on 127.0.0.1, [::1], localhost or *.localhost, without a fragment or wildcard",
		Pattern: `^(https://` + uriHost + uriPath + `|http://(` + uriLocal + `|[A-Za-z0-9_.-]+\.localhost(:[0-9]+)?)` + uriPath + `)` + uriQuery + `$`,
		Unlike:  `\*`,
		Or: &Form{
			Name:    "app_redirect_uri",
			Words:   "a URI with a custom scheme, such as com.example.app:/cb (native applications only)",
			Pattern: `^` + uriApp + uriQuery + `$`,
			Unlike:  `^([Hh][Tt][Tt][Pp][Ss]?|` + strings.Join(publicSchemes, "|") + `):|\*|^[^/:]*:[0-9]+([/?]|$)`,
		},
	}
}

// formLogout returns the syntax of post-logout redirect URIs, which may also use http on any host.
func formLogout() *Form {
	form := formRedirect()
	form.Name = "logout_redirect_uri"
	form.Words = "an https URL without a fragment or wildcard; http is allowed for confidential clients"
	form.Pattern = `^https?://` + uriHost + uriPath + uriQuery + `$`
	return form
}

// limitsOf returns the limits of a kind's fields, keyed by path. They use the same constants as the
// kind's validation code.
func limitsOf(kind string) map[string]Limits {
	limits := map[string]Limits{
		"tenant":      {Form: formSlug, Never: []string{GlobalOwner}},
		"labels":      {Items: maxLabels, Length: maxLabel, Keys: formLabel},
		"annotations": {Items: maxAnnotations, Length: maxAnnotation, Keys: formNote},
		"managed_by":  {Length: maxManagedBy},
	}

	var own map[string]Limits
	switch kind {
	case kinds.Tenant:
		own = tenantLimits()
	case kinds.Client:
		own = clientLimits()
	case kinds.Scope:
		own = scopeLimits()
	case kinds.Keyset:
		own = keysetLimits()
	}
	maps.Copy(limits, own)
	return limits
}

func tenantLimits() map[string]Limits {
	positive := Limits{Least: 1}
	limits := map[string]Limits{
		"slug":             {Form: formSlug, Never: []string{GlobalOwner}},
		"display_name":     {Length: maxTitle},
		"state":            {Values: tenantStates},
		"issuer":           {Length: maxURI, Form: formIssuer},
		"default_language": {Form: formLanguage},
		"contacts":         {Items: maxContacts, Length: maxContact, Form: formTrimmed},

		"token_policy.access_token_ttl":     positive,
		"token_policy.id_token_ttl":         positive,
		"token_policy.refresh_token_ttl":    positive,
		"token_policy.max_access_token_ttl": positive,

		"oauth_policy.grant_types_allowed":                 {Items: len(grantTypes), Values: grantTypes},
		"oauth_policy.token_endpoint_auth_methods_allowed": {Items: len(authMethods), Values: authMethods},

		"key_policy.alg":              {Values: KeyAlgs()},
		"more_key_algs":               {Items: len(KeyAlgs()), Values: KeyAlgs()},
		"key_policy.rotation_period":  positive,
		"key_policy.prepublish":       positive,
		"key_policy.verification_ttl": positive,
		"key_policy.jwks_max_age":     positive,

		"registration":        {Values: registrations},
		"registration_scopes": {Items: maxClientScopes, Form: formScope},

		"resources":                      {Items: maxResources},
		"resources.uri":                  {Length: maxAudienceItem, Form: formResource},
		"resources.introspection_client": {Form: formOptionalClientID},
		"client_metadata_hosts":          {Items: maxMetadataHosts, Form: formMetadataHost},
		"server_metadata":                {Keys: formMetadataName},

		"login.upstream":    {Form: formUpstream},
		"login.allow":       {Items: maxLoginRules, Length: maxClaimText, Keys: formTrimmed},
		"login.deny":        {Items: maxLoginRules, Length: maxClaimText, Keys: formTrimmed},
		"login.max_session": positive,

		"login.subject_prefix": {Form: formSubjectPrefix},

		"login.restrict":          {Items: maxRestrictions},
		"login.restrict.client":   {Length: maxURI},
		"login.restrict.resource": {Length: maxAudienceItem},
		"login.restrict.allow":    {Items: maxLoginRules, Length: maxClaimText, Keys: formTrimmed},

		"logo_uri":    {Length: maxURI, Form: formPage},
		"support_uri": {Length: maxURI, Form: formSupport},

		"quotas.max_registered_clients": {Max: maxQuota},

		"quotas.max_clients": {Max: maxQuota},
		"quotas.max_scopes":  {Max: maxQuota},
	}
	new(Endpoints).each(func(path, _ string) { limits[path] = Limits{Length: maxURI, Form: formPage} })
	return limits
}

func clientLimits() map[string]Limits {
	limits := map[string]Limits{
		"client_id":                  {Form: formClientID},
		"client_name":                {Length: maxTitle},
		"description":                {Length: maxDescription},
		"client_uri":                 {Length: maxURI, Form: formPage},
		"logo_uri":                   {Length: maxURI, Form: formPage},
		"tos_uri":                    {Length: maxURI, Form: formPage},
		"policy_uri":                 {Length: maxURI, Form: formPage},
		"contacts":                   {Items: maxContacts, Length: maxContact, Form: formTrimmed},
		"application_type":           {Values: applicationTypes},
		"redirect_uris":              {Items: maxRedirectURIs, Length: maxURI, Form: formRedirect()},
		"post_logout_redirect_uris":  {Items: maxRedirectURIs, Length: maxURI, Form: formLogout()},
		"allowed_cors_origins":       {Items: maxOrigins, Length: maxURI, Form: formOrigin},
		"grant_types":                {Items: len(grantTypes), Values: grantTypes},
		"response_types":             {Items: len(responseTypes), Values: responseTypes},
		"scopes":                     {Items: maxClientScopes, Form: formScope},
		"audience":                   {Items: maxAudience, Length: maxAudienceItem, Form: formAudience},
		"token_endpoint_auth_method": {Values: authMethods},
		"jwks_uri":                   {Length: maxURI, Form: formPage},
		"identity_providers":         {Items: maxIdentityProviders, Form: formProvider},
		"secrets":                    {Items: maxSecrets},
		"ended_secrets":              {Items: MaxEndedSecrets},
		"ended_secrets.reason":       {Length: maxReason},
		"secrets.state":              {Values: secretStates},
		"secrets.hint":               {Length: maxHint},

		"workload.issuer":  {Length: maxURI, Form: formPage},
		"workload.subject": {Length: maxClaimText, Form: formTrimmed},
		"workload.claims":  {Items: maxRequiredClaims, Length: maxClaimText, Keys: formTrimmed},

		"software_id":                              {Length: maxMetadataText},
		"software_version":                         {Length: maxMetadataText},
		"sector_identifier_uri":                    {Length: maxURI, Form: formPage},
		"initiate_login_uri":                       {Length: maxURI, Form: formPage},
		"frontchannel_logout_uri":                  {Length: maxURI, Form: formPage},
		"backchannel_logout_uri":                   {Length: maxURI, Form: formServer},
		"backchannel_client_notification_endpoint": {Length: maxURI, Form: formPage},
		"request_uris":                             {Items: maxMetadataItems, Form: formRequestURI},
		"default_max_age":                          {Max: min(maxAge, math.MaxInt32)}, // integers are decoded with 32 bits

		"default_acr_values":          {Items: maxMetadataItems, Length: maxMetadataText, Form: formTrimmed},
		"authorization_details_types": {Items: maxMetadataItems, Length: maxMetadataText, Form: formTrimmed},
		"default_scopes":              {Items: maxClientScopes, Form: formScope},
		"response_modes":              {Items: len(responseModes), Values: responseModes},
		"localized":                   {Items: maxLocalized, Length: maxURI, Keys: formLocalized},

		"tls_client_auth_subject_dn": {Length: maxURI},
		"tls_client_auth_san_dns":    {Length: maxURI},
		"tls_client_auth_san_uri":    {Length: maxURI},
		"tls_client_auth_san_ip":     {Length: maxURI},
		"tls_client_auth_san_email":  {Length: maxURI},
	}
	new(ClientMetadata).eachChoice(func(path, _ string, allowed []string) { limits[path] = Limits{Values: allowed} })
	return limits
}

func scopeLimits() map[string]Limits {
	return map[string]Limits{
		"name":         {Form: formScope},
		"display_name": {Length: maxTitle},
		"description":  {Length: maxDescription},
		"claims":       {Items: maxClaims, Form: formClaim, Never: reservedClaims},
		"depends_on":   {Items: maxDependsOn, Form: formScope},
		"consent":      {Values: consents},
	}
}

func keysetLimits() map[string]Limits {
	limits := map[string]Limits{
		"tenant":                  {Form: formSlug},
		"keys":                    {Items: maxLiveKeys + MaxRevokedKeys},
		"keys.kid":                {Form: formKeyID},
		"keys.alg":                {Values: KeyAlgs()},
		"keys.state":              {Values: keyStates},
		"keys.private_key.enc":    {Values: []string{sealedEnc}},
		"keys.private_key.key_id": {Form: formKeyID},
		"keys.revoke_reason":      {Length: maxReason},
		"keys.x5c":                {Items: maxChain},
	}
	for _, path := range slices.Sorted(maps.Keys(limits)) {
		if rest, isKey := strings.CutPrefix(path, "keys"); isKey {
			limits["more"+rest] = limits[path]
		}
	}
	return limits
}
