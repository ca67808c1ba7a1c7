package store

import (
	"net/netip"
	"net/url"
	"strings"
)

// IssuerAddress returns the normalized form in which requests are matched to an issuer: the host in
// lower case without the ports 80 and 443, followed by the decoded path without trailing slashes.
// The scheme is omitted, because a server behind a proxy does not see it. Two issuers with the same
// address cannot both be served. The result is empty if issuer is not an absolute URL.
func IssuerAddress(issuer string) string {
	u, err := url.Parse(issuer)
	if err != nil || u.Host == "" {
		return ""
	}
	name, port := splitIssuerHost(u)
	return name + port + strings.TrimRight(u.Path, "/")
}

// splitIssuerHost returns the normalized host name of u and its port, such as ":8443". The port is
// empty if it is a default port.
func splitIssuerHost(u *url.URL) (name, port string) {
	name = strings.TrimSuffix(strings.ToLower(u.Hostname()), ".")
	if strings.Contains(name, ":") {
		name = "[" + name + "]"
	}
	port = strings.TrimLeft(u.Port(), "0")
	if port == "" || port == "80" || port == "443" {
		return name, ""
	}
	return name, ":" + port
}

// TenantsAt returns the sorted slugs of the tenants whose issuer has the given [IssuerAddress].
// There is more than one only for collisions that an earlier version accepted.
func (s *state) TenantsAt(address string) []string {
	var slugs []string
	prefix := indexKey(address, "")
	treesOf(s).addresses.Ascend(prefix, func(key, slug string) bool {
		if key == prefix+slug { // a decoded path may contain the separator
			slugs = append(slugs, slug)
		}
		return strings.HasPrefix(key, prefix)
	})
	return slugs
}

// IsIssuerHost reports whether host, the value of a Host header, belongs to any issuer.
//
// A domain name matches regardless of its port, because proxies route by name and pass on whatever
// port the caller sends. For IP addresses and localhost the port must match, so that a node can run
// on the same machine as an authorization server.
func (s *state) IsIssuerHost(host string) bool {
	hasPrefix := func(prefix string) (found bool) {
		treesOf(s).addresses.Ascend(prefix, func(key, _ string) bool {
			found = strings.HasPrefix(key, prefix)
			return false
		})
		return found
	}

	// Drop a port that is not a number, which url.URL would treat as part of the name.
	u := &url.URL{Host: host}
	isIPv6 := strings.HasPrefix(host, "[")
	if u.Port() == "" && !isIPv6 {
		u.Host, _, _ = strings.Cut(host, ":")
	}
	name, port := splitIssuerHost(u)
	if _, err := netip.ParseAddr(strings.Trim(name, "[]")); err == nil || name == "localhost" {
		return hasPrefix(indexKey(name+port, "")) || hasPrefix(name+port+"/")
	}
	return hasPrefix(indexKey(name, "")) || hasPrefix(name+"/") || hasPrefix(name+":")
}
