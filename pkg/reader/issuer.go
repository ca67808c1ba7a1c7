package reader

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
)

// issuers maps an issuer's host to the tenants on that host, with longer issuer paths first.
type issuers map[string][]issuer

type issuer struct{ path, slug string }

// Issuer returns the tenant that an HTTP request is for, given the request's host and path. The
// tenant's issuer must match the host and be the longest prefix of path that ends at a segment
// boundary. rest is the remainder of the path, such as "/token". The host may include a port.
// Issuer returns [ErrNotFound] if no issuer matches.
func (c *Cache) Issuer(host, path string) (slug, rest string, err error) {
	all, err := cached(c, Ref{Kind: kindIssuers}, c.readIssuers)
	if err != nil {
		return "", "", err
	}

	for _, i := range all[hostOf(host)] {
		if rest, ok := strings.CutPrefix(path, i.path); ok && (rest == "" || rest[0] == '/') {
			return i.slug, rest, nil
		}
	}
	return "", "", fmt.Errorf("tenant for https://%s%s: %w", host, path, ErrNotFound)
}

func (c *Cache) readIssuers() (issuers, error) {
	slugs, err := c.files.Tenants()
	if err != nil {
		return nil, err
	}

	all := issuers{}
	for _, slug := range slugs {
		t, err := c.Tenant(slug)
		if errors.Is(err, ErrNotFound) { // deleted after the tenants were listed
			continue
		}
		if err != nil {
			return nil, err
		}
		u, err := url.Parse(t.Issuer)
		if err != nil || u.Host == "" {
			continue
		}
		host := hostOf(u.Host)
		all[host] = append(all[host], issuer{strings.TrimSuffix(u.Path, "/"), slug})
	}
	for _, list := range all {
		slices.SortFunc(list, func(a, b issuer) int { return cmp.Or(len(b.path)-len(a.path), cmp.Compare(a.path, b.path)) })
	}
	return all, nil
}

// hostOf normalizes a host by lowercasing it and removing a default port.
func hostOf(host string) string {
	host = strings.ToLower(host)
	host = strings.TrimSuffix(host, ":443")
	return strings.TrimSuffix(host, ":80")
}
