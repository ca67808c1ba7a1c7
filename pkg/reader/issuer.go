package reader

import (
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
)

// issuer is the normalized host and path of an issuer URL. It is zero for a tenant without an issuer.
type issuer struct{ host, path string }

// issuerIndex finds tenants by issuer. Once an index is in the cache, changing it requires both [Cache.indexing]
// and [Cache.mu], and reading it requires either.
type issuerIndex struct {
	bySlug map[string]issuer

	// byIssuer has sorted slugs. Earlier versions allowed two spellings of one issuer, and the first slug gets it.
	byIssuer map[issuer][]string

	longest int // no path is longer
}

// set records a tenant's current issuer.
func (x *issuerIndex) set(slug string, current issuer) {
	if old, ok := x.bySlug[slug]; ok {
		delete(x.bySlug, slug)
		x.byIssuer[old] = slices.DeleteFunc(x.byIssuer[old], func(s string) bool { return s == slug })
		if len(x.byIssuer[old]) == 0 {
			delete(x.byIssuer, old)
		}
	}
	if current == (issuer{}) {
		return
	}
	x.bySlug[slug] = current
	x.byIssuer[current] = append(x.byIssuer[current], slug)
	slices.Sort(x.byIssuer[current])
	x.longest = max(x.longest, len(current.path))
}

// issuerEntry is the cache entry for the index. [Cache.mu] guards the fields.
type issuerEntry struct {
	index   *issuerIndex // nil until all tenants have been read
	changed []string     // slugs of the tenants that must be read again
}

// maxChangedTenants bounds the memory of an index that is no longer used.
const maxChangedTenants = 10_000

// Issuer returns the tenant that an HTTP request is for, given the request's host and path. The
// tenant's issuer must match the host and be the longest prefix of path that ends at a segment
// boundary. rest is the remainder of the path, such as "/token". The host may include a port.
// Issuer returns [ErrNotFound] if no issuer matches.
//
// The first call reads all tenants, and later calls read only those that have changed. A new issuer
// takes effect when the node finishes the update of the files that contains it.
func (c *Cache) Issuer(host, path string) (slug, rest string, err error) {
	index, err := c.currentIssuers()
	if err != nil {
		return "", "", err
	}

	normalized := hostOf(host)
	c.mu.RLock()
	defer c.mu.RUnlock()
	for end := min(len(path), index.longest); end >= 0; end-- {
		if end < len(path) && path[end] != '/' {
			continue
		}
		if slugs, ok := index.byIssuer[issuer{normalized, path[:end]}]; ok {
			return slugs[0], path[end:], nil
		}
	}
	return "", "", fmt.Errorf("tenant for https://%s%s: %w", host, path, ErrNotFound)
}

// currentIssuers returns the index, after updating it if necessary.
func (c *Cache) currentIssuers() (*issuerIndex, error) {
	var index *issuerIndex
	c.mu.RLock()
	entry, ok := c.docs.get(Ref{Kind: kindIssuers}).(*issuerEntry)
	noPendingChanges := ok && len(entry.changed) == 0
	if noPendingChanges && c.isCurrent("") {
		index = entry.index
	}
	c.mu.RUnlock()
	if index != nil {
		return index, nil
	}

	c.indexing.Lock()
	defer c.indexing.Unlock()
	if _, _, err := c.catchUp(Ref{}); err != nil {
		return nil, err
	}

	// Create the entry before reading any tenant, so that it collects the changes made meanwhile.
	c.mu.Lock()
	entry, ok = c.docs.get(Ref{Kind: kindIssuers}).(*issuerEntry)
	if !ok {
		entry = &issuerEntry{}
		c.docs.set(Ref{Kind: kindIssuers}, entry)
	}
	index, changed := entry.index, entry.changed
	c.mu.Unlock()

	index, err := c.updateIssuers(index, changed)
	if err != nil {
		return nil, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	entry.index, entry.changed = index, entry.changed[len(changed):]
	return index, nil
}

// recheckIssuer records that a tenant has changed. The caller must hold c.mu.
func (c *Cache) recheckIssuer(slug string) {
	if entry, ok := c.docs.get(Ref{Kind: kindIssuers}).(*issuerEntry); ok {
		entry.changed = append(entry.changed, slug)
		if len(entry.changed) > maxChangedTenants {
			c.docs.remove(Ref{Kind: kindIssuers})
		}
	}
}

// updateIssuers reads the issuers of the given tenants into index, and returns it. If index is nil, it
// reads all tenants into a new one. The caller must hold c.indexing.
func (c *Cache) updateIssuers(index *issuerIndex, slugs []string) (_ *issuerIndex, err error) {
	if index == nil {
		index = &issuerIndex{bySlug: map[string]issuer{}, byIssuer: map[issuer][]string{}}
		if slugs, err = c.files.Tenants(); err != nil {
			return nil, err
		}
	}

	// Lookups see all updates at once, because an issuer may move from one tenant to another.
	updates := map[string]issuer{}
	for _, slug := range slugs {
		current, err := c.issuerOf(slug)
		if err != nil {
			return nil, err
		}
		if current != index.bySlug[slug] {
			updates[slug] = current
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for slug, current := range updates {
		index.set(slug, current)
	}
	return index, nil
}

// issuerOf returns a tenant's issuer, which is zero if the tenant does not exist or has none.
func (c *Cache) issuerOf(slug string) (issuer, error) {
	t, err := c.Tenant(slug)
	if errors.Is(err, ErrNotFound) {
		return issuer{}, nil
	}
	if err != nil {
		return issuer{}, err
	}
	u, err := url.Parse(t.Issuer)
	if err != nil || u.Host == "" {
		return issuer{}, nil
	}
	return issuer{hostOf(u.Host), strings.TrimSuffix(u.Path, "/")}, nil
}

// hostOf normalizes a host by lowercasing it and removing a default port.
func hostOf(host string) string {
	host = strings.ToLower(host)
	host = strings.TrimSuffix(host, ":443")
	return strings.TrimSuffix(host, ":80")
}
