package store

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/internal/lazy"
	"github.com/cpctl/cpctl/internal/secrethash"
)

// Client is the document tenants/<slug>/clients/<client_id>.json: an OAuth 2.0 / OpenID
// Connect client, with the member names of RFC 7591.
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
	RequirePKCE             bool                       `json:"require_pkce"`
	AccessTokenTTL          Duration                   `json:"access_token_ttl"`
	IDTokenTTL              Duration                   `json:"id_token_ttl"`
	RefreshTokenTTL         Duration                   `json:"refresh_token_ttl"`
	IdentityProviders       []string                   `json:"identity_providers"`
	Secrets                 []Secret                   `json:"secrets"`
	Labels                  map[string]string          `json:"labels"`
	Annotations             map[string]string          `json:"annotations"`
	ManagedBy               string                     `json:"managed_by"`
	Settings                map[string]json.RawMessage `json:"settings"`
	ClientMetadata
	EndedSecrets []EndedSecret `json:"ended_secrets,omitempty" level:"3"`

	// Registered says that a program has registered the client over HTTP. With the token of which this is the SHA-256, in hex, it
	// may change and delete it (RFC 7592).
	Registered            bool   `json:"registered,omitempty" level:"3"`
	RegistrationTokenHash string `json:"registration_token_hash,omitempty" level:"3"`

	// LockedFields lists the fields that an operator has changed, sorted. The registration access token cannot change them.
	LockedFields []string `json:"locked_fields,omitempty" level:"4"`

	Applied *Applied `json:"applied,omitempty"`
	Meta
}

// Secret is one client secret, hashed; State is "active" or "retiring".
type Secret struct {
	ID        string `json:"id"`
	State     string `json:"state"`
	Hint      string `json:"hint"`
	Hash      string `json:"hash"`
	Mark      string `json:"mark,omitempty"` // keyed digest of the secret, by which the leader knows it again
	CreatedAt Time   `json:"created_at"`
	ExpiresAt Time   `json:"expires_at"`
}

// EndedSecret identifies a revoked or expired secret by its mark and its hash. Earlier versions
// stored the hash only if there was no mark.
type EndedSecret struct {
	ID      string `json:"id"`
	Mark    string `json:"mark,omitempty"`
	Hash    string `json:"hash,omitempty"`
	EndedAt Time   `json:"ended_at"`
	EndedBy string `json:"ended_by"` // who revoked or replaced it; empty if it expired
}

// Bounds of a client.
const (
	maxRedirectURIs      = 50
	maxOrigins           = 50
	maxClientScopes      = 200
	maxAudience          = 50
	maxAudienceItem      = 255 // characters
	maxIdentityProviders = 50
	maxClientKeys        = 20
	maxSecrets           = 10 // at most two of them valid; the others have expired and await their removal
	maxEndedSecrets      = 10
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

	// A hash that came with the client: $FORM$ and what the form says, in visible ASCII.
	importedHashPattern = lazy.Regexp(`^\$[a-z0-9-]{1,32}\$[!-~]{1,480}$`)
)

// defaultClient returns a new client with the default of every field.
func defaultClient(tenant, id string) *Client {
	return &Client{
		FormatVersion: FormatVersion, Kind: "client", Tenant: tenant, ClientID: id, Enabled: true,
		Contacts: []string{}, ApplicationType: "web", RedirectURIs: []string{}, PostLogoutRedirectURIs: []string{},
		AllowedCORSOrigins: []string{}, GrantTypes: []string{GrantAuthorizationCode}, ResponseTypes: []string{"code"},
		Scopes: []string{"openid"}, Audience: []string{}, TokenEndpointAuthMethod: AuthSecretBasic, RequirePKCE: true,
		IdentityProviders: []string{}, Secrets: []Secret{},
		Labels: map[string]string{}, Annotations: map[string]string{}, Settings: map[string]json.RawMessage{},
	}
}

// clientDefaults are what null in a patch resets the fields of a client to.
var clientDefaults = defaultClient("", "")

// checkIdentity adds a fault for each member that disagrees with the document's path.
func (c *Client) checkIdentity(ref Ref, fs *faults) {
	checkHeader(c.FormatVersion, c.Kind, ref, fs)
	checkEqual("tenant", c.Tenant, ref.Tenant, fs)
	checkEqual("client_id", c.ClientID, ref.Name, fs)
}

// checkStored checks the whole document, with the fields that only the server sets.
func (c *Client) checkStored(fs *faults) {
	c.checkFields(fs)
	c.checkSecrets(fs)
	if c.RegistrationTokenHash != "" && (!c.Registered || !tokenHashPattern().MatchString(c.RegistrationTokenHash)) {
		fs.add("registration_token_hash", "must be 64 hex digits, of a client that was registered")
	}
	checkUID(c.UID, fs)
	c.Meta.check(fs)
}

// checkFields checks the fields that a request can set.
func (c *Client) checkFields(fs *faults) {
	fs.addErr("tenant", CheckSlug(c.Tenant))
	fs.addErr("client_id", CheckClientID(c.ClientID))
	checkText("client_name", c.ClientName, maxTitle, fs)
	checkText("description", c.Description, maxDescription, fs)

	fs.addErr("client_uri", checkPageURI(c.ClientURI))
	fs.addErr("logo_uri", checkPageURI(c.LogoURI))
	fs.addErr("tos_uri", checkPageURI(c.TosURI))
	fs.addErr("policy_uri", checkPageURI(c.PolicyURI))

	checkList("contacts", c.Contacts, maxContacts, fs, lengthCheck(maxContact))
	checkOneOf("application_type", c.ApplicationType, applicationTypes, fs)

	redirect := func(s string) error { return CheckRedirectURI(c.ApplicationType, s) }
	checkList("redirect_uris", c.RedirectURIs, maxRedirectURIs, fs, redirect)
	checkList("post_logout_redirect_uris", c.PostLogoutRedirectURIs, maxRedirectURIs, fs, func(s string) error {
		if rest, plain := strings.CutPrefix(s, "http://"); plain && c.TokenEndpointAuthMethod != AuthNone {
			s = "https://" + rest // OpenID Connect RP-Initiated Logout 1.0 section 3.1
		}
		return redirect(s)
	})
	checkList("allowed_cors_origins", c.AllowedCORSOrigins, maxOrigins, fs, checkOrigin)

	c.checkGrants(fs)
	checkList("scopes", c.Scopes, maxClientScopes, fs, CheckScopeName)
	if !slices.IsSorted(c.Scopes) {
		fs.add("scopes", "must be sorted")
	}
	checkList("audience", c.Audience, maxAudience, fs, func(s string) error {
		if strings.ContainsAny(s, " \t") {
			return errors.New("must not have a space")
		}
		return lengthCheck(maxAudienceItem)(s)
	})

	c.checkAuthentication(fs)
	for _, d := range []struct {
		path string
		d    Duration
	}{{"access_token_ttl", c.AccessTokenTTL}, {"id_token_ttl", c.IDTokenTTL}, {"refresh_token_ttl", c.RefreshTokenTTL}} {
		if d.d < 0 {
			fs.add(d.path, `must be longer than zero, or "" for the tenant's`)
		}
	}

	checkList("identity_providers", c.IdentityProviders, maxIdentityProviders, fs, func(s string) error {
		if !providerPattern().MatchString(s) {
			return fmt.Errorf(`%s must be 1 to 128 of A-Z, a-z, 0-9, ".", "_", ":" and "-", the first a letter or digit`, quote(s))
		}
		return nil
	})
	checkLabelsAndAnnotations(c.Labels, c.Annotations, fs)
	checkText("managed_by", c.ManagedBy, maxManagedBy, fs)
	c.ClientMetadata.check(c.Scopes, fs)
	c.Applied.check(fs)
}

// checkGrants checks grant and response types against the table of RFC 7591 section
// 2.1: "code" and authorization_code need each other. The other response types belong
// to the implicit grant, which is not supported.
func (c *Client) checkGrants(fs *faults) {
	checkList("grant_types", c.GrantTypes, len(grantTypes), fs, checkGrant)
	checkList("response_types", c.ResponseTypes, len(responseTypes), fs, choiceCheck(responseTypes))

	grant := contains(c.GrantTypes, GrantAuthorizationCode)
	response := contains(c.ResponseTypes, "code")
	switch {
	case grant && !response:
		fs.add("response_types", `must have "code", which grant_types with "authorization_code" needs`)
	case response && !grant:
		fs.add("grant_types", `must have "authorization_code", which response_types with "code" needs`)
	}

	if grant && len(c.RedirectURIs) == 0 {
		fs.add("redirect_uris", `must have at least one, which grant_types with "authorization_code" needs`)
	}
}

// checkAuthentication checks the authentication method against the client's keys, grant
// types and PKCE.
func (c *Client) checkAuthentication(fs *faults) {
	method := c.TokenEndpointAuthMethod
	keys := len(c.JWKS) > 0 && string(c.JWKS) != "null"

	checkOneOf("token_endpoint_auth_method", method, authMethods, fs)
	fs.addErr("jwks_uri", checkPageURI(c.JWKSURI))
	if keys {
		checkClientJWKS(c.JWKS, fs)
	}

	switch {
	case keys && c.JWKSURI != "": // RFC 7591 section 2
		fs.add("jwks", "cannot be given together with jwks_uri")
	case (method == AuthPrivateKeyJWT || method == AuthSelfSignedTLS) && !keys && c.JWKSURI == "":
		fs.add("token_endpoint_auth_method", "%s needs jwks or jwks_uri (RFC 7591 section 2)", method)
	case method == AuthTLS && !c.hasTLSSubject():
		fs.add("token_endpoint_auth_method", "%s needs the subject of the certificate, such as tls_client_auth_subject_dn", method)
	}

	if method == AuthNone {
		if contains(c.GrantTypes, GrantClientCredentials) { // RFC 6749 section 4.4
			fs.add("token_endpoint_auth_method", `cannot be "none" with the grant type client_credentials`)
		}
		if uri := c.BackchannelLogoutURI; strings.HasPrefix(uri, "http://") && checkPageURI(uri) != nil { // Back-Channel Logout 1.0 section 2.2
			fs.add("backchannel_logout_uri", `must be https with the token_endpoint_auth_method "none"`)
		}
		if !c.RequirePKCE { // RFC 9700 section 2.1.1
			fs.add("require_pkce", `cannot be false with the token_endpoint_auth_method "none"`)
		}
	}
}

// checkSecrets checks the form of the hashed secrets, and that at most one of them is
// active.
func (c *Client) checkSecrets(fs *faults) {
	if len(c.Secrets) > maxSecrets {
		fs.add("secrets", "has %d secrets; at most %d are allowed", len(c.Secrets), maxSecrets)
		return
	}

	active := 0
	seen := map[string]bool{}
	for i := range c.Secrets {
		s := &c.Secrets[i]
		at := fmt.Sprintf("secrets[%d]", i)
		if !secretIDPattern().MatchString(s.ID) || seen[s.ID] {
			fs.add(at+".id", `must be "s" and a number, and not the id of an earlier secret`)
		}
		seen[s.ID] = true
		checkOneOf(at+".state", s.State, secretStates, fs)
		checkText(at+".hint", s.Hint, maxHint, fs)
		if !validSecretHash(s.Hash) && !importedHashPattern().MatchString(s.Hash) {
			fs.add(at+".hash", "must be sha256$<salt>$<digest> or a hash such as $argon2id$...")
		}
		if mark, ok := decodeBase64URL(s.Mark); s.Mark != "" && (!ok || len(mark) != secretMarkBytes) {
			fs.add(at+".mark", "must be %d bytes in base64url without padding", secretMarkBytes)
		}
		if s.State == SecretActive {
			active++
		} else if s.ExpiresAt == 0 {
			fs.add(at+".expires_at", "is needed by a retiring secret")
		}
	}

	if len(c.EndedSecrets) > maxEndedSecrets {
		fs.add("ended_secrets", "has %d secrets; at most %d are allowed", len(c.EndedSecrets), maxEndedSecrets)
	}
	if active > 1 {
		fs.add("secrets", "has %d active secrets; at most one is allowed", active)
	}
}

// CheckSecretHash returns why a hash cannot be brought along from elsewhere: pkg/reader could
// not check a secret with it.
func CheckSecretHash(hash string) error {
	if err := secrethash.Check(hash); err != nil {
		return Errorf(CodeInvalid, "the hash of the secret %v", err)
	}
	return nil
}

// validSecretHash reports whether s is a hash that cpctl stores: sha256$ with a salt of
// 16 bytes and a digest of 32, both base64url, or the PHC string of argon2id.
func validSecretHash(s string) bool {
	m := secretHashPattern().FindStringSubmatch(s)
	if m == nil {
		return argonHashPattern().MatchString(s)
	}
	_, salt := decodeBase64URL(m[1])
	_, digest := decodeBase64URL(m[2])
	return salt && digest
}

// CheckClientPolicy checks a client against the policy of its tenant. Grant types and
// the authentication method must be allowed there, PKCE required if the tenant requires
// it, and no token lifetime longer than the tenant's, because a token must not outlive
// its key. The error is an *Error of CodeInvalid that lists every fault.
func CheckClientPolicy(c *Client, t *Tenant) error {
	var fs faults
	op := &t.OAuthPolicy
	tp := &t.TokenPolicy

	for i, g := range c.GrantTypes {
		if !contains(op.GrantTypesAllowed, g) {
			fs.add(fmt.Sprintf("grant_types[%d]", i), "%s is not in the tenant's oauth_policy.grant_types_allowed (%s)", quote(g), strings.Join(op.GrantTypesAllowed, ", "))
		}
	}

	if m := c.TokenEndpointAuthMethod; !contains(op.TokenEndpointAuthMethodsAllowed, m) {
		fs.add("token_endpoint_auth_method", "%s is not in the tenant's oauth_policy.token_endpoint_auth_methods_allowed (%s)", quote(m), strings.Join(op.TokenEndpointAuthMethodsAllowed, ", "))
	}
	if op.RequirePKCE && !c.RequirePKCE {
		fs.add("require_pkce", "cannot be false: the tenant's oauth_policy.require_pkce is true")
	}
	for _, d := range []struct {
		path, name string
		d, most    Duration
	}{
		{"access_token_ttl", "max_access_token_ttl", c.AccessTokenTTL, tp.MaxAccessTokenTTL},
		{"id_token_ttl", longestName("id_token_ttl", tp.MaxIDTokenTTL), c.IDTokenTTL, tp.longestIDToken()},
		{"refresh_token_ttl", longestName("refresh_token_ttl", tp.MaxRefreshTokenTTL), c.RefreshTokenTTL, tp.longestRefreshToken()},
	} {
		if d.d > d.most {
			fs.add(d.path, "%s is more than the tenant's token_policy.%s (%s); %s or less would do", d.d, d.name, d.most, d.most)
		}
	}

	return fs.refusal(Ref{"client", c.Tenant, c.ClientID}.String())
}

// longestName returns the member of a token policy that bounds a lifetime: the maximum if
// the policy has one.
func longestName(name string, longest Duration) string {
	if longest != 0 {
		return "max_" + name
	}
	return name
}
