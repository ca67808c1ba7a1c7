package loginrules

import (
	"net/url"
	"path"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/pkg/reader"
)

// AudienceNames returns an item of an audience, followed by the other names of the API that accepts it: the
// introspection client of a resource, or the resources of an introspection client. A token for such a client's ID
// works at all of its resources, so it needs the restrictions of all.
func AudienceNames(audience string, resources []reader.Resource) []string {
	names := []string{audience}
	for _, r := range resources {
		if r.IntrospectionClient == audience {
			names = append(names, r.URI)
		} else if r.IntrospectionClient != "" && sameResource(r.URI, audience) {
			names = append(names, r.IntrospectionClient)
		}
	}
	return names
}

func sameResource(a, b string) bool { return NormalizeResource(a) == NormalizeResource(b) }

// NormalizeResource returns the same text for all spellings of a resource. It ignores what URL libraries
// and servers commonly change: the case of the scheme and host, a default port, a dot after the host,
// percent-encoding, dot segments, extra slashes and a fragment. The result is only for comparison.
//
// Of a URN, only the case of the scheme and namespace is ignored (RFC 8141 section 3.1). Any other
// audience is compared exactly.
func NormalizeResource(uri string) string {
	scheme, rest, isURL := strings.Cut(uri, "://")
	if !isURL {
		if parts := strings.SplitN(uri, ":", 3); len(parts) == 3 && strings.EqualFold(parts[0], "urn") {
			return "urn:" + strings.ToLower(parts[1]) + ":" + parts[2]
		}
		return uri
	}

	rest, _, _ = strings.Cut(rest, "#")
	rest, query, _ := strings.Cut(rest, "?")
	host, resourcePath, _ := strings.Cut(rest, "/")
	scheme = strings.ToLower(scheme)
	host = strings.TrimSuffix(strings.ToLower(host), defaultPorts[scheme])
	host = strings.Replace(host+":", ".:", ":", 1) // removes a dot after the name, with or without a port
	host = strings.TrimRight(host, ":")
	if unescaped, err := url.PathUnescape(resourcePath); err == nil {
		resourcePath = unescaped
	}
	return scheme + "://" + host + path.Clean("/"+resourcePath) + "?" + strings.TrimRight(query, "/")
}

var defaultPorts = map[string]string{"http": ":80", "https": ":443"}

// Resources returns the resources (RFC 8707) that a client may request.
func Resources(t *reader.Tenant, c *reader.Client) []string {
	if !c.Registered {
		return c.Audience
	}
	all := slices.Clone(c.Audience)
	for _, r := range t.Resources {
		all = append(all, r.URI)
	}
	return all
}

// SameAudience reports whether two URIs differ at most in a trailing slash and in the case of their scheme
// and host. URL libraries change both. It grants access, so it is stricter than [NormalizeResource].
func SameAudience(a, b string) bool { return a == b || NormalizeAudience(a) == NormalizeAudience(b) }

// NormalizeAudience returns the form that [SameAudience] compares.
func NormalizeAudience(uri string) string {
	scheme, rest, ok := strings.Cut(uri, "://")
	if !ok {
		return uri
	}
	end := strings.IndexAny(rest, "/?#")
	if end < 0 {
		end = len(rest)
	}
	return strings.ToLower(scheme+"://"+rest[:end]) + strings.TrimSuffix(rest[end:], "/")
}
