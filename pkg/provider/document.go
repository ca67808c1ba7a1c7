package provider

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"unicode"

	"github.com/cpctl/cpctl/internal/login/loginrules"
	"github.com/cpctl/cpctl/pkg/provider/internal/oauth"
	"github.com/cpctl/cpctl/pkg/reader"
)

// Limits on a Client ID Metadata Document.
const (
	maxDocumentSize = 16 << 10 // bytes
	maxURLLength    = 2048
	maxNameLength   = 200 // characters; longer names are truncated
)

// documentUIDPrefix starts the UID of a client that comes from a document, and that no node knows.
const documentUIDPrefix = "document:"

func (c client) isDocument() bool { return strings.HasPrefix(c.UID, documentUIDPrefix) }

// errUnknownClient is the reason of an invalid_client that a new registration would fix.
var errUnknownClient = errors.New("unknown client")

var errNoDocument = oauth.InvalidClient.Describe("the client's metadata document is missing or invalid")

// documentClient returns the client whose ID is the URL of a Client ID Metadata Document
// (draft-ietf-oauth-client-id-metadata-document), restricted by the tenant's current settings.
func (p *Provider) documentClient(ctx context.Context, id string) (client, error) {
	t := tenantOf(ctx)
	switch {
	case t.State != "active":
		return client{}, errSuspended
	case !isHTTPS(id):
		return client{}, because(oauth.InvalidClient, "%w", errUnknownClient)
	case !trustsDocument(t, id):
		return client{}, because(oauth.InvalidClient,
			"unknown client, and not a metadata document on one of the tenant's client_metadata_hosts")
	}
	cached, err := p.documents.get(ctx, t.UID, id, nil)
	if errors.Is(err, errTemporary) {
		note(ctx, Event{ClientFault: true})
		return client{}, because(errUnavailable, "cannot fetch the client's metadata document: %v", err)
	}
	if err != nil {
		return client{}, because(errNoDocument, "cannot use the client's metadata document: %v", err)
	}

	doc := *cached.Client // all tenants share the cached document
	doc.Tenant, doc.Scopes = t.Slug, t.RegistrationScopes
	doc.GrantTypes = intersect(doc.GrantTypes, t.OAuthPolicy.GrantTypesAllowed)
	methods := cached.authMethods(t.OAuthPolicy.TokenEndpointAuthMethodsAllowed)
	if len(methods) == 0 {
		p.warned.once(ctx, client{Client: &doc, tenant: t}, "token_endpoint_auth_method",
			"rejecting a client that violates the tenant's oauth_policy")
		return client{}, oauth.InvalidClient.Describe("the client's token_endpoint_auth_method is not allowed")
	}
	doc.TokenEndpointAuthMethod = methods[0]
	return client{Client: &doc, tenant: t, documentMethods: methods}, nil
}

// document is a parsed Client ID Metadata Document.
type document struct {
	*reader.Client // has no tenant

	// listedMethods are those of token_endpoint_auth_methods_supported that are also in supportedDocumentMethods.
	listedMethods []string
}

// supportedDocumentMethods are the authentication methods that need no shared secret. The method none comes
// first, because a client that may omit its assertion must be treated as a public client.
var supportedDocumentMethods = []string{string(oauth.AuthMethodNone), string(oauth.AuthMethodPrivateKeyJWT)}

// authMethods returns the methods with which the client may authenticate at a tenant that allows the given ones.
// A usable token_endpoint_auth_method takes precedence over the list.
func (d *document) authMethods(allowed []string) []string {
	single := intersect([]string{d.TokenEndpointAuthMethod}, intersect(supportedDocumentMethods, allowed))
	listed := intersect(d.listedMethods, allowed)
	hasKeys := d.JWKSURI != "" || (len(d.JWKS) > 0 && string(d.JWKS) != "null")
	cannotSign := d.TokenEndpointAuthMethod == string(oauth.AuthMethodPrivateKeyJWT) && !hasKeys
	if len(single) == 0 || (cannotSign && len(listed) > 0) {
		return listed
	}
	return single
}

// trustsDocument reports whether id is a valid document URL on a host that the tenant trusts.
func trustsDocument(t *reader.Tenant, id string) bool {
	if len(t.ClientMetadataHosts) == 0 || !isHTTPS(id) {
		return false
	}
	u, _ := url.Parse(id)
	segments := strings.Split(u.Path, "/")
	hasPath := u.Path != "" && u.Path != "/"
	hasDotSegment := slices.Contains(segments, ".") || slices.Contains(segments, "..")
	if !hasPath || hasDotSegment {
		return false
	}
	return loginrules.TrustsHost(t, u.Hostname())
}

// parseURI returns an absolute ASCII URI that has no credentials and no fragment, or else nil.
func parseURI(uri string) *url.URL {
	isForbidden := func(r rune) bool {
		isVisibleASCII := r > ' ' && r <= '~'
		return !isVisibleASCII || r == '#' || r == '\\'
	}
	if len(uri) > maxURLLength || strings.ContainsFunc(uri, isForbidden) {
		return nil
	}
	u, err := url.Parse(uri)
	if err != nil {
		return nil
	}
	if !u.IsAbs() || u.User != nil {
		return nil
	}
	return u
}

func isHTTPS(uri string) bool {
	u := parseURI(uri)
	return u != nil && u.Scheme == "https" && u.Hostname() != ""
}

// documentFields are the fields that a document may set, in addition to those that
// [reader.Client.Requirements] reports. All others are ignored, so that a document cannot make its
// client first-party or choose its own scopes, audience and lifetimes.
var documentFields = []string{
	"client_id", "client_name", "client_uri", "logo_uri", "policy_uri", "tos_uri",
	"redirect_uris", "post_logout_redirect_uris", "grant_types", "response_modes",
	"token_endpoint_auth_method", "token_endpoint_auth_signing_alg", "jwks", "jwks_uri",
	"id_token_signed_response_alg", "default_max_age", "default_acr_values", "require_auth_time",
}

// parseDocument parses the document that was fetched from address.
func parseDocument(address string, text []byte) (*document, error) {
	c, err := decodeDocument(text)
	if err != nil {
		return nil, err
	}
	switch {
	case c.ClientID != address:
		return nil, errors.New("client_id is not the document's URL")
	case len(c.authMethods(supportedDocumentMethods)) == 0:
		return nil, errors.New("token_endpoint_auth_method must be none or private_key_jwt, " +
			"or token_endpoint_auth_methods_supported must be a list with one of them")
	case c.JWKSURI != "" && !isHTTPS(c.JWKSURI):
		return nil, errors.New("jwks_uri must be an https URL")
	case c.DefaultMaxAge != nil && *c.DefaultMaxAge < 0:
		return nil, errors.New("default_max_age must not be negative")
	}

	c.UID = documentUIDPrefix + hash(address)
	c.Enabled, c.Registered, c.RequirePKCE = true, true, true
	c.ResponseTypes = []string{string(oauth.ResponseTypeCode)}
	if len(c.GrantTypes) == 0 {
		c.GrantTypes = []string{string(oauth.GrantTypeCode)}
	}
	// Without client_credentials, which would give tokens to anyone who can publish a document.
	c.GrantTypes = intersect(c.GrantTypes, []string{
		string(oauth.GrantTypeCode), string(oauth.GrantTypeRefreshToken), string(oauth.GrantTypeDeviceCode),
	})

	// Every client counts as native, so that it may use custom schemes and any loopback port.
	c.ApplicationType = "native"
	c.RedirectURIs = slices.DeleteFunc(c.RedirectURIs, isUnsafeRedirect)
	c.PostLogoutRedirectURIs = slices.DeleteFunc(c.PostLogoutRedirectURIs, isUnsafeRedirect)
	for _, uri := range c.RedirectURIs {
		if u := parseURI(uri); u.Scheme == "https" || u.Scheme == "http" {
			c.AllowedCORSOrigins = append(c.AllowedCORSOrigins, u.Scheme+"://"+strings.ToLower(u.Host))
		}
	}

	c.ClientName = displayName(c.ClientName)
	for _, link := range []*string{&c.ClientURI, &c.LogoURI, &c.PolicyURI, &c.TOSURI} {
		if withoutFragment, _, _ := strings.Cut(*link, "#"); !isHTTPS(withoutFragment) {
			*link = ""
		}
	}
	return c, nil
}

// decodeDocument decodes a document's documentFields, requirements and authentication methods.
func decodeDocument(text []byte) (*document, error) {
	var all map[string]json.RawMessage
	if err := json.Unmarshal(text, &all); err != nil {
		return nil, fmt.Errorf("the document is not a JSON object: %w", err)
	}
	if _, ok := all["client_secret"]; ok {
		return nil, errors.New("the document must not contain client_secret")
	}

	// Decode each field separately, so that an ignored field cannot cause an error.
	decodeField := func(name string, into *reader.Client) error {
		field, err := json.Marshal(map[string]json.RawMessage{name: all[name]})
		return cmp.Or(err, json.Unmarshal(field, into))
	}
	var unfiltered reader.Client
	for name := range all {
		decodeField(name, &unfiltered)
	}
	names := slices.Clone(documentFields)
	for _, required := range unfiltered.Requirements() {
		names = append(names, required.Field)
	}

	c := &reader.Client{}
	for _, name := range names {
		if all[name] == nil {
			continue
		}
		if err := decodeField(name, c); err != nil {
			return nil, fmt.Errorf("invalid %s: %w", name, err)
		}
	}

	var listed []string
	switch list := all["token_endpoint_auth_methods_supported"]; {
	case list == nil, string(list) == "null":
		c.TokenEndpointAuthMethod = cmp.Or(c.TokenEndpointAuthMethod, string(oauth.AuthMethodNone))
	case json.Unmarshal(list, &listed) != nil:
		listed = nil // a malformed list allows nothing, but token_endpoint_auth_method may still be usable
	}
	return &document{Client: c, listedMethods: intersect(supportedDocumentMethods, listed)}, nil
}

// isUnsafeRedirect reports whether a document's redirect URI must be ignored.
func isUnsafeRedirect(uri string) bool {
	u := parseURI(uri)
	switch {
	case u == nil:
		return true
	case u.Scheme == "https":
		return u.Hostname() == ""
	case u.Scheme == "http":
		return !slices.Contains([]string{"127.0.0.1", "::1", "localhost"}, u.Hostname())
	}
	return !reader.IsAppScheme(u.Scheme)
}

// displayName truncates a name, and removes the characters that could hide or reorder text around it.
func displayName(name string) string {
	visible := slices.DeleteFunc([]rune(name), func(r rune) bool { return !unicode.IsGraphic(r) })
	return strings.TrimSpace(string(visible[:min(len(visible), maxNameLength)]))
}
