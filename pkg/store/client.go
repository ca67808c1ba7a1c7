package store

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/internal/base/lazy"
	"github.com/cpctl/cpctl/internal/base/secrethash"
)

// Client is the document tenants/<slug>/clients/<client_id>.json: an OAuth 2.0 or OpenID Connect
// client, with the field names of RFC 7591.
type Client struct {
	FormatVersion           string                     `json:"format_version"`
	Kind                    string                     `json:"kind"`
	Tenant                  string                     `json:"tenant"`
	ClientID                string                     `json:"client_id"`
	UID                     string                     `json:"uid"`
	ClientName              string                     `json:"client_name"`
	Description             string                     `json:"description"`
	Enabled                 bool                       `json:"enabled"`
	FirstParty              bool                       `json:"first_party"`
	ClientURI               string                     `json:"client_uri"`
	LogoURI                 string                     `json:"logo_uri"`
	TosURI                  string                     `json:"tos_uri"`
	PolicyURI               string                     `json:"policy_uri"`
	Contacts                []string                   `json:"contacts"`
	ApplicationType         string                     `json:"application_type"`
	RedirectURIs            []string                   `json:"redirect_uris"`
	PostLogoutRedirectURIs  []string                   `json:"post_logout_redirect_uris"`
	AllowedCORSOrigins      []string                   `json:"allowed_cors_origins"`
	GrantTypes              []string                   `json:"grant_types"`
	ResponseTypes           []string                   `json:"response_types"`
	Scopes                  []string                   `json:"scopes"`
	Audience                []string                   `json:"audience"`
	TokenEndpointAuthMethod string                     `json:"token_endpoint_auth_method"`
	JWKSURI                 string                     `json:"jwks_uri"`
	JWKS                    json.RawMessage            `json:"jwks"` // null or an RFC 7517 set of public keys
	Workload                *Workload                  `json:"workload,omitempty" level:"5"`
	RequirePKCE             bool                       `json:"require_pkce"`
	AccessTokenTTL          Duration                   `json:"access_token_ttl"`
	IDTokenTTL              Duration                   `json:"id_token_ttl"`
	RefreshTokenTTL         Duration                   `json:"refresh_token_ttl"`
	RefreshTokenIdleTTL     Duration                   `json:"refresh_token_idle_ttl,omitempty" level:"4"`
	IdentityProviders       []string                   `json:"identity_providers"`
	Secrets                 []Secret                   `json:"secrets"`
	Labels                  map[string]string          `json:"labels"`
	Annotations             map[string]string          `json:"annotations"`
	ManagedBy               string                     `json:"managed_by"`
	Settings                map[string]json.RawMessage `json:"settings"`
	ClientMetadata
	EndedSecrets []EndedSecret `json:"ended_secrets,omitempty" level:"3"`

	// Registered is true if the client registered itself over HTTP. RegistrationTokenHash is the
	// hex SHA-256 of the registration access token, which lets the client update or delete itself
	// (RFC 7592).
	Registered            bool   `json:"registered,omitempty" level:"3"`
	RegistrationTokenHash string `json:"registration_token_hash,omitempty" level:"3"`

	// LockedFields lists the fields that an operator has changed, sorted. Neither the registration
	// access token nor a repeated registration can change them.
	LockedFields []string `json:"locked_fields,omitempty" level:"4"`

	Applied *Ownership `json:"applied,omitempty"`
	Meta
}

// Secret is a hashed client secret. State is "active" or "retiring".
type Secret struct {
	ID        string `json:"id"`
	State     string `json:"state"`
	Hint      string `json:"hint"`
	Hash      string `json:"hash"`
	Mark      string `json:"mark,omitempty"` // keyed digest that lets the leader recognize the same secret later
	CreatedAt Time   `json:"created_at"`
	ExpiresAt Time   `json:"expires_at"`
}

// EndedSecret identifies a revoked or expired secret by its keyed digest ([Secret.Mark]) and its
// hash. Earlier versions stored the hash only if there was no keyed digest.
type EndedSecret struct {
	ID      string `json:"id"`
	Mark    string `json:"mark,omitempty"`
	Hash    string `json:"hash,omitempty"`
	EndedAt Time   `json:"ended_at"`
	EndedBy string `json:"ended_by"` // who revoked or replaced it; empty if it expired
	Reason  string `json:"reason,omitempty" level:"4"`
}

// Limits for a client.
const (
	maxRedirectURIs      = 50
	maxOrigins           = 50
	maxClientScopes      = 200
	maxAudience          = 50
	maxAudienceItem      = 255 // characters
	maxIdentityProviders = 50
	maxClientKeys        = 20
	maxSecrets           = 10 // at most two secrets are valid; the rest have expired and await removal
	maxHint              = 16 // characters
	secretMarkBytes      = 16
)

// States of a client secret.
const (
	SecretActive   = "active"
	SecretRetiring = "retiring"
)

const providerSyntax = `^[A-Za-z0-9][A-Za-z0-9._:-]{0,127}$`

var (
	applicationTypes = []string{"web", "native"}
	responseTypes    = []string{"code"}
	secretStates     = []string{SecretActive, SecretRetiring}

	providerPattern   = lazy.Regexp(providerSyntax)
	secretIDPattern   = lazy.Regexp(`^s[1-9][0-9]{0,8}$`)
	tokenHashPattern  = lazy.Regexp(`^[0-9a-f]{64}$`)
	secretHashPattern = lazy.Regexp(`^sha256\$([A-Za-z0-9_-]{22})\$([A-Za-z0-9_-]{43})$`)
	argonHashPattern  = lazy.Regexp(`^\$argon2id\$v=19\$m=[1-9][0-9]{0,9},t=[1-9][0-9]{0,9},p=[1-9][0-9]{0,2}\$[A-Za-z0-9+/]{11,86}\$[A-Za-z0-9+/]{16,86}$`)

	// An imported hash is $FORMAT$ followed by format-specific data in visible ASCII.
	importedHashPattern = lazy.Regexp(`^\$[a-z0-9-]{1,32}\$[!-~]{1,480}$`)
)

// defaultClient returns a new client with every field set to its default.
func defaultClient(tenant, id string) *Client {
	return &Client{
		FormatVersion: FormatVersion, Kind: kinds.Client, Tenant: tenant, ClientID: id, Enabled: true,
		Contacts: []string{}, ApplicationType: "web", RedirectURIs: []string{}, PostLogoutRedirectURIs: []string{},
		AllowedCORSOrigins: []string{}, GrantTypes: []string{GrantAuthorizationCode}, ResponseTypes: []string{"code"},
		Scopes: []string{"openid"}, Audience: []string{}, TokenEndpointAuthMethod: AuthSecretBasic, RequirePKCE: true,
		IdentityProviders: []string{}, Secrets: []Secret{},
		Labels: map[string]string{}, Annotations: map[string]string{}, Settings: map[string]json.RawMessage{},
	}
}

// clientDefaults holds the values to which null in a patch resets a client's fields.
var clientDefaults = defaultClient("", "")

// checkIdentity records an error for each field that does not match the document's path.
func (c *Client) checkIdentity(ref Ref, errs *fieldErrors) {
	checkHeader(c.FormatVersion, c.Kind, ref, errs)
	checkEqual("tenant", c.Tenant, ref.Tenant, errs)
	checkEqual("client_id", c.ClientID, ref.Name, errs)
}

// checkStored validates the whole document, including server-set fields.
func (c *Client) checkStored(errs *fieldErrors) {
	c.checkFields(errs)
	c.checkSecrets(errs)
	if c.RegistrationTokenHash != "" {
		if !c.Registered || !tokenHashPattern().MatchString(c.RegistrationTokenHash) {
			errs.add("registration_token_hash",
				"must be 64 hex digits, and is allowed only for a self-registered client")
		}
	}
	checkUID(c.UID, errs)
	c.Meta.check(errs)
}

// checkFields validates the fields that a request can set.
func (c *Client) checkFields(errs *fieldErrors) {
	errs.addErr("tenant", CheckSlug(c.Tenant))
	errs.addErr("client_id", CheckClientID(c.ClientID))
	checkText("client_name", c.ClientName, maxTitle, errs)
	checkText("description", c.Description, maxDescription, errs)

	errs.addErr("client_uri", checkPageURI(c.ClientURI))
	errs.addErr("logo_uri", checkPageURI(c.LogoURI))
	errs.addErr("tos_uri", checkPageURI(c.TosURI))
	errs.addErr("policy_uri", checkPageURI(c.PolicyURI))

	checkList("contacts", c.Contacts, maxContacts, errs, lengthCheck(maxContact))
	checkOneOf("application_type", c.ApplicationType, applicationTypes, errs)

	redirect := func(s string) error { return CheckRedirectURI(c.ApplicationType, s) }
	checkList("redirect_uris", c.RedirectURIs, maxRedirectURIs, errs, redirect)
	checkList("post_logout_redirect_uris", c.PostLogoutRedirectURIs, maxRedirectURIs, errs, func(s string) error {
		if rest, plain := strings.CutPrefix(s, "http://"); plain && c.TokenEndpointAuthMethod != AuthNone {
			s = "https://" + rest // OpenID Connect RP-Initiated Logout 1.0 section 3.1
		}
		return redirect(s)
	})
	origin := checkOrigin
	if c.ApplicationType == "native" {
		origin = checkNativeOrigin
	}
	checkList("allowed_cors_origins", c.AllowedCORSOrigins, maxOrigins, errs, origin)

	c.checkGrants(errs)
	checkList("scopes", c.Scopes, maxClientScopes, errs, CheckScopeName)
	if !slices.IsSorted(c.Scopes) {
		errs.add("scopes", "must be sorted")
	}
	checkList("audience", c.Audience, maxAudience, errs, checkAudience)

	c.checkAuthentication(errs)
	c.checkWorkload(errs)
	for _, d := range []struct {
		path string
		d    Duration
	}{
		{"access_token_ttl", c.AccessTokenTTL},
		{"id_token_ttl", c.IDTokenTTL},
		{"refresh_token_ttl", c.RefreshTokenTTL},
	} {
		if d.d < 0 {
			errs.add(d.path, `must be greater than zero, or "" to use the tenant's default`)
		}
	}

	checkList("identity_providers", c.IdentityProviders, maxIdentityProviders, errs, func(s string) error {
		if !providerPattern().MatchString(s) {
			return fmt.Errorf(`%s must be 1 to 128 letters, digits, ".", "_", ":" or "-", and start with a letter or digit`,
				quote(s))
		}
		return nil
	})
	checkLabelsAndAnnotations(c.Labels, c.Annotations, errs)
	checkText("managed_by", c.ManagedBy, maxManagedBy, errs)
	c.ClientMetadata.check(c.Scopes, errs)
	c.Applied.check(errs)
}

// checkGrants validates grant and response types against the table in RFC 7591 section 2.1: "code"
// and authorization_code require each other. The other response types belong to the implicit grant,
// which is not supported.
func (c *Client) checkGrants(errs *fieldErrors) {
	checkList("grant_types", c.GrantTypes, len(grantTypes), errs, checkGrant)
	checkList("response_types", c.ResponseTypes, len(responseTypes), errs, choiceCheck(responseTypes))

	grant := contains(c.GrantTypes, GrantAuthorizationCode)
	response := contains(c.ResponseTypes, "code")
	switch {
	case grant && !response:
		errs.add("response_types", `must include "code" when grant_types includes "authorization_code"`)
	case response && !grant:
		errs.add("grant_types", `must include "authorization_code" when response_types includes "code"`)
	}

	if grant && len(c.RedirectURIs) == 0 {
		errs.add("redirect_uris", `at least one is required when grant_types includes "authorization_code"`)
	}
}

// checkAuthentication checks the authentication method against the client's keys, grant
// types and PKCE.
func (c *Client) checkAuthentication(errs *fieldErrors) {
	method := c.TokenEndpointAuthMethod
	keys := len(c.JWKS) > 0 && string(c.JWKS) != "null"

	checkOneOf("token_endpoint_auth_method", method, authMethods, errs)
	errs.addErr("jwks_uri", checkPageURI(c.JWKSURI))
	if keys {
		checkClientJWKS(c.JWKS, errs)
	}

	needsKeys := method == AuthPrivateKeyJWT || method == AuthSelfSignedTLS
	hasKeySource := keys || c.JWKSURI != ""
	switch {
	case keys && c.JWKSURI != "": // RFC 7591 section 2
		errs.add("jwks", "cannot be combined with jwks_uri")
	case needsKeys && !hasKeySource:
		errs.add("token_endpoint_auth_method", "%s requires jwks or jwks_uri (RFC 7591 section 2)", method)
	case method == AuthTLS && !c.hasTLSSubject():
		errs.add("token_endpoint_auth_method",
			"%s requires a field that names the certificate's subject, such as tls_client_auth_subject_dn", method)
	}

	if method == AuthNone {
		if contains(c.GrantTypes, GrantClientCredentials) { // RFC 6749 section 4.4
			errs.add("token_endpoint_auth_method", `cannot be "none" with the grant type client_credentials`)
		}
		if uri := c.BackchannelLogoutURI; strings.HasPrefix(uri, "http://") && checkPageURI(uri) != nil {
			// Back-Channel Logout 1.0 section 2.2.
			errs.add("backchannel_logout_uri", `must use https when token_endpoint_auth_method is "none"`)
		}
		if !c.RequirePKCE { // RFC 9700 section 2.1.1
			errs.add("require_pkce", `must be true when token_endpoint_auth_method is "none"`)
		}
	}
}

// checkSecrets validates the format of the hashed secrets and checks that at most one is active.
func (c *Client) checkSecrets(errs *fieldErrors) {
	if len(c.Secrets) > maxSecrets {
		errs.add("secrets", "has %d secrets; at most %d are allowed", len(c.Secrets), maxSecrets)
		return
	}

	active := 0
	seen := map[string]bool{}
	for i := range c.Secrets {
		s := &c.Secrets[i]
		at := fmt.Sprintf("secrets[%d]", i)
		if !secretIDPattern().MatchString(s.ID) || seen[s.ID] {
			errs.add(at+".id", `must be unique and consist of "s" followed by a number`)
		}
		seen[s.ID] = true
		checkOneOf(at+".state", s.State, secretStates, errs)
		checkText(at+".hint", s.Hint, maxHint, errs)
		if !validSecretHash(s.Hash) && !importedHashPattern().MatchString(s.Hash) {
			errs.add(at+".hash", "must be sha256$<salt>$<digest> or a hash such as $argon2id$...")
		}
		mark, ok := decodeBase64URL(s.Mark)
		validMark := ok && len(mark) == secretMarkBytes
		if s.Mark != "" && !validMark {
			errs.add(at+".mark", "must be %d bytes in base64url without padding", secretMarkBytes)
		}
		if s.State == SecretActive {
			active++
		} else if s.ExpiresAt == 0 {
			errs.add(at+".expires_at", "is required for a retiring secret")
		}
	}

	if len(c.EndedSecrets) > MaxEndedSecrets {
		errs.add("ended_secrets", "has %d secrets; at most %d are allowed", len(c.EndedSecrets), MaxEndedSecrets)
	}
	for i, s := range c.EndedSecrets {
		checkText(fmt.Sprintf("ended_secrets[%d].reason", i), s.Reason, maxReason, errs)
	}
	if active > 1 {
		errs.add("secrets", "has %d active secrets; at most one is allowed", active)
	}
}

// CheckSecretHash returns an error if a hash from another server cannot be imported, because
// pkg/reader could not verify a secret against it.
func CheckSecretHash(hash string) error {
	if err := secrethash.Check(hash); err != nil {
		return Errorf(CodeInvalid, "the secret hash %v", err)
	}
	return nil
}

// validSecretHash reports whether s has one of cpctl's own hash formats: sha256$ with a 16-byte
// salt and a 32-byte digest, both in base64url, or an argon2id PHC string.
func validSecretHash(s string) bool {
	m := secretHashPattern().FindStringSubmatch(s)
	if m == nil {
		return argonHashPattern().MatchString(s)
	}
	_, salt := decodeBase64URL(m[1])
	_, digest := decodeBase64URL(m[2])
	return salt && digest
}

// CheckClientPolicy checks a client against its tenant's policy. The tenant must allow the client's
// grant types and authentication method, and the client must require PKCE if the tenant does. No
// token lifetime may exceed the tenant's limit, because a token must not outlive its signing key.
// The error is an [*Error] with CodeInvalid that lists every violation.
func CheckClientPolicy(c *Client, t *Tenant) error {
	var errs fieldErrors
	op := &t.OAuthPolicy
	tp := &t.TokenPolicy

	for i, g := range c.GrantTypes {
		if !contains(op.GrantTypesAllowed, g) {
			errs.add(fmt.Sprintf("grant_types[%d]", i),
				"%s is not in the tenant's oauth_policy.grant_types_allowed (%s)",
				quote(g), strings.Join(op.GrantTypesAllowed, ", "))
		}
	}

	if m := c.TokenEndpointAuthMethod; !contains(op.TokenEndpointAuthMethodsAllowed, m) {
		errs.add("token_endpoint_auth_method",
			"%s is not in the tenant's oauth_policy.token_endpoint_auth_methods_allowed (%s)",
			quote(m), strings.Join(op.TokenEndpointAuthMethodsAllowed, ", "))
	}
	if op.RequirePKCE && !c.RequirePKCE {
		errs.add("require_pkce", "must be true because the tenant's oauth_policy.require_pkce is true")
	}
	for _, d := range []struct {
		path, name string
		d, limit   Duration
	}{
		{"access_token_ttl", "max_access_token_ttl", c.AccessTokenTTL, tp.MaxAccessTokenTTL},
		{"id_token_ttl", limitFieldName("id_token_ttl", tp.MaxIDTokenTTL), c.IDTokenTTL, tp.longestIDToken()},
		{"refresh_token_ttl", limitFieldName("refresh_token_ttl", tp.MaxRefreshTokenTTL), c.RefreshTokenTTL, tp.longestRefreshToken()},
	} {
		if d.d > d.limit {
			errs.add(d.path, "%s exceeds the tenant's token_policy.%s (%s); use %s or less",
				d.d, d.name, d.limit, d.limit)
		}
	}

	return errs.asError(Ref{kinds.Client, c.Tenant, c.ClientID}.String())
}

// limitFieldName returns the name of the token policy field that limits a token lifetime. If the
// policy sets an explicit maximum, that is the given name with the prefix "max_". Otherwise it is
// the given name itself.
func limitFieldName(name string, longest Duration) string {
	if longest != 0 {
		return "max_" + name
	}
	return name
}

// checkAudience validates an item of a client's audience.
func checkAudience(s string) error {
	if strings.ContainsAny(s, " \t") {
		return errors.New("must not contain spaces")
	}
	return lengthCheck(maxAudienceItem)(s)
}
