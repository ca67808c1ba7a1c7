package reader

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/cpctl/cpctl/internal/base/claims"
)

// Client holds the fields of an OAuth 2.0 or OpenID Connect client that an authorization server
// needs. Field names follow RFC 7591. Raw is the complete JSON document.
type Client struct {
	head

	Tenant                  string                     `json:"tenant"`
	ClientID                string                     `json:"client_id"`
	UID                     string                     `json:"uid"` // changes if the client is deleted and created again
	ClientName              string                     `json:"client_name"`
	Enabled                 bool                       `json:"enabled"`
	FirstParty              bool                       `json:"first_party"`
	ApplicationType         string                     `json:"application_type"` // "web" or "native"
	RedirectURIs            []string                   `json:"redirect_uris"`
	PostLogoutRedirectURIs  []string                   `json:"post_logout_redirect_uris"`
	AllowedCORSOrigins      []string                   `json:"allowed_cors_origins"`
	GrantTypes              []string                   `json:"grant_types"`
	ResponseTypes           []string                   `json:"response_types"`
	Scopes                  []string                   `json:"scopes"`
	Audience                []string                   `json:"audience"`
	TokenEndpointAuthMethod string                     `json:"token_endpoint_auth_method"` // "none" for a public client
	JWKSURI                 string                     `json:"jwks_uri"`
	JWKS                    json.RawMessage            `json:"jwks"` // the client's public keys, or null
	RequirePKCE             bool                       `json:"require_pkce"`
	AccessTokenTTL          Duration                   `json:"access_token_ttl"` // a zero TTL means the tenant's default; see [Client.Lifetimes]
	IDTokenTTL              Duration                   `json:"id_token_ttl"`
	RefreshTokenTTL         Duration                   `json:"refresh_token_ttl"`
	RefreshTokenIdleTTL     Duration                   `json:"refresh_token_idle_ttl"` // see [Client.RefreshIdleLifetime]
	IdentityProviders       []string                   `json:"identity_providers"`
	Secrets                 []Secret                   `json:"secrets"`
	EndedSecrets            []EndedSecret              `json:"ended_secrets"` // the most recent ones, newest first
	Labels                  map[string]string          `json:"labels"`
	Settings                map[string]json.RawMessage `json:"settings"`

	// Information for the consent page.
	ClientURI string            `json:"client_uri"`
	LogoURI   string            `json:"logo_uri"`
	PolicyURI string            `json:"policy_uri"`
	TOSURI    string            `json:"tos_uri"`
	Localized map[string]string `json:"localized"` // translated names and URLs, with keys such as client_name#ja

	// Registered reports whether the client was created through dynamic client registration. Such
	// clients are unverified, and a consent page should say so.
	Registered bool `json:"registered"`

	// LockedFields lists the fields of a self-registered client that an operator has set.
	LockedFields []string `json:"locked_fields"`

	// Applied is not empty if a manifest manages the client.
	Applied json.RawMessage `json:"applied"`

	// Workload is set if the client authenticates with a JWT from its platform instead of its own.
	Workload *Workload `json:"workload"`

	DefaultScopes     []string `json:"default_scopes"`      // granted when a request specifies no scope
	AccessTokenFormat string   `json:"access_token_format"` // jwt or opaque; "" for the server's default
	SubjectType       string   `json:"subject_type"`        // public or pairwise; "" for public

	BackchannelLogoutURI              string `json:"backchannel_logout_uri"`
	BackchannelLogoutSessionRequired  bool   `json:"backchannel_logout_session_required"`
	FrontchannelLogoutURI             string `json:"frontchannel_logout_uri"`
	FrontchannelLogoutSessionRequired bool   `json:"frontchannel_logout_session_required"`

	IDTokenSignedResponseAlg    string   `json:"id_token_signed_response_alg"`
	TokenEndpointAuthSigningAlg string   `json:"token_endpoint_auth_signing_alg"`
	DefaultMaxAge               *int     `json:"default_max_age"` // seconds; 0 requires a new login every time
	RequireAuthTime             bool     `json:"require_auth_time"`
	DefaultACRValues            []string `json:"default_acr_values"`
	ResponseModes               []string `json:"response_modes"` // modes that the client may request; empty allows all

	// Features that a server must implement or reject; see [Client.Requirements].
	SectorIdentifierURI                   string `json:"sector_identifier_uri"`
	DPoPBoundAccessTokens                 bool   `json:"dpop_bound_access_tokens"`
	TLSClientCertificateBoundAccessTokens bool   `json:"tls_client_certificate_bound_access_tokens"`
	TLSClientAuthSubjectDN                string `json:"tls_client_auth_subject_dn"`
	TLSClientAuthSANDNS                   string `json:"tls_client_auth_san_dns"`
	TLSClientAuthSANURI                   string `json:"tls_client_auth_san_uri"`
	TLSClientAuthSANIP                    string `json:"tls_client_auth_san_ip"`
	TLSClientAuthSANEmail                 string `json:"tls_client_auth_san_email"`
	RequirePushedAuthorizationRequests    bool   `json:"require_pushed_authorization_requests"`
	RequireSignedRequestObject            bool   `json:"require_signed_request_object"`
	RequestObjectSigningAlg               string `json:"request_object_signing_alg"`
	RequestObjectEncryptionAlg            string `json:"request_object_encryption_alg"`
	RequestObjectEncryptionEnc            string `json:"request_object_encryption_enc"`
	IDTokenEncryptedResponseAlg           string `json:"id_token_encrypted_response_alg"`
	IDTokenEncryptedResponseEnc           string `json:"id_token_encrypted_response_enc"`
	UserinfoSignedResponseAlg             string `json:"userinfo_signed_response_alg"`
	UserinfoEncryptedResponseAlg          string `json:"userinfo_encrypted_response_alg"`
	UserinfoEncryptedResponseEnc          string `json:"userinfo_encrypted_response_enc"`
	IntrospectionSignedResponseAlg        string `json:"introspection_signed_response_alg"`
	IntrospectionEncryptedResponseAlg     string `json:"introspection_encrypted_response_alg"`
	IntrospectionEncryptedResponseEnc     string `json:"introspection_encrypted_response_enc"`
	AuthorizationSignedResponseAlg        string `json:"authorization_signed_response_alg"`
	AuthorizationEncryptedResponseAlg     string `json:"authorization_encrypted_response_alg"`
	AuthorizationEncryptedResponseEnc     string `json:"authorization_encrypted_response_enc"`

	// UpdatedBy is the actor who last changed the client.
	UpdatedBy string `json:"updated_by"`

	Revision uint64          `json:"revision"`
	Raw      json.RawMessage `json:"-"`
}

// Secret is a hashed client secret. See [Client.CheckSecret].
type Secret struct {
	ID        string    `json:"id"`
	State     string    `json:"state"` // "active" or "retiring"
	Hash      string    `json:"hash"`
	CreatedAt time.Time `json:"created_at"`
	ExpiresAt time.Time `json:"expires_at"` // zero if it does not expire

	// remembered holds a digest of the secret that last matched a slow hash. It is nil for a fast hash,
	// and for a Secret that was not read from the files.
	remembered *atomic.Pointer[secretDigest]
}

// EndedSecret is a secret that has expired or been revoked.
type EndedSecret struct {
	ID      string    `json:"id"`
	EndedAt time.Time `json:"ended_at"`
	EndedBy string    `json:"ended_by"` // who revoked it; empty if it expired
}

// Client returns a client.
func (v *View) Client(tenant, id string) (*Client, error) {
	name := tenant + "/" + id
	if !isSlug(tenant) || !isName(id) {
		return nil, notFound("client", name)
	}

	c, raw, err := readDocument(v, "tenants/"+tenant+"/clients/"+escape(id)+".json", "client", name,
		func(c *Client) bool { return c.Tenant == tenant && c.ClientID == id })
	if err == nil {
		c.Raw = raw
		c.enableRemembering()
	}
	return c, err
}

// Clients returns the sorted IDs of a tenant's clients.
func (v *View) Clients(tenant string) ([]string, error) { return v.listDocuments(tenant, "clients") }

// Lifetimes returns the client's token lifetimes, using the tenant's default for any that is unset.
func (c *Client) Lifetimes(t *Tenant) (access, id, refresh time.Duration) {
	return cmp.Or(c.AccessTokenTTL, t.TokenPolicy.AccessTokenTTL).Std(),
		cmp.Or(c.IDTokenTTL, t.TokenPolicy.IDTokenTTL).Std(),
		cmp.Or(c.RefreshTokenTTL, t.TokenPolicy.RefreshTokenTTL).Std()
}

// EffectiveScopes returns the scopes that the client may be granted. A self-registered client loses
// those that are no longer in the tenant's RegistrationScopes, unless an operator has chosen its scopes
// or taken it over. For a person's tokens, see [Client.LoginScopes]. The caller must not modify the result.
func (c *Client) EffectiveScopes(t *Tenant) []string {
	if !c.choosesScopes() {
		return c.Scopes
	}
	return slices.DeleteFunc(slices.Clone(c.Scopes), func(s string) bool {
		// Only operators set default scopes.
		return !slices.Contains(t.RegistrationScopes, s) && !slices.Contains(c.DefaultScopes, s)
	})
}

// LoginScopes returns the scopes that a person may grant the client. They are its [Client.EffectiveScopes], and
// for a self-registered client also the tenant's other RegistrationScopes, unless an operator has chosen its
// scopes or taken it over. MCP clients register with the scopes that they need first, and request more later.
//
// The function exists reports whether the tenant has a scope. The caller must not modify the result.
func (c *Client) LoginScopes(t *Tenant, exists func(scope string) bool) []string {
	scopes := slices.Clip(c.EffectiveScopes(t))
	// An operator's change locks no field below cluster level 4, or in a confidential client without a
	// registration access token. It may then have set the scopes.
	unrecordedChange := len(c.LockedFields) == 0 && !strings.HasPrefix(c.UpdatedBy, "registrar/")
	if !c.choosesScopes() || unrecordedChange {
		return scopes
	}
	for _, name := range t.RegistrationScopes {
		if !slices.Contains(scopes, name) && exists(name) {
			scopes = append(scopes, name)
		}
	}
	return scopes
}

// choosesScopes reports whether the client is self-registered, and no operator has set its scopes or taken it over.
func (c *Client) choosesScopes() bool {
	rotated := slices.ContainsFunc(c.Secrets, func(s Secret) bool { return s.ID != "s1" })
	takenOver := len(c.Applied) > 0 || c.FirstParty || rotated
	return c.Registered && !takenOver && !slices.Contains(c.LockedFields, "scopes")
}

// RefreshIdleLifetime returns how long a refresh token of the client may stay unused, or 0 if there
// is no limit. The refresh lifetime from [Client.Lifetimes] applies as well, and counts from the login.
func (c *Client) RefreshIdleLifetime(t *Tenant) time.Duration {
	return cmp.Or(c.RefreshTokenIdleTTL, t.TokenPolicy.RefreshTokenIdleTTL).Std()
}

// AllowsRedirect reports whether the client may use uri as its redirect URI. The URI must exactly
// match a registered one (RFC 9700 section 2.1), except that a native application may use any port
// on a loopback address (RFC 8252 section 7.3). The exception also covers localhost, because native
// applications use it in practice.
func (c *Client) AllowsRedirect(uri string) bool {
	return matchesAny(c.RedirectURIs, uri, c.ApplicationType == "native")
}

// AllowsOrigin reports whether a page at origin may call the server on behalf of the client. The
// origin must exactly match one in AllowedCORSOrigins, except that a self-registered native
// application may use any port on a loopback address, because registrations that differ only in that
// port share one client.
func (c *Client) AllowsOrigin(origin string) bool {
	return matchesAny(c.AllowedCORSOrigins, origin, c.Registered && c.ApplicationType == "native")
}

// matchesAny reports whether uri is in the list, optionally ignoring the ports of loopback URIs.
func matchesAny(list []string, uri string, anyLoopbackPort bool) bool {
	for _, registered := range list {
		if uri == registered {
			return true
		}
		if !anyLoopbackPort {
			continue
		}
		for _, host := range []string{"http://127.0.0.1", "http://[::1]", "http://localhost"} {
			registeredRest, registeredOK := withoutPort(registered, host)
			uriRest, uriOK := withoutPort(uri, host)
			if registeredOK && uriOK && registeredRest == uriRest {
				return true
			}
		}
	}

	return false
}

// withoutPort returns the part of uri that follows the host and optional port. ok is false if uri
// has a different host, including one that merely starts with host.
func withoutPort(uri, host string) (rest string, ok bool) {
	rest, ok = strings.CutPrefix(uri, host)
	if port, found := strings.CutPrefix(rest, ":"); found {
		rest = strings.TrimLeft(port, "0123456789")
		if n := len(port) - len(rest); n < 1 || n > 5 {
			return "", false
		}
	}
	hostEnds := rest == "" || rest[0] == '/' || rest[0] == '?'
	return rest, ok && hostEnds
}

// Workload identifies the Kubernetes service account, CI job or similar workload whose JWT a client
// sends as its client_assertion. The client's JWKSURI or JWKS has the platform's keys.
type Workload struct {
	Issuer  string            `json:"issuer"`
	Subject string            `json:"subject"`
	Claims  map[string]string `json:"claims"`

	// Reusable allows a JWT to be used more than once.
	Reusable bool `json:"reusable"`
}

// Matches reports whether the payload of a JWT has the workload's issuer, subject and claims. The caller
// must also verify the signature and the times, and that the tenant's issuer is the only audience.
func (w *Workload) Matches(payload []byte) bool {
	got, err := claims.Parse(payload)
	if err != nil {
		return false
	}
	if got["iss"] != w.Issuer || got["sub"] != w.Subject {
		return false
	}
	for name, want := range w.Claims {
		if !got.Has(name, want) {
			return false
		}
	}
	return true
}
