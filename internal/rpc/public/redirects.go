package public

import (
	"encoding/json"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/pkg/reader"
	"github.com/cpctl/cpctl/pkg/store"
)

// schemeOf returns the scheme of uri in lowercase.
func schemeOf(uri string) string {
	scheme, _, _ := strings.Cut(uri, ":")
	return strings.ToLower(scheme)
}

func hasCustomScheme(uri string) bool { return schemeOf(uri) != "http" && schemeOf(uri) != "https" }

// checkSchemes rejects redirect URIs that would let a caller use the authorization server to start an
// operating system handler on a user's machine. current is the client to update, or nil. It may keep
// the URIs that it already has.
func checkSchemes(c, current *store.Client) error {
	var known []string
	if current != nil {
		known = slices.Concat(current.RedirectURIs, current.PostLogoutRedirectURIs)
	}
	for _, uri := range slices.Concat(c.RedirectURIs, c.PostLogoutRedirectURIs) {
		scheme := schemeOf(uri)
		isSystemScheme := hasCustomScheme(uri) && !reader.IsAppScheme(scheme)
		if isSystemScheme && !slices.Contains(known, uri) {
			return newRefusal(http.StatusBadRequest, "invalid_redirect_uri",
				"the scheme "+scheme+" belongs to an operating system; use a scheme of your application, such as com.example.app")
		}
		// Only operators may use these hosts: their port cannot vary, and they raise the cluster's level.
		isRedirect := slices.Contains(c.RedirectURIs, uri) || c.TokenEndpointAuthMethod == store.AuthNone
		u, err := url.Parse(uri)
		isLocalhostSubdomain := err == nil && u.Scheme == "http" && strings.HasSuffix(u.Hostname(), ".localhost")
		if isRedirect && isLocalhostSubdomain {
			return newRefusal(http.StatusBadRequest, "invalid_redirect_uri",
				"http is allowed only for 127.0.0.1, [::1] and localhost")
		}
	}
	return nil
}

// detectNativeApp marks a public client as native if any of its redirect URIs has a custom scheme.
// Some apps list such a URI next to an https one, and do not declare their type.
func (reg *registration) detectNativeApp() {
	var uris []string
	_ = json.Unmarshal(reg.sent["redirect_uris"], &uris) // validation reports a malformed list
	if reg.text("token_endpoint_auth_method") == store.AuthNone && slices.ContainsFunc(uris, hasCustomScheme) {
		reg.patch["application_type"] = encode("native")
	}
}

// originsOf returns the sorted origins of the client's https and loopback redirect URIs. Pages at
// these origins need CORS to request tokens.
func originsOf(c *store.Client) []string {
	origins := []string{}
	defaultPorts := map[string]string{"https": ":443", "http": ":80"}
	for _, uri := range c.RedirectURIs {
		if u, err := url.Parse(uri); err == nil && defaultPorts[u.Scheme] != "" {
			host := strings.TrimSuffix(strings.ToLower(u.Host), defaultPorts[u.Scheme])
			origins = append(origins, u.Scheme+"://"+host)
		}
	}
	slices.Sort(origins)
	return slices.Compact(origins)
}

// allowOrigins sets the client's CORS origins to those of its redirect URIs.
func (reg *registration) allowOrigins() {
	reg.client.AllowedCORSOrigins = originsOf(reg.client)
	reg.patch["allowed_cors_origins"] = encode(reg.client.AllowedCORSOrigins)
}

// stripLoopbackPorts removes the ports from a native app's loopback redirect URIs. Such an app
// picks a new port on every start, and authorization servers accept any port (RFC 8252 section
// 7.3). A client with a loopback URI is treated as native, because many declare themselves as
// "web".
func (reg *registration) stripLoopbackPorts() {
	// Validation allows http only for loopback.
	isLoopback := func(uri string) bool { return strings.HasPrefix(uri, "http:") }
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
