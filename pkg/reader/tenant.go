package reader

import (
	"cmp"
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"slices"
)

// Tenant holds the fields of a tenant that an authorization server needs. Raw is the complete JSON
// document.
type Tenant struct {
	head

	Slug            string                     `json:"slug"`
	UID             string                     `json:"uid"` // changes if the tenant is deleted and created again
	DisplayName     string                     `json:"display_name"`
	State           string                     `json:"state"` // active, suspended
	Issuer          string                     `json:"issuer"`
	DefaultLanguage string                     `json:"default_language"`
	TokenPolicy     TokenPolicy                `json:"token_policy"`
	OAuthPolicy     OAuthPolicy                `json:"oauth_policy"`
	KeyPolicy       KeyPolicy                  `json:"key_policy"`
	Labels          map[string]string          `json:"labels"`
	Settings        map[string]json.RawMessage `json:"settings"`
	Revision        uint64                     `json:"revision"`
	Raw             json.RawMessage            `json:"-"`

	// LogoURI is the URL of the tenant's logo, and SupportURI a URL or mailto: URI at which users can
	// get help. Both may be empty.
	LogoURI    string `json:"logo_uri"`
	SupportURI string `json:"support_uri"`

	// MoreKeyAlgs lists the signing algorithms in addition to KeyPolicy.Alg.
	MoreKeyAlgs []string `json:"more_key_algs"`

	// Endpoints holds the URLs that nodes publish in the tenant's metadata, and ServerMetadata the
	// fields that extend and override that metadata.
	Endpoints      Endpoints                  `json:"endpoints"`
	ServerMetadata map[string]json.RawMessage `json:"server_metadata"`

	// Registration is "open", "token", or "" if clients cannot register themselves.
	Registration string `json:"registration"`

	// RegistrationScopes and Resources limit self-registered clients, and clients that are defined by
	// a Client ID Metadata Document.
	RegistrationScopes []string   `json:"registration_scopes"`
	Resources          []Resource `json:"resources"`

	// ClientMetadataHosts lists the lowercase host names, without ports, whose Client ID Metadata
	// Documents are trusted. The item "*" allows all hosts.
	ClientMetadataHosts []string `json:"client_metadata_hosts"`

	// Login says who may log in. It is nil if the tenant has no such field. cpctl-provider enforces it;
	// a server with its own users may ignore it.
	Login *Login `json:"login"`

	// Gated is set if the tenant's access tokens should have the claim that package gate needs.
	Gated bool `json:"gated"`
}

// Login selects the users of a company's SSO who may log in to a tenant.
//
// A server that enforces it must refuse people, but not services, unless it implements everything in
// Requires. That includes code that was written for version 0.5.0 of this package: [View.Tenant] always
// fills in Upstream, so such code would admit people in spite of Restrict and Revocations.
type Login struct {
	// Upstream is the name of an OpenID provider in the authorization server's own configuration.
	Upstream string `json:"upstream"`

	// A user must match a rule in Allow and no rule in Deny. A rule maps claim names to values, and
	// matches if all its claims do.
	Allow []map[string]string `json:"allow"`
	Deny  []map[string]string `json:"deny"`

	// MaxSession is how long a login and its refresh tokens last. Zero means 12 hours.
	MaxSession Duration `json:"max_session"`

	// Restrict narrows what Allow and Deny grant.
	Restrict []Restriction `json:"restrict"`

	// SubjectPrefix replaces Upstream and "|" in the subjects of users, unless it is nil. See [Login.Subject].
	SubjectPrefix *string `json:"subject_prefix"`

	// Revocations holds the tenant's session_revocations.
	Revocations []SessionRevocation `json:"-"`

	// Requires lists the features that a server must implement, such as [FeatureRestrict]. Later
	// versions may add others. A field of a restriction that this package does not know is listed as
	// "restrict.NAME".
	Requires []string `json:"requires"`
}

// Features in [Login.Requires].
const (
	FeatureRestrict           = "restrict"
	FeatureSessionRevocations = "session_revocations"
	FeatureSubjectPrefix      = "subject_prefix"
)

// Subject returns the subject in the tokens of the user who has the given ID at the upstream.
func (l *Login) Subject(id string) string {
	if l.SubjectPrefix != nil {
		return *l.SubjectPrefix + id
	}
	return l.Upstream + "|" + id
}

// Restriction limits a client, a scope or a resource to the users who match a rule in Allow. Exactly one
// of the three is set. An empty Allow means nobody.
type Restriction struct {
	Client   string              `json:"client"`
	Scope    string              `json:"scope"`
	Resource string              `json:"resource"`
	Allow    []map[string]string `json:"allow"`
}

// SessionRevocation ends the sessions of the users who match Claims, or of all users if it has none. A
// session that starts later stores the ID, and is not affected.
type SessionRevocation struct {
	ID     string            `json:"id"`
	Claims map[string]string `json:"claims"`
}

// complete fills in the parts of a login that the published tenant has elsewhere, or in another form.
func (l *Login) complete(tenant []byte) error {
	var published struct {
		Login struct {
			GuardedUpstream string                       `json:"guarded_upstream"`
			Restrict        []map[string]json.RawMessage `json:"restrict"`
		} `json:"login"`
		Revocations []SessionRevocation `json:"session_revocations"`
	}
	if err := json.Unmarshal(tenant, &published); err != nil {
		return err
	}

	l.Upstream = cmp.Or(l.Upstream, published.Login.GuardedUpstream)
	l.Revocations = published.Revocations
	for _, fields := range published.Login.Restrict {
		for _, name := range slices.Sorted(maps.Keys(fields)) {
			if !slices.Contains([]string{"client", "scope", "resource", "allow"}, name) {
				l.Requires = append(l.Requires, FeatureRestrict+"."+name)
			}
		}
	}
	return nil
}

// Resource is a protected resource (RFC 8707).
type Resource struct {
	URI string `json:"uri"`

	// IntrospectionClient is the ID of the client that may introspect tokens for the resource, or "".
	IntrospectionClient string `json:"introspection_client"`
}

// Endpoints holds the URLs of the tenant's authorization server (RFC 8414 section 2).
type Endpoints struct {
	Authorization              string `json:"authorization_endpoint"`
	Token                      string `json:"token_endpoint"`
	Userinfo                   string `json:"userinfo_endpoint"`
	Revocation                 string `json:"revocation_endpoint"`
	Introspection              string `json:"introspection_endpoint"`
	EndSession                 string `json:"end_session_endpoint"`
	PushedAuthorizationRequest string `json:"pushed_authorization_request_endpoint"`
	DeviceAuthorization        string `json:"device_authorization_endpoint"`
}

// TokenPolicy holds the default token lifetimes for clients that do not set their own.
type TokenPolicy struct {
	AccessTokenTTL    Duration `json:"access_token_ttl"`
	IDTokenTTL        Duration `json:"id_token_ttl"`
	RefreshTokenTTL   Duration `json:"refresh_token_ttl"`
	MaxAccessTokenTTL Duration `json:"max_access_token_ttl"`

	// RefreshTokenIdleTTL is how long a refresh token may stay unused. Zero means no limit.
	RefreshTokenIdleTTL Duration `json:"refresh_token_idle_ttl"`
}

// OAuthPolicy restricts the tenant's clients. All existing clients comply with it.
type OAuthPolicy struct {
	GrantTypesAllowed               []string `json:"grant_types_allowed"`
	TokenEndpointAuthMethodsAllowed []string `json:"token_endpoint_auth_methods_allowed"`
	RequirePKCE                     bool     `json:"require_pkce"`
}

// KeyPolicy holds the key rotation settings that an authorization server needs.
type KeyPolicy struct {
	Alg        string   `json:"alg"`
	JWKSMaxAge Duration `json:"jwks_max_age"` // Cache-Control max-age for the JWKS
}

// Tenant returns a tenant.
func (v *View) Tenant(slug string) (*Tenant, error) {
	if !isSlug(slug) {
		return nil, notFound("tenant", slug)
	}
	path := "tenants/" + slug + "/tenant.json"
	t, raw, err := readDocument(v, path, "tenant", slug, func(t *Tenant) bool { return t.Slug == slug })
	if err != nil {
		return nil, err
	}
	t.Raw = raw
	if t.Login != nil {
		if err := t.Login.complete(raw); err != nil {
			return nil, damaged(path, "cannot be decoded (%v)", err)
		}
	}
	return t, nil
}

// Tenants returns the sorted slugs of all tenants.
func (v *View) Tenants() ([]string, error) {
	slugs, err := v.list("tenants", func(name string) (string, bool) { return name, isSlug(name) })
	if errors.Is(err, fs.ErrNotExist) {
		return []string{}, nil
	}
	return slugs, err
}
