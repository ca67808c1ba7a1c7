package provider

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"time"
)

// guard is a dialer for URLs that callers supply. It keeps them from reaching the provider's own
// machine and network (server-side request forgery).
type guard struct {
	allowed []netip.Prefix // exceptions
	lookup  func(ctx context.Context, network, host string) ([]netip.Addr, error)
	dial    func(ctx context.Context, network, address string) (net.Conn, error)
}

// addressTimeout limits the attempt to connect to one address, so that there is time for the next.
const addressTimeout = 2 * time.Second

func newGuard(allowed []netip.Prefix) *guard {
	dialer := &net.Dialer{Timeout: addressTimeout}
	return &guard{allowed: allowed, lookup: net.DefaultResolver.LookupNetIP, dial: dialer.DialContext}
}

var errNotPublic = errors.New("the host has no address that is public or in an allowed network")

// dialContext resolves the host once and connects to the IP address that it checked, so that a second
// DNS response cannot change the destination.
func (g *guard) dialContext(ctx context.Context, network, address string) (net.Conn, error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	// The transport lets a dial outlive its request, and a host can have hundreds of unreachable addresses.
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	ips, err := g.lookup(ctx, "ip", host)
	if err != nil {
		return nil, err
	}
	err = fmt.Errorf("%s: %w", host, errNotPublic)
	for _, ip := range ips {
		ip = ip.Unmap()
		if !isPublicAddress(ip) && !containsAddress(g.allowed, ip) {
			continue
		}
		var conn net.Conn
		if conn, err = g.dial(ctx, network, net.JoinHostPort(ip.String(), port)); err == nil {
			return conn, nil
		}
		if ctx.Err() != nil {
			break
		}
	}
	return nil, err
}

// transport returns a transport that connects through the guard. It uses no proxy, because the guard
// would then check the proxy's address instead of the destination's.
func (g *guard) transport(roots *x509.CertPool) http.RoundTripper {
	return &http.Transport{
		DialContext:            g.dialContext,
		TLSClientConfig:        &tls.Config{RootCAs: roots},
		TLSHandshakeTimeout:    fetchTimeout,
		DisableKeepAlives:      true,
		MaxResponseHeaderBytes: 32 << 10,
	}
}

var (
	globalIPv6 = netip.MustParsePrefix("2000::/3")
	nat64      = netip.MustParsePrefix("64:ff9b::/96")

	// reservedNetworks are not public, although package netip counts them as global and not private.
	reservedNetworks = []netip.Prefix{
		netip.MustParsePrefix("0.0.0.0/8"),        // this network
		netip.MustParsePrefix("100.64.0.0/10"),    // carrier-grade NAT, also used inside clouds
		netip.MustParsePrefix("168.63.129.16/32"), // Azure's host agent
		netip.MustParsePrefix("192.0.0.0/24"),     // protocol assignments
		netip.MustParsePrefix("198.18.0.0/15"),    // benchmarking
		netip.MustParsePrefix("240.0.0.0/4"),      // reserved
		netip.MustParsePrefix("2001::/32"),        // Teredo, which embeds an IPv4 address
		netip.MustParsePrefix("2002::/16"),        // 6to4, which embeds an IPv4 address
	}
)

func isPublicAddress(ip netip.Addr) bool {
	if nat64.Contains(ip) {
		bytes := ip.As16()
		ip = netip.AddrFrom4([4]byte(bytes[12:]))
	}
	if ip.Is6() && !globalIPv6.Contains(ip) {
		return false
	}
	return ip.IsGlobalUnicast() && !ip.IsPrivate() && !containsAddress(reservedNetworks, ip)
}

func containsAddress(networks []netip.Prefix, ip netip.Addr) bool {
	return slices.ContainsFunc(networks, func(n netip.Prefix) bool { return n.Contains(ip) })
}
