// Package public answers over HTTP what everybody may ask of a tenant, behind a proxy that has the certificate of its address:
// the metadata of its authorization server (RFC 8414, OpenID Connect Discovery 1.0), its key set (RFC 7517), and to be a client
// of it (RFC 7591, RFC 7592).
//
// Every address is below the issuer of the tenant, so a proxy needs one rule, and clients need not know the address of the node.
// Answers come from the state of this node, so reading works without the rest of the cluster. The node fetches no address that
// it is given.
//
// Begin with ServeHTTP. route says which address means what.
package public

import (
	"cmp"
	"context"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"time"

	"github.com/cpctl/cpctl/internal/limit"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// Node is the member that answers.
type Node interface {
	Image() *store.Image
	Readable() error // why its state must not be used for answers
}

// Options are what a handler needs.
type Options struct {
	Node Node
	Now  func() store.Time // by which tokens end

	// Write makes a change for an actor, with the rights and the audit log of every change.
	Write func(context.Context, access.Actor, mutation.Request) (*mutation.Answer, error)

	// Proxies may set X-Forwarded-For and X-Forwarded-Host.
	Proxies []netip.Prefix
}

// Limits of what one address can take. Behind a proxy that is not in Options.Proxies all callers have one address.
const (
	maxAddresses = 16 << 10 // that are told apart; about 2 MiB
	maxBody      = 64 << 10 // bytes
)

var requestRate = limit.Rate{PerSecond: 200, AtOnce: 1000}

// Handler answers the requests.
type Handler struct {
	Options
	requests limit.Buckets // by address

	checks    chan struct{} // for registrations that are checked at the same time
	writes    limit.Buckets // by address
	allWrites limit.Bucket
	places    chan struct{} // for changes at the same time
}

// New returns a handler.
func New(o Options) *Handler {
	return &Handler{
		Options:   o,
		requests:  limit.Buckets{Rate: requestRate, Most: maxAddresses},
		writes:    limit.Buckets{Rate: writeRate, Most: maxAddresses},
		allWrites: limit.Bucket{Rate: allWriteRate},
		checks:    make(chan struct{}, checksAtOnce),
		places:    make(chan struct{}, writesAtOnce),
	}
}

// ServeHTTP answers a request. Pages of any origin may ask: no answer depends on a cookie or on the network of the caller.
func (h *Handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Access-Control-Allow-Origin", "*")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	r.Body = http.MaxBytesReader(w, r.Body, maxBody)

	// 1. The caller.
	if ok, _ := h.requests.Take(h.caller(r), 1, time.Now()); !ok {
		refuse(w, tooMany(time.Second))
		return
	}
	if r.Method == http.MethodOptions {
		w.Header().Set("Access-Control-Allow-Methods", "GET, POST, PUT, DELETE")
		w.Header().Set("Access-Control-Allow-Headers", "*, Authorization")
		w.Header().Set("Access-Control-Max-Age", "86400")
		w.WriteHeader(http.StatusNoContent)
		return
	}

	// 2. The tenant.
	if err := h.Node.Readable(); err != nil {
		refuse(w, unavailable())
		return
	}
	img := h.Node.Image()
	issuer, answer := route(strings.TrimSuffix(r.URL.EscapedPath(), "/"))
	tenant := tenantAt(img, h.host(w, r, img), issuer)
	if answer == nil || tenant == nil {
		refuse(w, notFound("no tenant has this address"))
		return
	}

	// 3. The answer.
	answer(h, w, r, img, tenant)
}

// page answers the requests to an address of a tenant.
type page func(*Handler, http.ResponseWriter, *http.Request, *store.Image, *store.Tenant)

// route returns what answers at a path, nil if nothing does, and the path of the issuer that it belongs to. RFC 8414 puts the
// well-known part before that path, OpenID Connect behind it, and clients try both.
func route(path string) (issuer string, answer page) {
	for _, known := range []string{"/.well-known/oauth-authorization-server", "/.well-known/openid-configuration"} {
		if rest, found := strings.CutPrefix(path, known); found && (rest == "" || rest[0] == '/') {
			return rest, (*Handler).metadata
		}
		if rest, found := strings.CutSuffix(path, known); found {
			return rest, (*Handler).metadata
		}
	}
	if rest, found := strings.CutSuffix(path, keysPath); found {
		return rest, (*Handler).keys
	}
	if rest, found := strings.CutSuffix(path, registerPath); found {
		return rest, (*Handler).register
	}
	if at := strings.LastIndex(path, registerPath+"/"); at >= 0 {
		id := path[at+len(registerPath)+1:]
		return path[:at], func(h *Handler, w http.ResponseWriter, r *http.Request, img *store.Image, t *store.Tenant) {
			h.manage(w, r, img, t, id)
		}
	}
	return "", nil
}

// host returns the host that a request is for. X-Forwarded-Host counts only if it comes from a trusted proxy and Host
// belongs to no issuer. Many proxies pass a caller's header through, and a cache would then store the keys of one
// tenant under the URL of another.
func (h *Handler) host(w http.ResponseWriter, r *http.Request, img *store.Image) string {
	peer, _, _ := net.SplitHostPort(r.RemoteAddr)
	if !h.believes(peer) || img.IsIssuerHost(r.Host) {
		return r.Host
	}
	w.Header().Add("Vary", "X-Forwarded-Host")
	return cmp.Or(r.Header.Get("X-Forwarded-Host"), r.Host)
}

// tenantAt returns the tenant whose issuer has the given host and escaped path, or nil. On a host that belongs to no
// issuer, /t/SLUG is a shortcut for the tenant with that slug.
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

// issuerOwner returns the slug of the tenant that is served at a [store.IssuerAddress], or "".
func issuerOwner(img *store.Image, address string) string {
	slugs := img.TenantsAt(address)
	if len(slugs) == 0 {
		return ""
	}
	if len(slugs) > 1 {
		// Resolve a stored collision as earlier versions do, so that an upgrade does not change whose keys are served.
		for _, issuer := range []string{"http://" + address + "/", "http://" + address, "https://" + address + "/", "https://" + address} {
			if slug, found := img.IssuerOf(issuer); found {
				return slug
			}
		}
	}
	return slugs[0]
}

// caller returns the address that a request comes from. Trusted proxies report it in X-Forwarded-For.
func (h *Handler) caller(r *http.Request) string {
	peer, _, _ := net.SplitHostPort(r.RemoteAddr)
	if !h.believes(peer) {
		return network(peer)
	}

	// Each proxy adds the address that it sees, so those before the last stranger may be invented.
	hops := strings.Split(strings.Join(r.Header.Values("X-Forwarded-For"), ","), ",")
	for i := len(hops) - 1; i >= 0 && h.believes(peer); i-- {
		hop := strings.TrimSpace(hops[i])
		if _, err := netip.ParseAddr(hop); err != nil {
			break
		}
		peer = hop
	}
	return network(peer)
}

// believes reports whether an address is that of a proxy.
func (h *Handler) believes(address string) bool {
	ip, err := netip.ParseAddr(address)
	if err != nil {
		return false
	}
	for _, proxy := range h.Proxies {
		if proxy.Contains(ip.Unmap()) {
			return true
		}
	}
	return false
}

// network returns the part of an address that is one caller's: of IPv6 a whole network.
func network(address string) string {
	ip, err := netip.ParseAddr(address)
	if err != nil {
		return address
	}
	ip = ip.Unmap().WithZone("")
	if ip.Is4() {
		return ip.String()
	}
	all, _ := ip.Prefix(64) // never fails for IPv6
	return all.String()
}
