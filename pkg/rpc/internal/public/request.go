package public

import (
	"crypto/sha256"
	"encoding/base32"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/internal/text"
	"github.com/cpctl/cpctl/pkg/store"
)

// registration is a request to register a client, or to change one.
type registration struct {
	sent   jsonObject
	patch  jsonObject    // the request as a patch to the client document
	client *store.Client // the client that results from the patch
}

// read parses a registration request and validates it like any other client of the tenant. current
// is the client to update, or nil for a new client.
func (h *Handler) read(r *http.Request, img *store.Image, t *store.Tenant, current *store.Client) (*registration, error) {
	// 1. Parse the body.
	body, err := io.ReadAll(r.Body)
	var large *http.MaxBytesError
	switch {
	case errors.As(err, &large):
		return nil, newRefusal(http.StatusRequestEntityTooLarge, "invalid_client_metadata", "the request is too large")
	case err != nil:
		return nil, invalid("the request body is incomplete")
	}
	h.validationSlots <- struct{}{}
	defer func() { <-h.validationSlots }()
	reg := new(registration)
	body, err = text.Decode(body) // a body that comes from a file may have a byte order mark
	if err != nil || json.Unmarshal(body, &reg.sent) != nil || reg.sent == nil {
		return nil, invalid("the request body must be a JSON object")
	}

	// 2. Build the patch.
	reg.patch = patchOf(reg.sent)
	if current != nil {
		reg.patch = replacementPatch(reg.patch, current)
	}
	scopes, err := reg.scopes(img, t)
	if err != nil {
		return nil, err
	}
	reg.patch[scopesName] = encode(scopes)

	// 3. Validate the resulting client.
	id := "new"
	if current != nil {
		id = current.ClientID
	}
	reg.client, err = store.CompleteClient(current, t.Slug, id, encode(reg.patch))
	if err == nil {
		err = store.CheckClientPolicy(reg.client, t)
	}
	if err == nil {
		err = checkFetchedURLs(reg.client)
	}
	return reg, err
}

// scopes returns the requested scopes that self-registered clients are allowed to have. A request
// without a scope field gets all allowed scopes.
func (reg *registration) scopes(img *store.Image, t *store.Tenant) ([]string, error) {
	requested := t.RegistrationScopes
	if raw := reg.sent[scopeName]; raw != nil && string(raw) != "null" {
		var text string
		if json.Unmarshal(raw, &text) != nil {
			return nil, invalid("scope: must be a string")
		}
		requested = strings.Fields(text)
	}

	scopes := []string{}
	for _, scope := range requested {
		allowed := slices.Contains(t.RegistrationScopes, scope) && img.Get(store.ScopePath(t.Slug, scope)) != nil
		if allowed && !slices.Contains(scopes, scope) {
			scopes = append(scopes, scope)
		}
	}
	return scopes, nil
}

// checkFetchedURLs rejects http URLs in the fields that an authorization server sends requests to.
// Operators may use such URLs, but an anonymous caller could use one to make the server connect to
// a local port (SSRF).
func checkFetchedURLs(c *store.Client) error {
	for _, called := range []struct {
		name string
		uris []string
	}{
		{"jwks_uri", []string{c.JWKSURI}},
		{"sector_identifier_uri", []string{c.SectorIdentifierURI}},
		{"request_uris", c.RequestURIs},
		{"backchannel_logout_uri", []string{c.BackchannelLogoutURI}},
		{"backchannel_client_notification_endpoint", []string{c.BackchannelClientNotificationEndpoint}},
	} {
		if slices.ContainsFunc(called.uris, func(uri string) bool { return strings.HasPrefix(uri, "http:") }) {
			return invalid(called.name + ": must use https")
		}
	}
	return nil
}

// text returns the value of a string field, or "" if the field is missing or not a string.
func (reg *registration) text(name string) (text string) {
	_ = json.Unmarshal(reg.sent[name], &text) // leaves text empty on error
	return text
}

// stripLoopbackPorts removes the ports from a native app's loopback redirect URIs. Such an app
// picks a new port on every start, and authorization servers accept any port (RFC 8252 section
// 7.3). A client with a loopback URI is treated as native, because many declare themselves as
// "web".
func (reg *registration) stripLoopbackPorts() {
	isLoopback := func(uri string) bool { return strings.HasPrefix(uri, "http:") } // validation allows http only for loopback
	if slices.ContainsFunc(reg.client.RedirectURIs, isLoopback) {
		reg.patch["application_type"] = encode("native")
	} else if reg.client.ApplicationType != "native" {
		return
	}

	uris := slices.Clone(reg.client.RedirectURIs)
	for i, uri := range uris {
		u, err := url.Parse(uri)
		if err == nil && isLoopback(uri) && u.Port() != "" {
			uris[i] = strings.Replace(uri, ":"+u.Port(), "", 1)
		}
	}
	slices.Sort(uris)
	reg.patch["redirect_uris"] = encode(slices.Compact(uris))
}

// allowOrigins sets the CORS origins to those of the https redirect URIs, so that a browser app can
// request tokens.
func (reg *registration) allowOrigins() {
	origins := []string{}
	for _, uri := range reg.client.RedirectURIs {
		if u, err := url.Parse(uri); err == nil && u.Scheme == "https" {
			origins = append(origins, "https://"+strings.TrimSuffix(strings.ToLower(u.Host), ":443"))
		}
	}
	slices.Sort(origins)
	reg.patch["allowed_cors_origins"] = encode(slices.Compact(origins))
}

// usesClientCredentials reports whether the client can get tokens without a user. Anonymous callers
// must not register such a client: it would gain access to any service that only checks token
// signatures.
func (reg *registration) usesClientCredentials() bool {
	return slices.Contains(reg.client.GrantTypes, store.GrantClientCredentials)
}

// id derives the ID of a public client by hashing the tenant and the request. Identical
// registrations therefore map to the same client on every node and at any time.
func (reg *registration) id(tenant string) string {
	sent := jsonObject{}
	for name, value := range reg.sent {
		sent[name] = value
	}
	sent["redirect_uris"] = reg.patch["redirect_uris"]
	sum := sha256.Sum256(append([]byte(tenant+"\n"), encode(sent)...))
	return "reg-" + strings.ToLower(base32.StdEncoding.EncodeToString(sum[:20]))
}
