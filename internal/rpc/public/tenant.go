package public

import (
	"cmp"
	"net/http"
	"strings"

	"github.com/cpctl/cpctl/internal/base/caller"
	"github.com/cpctl/cpctl/pkg/store"
)

// host returns the host name that a request is for. It uses X-Forwarded-Host only if the header comes
// from a trusted proxy and the Host header matches no tenant's issuer. The second condition is needed
// because many proxies pass on a header that the caller has set. A cache could then be made to store
// one tenant's keys under another tenant's URL.
func (h *Handler) host(w http.ResponseWriter, r *http.Request, img *store.Image) string {
	if !h.fromProxy(r) || img.IsIssuerHost(r.Host) {
		return r.Host
	}
	w.Header().Add("Vary", "X-Forwarded-Host")
	return cmp.Or(r.Header.Get("X-Forwarded-Host"), r.Host)
}

func (h *Handler) fromProxy(r *http.Request) bool {
	return caller.IsProxy(caller.Parse(r.RemoteAddr), h.Proxies)
}

// tenantAt returns the tenant whose issuer has the given host and escaped path, or nil. On a host
// that belongs to no issuer, /t/SLUG is a shortcut for the tenant with that slug.
func tenantAt(img *store.Image, host, path string) *store.Tenant {
	slug := issuerOwner(img, store.IssuerAddress("https://"+host+path))
	if named, isShortcut := strings.CutPrefix(path, "/t/"); isShortcut && !img.IsIssuerHost(host) {
		slug = strings.TrimSuffix(named, "/")
	}

	if store.CheckSlug(slug) != nil {
		return nil
	}
	doc := img.Get(store.TenantPath(slug))
	if doc == nil {
		return nil
	}
	return doc.Head.(*store.Tenant)
}

// issuerOwner returns the slug of the tenant whose issuer has the given host and path, or "". See
// [store.IssuerAddress] for the format.
func issuerOwner(img *store.Image, address string) string {
	slugs := img.TenantsAt(address)
	if len(slugs) == 0 {
		return ""
	}
	if len(slugs) > 1 {
		// Several stored tenants may have issuers with this address. Pick the same tenant as earlier
		// versions do, so that an upgrade does not change whose keys are served.
		for _, issuer := range []string{"http://" + address + "/", "http://" + address, "https://" + address + "/", "https://" + address} {
			if slug, found := img.IssuerOf(issuer); found {
				return slug
			}
		}
	}
	return slugs[0]
}

// shadowsAnother reports whether a trusted proxy's X-Forwarded-Host selects a tenant other than found. This happens
// if a team has put its issuer on a node's host, and the node would then serve that team's keys for the other tenant.
// It ignores who owns found, because the issuer remains after the team has lost access.
func (h *Handler) shadowsAnother(r *http.Request, img *store.Image, found *store.Tenant, path string) bool {
	forwarded := r.Header.Get("X-Forwarded-Host")
	if forwarded == "" || !h.fromProxy(r) {
		return false
	}
	other := tenantAt(img, forwarded, path)
	return other != nil && other.Slug != found.Slug
}
